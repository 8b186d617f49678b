//! Shrinks a failure: drops faults as long as the same check still fails.

use std::io;
use std::time::{Duration, Instant};

use super::worker::WorkerProcess;
use crate::outcome::{Job, SeedOutcome};

const MAX_RUNS: usize = 400;
/// The time limit for shrinking. It matters if each run is slow, as when the watchdog ends it.
const MAX_TIME: Duration = Duration::from_secs(30);

/// Keeps in `job` the fewest faults that still failed the check. If it reaches a limit first,
/// returns a line for the report that says so.
///
/// It tries to drop all faults, then each half, each quarter, and at last each single fault.
/// Dropping a fault changes the rest of the run, so the result is small, but need not be the
/// smallest.
pub(super) fn shrink(
    worker: &mut WorkerProcess,
    job: &mut Job,
    check: &str,
) -> io::Result<Option<String>> {
    let names = |outcome: SeedOutcome| outcome.faults.into_iter().map(|(name, _)| name).collect();
    let mut kept: Vec<String> = names(worker.run(job)?);
    let began = Instant::now();
    let mut runs = 0;
    let mut chunk = kept.len();
    while chunk > 0 {
        let before = kept.len();
        let mut at = 0;
        while at < kept.len() {
            if runs >= MAX_RUNS || began.elapsed() >= MAX_TIME {
                return Ok(Some(format!(
                    "Shrinking stopped early, after {runs} runs, so some faults may be needless. \
                     Its limits are {MAX_RUNS} runs and {MAX_TIME:?} of real time.\n"
                )));
            }
            let mut fewer = kept.clone();
            fewer.drain(at..kept.len().min(at + chunk));
            let attempt = Job { faults: Some(fewer), ..job.clone() };
            let outcome = worker.run(&attempt)?;
            runs += 1;
            if outcome.failure.as_ref().is_some_and(|(failed, _)| failed == check) {
                // This also drops the faults that would have come after the failure.
                kept = names(outcome);
                job.faults = Some(kept.clone());
            } else {
                at += chunk;
            }
        }
        if chunk > 1 {
            chunk = chunk.div_ceil(2);
        } else if kept.len() >= before {
            break;
        }
    }
    Ok(None)
}
