//! The trait of all workloads, which `faults.rs` runs.

use zookeeper_blocking::{Client, Error, Result};

use crate::fixtures::clients::patience;
use crate::support::txnlog::Txn;
use crate::support::wait::eventually_some;

/// How many clients there are.
pub(crate) const CLIENTS: usize = 4;

/// Recipes at work, by all clients at once, and what is known of that.
pub(crate) trait Workload: Sync {
    /// What one of the clients does again and again while servers and lines fail: one turn.
    fn turn(&self, who: usize);

    /// Returns what must happen before the run may end, so that there is enough to judge.
    fn goals(&self) -> Vec<Goal>;

    /// What is to be done when all is calm, and turns are over: before the log is read. The witness
    /// has suffered nothing.
    fn settle(&self, witness: &Client);

    /// Compares the books with the log; prints what there was.
    fn judge(&self, log: &[Txn]);
}

/// How often something has happened, and how often it must.
#[derive(Debug)]
pub(crate) struct Goal {
    what: String,
    count: usize,
    least: usize,
}

impl Goal {
    pub(crate) fn new(what: &str, count: usize, least: usize) -> Self {
        Self { what: what.to_owned(), count, least }
    }

    /// Returns a description of the goal, unless it is reached.
    pub(crate) fn missing(&self) -> Option<String> {
        (self.count < self.least)
            .then(|| format!("{}: {} of {}", self.what, self.count, self.least))
    }
}

/// Returns `None` if the call has lost its connection or its session, and panics at other errors.
///
/// The sessions last one second, so a busy machine can end them before and after the faults too.
#[track_caller]
pub(crate) fn unless_interrupted<T>(result: Result<T>) -> Option<T> {
    match result {
        Ok(value) => Some(value),
        Err(Error::SessionExpired { .. }) => None,
        Err(error) if error.is_connection() => None,
        Err(error) => panic!("{error}"),
    }
}

/// Repeats `call` while it [is interrupted](unless_interrupted).
#[track_caller]
pub(crate) fn until_done<T>(mut call: impl FnMut() -> Result<T>) -> T {
    eventually_some("the call succeeds", 3 * patience(), || unless_interrupted(call()))
}
