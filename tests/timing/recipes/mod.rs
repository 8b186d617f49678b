//! The time limits of the recipes, on the embedded server.
//!
//! A family of `src/recipes` has the same name here as in `tests/live/recipes`. The other files test
//! what several families have in common.

mod abandoned_requests;
mod barriers;
mod cache;
mod deadlines;
mod discovery;
mod dropped_workers;
mod election;
mod env;
mod events;
mod first_reads;
mod leases;
mod lock;
mod lost_guard_calls;
mod membership;
mod outages;
mod progress;
mod queue;
mod reads_in_flight;
mod refusals;
mod restores;
mod retries;
mod round_trips;
mod silence;
mod tokens;
mod value;
mod waiter;
mod waits;
mod warnings;
mod watch;
