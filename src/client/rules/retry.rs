//! Whether a failed request is sent again, and after which backoff.
//!
//! [`Attempts`] decides about one request. A [`RetryPacer`] sees all replies of one call or task.
//! It delays the next request after a refusal, and counts the retry. This works even if the next
//! request is a different one, as when a recipe checks whether a lost write was applied.

use std::time::{Duration, Instant};

use fastrand::Rng;

use crate::backoff::Backoff;
use crate::client::retry_policy::RetryPolicy;
use crate::deadline::Deadline;
use crate::error::{Applied, Error, Result};
use crate::proto::code::Code;
use crate::session::counters::CallerCounter;

/// Whether a request may be sent again after its reply was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// May be sent again, because it changes nothing.
    Read,
    /// May be sent again, because applying it twice does no harm. If the server refuses the second
    /// attempt, the first attempt may be the cause, so the error says [`Applied::Unknown`].
    Idempotent,
    /// Is sent again only if it was certainly not applied, or the handle's policy declares it
    /// idempotent. Otherwise the caller gets an error that says [`Applied::Unknown`].
    IfNotApplied,
    /// Is never sent again, whatever the failure. The caller decides what to send next.
    Never,
}

/// What a client handle is bound to.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Binding {
    /// The handle serves one session only.
    pub(crate) is_pinned: bool,
    /// The handle serves one connection only.
    pub(crate) is_pipeline: bool,
}

impl Binding {
    /// Whether a recipe continues after `error`. Recipes ignore the pipeline of their handle.
    pub(crate) fn is_retryable(self, error: &Error) -> bool {
        error.is_transient() || self.survives_expiry(error)
    }

    /// Whether `error` is a session expiry that the handle survives by using the next session.
    pub(crate) fn survives_expiry(self, error: &Error) -> bool {
        matches!(error, Error::SessionExpired { .. }) && !self.is_pinned
    }

    /// Whether `error` has ended the session or the connection that the handle is bound to.
    fn is_ended_by(self, error: &Error) -> bool {
        match error {
            Error::SessionExpired { .. } => self.is_pinned,
            Error::ConnectionLoss { .. } => self.is_pipeline,
            _ => false,
        }
    }
}

/// What limits the attempts of a request.
pub(crate) enum RetryLimit<'a> {
    /// The request belongs to a recipe. It is retried until its call or its task ends.
    Unlimited,
    /// The request belongs to a plain call, which began at `started` and ends at `deadline`.
    Policy { policy: &'a RetryPolicy, started: Instant, now: Instant, deadline: Deadline, rng: Rng },
}

/// What follows a failed attempt.
#[derive(Debug)]
pub(crate) enum AfterFailure {
    /// Send the request again. `delay` is zero unless a `RetryPolicy` applies.
    Retry { delay: Duration },
    /// Return this error, which also says what became of the earlier attempts.
    Fail(Error),
}

/// The failed attempts of one request.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    failure_count: u32,
    /// The error of the last attempt that may have been applied.
    lost_attempt: Option<Error>,
}

impl Attempts {
    /// Records that an attempt has failed with `error`, and decides what follows.
    pub(crate) fn on_failure(
        &mut self,
        error: Error,
        repeat: Repeat,
        binding: Binding,
        mut limit: RetryLimit<'_>,
    ) -> AfterFailure {
        self.failure_count = self.failure_count.saturating_add(1);
        if let Some(delay) = self.delay(&error, repeat, binding, &mut limit) {
            if error.applied() == Applied::Unknown {
                self.lost_attempt = Some(error);
            }
            return AfterFailure::Retry { delay };
        }
        AfterFailure::Fail(match (repeat, limit) {
            // If an earlier attempt of a plain read was sent, the error says `sent: true`.
            (Repeat::Read, RetryLimit::Policy { .. }) => {
                error.with_earlier_attempt(self.lost_attempt.take())
            }
            _ => self.final_error(error, repeat),
        })
    }

    /// Ends the attempts with `error`. Marks the error if an earlier write may have been applied.
    pub(crate) fn final_error(&mut self, error: Error, repeat: Repeat) -> Error {
        let was_lost = self.lost_attempt.take().is_some();
        if was_lost && repeat != Repeat::Read { error.mark_maybe_applied() } else { error }
    }

    /// Returns the delay before the next attempt, or `None` if there must be no further attempt.
    fn delay(
        &self,
        error: &Error,
        repeat: Repeat,
        binding: Binding,
        limit: &mut RetryLimit<'_>,
    ) -> Option<Duration> {
        let is_idempotent = match repeat {
            Repeat::Read | Repeat::Idempotent => true,
            Repeat::IfNotApplied => false,
            Repeat::Never => return None,
        };
        match limit {
            RetryLimit::Unlimited => {
                let is_safe = is_idempotent || error.applied() == Applied::No;
                if is_safe && binding.is_retryable(error) { Some(Duration::ZERO) } else { None }
            }
            RetryLimit::Policy { policy, started, now, deadline, rng } => {
                let policy = policy.idempotent_if(is_idempotent);
                let delay = policy.next_delay(self.failure_count, *started, *now, error, rng)?;
                let ends_before =
                    |deadline| now.checked_add(delay).is_some_and(|end| end < deadline);
                let has_time = deadline.0.is_none_or(ends_before);
                if has_time && !binding.is_ended_by(error) { Some(delay) } else { None }
            }
        }
    }
}

