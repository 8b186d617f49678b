//! The caller's policy for retries: when a failed call may be repeated, and after which delay.
//!
//! The decision is a pure function of the policy, the error and the time. It neither sleeps nor
//! makes calls. Two questions decide, in this order:
//!
//! ```text
//! 1  can a retry succeed?         the connection was lost, the deadline passed, the server was busy
//! 2  may it be applied twice?     the request was not applied, or the caller declared it `idempotent`
//! ```

use std::time::{Duration, Instant};

use fastrand::Rng;

use crate::backoff::Backoff;
use crate::error::{Applied, Error};
use crate::proto::code::Code;

/// How often and how soon a failed call is retried.
///
/// A client does not retry calls unless you give it a policy. With `RetryPolicy::default()`, it
/// makes up to five attempts, with a backoff that starts at up to 100 ms and doubles each time. All
/// attempts share one [call timeout](crate::ClientBuilder::call_timeout).
///
/// Only transient failures such as a lost connection are retried (see [`Error::is_transient`]), and
/// never a rejection for another reason, such as a missing node, a bad version or a missing
/// permission. Reads are safe to retry, but a write is retried only if it was *not applied* (see
/// [`Error::applied`]), because applying it twice can do more harm than a failed call. Use
/// [`RetryPolicy::idempotent`] for writes that are safe to retry anyway.
///
/// A call is never retried if it sets a watch or submits its operations, as `get_many` and the
/// deletes of `delete_recursive` do. After [`Error::SessionExpired`], a retry requires
/// [`through_expiry`](Self::through_expiry).
///
/// # Example
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use std::time::Duration;
/// use zookeeper_blocking::{Client, RetryPolicy};
///
/// let policy = RetryPolicy::default().max_tries(10).deadline(Duration::from_secs(20));
/// let zk = Client::connect(connect_string)?.with_retry(policy);
/// zk.ensure_path("/app/mode")?;
/// let (_, stat) = zk.get_data("/app/mode")?;
/// // With a version, no attempt can overwrite a newer value.
/// zk.set_data("/app/mode", "active", stat.version)?;
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
#[doc(alias("KazooRetry", "ExponentialBackoffRetry", "RetryNTimes", "command_retry"))]
pub struct RetryPolicy {
    max_tries: u32,
    deadline: Option<Duration>,
    base_delay: Duration,
    max_delay: Duration,
    jitter: f64,
    idempotent: bool,
    through_expiry: bool,
}

impl RetryPolicy {
    /// Never retries a call.
    pub fn none() -> Self {
        Self { max_tries: 1, ..Self::default() }
    }

    /// Sets the maximum number of attempts, including the first one.
    ///
    /// Defaults to 5. With 0 or 1 the call is never retried. With `u32::MAX` only the
    /// [`deadline`](RetryPolicy::deadline) limits the attempts.
    pub fn max_tries(mut self, tries: u32) -> Self {
        self.max_tries = tries;
        self
    }

    /// Sets the total time for all attempts and the delays between them.
    ///
    /// No further attempt starts after this time. An attempt that has started may run until the
    /// call's deadline. Defaults to no limit, so that only the number of attempts counts.
    pub fn deadline(mut self, total: Duration) -> Self {
        self.deadline = Some(total);
        self
    }

    /// Sets the delay before the second attempt. It doubles with each further attempt.
    ///
    /// Defaults to 100 ms.
    pub fn base_delay(mut self, delay: Duration) -> Self {
        self.base_delay = delay;
        self
    }

    /// Sets the longest delay between two attempts.
    ///
    /// Defaults to 5 s.
    pub fn max_delay(mut self, delay: Duration) -> Self {
        self.max_delay = delay;
        self
    }

    /// Sets how much of each delay is random, from 0 (none) to 1 (all of it).
    ///
    /// Jitter only shortens a delay: with 0.5, the delay is between half and all of its full
    /// length. Values outside the range are clamped to it; NaN counts as 0. Defaults to 0.5.
    pub fn jitter(mut self, part: f64) -> Self {
        self.jitter = if part.is_nan() { 0.0 } else { part.clamp(0.0, 1.0) };
        self
    }

