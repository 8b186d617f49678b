//! Recipes on three servers that are killed, over connections that are cut.
//!
//! `faults.rs` has the tests, which run the workloads concurrently. `fault_injection.rs` causes the
//! faults, also for the tests of other folders.

mod counters;
pub(crate) mod fault_injection;
mod faults;
mod locks_and_barriers;
mod members;
mod queues;
mod watches;
mod workload;
