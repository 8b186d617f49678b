//! How long a put backs off after a wait for room in a full queue. This file sends nothing, and
//! reads no clock.
//!
//! The backoff lets the oldest put win most of the time, but the order is not strict, so a put can
//! time out in these cases:
//!
//! * The average wait for room is long. If it is 20 s, some puts can exceed the default timeout of
//!   30 s.
//! * Dozens of producers wait, on average for more than half the timeout. A few milliseconds of
//!   round trip then matter, so the producers with the longer round trips can time out.
//! * A `try_put` takes the free place during the backoff. While other clients make five such calls
//!   a second, a put succeeds if ten places become free within its timeout. If only two become
//!   free, three of four puts time out.
//! * The producer has a high latency, and places become free only every few seconds. The backoff is
//!   too short to make up for a round trip of 150 ms, so many of its puts can time out while
//!   producers with a lower latency succeed.
//!
//! This command measures puts into full queues in virtual time, including those that compete with
//! `try_put`:
//!
//! ```sh
//! cargo run --profile sim -p zookeeper-blocking-simulation --example sweep -- full
//! ```

use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(super) struct RoomBackoff {
    /// The time at which a wait for room has last ended.
    last_room: Option<Instant>,
}

impl RoomBackoff {
    /// Returns the pause after a wait for room, for a put that began at `since`.
    ///
    /// * An older put pauses less, so it gets the free place. With a place every 5 s, a put that is
    ///   18 s old pauses for 103 ms, and a put that is 3 s old for 173 ms. Without the pause, all
    ///   puts would read at once, and an unlucky put could lose until its timeout.
    /// * The pause is shorter if places are less than 8 s apart. With a place every 0.5 s it is at
    ///   most 19 ms, where 0.3 s would leave the place empty for over half of the time.
    ///
    /// The second rule uses the time between two places, which is the same for all busy producers.
    /// The put's own wait would not do, because that is shortest for the newest put. Only a handle's
    /// first wait has nothing else to go by, so that put can overtake older puts.
    pub(super) fn pause_after_wait(&mut self, since: Instant, now: Instant) -> Duration {
        let interval = now - self.last_room.replace(now).unwrap_or(since);
        let pause = MAX_ROOM_PAUSE.saturating_sub((now - since) / WAIT_PER_ROOM_HEAD_START);
        pause.mul_f64(interval.div_duration_f64(RARE_ROOM_INTERVAL).min(1.0))
    }
}

/// Enough to order puts whose round trips differ by 2 ms: with a place every 0.5 s, 10 s of age
/// give a head start of 4.7 ms. A longer pause would leave more places to `try_put`.
const MAX_ROOM_PAUSE: Duration = Duration::from_millis(300);

/// A put that has waited for 40 s does not pause.
const WAIT_PER_ROOM_HEAD_START: u32 = 133;

/// If places are this far apart, a put pauses for the full time.
const RARE_ROOM_INTERVAL: Duration = Duration::from_secs(8);

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the pause in rounded milliseconds of a put of this age, if places are `interval`
    /// apart.
    fn room_pause(age: Duration, interval: Duration) -> u128 {
        let now = Instant::now() + age + interval;
        let mut backoff = RoomBackoff { last_room: Some(now - interval) };
        (backoff.pause_after_wait(now - age, now).as_micros() + 500) / 1000
    }

    #[test]
    fn older_put_pauses_less() {
        let pause = |age| room_pause(Duration::from_secs(age), Duration::from_secs(5));
        assert_eq!([3, 18, 40, 400].map(pause), [173, 103, 0, 0]);
    }

    #[test]
    fn put_pauses_less_if_places_are_frequent() {
        let pause = |interval| room_pause(Duration::ZERO, Duration::from_millis(interval));
        assert_eq!([500, 8_000, 60_000].map(pause), [19, 300, 300]);
        assert_eq!(room_pause(Duration::from_secs(10), Duration::from_millis(500)), 19 - 5);
    }

    #[test]
    fn first_wait_of_a_handle_counts_as_the_time_between_places() {
        let since = Instant::now();
        let wait = Duration::from_secs(1);
        let pause = RoomBackoff::default().pause_after_wait(since, since + wait);
        assert_eq!(pause.as_micros() / 100, 365);
        assert!(pause.as_millis() < room_pause(Duration::from_secs(18), Duration::from_secs(5)));
    }
}