/// Delays the requests of one call or task after temporary refusals, and counts its retries.
///
/// A lost connection needs no backoff, because the next request waits for a connection. But a
/// server that is overloaded, or has lost its quorum, refuses at once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RetryPacer {
    /// The last backoff. It grows until requests are served without a refusal.
    backoff: Duration,
    since_last_request: ReplySummary,
}

/// A summary of the replies since the last request was sent. If several have failed, the last
/// failure decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ReplySummary {
    #[default]
    Empty,
    /// All replies were successes or final refusals.
    Served,
    /// The connection or the session has ended, or the request has timed out.
    Lost,
    Refused(Code),
}

/// The backoff after a temporary refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RefusalBackoff {
    pub(crate) delay: Duration,
    pub(crate) code: Code,
}

impl RetryPacer {
    pub(crate) fn note_reply<T>(&mut self, reply: &Result<T>) {
        self.since_last_request = match reply {
            Err(Error::SessionExpired { .. }) => ReplySummary::Lost,
            Err(error) if error.is_transient() => {
                error.code().map_or(ReplySummary::Lost, ReplySummary::Refused)
            }
            _ if self.since_last_request == ReplySummary::Empty => ReplySummary::Served,
            _ => self.since_last_request,
        };
    }

    /// Returns the backoff that has to pass before the next request. If that request follows a
    /// failure, counts it in `retries`. Several failures before one request count as one.
    pub(crate) fn before_request(&mut self, retries: &CallerCounter) -> Option<RefusalBackoff> {
        let summary = std::mem::take(&mut self.since_last_request);
        match summary {
            ReplySummary::Empty => {}
            ReplySummary::Served => self.backoff = Duration::ZERO,
            ReplySummary::Lost => {
                self.backoff = Duration::ZERO;
                self.count_retry(retries);
            }
            ReplySummary::Refused(code) => {
                self.backoff = REFUSAL_BACKOFF.after(self.backoff);
                self.count_retry(retries);
                return Some(RefusalBackoff { delay: self.backoff, code });
            }
        }
        None
    }

    /// Counts a retry that needs no further backoff, such as one whose delay a policy has chosen.
    pub(crate) fn count_retry(&mut self, retries: &CallerCounter) {
        self.since_last_request = ReplySummary::Empty;
        retries.increment();
    }
}

const REFUSAL_BACKOFF: Backoff = Backoff::new(Duration::from_millis(10), Duration::from_secs(1));

#[cfg(test)]
mod tests {
    use super::Repeat::{Idempotent, IfNotApplied, Never, Read};
    use super::*;
    use crate::error::At;

    const PINNED: Binding = Binding { is_pinned: true, is_pipeline: false };
    const PIPELINE: Binding = Binding { is_pinned: false, is_pipeline: true };
    const UNBOUND: Binding = Binding { is_pinned: false, is_pipeline: false };

    fn refused(code: Code) -> Error {
        Error::Refused { code, at: At::new("delete", "/a") }
    }

    fn lost(sent: bool) -> Error {
        Error::ConnectionLoss { sent, at: At::new("delete", "/a") }
    }

    fn expired(sent: bool) -> Error {
        Error::SessionExpired { sent, at: At::new("delete", "/a") }
    }

