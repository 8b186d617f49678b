//! `queue`.

mod basics;
mod items;
mod moves;
