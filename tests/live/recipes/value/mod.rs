//! Values in one node.

mod additions;
mod configurations;
mod counters;
mod fenced;
mod modeled;
mod private;
