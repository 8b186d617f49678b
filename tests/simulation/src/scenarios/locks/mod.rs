//! Locks and semaphores.

/// Acquires a lock of any kind, in the form that the turn has drawn.
macro_rules! acquire {
    ($turn:expr, $lock:expr) => {
        $turn.acquire(|wait| match wait {
            $crate::scenarios::locks::contest::Wait::No => $lock.try_acquire(),
            $crate::scenarios::locks::contest::Wait::CallTimeout => $lock.acquire().map(Some),
            $crate::scenarios::locks::contest::Wait::For(timeout) => {
                $lock.acquire_timeout(timeout).map(Some)
            }
        })
    };
}

mod contest;
mod delayed;
mod history;
mod holding;
mod mutex;
mod read_write;
mod semaphore;

use zookeeper_sim::Scenario;

pub const ALL: &[Scenario<'static>] = &[
    ("lock", &mutex::run),
    ("read-write-lock", &read_write::run),
    ("semaphore", &semaphore::run),
    ("delayed-lock", &delayed::run),
];