    /// Declares that the call may be retried even if it may already have been applied.
    ///
    /// Use this only for a write that does no harm even if it is applied again after your later
    /// writes, such as the delete of a node whose name is never reused. A sequential create is not
    /// such a write. Reads need no declaration.
    ///
    /// **Do not use it to set data that changes.** Without a version, the first attempt can be
    /// [applied late](crate::guide::ensemble_limits#late-writes) and overwrite a newer value,
    /// although every call has returned `Ok`. Write with a version instead, and handle an
    /// [unknown outcome](crate::guide::failure#an-outcome-is-unknown).
    ///
    /// If the first attempt was applied, the server can reject the second one for that very reason.
    /// [`Error::applied`] returns [`Applied::Unknown`] in that case.
    ///
    /// ```
    /// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
    /// use zookeeper_blocking::{Client, RetryPolicy, Version};
    ///
    /// let zk = Client::connect(connect_string)?;
    /// let upload = "/uploads/514e5a831836450c"; // No later node gets this name.
    /// zk.ensure_path(upload)?;
    /// match zk.with_retry(RetryPolicy::default().idempotent()).delete(upload, Version::Any) {
    ///     Err(error) if error.is_no_node() => {} // An earlier attempt may have deleted it.
    ///     deleted => deleted?,
    /// }
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    pub fn idempotent(mut self) -> Self {
        self.idempotent = true;
        self
    }

    /// Sets whether a call is retried in the session that follows an expired one.
    ///
    /// Defaults to no. The old session's ephemeral nodes, locks and watches are gone, so a request
    /// that relied on them must not be made in the new session.
    pub fn through_expiry(mut self, yes: bool) -> Self {
        self.through_expiry = yes;
        self
    }

    /// Whether a call must make all its attempts in the same session.
    pub(crate) fn ends_with_session(&self) -> bool {
        !self.through_expiry
    }

    /// Returns a copy of this policy, marked as idempotent if `is_idempotent` is true.
    pub(crate) fn idempotent_if(&self, is_idempotent: bool) -> Self {
        if is_idempotent { self.clone().idempotent() } else { self.clone() }
    }

    /// Returns how long to wait before the next attempt, or `None` if the call must not be
    /// repeated.
    ///
    /// `tries_so_far` is the number of attempts made, which is at least 1. `started` is the time at
    /// which the first one started.
    pub(crate) fn next_delay(
        &self,
        tries_so_far: u32,
        started: Instant,
        now: Instant,
        error: &Error,
        rng: &mut Rng,
    ) -> Option<Duration> {
        if tries_so_far >= self.max_tries || !self.permits_retry_after(error) {
            return None;
        }
        let delay = self.delay(tries_so_far, rng);
        if let Some(deadline) = self.deadline {
            let spent = now.saturating_duration_since(started);
            if spent.saturating_add(delay) >= deadline {
                return None;
            }
        }
        Some(delay)
    }

    fn permits_retry_after(&self, error: &Error) -> bool {
        let is_temporary = error.is_transient()
            || self.through_expiry && error.code() == Some(Code::SessionExpired);
        is_temporary && (self.idempotent || error.applied() == Applied::No)
    }

    fn delay(&self, tries_so_far: u32, rng: &mut Rng) -> Duration {
        let full =
            Backoff::new(self.base_delay, self.max_delay).nth(tries_so_far.saturating_sub(1));
        let part = 1.0 - self.jitter * rng.f64();
        // `mul_f64` would panic where the product rounds up past the longest `Duration`.
        Duration::try_from_secs_f64(full.as_secs_f64() * part).map_or(full, |some| some.min(full))
    }
}

