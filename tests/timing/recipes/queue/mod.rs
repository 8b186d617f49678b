//! Queues and their consumers.

mod backoffs;
mod basics;
mod crashes;
mod dead_letters;
mod deferrals;
mod idle_pools;
mod interrupted_handlers;
mod items_in_doubt;
mod pools;
mod returning_items;
mod sick_processes;
mod stale_names;
mod stops;
mod workers;

use super::{env, waiter};
