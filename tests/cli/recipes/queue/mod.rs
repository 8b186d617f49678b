//! `queue`.

mod basics;
mod items;
