//! Queues. `recipes/each_step.rs` tests a lost reply at each request of a queue, and `faults.rs`
//! tests connections that are cut all the time.

mod acls;
mod backlogs;
mod bounds;
mod consumers;
mod counters;
mod dead_letters;
mod delays;
mod directories;
mod exactly_once;
mod faults;
mod holds;
mod ids;
mod layouts;
mod locking_kinds;
mod long;
mod moves;
mod numbers;
mod plain;
mod stopping;
