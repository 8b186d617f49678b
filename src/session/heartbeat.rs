//! When to send a ping, when to give up on a silent server, and how long the session is certainly
//! valid.
//!
//! T is the negotiated session timeout. A heartbeat is sent every T/8: the
//! [margin](super::timing::margin) of the lease depends on that interval. Other requests
//! do not replace the heartbeat, because ClickHouse Keeper does not renew a session for reads. The
//! connection counts as dead after 2T/3 without a byte of a reply, busy or idle. The last third is
//! left to reach another server before the session expires.
//!
//! An event does not show that the server hears the client. But replies can wait behind a burst of
//! events, so each 64 KiB of them count like a reply. They do not count for a holder's move, because
//! no event saves its guards.
//!
//! Guards are lost before the session expires. So their holder leaves a silent server T/5 before
//! the lease ends, provided that the server has owed a reply for 17T/40. For an idle holder, both
//! times are the same.
//!
//! An overloaded server may throttle a `sync`, though never a ping. A throttled heartbeat is
//! repeated at once, and then with a backoff of at most T/64.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::backoff::Backoff;
use crate::session::timing::Timing;

/// The timers of one connection. They read no clock, and use only the `now` that is passed in.
#[derive(Clone, Debug)]
pub(crate) struct Heartbeat {
    timing: Timing,
    last_reply: Instant,
    /// When a reply or a burst of events was last completed, and the bytes of events since then.
    last_reply_or_burst: Instant,
    event_bytes: usize,
    /// When bytes of the incomplete frame last arrived. That frame may be a reply.
    partial_frame_read_at: Option<Instant>,
    next_ping: Instant,
    /// The delay before the next heartbeat, if the server throttles a heartbeat now.
    retry_delay: Duration,
    /// The time at which a whole frame, or a large part of a frame, last arrived, and the number of
    /// bytes since then.
    last_progress: Instant,
    /// The number of bytes that have arrived since `last_progress`.
    partial_frame_bytes: usize,
    /// The times at which the unanswered pings were written, oldest first. Their replies may be
    /// queued behind megabytes of other replies, while the server still expects heartbeats. So
    /// pings continue while earlier pings are unanswered.
    unanswered_pings: VecDeque<Instant>,
}

impl Heartbeat {
    pub(crate) fn new(timeout: Duration, now: Instant) -> Self {
        let timing = Timing::of(timeout);
        Self {
            timing,
            last_reply: now,
            last_reply_or_burst: now,
            event_bytes: 0,
            partial_frame_read_at: None,
            next_ping: now + timing.ping_interval,
            retry_delay: Duration::ZERO,
            last_progress: now,
            partial_frame_bytes: 0,
            unanswered_pings: VecDeque::new(),
        }
    }

    /// Notes received bytes. Any byte counts until its frame is complete: a large reply that arrives
    /// slowly must not end its own connection.
    pub(crate) fn on_bytes_received(&mut self, n: usize, now: Instant) {
        self.partial_frame_read_at = Some(now);
        self.partial_frame_bytes = self.partial_frame_bytes.saturating_add(n);
        if self.partial_frame_bytes >= MIN_PROGRESS_BYTES {
            self.on_progress(now);
        }
    }

    /// Notes a whole frame that is no event.
    pub(crate) fn on_reply(&mut self, now: Instant) {
        self.last_reply = now;
        self.last_reply_or_burst = now;
        self.event_bytes = 0;
        self.partial_frame_read_at = None;
        self.on_progress(now);
    }

    /// Notes an event of `len` bytes.
    pub(crate) fn on_event(&mut self, len: usize, now: Instant) {
        self.event_bytes = self.event_bytes.saturating_add(len);
        if self.event_bytes >= MIN_PROGRESS_BYTES {
            self.last_reply_or_burst = now;
            self.event_bytes = 0;
        }
        self.partial_frame_read_at = None;
        self.on_progress(now);
    }

    /// If no frame completes for a long time, the received bytes no longer count as a sign of life:
    /// after a corrupted length, everything would be part of one endless frame, including the
    /// replies to pings.
    fn on_progress(&mut self, now: Instant) {
        self.last_progress = now;
        self.partial_frame_bytes = 0;
    }

