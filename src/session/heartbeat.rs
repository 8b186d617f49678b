//! When to send a ping, when to give up on a silent server, and how long the session is certainly
//! valid.
//!
//! T is the negotiated session timeout. A heartbeat is sent every T/8: the
//! [margin](crate::io::session_lease::margin) of the lease depends on that. Other requests do not
//! replace it, because ClickHouse Keeper does not count reads as signs of life. The connection
//! counts as dead after 2T/3 without a received byte, busy or idle. The last third is left to reach
//! another server before the session expires.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The timers of one connection. They only calculate with the `now` of the caller.
#[derive(Clone, Debug)]
pub(crate) struct Heartbeat {
    /// T/8, 2T/3 and 2T. They are needed in every turn, so they are calculated once.
    ping_after: Duration,
    dead_after: Duration,
    broken_after: Duration,
    last_read: Instant,
    next_ping: Instant,
    /// The time at which a whole frame, or a large part of one, last arrived, and the number of
    /// bytes since then.
    last_progress: Instant,
    unfinished: usize,
    /// The times at which the unanswered pings were written, oldest first. Their replies may be
    /// queued behind megabytes of others, while the server counts the time since it last received
    /// something. So pings continue.
    pings: VecDeque<Instant>,
}

impl Heartbeat {
    pub(crate) fn new(timeout: Duration, now: Instant) -> Self {
        let ping_after = MAX_PAUSE.min(timeout / 8);
        Self {
            ping_after,
            dead_after: timeout * 2 / 3,
            broken_after: timeout * 2,
            last_read: now,
            next_ping: now + ping_after,
            last_progress: now,
            unfinished: 0,
            pings: VecDeque::new(),
        }
    }

    /// Notes received bytes. Any byte counts: a large reply that arrives slowly must not end its
    /// own connection.
    pub(crate) fn read(&mut self, n: usize, now: Instant) {
        self.last_read = now;
        self.unfinished = self.unfinished.saturating_add(n);
        if self.unfinished >= PROGRESS {
            self.framed(now);
        }
    }

    /// Notes that a whole frame has arrived. If none arrives for a long time, the received bytes no
    /// longer count: after a corrupted length, everything would be part of one endless frame,
    /// including the replies to pings.
    pub(crate) fn framed(&mut self, now: Instant) {
        self.last_progress = now;
        self.unfinished = 0;
    }

    /// Lets the pause before the next heartbeat begin at `from`.
    pub(crate) fn count_from(&mut self, from: Instant) {
        self.next_ping = from + self.ping_after;
    }

    pub(crate) fn ping_due(&self, now: Instant) -> bool {
        now >= self.next_ping
    }

    pub(crate) fn pinged(&mut self, now: Instant) {
        self.pings.push_back(now);
        self.count_from(now);
    }

    /// Returns the time at which the answered ping, the oldest one, was written, or `None` if no
    /// ping was outstanding.
    pub(crate) fn ponged(&mut self) -> Option<Instant> {
        self.pings.pop_front()
    }

    pub(crate) fn dead(&self, now: Instant) -> bool {
        now >= self.dead_at()
    }

    /// Returns the next time at which the timers must be checked.
    pub(crate) fn deadline(&self) -> Instant {
        self.dead_at().min(self.next_ping)
    }

    fn dead_at(&self) -> Instant {
        (self.last_read + self.dead_after).min(self.last_progress + self.broken_after)
    }
}

/// The longest pause between heartbeats. Firewalls silently drop connections that stay idle.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// A connection that receives this many bytes of a frame within two session timeouts is slow; with
/// fewer bytes it is broken.
const PROGRESS: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    const T: Duration = Duration::from_millis(3_000);

    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    #[test]
    fn silence_of_two_thirds_is_death_for_the_idle() {
        let start = Instant::now();
        let mut beat = Heartbeat::new(T, start);
        assert!(!beat.ping_due(start + ms(374)));
        assert!(beat.ping_due(start + ms(375)));
        beat.pinged(start + ms(375));
        assert!(!beat.ping_due(start + ms(749)), "one ping at a time");
        beat.pinged(start + ms(1_875));
        assert!(!beat.dead(start + ms(1_999)));
        assert!(beat.dead(start + ms(2_000)));
        assert_eq!(beat.deadline(), start + ms(2_000));
    }

    #[test]
    fn silence_of_two_thirds_is_death_for_the_busy_too() {
        let start = Instant::now();
        let mut beat = Heartbeat::new(T, start);
        for at in (0..2_000).step_by(10) {
            beat.pinged(start + ms(at));
        }
        assert!(beat.dead(start + ms(2_000)), "writes are no sign of life of the server");
    }

    #[test]
    fn any_byte_is_life() {
        let start = Instant::now();
        let mut beat = Heartbeat::new(T, start);
        beat.pinged(start + ms(1_000));
        beat.read(1, start + ms(1_900));
        assert!(!beat.dead(start + ms(3_800)));
        assert!(beat.dead(start + ms(3_900)));
    }

    #[test]
    fn bytes_that_never_make_a_frame_are_no_life_for_ever() {
        let start = Instant::now();
        for (step, dies_at) in [(20, Some(6_000)), (16 * 1024, None)] {
            let mut beat = Heartbeat::new(T, start);
            let mut died = None;
            for at in (0..20_000).step_by(1_000) {
                if died.is_none() && beat.dead(start + ms(at)) {
                    died = Some(at);
                }
                beat.read(step, start + ms(at));
            }
            assert_eq!(died, dies_at, "{step} bytes a second");
        }
    }

    #[test]
    fn whole_frames_of_before_do_not_count_for_one_that_never_ends() {
        let start = Instant::now();
        let mut beat = Heartbeat::new(T, start);
        beat.read(PROGRESS - 1, start);
        beat.framed(start);
        for at in (0..6_000).step_by(500) {
            assert!(!beat.dead(start + ms(at)));
            beat.read(1, start + ms(at));
        }
        assert!(beat.dead(start + ms(6_000)), "12 bytes in two timeouts");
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
        let beat = Heartbeat::new(Duration::from_secs(86_400), start);
        assert_eq!(beat.deadline(), start + ms(10_000));
    }

    #[test]
    fn pings_go_on_while_their_answers_are_stuck() {
        let start = Instant::now();
        let mut beat = Heartbeat::new(T, start);
        for n in 1..10 {
            let now = start + ms(375 * n);
            beat.read(1, now);
            beat.framed(now);
            assert_eq!(beat.deadline(), now);
            assert!(beat.ping_due(now), "{n}");
            beat.pinged(now);
        }
        for n in 1..10 {
            assert_eq!(beat.ponged(), Some(start + ms(375 * n)));
        }
        assert_eq!(beat.ponged(), None);
    }

    #[test]
    fn a_pong_returns_the_time_at_which_its_ping_was_written() {
        let start = Instant::now();
        let mut beat = Heartbeat::new(T, start);
        assert_eq!(beat.ponged(), None);
        beat.pinged(start + ms(1_000));
        assert_eq!(beat.ponged(), Some(start + ms(1_000)));
        assert_eq!(beat.ponged(), None);
    }
}
