//! `queue`.

mod acls;
mod basics;
mod items;
mod moves;