    /// Restarts the heartbeat interval at `from`.
    pub(crate) fn restart_interval(&mut self, from: Instant) {
        self.next_ping = from + self.timing.ping_interval;
    }

    /// Makes the next heartbeat due at `at`, unless it is due sooner.
    pub(crate) fn ping_by(&mut self, at: Instant) {
        self.next_ping = self.next_ping.min(at);
    }

    pub(crate) fn is_ping_due(&self, now: Instant) -> bool {
        now >= self.next_ping
    }

    pub(crate) fn on_ping_sent(&mut self, now: Instant) {
        self.unanswered_pings.push_back(now);
        self.restart_interval(now);
    }

    /// Notes that the server has throttled a heartbeat. The backoff keeps the repetitions from
    /// adding much to the server's load.
    pub(crate) fn on_throttled(&mut self, now: Instant) {
        self.ping_by(now + self.retry_delay);
        let backoff = Backoff::new(self.timing.ping_interval / 64, self.timing.ping_interval / 8);
        self.retry_delay = backoff.after(self.retry_delay);
    }

    /// Notes that the server has answered a `sync` heartbeat without throttling it.
    pub(crate) fn on_not_throttled(&mut self) {
        self.retry_delay = Duration::ZERO;
    }

    /// Notes the reply to the oldest ping, and returns the time at which that ping was written.
    /// Returns `None` if no ping was outstanding.
    pub(crate) fn on_pong(&mut self) -> Option<Instant> {
        self.unanswered_pings.pop_front()
    }

    pub(crate) fn is_dead(&self, now: Instant) -> bool {
        now >= self.dead_at()
    }

    /// Returns the next time at which the timers must be checked.
    pub(crate) fn deadline(&self) -> Instant {
        self.dead_at().min(self.next_ping)
    }

    /// Returns when a holder leaves the server, unless a reply arrives first. `oldest_request` is the
    /// send time of the oldest request in flight.
    pub(crate) fn early_move_time(
        &self,
        oldest_request: Option<Instant>,
        guards_lost_at: Instant,
    ) -> Option<Instant> {
        let oldest_ping = self.unanswered_pings.front().copied();
        let owed_since = oldest_request.into_iter().chain(oldest_ping).min()?;
        let silent_since = owed_since.max(self.partial_frame_read_at.unwrap_or(self.last_reply));
        let at = (silent_since + self.timing.min_silence_before_move)
            .max(guards_lost_at.checked_sub(self.timing.time_for_move)?);
        if at < guards_lost_at { Some(at) } else { None }
    }

    fn dead_at(&self) -> Instant {
        let last_read = self.partial_frame_read_at.unwrap_or(self.last_reply_or_burst);
        (last_read + self.timing.max_silence)
            .min(self.last_progress + self.timing.max_time_without_progress)
    }
}

