//! Kept nodes, parties and partitioners.

mod kept_nodes;
mod members;
mod repeated_keeps;
mod shared_nodes;

use super::env;
