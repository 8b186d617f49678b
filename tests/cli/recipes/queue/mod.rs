//! `queue`.

mod acls;
mod basics;
mod idle_consumers;
mod items;
mod moves;
