//! The wall clock of this machine.
//!
//! No other file reads the wall clock, because it jumps when it is set, and differs between
//! machines. Only delay queues depend on it, since their nodes contain wall-clock times. Everything
//! else uses `Instant`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the milliseconds since 1970, rounded down.
pub(crate) fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}

/// Returns the time `delay` from now. On overflow, returns 1970, which [`to_epoch_ms`] refuses.
pub(crate) fn after(delay: Duration) -> SystemTime {
    SystemTime::now().checked_add(delay).unwrap_or(UNIX_EPOCH)
}

/// Returns the milliseconds since 1970, rounded up so that a delayed item is never due too early.
/// Returns `None` unless the result is positive and fits into an `i64`.
pub(crate) fn to_epoch_ms(time: SystemTime) -> Option<i64> {
    let since = time.duration_since(UNIX_EPOCH).ok()?;
    let ms = since.as_nanos().div_ceil(1_000_000);
    i64::try_from(ms).ok().filter(|ms| *ms > 0)
}

/// Returns the time `ms` milliseconds after 1970.
pub(crate) fn from_epoch_ms(ms: i64) -> SystemTime {
    let since = Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    // A time that `SystemTime` cannot hold becomes 1970.
    UNIX_EPOCH.checked_add(since).unwrap_or(UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_rounded_up_and_comes_back() {
        // Windows counts in steps of 100 ns.
        let time = UNIX_EPOCH + Duration::from_nanos(1_000_100);
        assert_eq!(to_epoch_ms(time), Some(2));
        assert_eq!(from_epoch_ms(2), UNIX_EPOCH + Duration::from_millis(2));
        assert_eq!(to_epoch_ms(UNIX_EPOCH), None);
        assert_eq!(to_epoch_ms(UNIX_EPOCH - Duration::from_secs(1)), None);
        assert!(to_epoch_ms(after(Duration::ZERO)).unwrap() >= now_ms());
        assert_eq!(to_epoch_ms(after(Duration::MAX)), None);
    }
}
