//! Locks and their guards.

mod basics;
mod hand_overs;
mod lost_guards;
mod polled_guards;
mod revocations;
mod rivals;

use super::env;
