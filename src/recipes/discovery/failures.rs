//! Which instances have failed recently, as their callers report.
//!
//! ```text
//!   error    error                          window after the first
//! ────┼────────┼───────────── down ───────────────┼──── forgotten: up ───▶
//!     └ counted└ the second of two: down
//! ```
//!
//! This module does not read the clock: each call passes the time.
//!
//! Source: Curator `DownInstancePolicy`, `details/DownInstanceManager`.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use crate::recipes::discovery::ServiceInstance;

#[derive(Debug)]
pub(super) struct InstanceFailures {
    threshold: u32,
    window: Duration,
    /// The recent errors, by the id of the instance.
    counts: HashMap<String, ErrorCount>,
    /// When old errors were last removed. The removal runs at most once per window, not for each
    /// error.
    swept_at: Option<Instant>,
    last_error_at: Option<Instant>,
}

#[derive(Debug)]
struct ErrorCount {
    /// The instance that has failed. A new registration under the same id counts as another
    /// instance, and so does a record that differs in more than its payload.
    instance: ServiceInstance,
    first_error_at: Instant,
    errors: u32,
}

impl InstanceFailures {
    pub(super) fn new(threshold: u32, window: Duration) -> Self {
        Self { threshold, window, counts: HashMap::new(), swept_at: None, last_error_at: None }
    }

    /// Counts an error of this instance.
    pub(super) fn note_error(&mut self, instance: &ServiceInstance, now: Instant) {
        let window = self.window;
        self.last_error_at = Some(now);
        if self.swept_at.is_none_or(|swept_at| now.saturating_duration_since(swept_at) >= window) {
            self.counts.retain(|_, count| count.is_recent(window, now));
            self.swept_at = Some(now);
        }
        match self.counts.get_mut(&instance.id) {
            Some(count)
                if count.is_recent(window, now)
                    && count.instance.is_same_registration(instance) =>
            {
                count.errors = count.errors.saturating_add(1);
            }
            // A slow request to the old process must not clear the new process's errors.
            Some(count)
                if count.is_recent(window, now) && instance.is_older_than(&count.instance) => {}
            _ => {
                let count =
                    ErrorCount { instance: instance.clone(), first_error_at: now, errors: 1 };
                self.counts.insert(instance.id.clone(), count);
            }
        }
    }

    /// Whether there was an error, but not in the last second. Without that pause, a loop over dead
    /// instances would never end.
    pub(super) fn may_retry_all(&self, now: Instant) -> bool {
        self.last_error_at.is_some_and(|at| now.saturating_duration_since(at) >= RETRY_PAUSE)
    }

    /// Whether the instance has fewer recent errors than the threshold.
    pub(super) fn is_up(&self, instance: &ServiceInstance, now: Instant) -> bool {
        !self.counts.get(&instance.id).is_some_and(|count| {
            count.errors >= self.threshold
                && count.is_recent(self.window, now)
                && count.instance.is_same_registration(instance)
        })
    }
}

impl Default for InstanceFailures {
    fn default() -> Self {
        Self::new(DEFAULT_THRESHOLD, DEFAULT_WINDOW)
    }
}

impl ErrorCount {
    fn is_recent(&self, window: Duration, now: Instant) -> bool {
        now.saturating_duration_since(self.first_error_at) < window
    }
}

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Curator's defaults.
const DEFAULT_THRESHOLD: u32 = 2;
const DEFAULT_WINDOW: Duration = Duration::from_secs(30);

/// Retold by behaviour: Curator `TestDownInstanceManager`: `testBasic`, `testThreshold`,
/// `testExpires`.
#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn instance(id: &str) -> ServiceInstance {
        ServiceInstance::new("mail").id(id).address("h7").port(25)
    }

    #[test]
    fn instance_is_down_from_the_error_that_reaches_the_threshold() {
        let one = instance("1");
        let other = instance("2");
        let now = Instant::now();
        let mut failures = InstanceFailures::default();
        assert!(failures.is_up(&one, now));
        failures.note_error(&one, now);
        assert!(failures.is_up(&one, now), "one error is not two");
        failures.note_error(&other, now);
        failures.note_error(&one, now + 29 * SECOND);
        assert!(!failures.is_up(&one, now + 29 * SECOND));
        assert!(failures.is_up(&other, now + 29 * SECOND));
        let mut strict = InstanceFailures::new(1, SECOND);
        strict.note_error(&one, now);
        assert!(!strict.is_up(&one, now) && strict.is_up(&other, now));
    }

    #[test]
    fn errors_are_forgotten_when_the_window_after_the_first_has_passed() {
        let one = instance("1");
        let now = Instant::now();
        let mut failures = InstanceFailures::new(2, 10 * SECOND);
        failures.note_error(&one, now);
        failures.note_error(&one, now + 9 * SECOND);
        let end = now + 10 * SECOND;
        assert!(!failures.is_up(&one, end - Duration::from_nanos(1)));
        assert!(failures.is_up(&one, end));
        // The next error is the first of another window.
        failures.note_error(&one, end);
        assert!(failures.is_up(&one, end));
        failures.note_error(&one, end + SECOND);
        assert!(!failures.is_up(&one, end + 9 * SECOND));
        assert!(failures.is_up(&one, end + 10 * SECOND));
        // And nothing is kept of those that nobody asks any more.
        failures.note_error(&instance("2"), end + 99 * SECOND);
        assert_eq!(failures.counts.len(), 1);
    }

    #[test]
    fn instance_that_is_registered_again_with_other_data_is_another_one() {
        let old = instance("1");
        let now = Instant::now();
        let new = instance("1").address("h8");
        let mut failures = InstanceFailures::new(2, SECOND);
        failures.note_error(&old, now);
        failures.note_error(&old, now);
        assert!(!failures.is_up(&old, now) && failures.is_up(&new, now));
        failures.note_error(&new, now);
        assert!(failures.is_up(&new, now), "its first error");
        failures.note_error(&new, now);
        assert!(!failures.is_up(&new, now));
    }

    #[test]
    fn threshold_of_none_and_window_of_all_time_are_what_they_say() {
        let one = instance("1");
        let now = Instant::now();
        let mut never_up = InstanceFailures::new(0, Duration::MAX);
        assert!(never_up.is_up(&one, now), "nothing is known of it");
        never_up.note_error(&one, now);
        assert!(!never_up.is_up(&one, now + 1_000_000 * SECOND));
        let mut never_down = InstanceFailures::new(1, Duration::ZERO);
        never_down.note_error(&one, now);
        assert!(never_down.is_up(&one, now));
    }
}
