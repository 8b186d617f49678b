//! When a request whose reply was lost is sent again.

use zookeeper_blocking::Error;

/// Whether the request or its answer was lost, so that another try can succeed.
pub(crate) fn is_retryable(error: &Error) -> bool {
    error.is_transient() || matches!(error, Error::SessionExpired { .. })
}

/// Repeats a step whose answer was lost. It must have the same effect if it is performed twice.
pub(crate) fn repeated<T>(mut attempt: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 1..MAX_TRIES {
        match attempt() {
            Err(error) if is_retryable(&error) => {}
            result => return result,
        }
    }
    attempt()
}

/// Each try waits for a connection, up to the timeout.
pub(crate) const MAX_TRIES: u32 = 5;