    /// The limit of a plain call that has begun now, and has the time `left`.
    fn limit(policy: &RetryPolicy, left: Duration) -> RetryLimit<'_> {
        let now = Instant::now();
        let deadline = Deadline(Some(now + left));
        RetryLimit::Policy { policy, started: now, now, deadline, rng: Rng::with_seed(1) }
    }

    #[test]
    fn recipe_retries_what_is_temporary_and_cannot_be_applied_twice() {
        let closed = Error::Closed { sent: false, at: At::new("delete", "/a") };
        for (error, binding, expected) in [
            (lost(false), UNBOUND, [true, true, true, false]),
            (lost(true), UNBOUND, [true, true, false, false]),
            (lost(true), PIPELINE, [true, true, false, false]),
            (refused(Code::ThrottledOp), PINNED, [true, true, true, false]),
            (refused(Code::OperationTimeout), UNBOUND, [true, true, false, false]),
            (expired(false), UNBOUND, [true, true, true, false]),
            (expired(true), UNBOUND, [true, true, false, false]),
            (expired(false), PINNED, [false; 4]),
            (refused(Code::NoAuth), UNBOUND, [false; 4]),
            (closed, UNBOUND, [false; 4]),
        ] {
            let is_retried = [Read, Idempotent, IfNotApplied, Never].map(|repeat| {
                let next = Attempts::default().on_failure(
                    error.clone(),
                    repeat,
                    binding,
                    RetryLimit::Unlimited,
                );
                matches!(next, AfterFailure::Retry { delay: Duration::ZERO })
            });
            assert_eq!(is_retried, expected, "{error}, {binding:?}");
        }
    }

    #[test]
    fn plain_call_retries_as_its_policy_says_while_its_binding_and_its_time_last() {
        let ms = Duration::from_millis;
        let policy = RetryPolicy::default().jitter(0.0).through_expiry(true);
        for (error, repeat, binding, left_ms, expected) in [
            (lost(true), Read, UNBOUND, 101, Some(ms(100))),
            (lost(true), Read, UNBOUND, 100, None),
            (lost(true), IfNotApplied, UNBOUND, 999, None),
            (lost(false), IfNotApplied, PINNED, 999, Some(ms(100))),
            (lost(false), Read, PIPELINE, 999, None),
            (expired(false), Read, PIPELINE, 999, Some(ms(100))),
            (expired(false), Read, PINNED, 999, None),
        ] {
            let limit = limit(&policy, ms(left_ms));
            let delay = match Attempts::default().on_failure(error.clone(), repeat, binding, limit)
            {
                AfterFailure::Retry { delay } => Some(delay),
                AfterFailure::Fail(_) => None,
            };
            assert_eq!(delay, expected, "{error}, {repeat:?}, {binding:?}, {left_ms} ms");
        }
    }

    #[test]
    fn last_error_says_whether_an_earlier_write_may_have_been_applied() {
        for (repeat, first, expected) in [
            (Idempotent, lost(true), Applied::Unknown),
            (Idempotent, lost(false), Applied::No),
            (IfNotApplied, lost(false), Applied::No),
            (Read, lost(true), Applied::No),
        ] {
            let mut attempts = Attempts::default();
            let mut fail =
                |error| attempts.on_failure(error, repeat, UNBOUND, RetryLimit::Unlimited);
            assert!(matches!(fail(first.clone()), AfterFailure::Retry { .. }));
            let AfterFailure::Fail(last) = fail(refused(Code::NoNode)) else { panic!("retried") };
            assert_eq!(last.applied(), expected, "{repeat:?} after {first}");
        }
    }

    #[test]
    fn pacer_delays_after_refusals_and_counts_each_request_that_follows_a_failure() {
        let throttled = || Err(refused(Code::ThrottledOp));
        let retries = CallerCounter::default();
        let mut pacer = RetryPacer::default();
        // The replies since the last request, the backoff in ms, and the retries so far.
        for (step, (replies, backoff_ms, count)) in [
            (vec![], None, 0),
            (vec![Ok(())], None, 0),
            (vec![throttled()], Some(10), 1),
            (vec![], None, 1),
            (vec![throttled(), throttled()], Some(20), 2),
            (vec![Ok(()), throttled(), Ok(())], Some(40), 3),
            (vec![Err(refused(Code::NoNode))], None, 3),
            (vec![throttled()], Some(10), 4),
            (vec![throttled(), Err(lost(true))], None, 5),
            (vec![Err(expired(true))], None, 6),
            (vec![throttled()], Some(10), 7),
        ]
        .into_iter()
        .enumerate()
        {
            replies.iter().for_each(|reply| pacer.note_reply(reply));
            let backoff = pacer.before_request(&retries).map(|backoff| backoff.delay.as_millis());
            assert_eq!((backoff, retries.get()), (backoff_ms, count), "step {step}");
        }
        pacer.note_reply(&throttled());
        pacer.count_retry(&retries);
        assert_eq!((pacer.before_request(&retries), retries.get()), (None, 8), "counted once");
    }

    #[test]
    fn backoff_grows_with_each_temporary_refusal_until_a_final_reply_comes() {
        let retries = CallerCounter::default();
        let refused = |code| Err::<(), _>(refused(code));
        let mut pacer = RetryPacer::default();
        assert!(pacer.before_request(&retries).is_none());
        let mut last = Duration::ZERO;
        for _ in 0..12 {
            // Refusals of one burst count once.
            (0..100).for_each(|_| pacer.note_reply(&refused(Code::ThrottledOp)));
            assert!(pacer.before_request(&retries).is_some());
            assert!(pacer.before_request(&retries).is_none(), "waited out already");
            assert!(pacer.backoff > last || last == REFUSAL_BACKOFF.max);
            last = pacer.backoff;
        }
        assert_eq!(last, REFUSAL_BACKOFF.max);
        pacer.note_reply(&refused(Code::NoNode));
        assert!(pacer.before_request(&retries).is_none(), "a final reply asks for no backoff");
        pacer.note_reply(&refused(Code::ThrottledOp));
        pacer.before_request(&retries);
        assert_eq!(pacer.backoff, REFUSAL_BACKOFF.first);
    }
}
