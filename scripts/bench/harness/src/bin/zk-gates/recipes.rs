//! The requests and bytes of a take, an add and a hand-over, each at two sizes.
//!
//! The recipes need a server that stores nodes. It is Apache's, because linking the embedded one into
//! this program could move the counts of instructions.

use std::time::Duration;

use zk_bench::ours::families::Work;
use zk_bench::ours::families::queues::{TAKES, drain, refilled};
use zk_bench::ours::families::waiting::{
    ADDS, counter_alone, counter_threads, lock_alone, lock_sessions, lock_threads,
};
use zk_bench::ours::trial::Trial;

use crate::Result;
use crate::recorded::Allowed;

/// One job at one size.
#[derive(Clone, Copy, Debug)]
pub struct Recipe {
    name: &'static str,
    size: usize,
    work: Work,
    /// The number of takes, adds or hand-overs at a size.
    calls: fn(usize) -> usize,
    /// Added to each round trip.
    delay: Duration,
    /// For the requests, the bytes out and the bytes in.
    allowed: [Allowed; 3],
}

pub fn all() -> Vec<Recipe> {
    let steady = |name, sizes: [usize; 2], work: Work| {
        let (delay, allowed) = (Duration::ZERO, [FIXED_ORDER; 3]);
        sizes.map(|size| Recipe { name, size, work, calls: |n| n, delay, allowed })
    };
    let backlogs = [100, 1000];
    let refill =
        |name, work| steady(name, backlogs, work).map(|r| Recipe { calls: |_| TAKES, ..r });
    // While a reply is delayed, the threads that can run do so, also on a slow machine.
    let delay = Duration::from_millis(10);
    let racing = |recipe| Recipe { calls: |n| n * ADDS, delay, allowed: [TWICE; 3], ..recipe };
    [
        steady("take", backlogs, |trial, n| drain(trial, n, false, 1)),
        steady("take-in-turn", backlogs, |trial, n| drain(trial, n, false, 2)),
        refill("take-refilled", |trial, n| refilled(trial, n, false)),
        steady("hold", backlogs, |trial, n| drain(trial, n, true, 1)),
        steady("hold-in-turn", backlogs, |trial, n| drain(trial, n, true, 2)),
        refill("hold-refilled", |trial, n| refilled(trial, n, true)),
        steady("add", [50, 500], counter_alone).map(|r| Recipe { allowed: [TIMED; 3], ..r }),
        steady("add-threads", [8, 64], counter_threads).map(racing),
        steady("lock", [20, 200], lock_alone),
        steady("lock-sessions", [8, 32], lock_sessions),
        steady("lock-threads", [32, 128], lock_threads).map(|r| Recipe { allowed: HANDED, ..r }),
    ]
    .concat()
}

impl Recipe {
    pub fn names(self) -> Vec<String> {
        let Self { name, size, .. } = self;
        ["requests", "bytes-out", "bytes-in"]
            .map(|of| format!("recipe-{of}/{name}-{size}"))
            .to_vec()
    }

    /// Returns the figures in the order of their names.
    pub fn count(self, address: &str) -> Result<[(f64, &'static str, Allowed); 3]> {
        let cost = Trial::run(address, self.delay, |trial| (self.work)(trial, self.size))?;
        let per_call = |count: u64| count as f64 / (self.calls)(self.size) as f64;
        let [requests, sent, received] = self.allowed;
        let traffic = cost.after_queueing;
        Ok([
            (per_call(traffic.requests) * 100.0, "per 100 calls", requests),
            (per_call(traffic.sent), "bytes a call", sent),
            (per_call(traffic.received), "bytes a call", received),
        ])
    }
}

/// The order of the calls is fixed, so only merged reads and heartbeats vary. No call has more than
/// six requests, so one more for each call fails.
const FIXED_ORDER: Allowed = Allowed::Above(0.15);

/// A call that the machine delays may ask the server again. If each call did, it would be a third
/// more at least.
const TIMED: Allowed = Allowed::Above(0.25);

/// Threads that add can all share each write, or alternate in two groups; without sharing, N threads
/// need N times the writes.
const TWICE: Allowed = Allowed::Above(1.0);

/// A delayed hand-over lists all contenders, which outweighs many replies. If each did, there would
/// be twice the requests, and over ten times the bytes in.
const HANDED: [Allowed; 3] = [Allowed::Above(0.5), Allowed::Above(0.5), Allowed::Above(5.0)];
