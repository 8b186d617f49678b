//! Counts the jobs of a client's queue consumers, for its statistics and its monitors.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The jobs of all consumers of one client.
#[derive(Debug, Default)]
pub(crate) struct JobCounters {
    pub(crate) running: Gauge,
    pub(crate) parked: Gauge,
    succeeded: AtomicU64,
    failed: AtomicU64,
    dead: AtomicU64,
}

/// The number of [`GaugeEntry`] values that exist.
#[derive(Debug, Default)]
pub(crate) struct Gauge(Arc<AtomicUsize>);

/// Adds one to a [`Gauge`] until it is dropped.
#[derive(Debug)]
#[must_use]
pub(crate) struct GaugeEntry(Arc<AtomicUsize>);

/// Job counts for all of a client's [consumers](crate::recipes::queue::Consumer), found in
/// [`Stats::jobs`](crate::Stats::jobs).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobStats {
    /// The handlers that are running now.
    pub running: usize,
    /// The jobs that are deferred now, or wait for a retry before their next delivery.
    pub parked: usize,
    /// The jobs that were finished and removed from their queues.
    pub succeeded: u64,
    /// How often a handler failed. Each retry of a job counts.
    pub failed: u64,
    /// The jobs that were moved to a dead-letter queue.
    pub dead: u64,
}

/// What happened to a job, as reported to [`Monitor::job`](crate::Monitor::job).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobOutcome {
    /// The job was finished and removed from its queue.
    Succeeded,
    /// The handler returned an error or panicked. The job may be retried.
    Failed,
    /// The job was moved to a dead-letter queue.
    Dead,
}

impl JobCounters {
    pub(crate) fn count(&self, outcome: JobOutcome) {
        let counter = match outcome {
            JobOutcome::Succeeded => &self.succeeded,
            JobOutcome::Failed => &self.failed,
            JobOutcome::Dead => &self.dead,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn stats(&self) -> JobStats {
        JobStats {
            running: self.running.get(),
            parked: self.parked.get(),
            succeeded: self.succeeded.load(Ordering::Relaxed),
            failed: self.failed.load(Ordering::Relaxed),
            dead: self.dead.load(Ordering::Relaxed),
        }
    }
}

impl Gauge {
    pub(crate) fn enter(&self) -> GaugeEntry {
        self.0.fetch_add(1, Ordering::Relaxed);
        GaugeEntry(self.0.clone())
    }

    pub(crate) fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for GaugeEntry {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl JobStats {
    pub(crate) fn by_outcome(&self) -> [(JobOutcome, u64); 3] {
        [
            (JobOutcome::Succeeded, self.succeeded),
            (JobOutcome::Failed, self.failed),
            (JobOutcome::Dead, self.dead),
        ]
    }
}

impl JobOutcome {
    /// Returns `succeeded`, `failed` or `dead`, for labels.
    pub fn name(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Dead => "dead",
        }
    }
}
