//! Lets the database accept writes for exactly as long as its supervisor leads.

use std::time::Duration;
use std::{panic, thread};

use zookeeper_blocking::recipes::lock::Hold;

use super::database::Database;

/// Runs `work` while the database accepts writes, and returns its result.
///
/// In an outage, a call to ZooKeeper can block for 30 s, but the leadership is lost after 15 s and a
/// successor may begin after 20 s. So `work` gets its own thread, and this one makes no calls.
pub(crate) fn accept_writes_during<T: Send>(
    leadership: &Hold,
    database: &Database,
    work: impl FnOnce() -> T + Send,
) -> T {
    thread::scope(|threads| {
        let work = threads.spawn(work);
        while !work.is_finished()
            && let Some(deadline) = leadership.deadline()
        {
            // With this time limit, the database also stops if its supervisor is paused or killed.
            database.accept_writes_until(deadline);
            leadership.wait_lost(Duration::from_secs(1));
        }
        database.reject_writes();
        work.join().unwrap_or_else(|panic| panic::resume_unwind(panic))
    })
}
