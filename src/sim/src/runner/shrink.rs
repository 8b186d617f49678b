//! Drops faults while the same check fails.

use std::io;
use std::time::{Duration, Instant};

use super::worker::Worker;
use crate::outcome::{Job, Outcome};

const MAX_RUNS: usize = 400;
/// For scenarios that take long, and failures that the watchdog finds.
const MAX_TIME: Duration = Duration::from_secs(30);

/// Returns the job with as few faults as were found to be enough.
///
/// It tries to drop all faults, then each half, each quarter, and at last each single one. A fault
/// less shifts what follows, so the result is small, but need not be the smallest.
pub(super) fn shrink(worker: &mut Worker, mut job: Job, check: &str) -> io::Result<Job> {
    let names = |outcome: Outcome| outcome.faults.into_iter().map(|(name, _)| name).collect();
    let mut kept: Vec<String> = names(worker.run(&job)?);
    let (began, mut runs, mut chunk) = (Instant::now(), 0, kept.len());
    while chunk > 0 {
        let (before, mut at) = (kept.len(), 0);
        while at < kept.len() && runs < MAX_RUNS && began.elapsed() < MAX_TIME {
            let mut fewer = kept.clone();
            fewer.drain(at..kept.len().min(at + chunk));
            let attempt = Job { faults: Some(fewer), ..job.clone() };
            let outcome = worker.run(&attempt)?;
            runs += 1;
            if outcome.failure.as_ref().is_some_and(|(failed, _)| failed == check) {
                // Those that would have come after the failure go too.
                kept = names(outcome);
                job.faults = Some(kept.clone());
            } else {
                at += chunk;
            }
        }
        chunk = if chunk == 1 { usize::from(kept.len() < before) } else { chunk.div_ceil(2) };
    }
    Ok(job)
}