impl Default for RetryPolicy {
    /// Up to 5 attempts with delays of 100, 200, 400 and 800 ms, each shortened at random by up to
    /// half.
    fn default() -> Self {
        Self {
            max_tries: 5,
            deadline: None,
            base_delay: Duration::from_millis(100),
            max_delay: Duration::from_secs(5),
            jitter: 0.5,
            idempotent: false,
            through_expiry: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use super::*;
    use crate::error::{At, RecipeError};

    fn at() -> Box<At> {
        At::new("set_data", "/a")
    }

    fn refused(code: Code) -> Error {
        Error::Refused { code, at: at() }
    }

    fn first_wait(policy: &RetryPolicy, error: &Error) -> Option<Duration> {
        let now = Instant::now();
        policy.next_delay(1, now, now, error, &mut Rng::with_seed(1))
    }

    fn repeats(policy: &RetryPolicy, error: &Error) -> bool {
        first_wait(policy, error).is_some()
    }

    fn all_after(sent: bool) -> Vec<Error> {
        vec![Error::ConnectionLoss { sent, at: at() }, Error::Timeout { sent, at: at() }]
    }

    #[test]
    fn unsent_request_is_repeated() {
        let policy = RetryPolicy::default();
        for error in all_after(false) {
            assert!(repeats(&policy, &error), "{error}");
        }
        assert!(repeats(&policy, &Error::Busy { limit: 1, bytes: false, at: at() }));
        assert!(repeats(&policy, &Error::Connect { tried: Arc::from([]) }));
        for code in [Code::NotReadOnly, Code::SessionMoved, Code::ThrottledOp] {
            assert!(repeats(&policy, &refused(code)), "{code:?}");
            assert!(repeats(&policy, &Error::Transaction { index: 0, code, at: at() }), "{code:?}");
        }
    }

    #[test]
    fn request_that_may_have_been_applied_is_repeated_only_if_declared_idempotent() {
        let policy = RetryPolicy::default();
        let mut errors = all_after(true);
        for code in [Code::OperationTimeout, Code::ConnectionLoss, Code::RequestTimeout] {
            errors.push(refused(code));
        }
        for error in errors {
            assert!(!repeats(&policy, &error), "{error}");
            assert!(repeats(&policy.clone().idempotent(), &error), "{error}");
        }
    }

    #[test]
    fn jitter_is_a_part_of_one() {
        let jitter = |part| RetryPolicy::default().jitter(part);
        assert_eq!(jitter(-1.0), jitter(0.0));
        assert_eq!(jitter(f64::NAN), jitter(0.0));
        assert_eq!(jitter(9.0), jitter(1.0));
    }

    #[test]
    fn read_whose_answer_was_lost_is_repeated_and_a_write_is_not() {
        let policy = RetryPolicy::default();
        for error in all_after(true) {
            assert!(repeats(&policy.idempotent_if(true), &error), "{error}");
            assert!(!repeats(&policy.idempotent_if(false), &error), "{error}");
        }
    }

    #[test]
    fn refusal_and_terminal_errors_are_never_repeated() {
        let policy = RetryPolicy::default().idempotent().through_expiry(true);
        for code in
            [Code::NoNode, Code::BadVersion, Code::NoAuth, Code::NodeExists, Code::Unknown(-9999)]
        {
            assert!(!repeats(&policy, &refused(code)), "{code:?}");
        }
        for sent in [false, true] {
            assert!(!repeats(&policy, &Error::auth_failed(sent, at())));
            assert!(!repeats(&policy, &Error::Closed { sent, at: at() }));
        }
        for error in [
            Error::Forked { at: at() },
            Error::TooLarge { len: 2, limit: 1, at: at() },
            Error::invalid("create", "a", "the path must start with /"),
            Error::Start { source: Arc::new(io::Error::other("no threads")) },
            Error::Protocol { what: "short".into(), at: at() },
            Error::Recipe { why: RecipeError::Cancelled, at: at() },
            Error::Transaction { index: 0, code: Code::BadVersion, at: at() },
        ] {
            assert!(!repeats(&policy, &error), "{error}");
        }
    }

    #[test]
    fn expiry_is_never_hidden_unless_asked() {
        let unsent = Error::SessionExpired { sent: false, at: at() };
        let sent = Error::SessionExpired { sent: true, at: at() };
        let policy = RetryPolicy::default();
        for error in [&unsent, &sent, &refused(Code::SessionExpired)] {
            assert!(!repeats(&policy, error), "{error}");
            assert!(!repeats(&policy.clone().idempotent(), error), "{error}");
        }
        let through = policy.through_expiry(true);
        assert!(repeats(&through, &unsent));
        assert!(repeats(&through, &refused(Code::SessionExpired)));
        assert!(!repeats(&through, &sent));
        assert!(repeats(&through.idempotent(), &sent));
    }

    #[test]
    fn tries_count_the_first_call() {
        let now = Instant::now();
        let error = Error::Busy { limit: 1, bytes: false, at: at() };
        let rng = &mut Rng::with_seed(1);
        for (max_tries, calls) in [(0, 1), (1, 1), (2, 2), (5, 5)] {
            let policy = RetryPolicy::default().max_tries(max_tries);
            let mut tries = 1;
            while policy.next_delay(tries, now, now, &error, rng).is_some() {
                tries += 1;
            }
            assert_eq!(tries, calls, "max_tries {max_tries}");
        }
        assert_eq!(first_wait(&RetryPolicy::none(), &error), None);
    }

    #[test]
    fn wait_doubles_up_to_the_longest() {
        let now = Instant::now();
        let error = Error::Busy { limit: 1, bytes: false, at: at() };
        let policy = RetryPolicy::default()
            .max_tries(u32::MAX)
            .base_delay(Duration::from_millis(10))
            .max_delay(Duration::from_millis(55))
            .jitter(0.0);
        let rng = &mut Rng::with_seed(1);
        let waits: Vec<_> = (1..6)
            .map(|tries| policy.next_delay(tries, now, now, &error, rng).unwrap().as_millis())
            .collect();
        assert_eq!(waits, [10, 20, 40, 55, 55]);
    }

    #[test]
    fn jitter_shortens_the_wait_and_never_lengthens_it() {
        let now = Instant::now();
        let error = Error::Busy { limit: 1, bytes: false, at: at() };
        let base = Duration::from_millis(100);
        let rng = &mut Rng::with_seed(1);
        for (jitter, least) in [(0.5, 50), (1.0, 0), (7.0, 0), (-1.0, 100), (f64::NAN, 100)] {
            let policy = RetryPolicy::default().base_delay(base).jitter(jitter);
            let waits: Vec<_> =
                (0..1_000).map(|_| policy.next_delay(1, now, now, &error, rng).unwrap()).collect();
            let least = Duration::from_millis(least);
            assert!(waits.iter().all(|wait| (least..=base).contains(wait)), "jitter {jitter}");
            assert!(waits.iter().any(|wait| *wait < least + Duration::from_millis(5)), "{jitter}");
        }
        let too_much = RetryPolicy::default().jitter(7.0);
        assert_eq!(too_much, RetryPolicy::default().jitter(1.0));
    }

    #[test]
    fn wait_past_the_deadline_is_not_begun() {
        let started = Instant::now();
        let error = Error::Busy { limit: 1, bytes: false, at: at() };
        let policy = RetryPolicy::default()
            .base_delay(Duration::from_millis(100))
            .jitter(0.0)
            .deadline(Duration::from_secs(1));
        let rng = &mut Rng::with_seed(1);
        let mut waits_at = |ms| {
            let now = started + Duration::from_millis(ms);
            policy.next_delay(1, started, now, &error, rng).is_some()
        };
        assert!(waits_at(0));
        assert!(waits_at(899));
        assert!(!waits_at(900));
        assert!(!waits_at(5_000));
        // The caller has read the clock in the wrong order.
        let later = started + Duration::from_secs(9);
        assert!(policy.next_delay(1, later, started, &error, rng).is_some());
    }

    #[test]
    fn retry_delay_never_overflows() {
        let now = Instant::now();
        let error = Error::Busy { limit: 1, bytes: false, at: at() };
        let rng = &mut Rng::with_seed(1);
        let policy = RetryPolicy::default().max_tries(u32::MAX).jitter(1e-17);
        let widest = policy
            .clone()
            .base_delay(Duration::MAX)
            .max_delay(Duration::MAX)
            .deadline(Duration::MAX);
        for tries in [0, 1, 2, 31, 32, 33, 64, 65, 1_000_000, u32::MAX - 1] {
            let wait = policy.next_delay(tries, now, now, &error, rng).unwrap();
            assert!(wait <= Duration::from_secs(5), "{tries}: {wait:?}");
            // The sum of the delay and the elapsed time saturates at the deadline.
            assert_eq!(widest.next_delay(tries, now, now, &error, rng), None);
        }
        assert_eq!(policy.next_delay(u32::MAX, now, now, &error, rng), None);
        let zero = policy.base_delay(Duration::ZERO);
        assert_eq!(zero.next_delay(9, now, now, &error, rng), Some(Duration::ZERO));
    }
}