/// If a frame is still incomplete after two session timeouts, and fewer than this many bytes of it
/// have arrived in that time, the connection counts as broken.
const MIN_PROGRESS_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    const T: Duration = Duration::from_millis(3_000);

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    #[test]
    fn idle_connection_is_dead_after_two_thirds_of_the_timeout() {
        let start = Instant::now();
        let mut heartbeat = Heartbeat::new(T, start);
        assert!(!heartbeat.is_ping_due(start + ms(374)));
        assert!(heartbeat.is_ping_due(start + ms(375)));
        heartbeat.on_ping_sent(start + ms(375));
        assert!(!heartbeat.is_ping_due(start + ms(749)), "one ping at a time");
        heartbeat.on_ping_sent(start + ms(1_875));
        assert!(!heartbeat.is_dead(start + ms(1_999)));
        assert!(heartbeat.is_dead(start + ms(2_000)));
        assert_eq!(heartbeat.deadline(), start + ms(2_000));
    }

    #[test]
    fn busy_connection_is_dead_after_two_thirds_of_the_timeout() {
        let start = Instant::now();
        let mut heartbeat = Heartbeat::new(T, start);
        for at in (0..2_000).step_by(10) {
            heartbeat.on_ping_sent(start + ms(at));
        }
        assert!(heartbeat.is_dead(start + ms(2_000)), "writes are no sign of life of the server");
    }

    #[test]
    fn any_received_byte_keeps_the_connection_alive() {
        let start = Instant::now();
        let mut heartbeat = Heartbeat::new(T, start);
        heartbeat.on_ping_sent(start + ms(1_000));
        heartbeat.on_bytes_received(1, start + ms(1_900));
        assert!(!heartbeat.is_dead(start + ms(3_800)));
        assert!(heartbeat.is_dead(start + ms(3_900)));
    }

    #[test]
    fn only_a_burst_of_events_delays_the_end_and_nothing_delays_a_holders_move() {
        let start = Instant::now();
        for (len, dead_at) in [(100, 2_000), (MIN_PROGRESS_BYTES, 3_500)] {
            let mut heartbeat = Heartbeat::new(T, start);
            heartbeat.on_ping_sent(start);
            heartbeat.on_bytes_received(len, start + ms(1_500));
            heartbeat.on_event(len, start + ms(1_500));
            assert_eq!(heartbeat.dead_at(), start + ms(dead_at));
            assert_eq!(heartbeat.early_move_time(None, start + ms(2_250)), Some(start + ms(1_650)));
        }
    }

    #[test]
    fn endless_frame_does_not_keep_the_connection_alive() {
        let start = Instant::now();
        for (step, dies_at) in [(20, Some(6_000)), (16 * 1024, None)] {
            let mut heartbeat = Heartbeat::new(T, start);
            let mut died = None;
            for at in (0..20_000).step_by(1_000) {
                if died.is_none() && heartbeat.is_dead(start + ms(at)) {
                    died = Some(at);
                }
                heartbeat.on_bytes_received(step, start + ms(at));
            }
            assert_eq!(died, dies_at, "{step} bytes a second");
        }
    }

    #[test]
    fn earlier_frames_do_not_count_as_progress_of_an_endless_frame() {
        let start = Instant::now();
        let mut heartbeat = Heartbeat::new(T, start);
        heartbeat.on_bytes_received(MIN_PROGRESS_BYTES - 1, start);
        heartbeat.on_reply(start);
        for at in (0..6_000).step_by(500) {
            assert!(!heartbeat.is_dead(start + ms(at)));
            heartbeat.on_bytes_received(1, start + ms(at));
        }
        assert!(heartbeat.is_dead(start + ms(6_000)), "12 bytes in two timeouts");
    }

    /// The worst case: the server reports a request to the leader at once, and dies just before its
    /// report of the next ping, right after it has answered another request.
    #[test]
    fn leader_is_at_most_a_quarter_of_the_timeout_behind_whatever_its_tick() {
        let start = Instant::now();
        let ping = Heartbeat::new(T, start).deadline() - start;
        for half_tick in (1..=750).map(ms) {
            let death = (1..).map(|n| half_tick * n).find(|report| *report > ping).unwrap();
            assert!(death <= T / 4, "{death:?} with a report every {half_tick:?}");
        }
    }

    #[test]
    fn long_session_is_not_idle_for_long() {
        let start = Instant::now();
        let heartbeat = Heartbeat::new(Duration::from_secs(86_400), start);
        assert_eq!(heartbeat.deadline(), start + ms(10_000));
    }

    #[test]
    fn pings_go_on_while_their_answers_are_stuck() {
        let start = Instant::now();
        let mut heartbeat = Heartbeat::new(T, start);
        for n in 1..10 {
            let now = start + ms(375 * n);
            heartbeat.on_bytes_received(1, now);
            heartbeat.on_reply(now);
            assert_eq!(heartbeat.deadline(), now);
            assert!(heartbeat.is_ping_due(now), "{n}");
            heartbeat.on_ping_sent(now);
        }
        for n in 1..10 {
            assert_eq!(heartbeat.on_pong(), Some(start + ms(375 * n)));
        }
        assert_eq!(heartbeat.on_pong(), None);
    }

    #[test]
    fn a_pong_returns_the_time_at_which_its_ping_was_written() {
        let start = Instant::now();
        let mut heartbeat = Heartbeat::new(T, start);
        assert_eq!(heartbeat.on_pong(), None);
        heartbeat.on_ping_sent(start + ms(1_000));
        assert_eq!(heartbeat.on_pong(), Some(start + ms(1_000)));
        assert_eq!(heartbeat.on_pong(), None);
    }
}
