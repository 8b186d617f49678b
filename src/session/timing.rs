//! The timers that follow from the session timeout T.
//!
//! The tests in this file state how they depend on each other. This is how the time passes for an idle
//! holder whose server falls silent, from the last heartbeat that was answered:
//!
//! | time | with T = 20 s | what happens |
//! |---|---|---|
//! | T/8 | 2.5 s | the next heartbeat is sent |
//! | 11T/20 | 11 s | the holder moves to another server, if there is one |
//! | 2T/3 | 13.3 s | any client gives up the connection |
//! | 3T/4 | 15 s | the guards are lost; from now on, the servers may expire the session |
//! | T | 20 s | the session timeout ends, if the leader has heard of that heartbeat |

use std::time::Duration;

/// The timers for one session timeout. They are calculated once, because the IO thread needs some of
/// them for each reply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    pub(crate) timeout: Duration,
    /// The time between two heartbeats.
    pub(crate) ping_interval: Duration,
    /// The delay of the first heartbeat interval, if the server still awaits a login.
    pub(crate) ping_delay_without_login: Duration,
    /// How long a server may send no byte of a reply.
    pub(crate) max_silence: Duration,
    /// How long a frame may grow only by a few bytes.
    pub(crate) max_time_without_progress: Duration,
    /// The usual limit for one handshake or login, which leaves time for other servers.
    pub(crate) handshake_time: Duration,
    /// How long before the loss of its guards a holder leaves a silent server.
    pub(crate) time_for_move: Duration,
    /// How long that server must have owed a reply.
    pub(crate) min_silence_before_move: Duration,
    /// How far beyond the previous renewing reply a reply may
    /// [move the lease's start](super::lease_extensions).
    pub(crate) max_lease_extension: Duration,
    /// How far the lease's start may lag behind a reply before the client acts.
    pub(crate) max_lease_lag: Duration,
    /// The shortest time between two recorded arrivals of renewing replies.
    pub(crate) arrival_interval: Duration,
    /// How long the transfer of a holder's [reads in flight](super::read_window) may take.
    pub(crate) max_read_transfer: Duration,
    /// The most that round trips may add to that time.
    pub(crate) max_read_latency: Duration,
}

impl Timing {
    pub(crate) fn of(timeout: Duration) -> Self {
        Self {
            timeout,
            ping_interval: MAX_PING_INTERVAL.min(timeout / 8),
            ping_delay_without_login: timeout * 3 / 8,
            max_silence: timeout * 2 / 3,
            max_time_without_progress: timeout * 2,
            handshake_time: timeout / 3,
            time_for_move: timeout / 5,
            min_silence_before_move: timeout * 17 / 40,
            max_lease_extension: timeout / 8,
            max_lease_lag: timeout / 16,
            arrival_interval: timeout / 64,
            max_read_transfer: timeout / 16,
            max_read_latency: timeout / 4,
        }
    }
}

/// Returns the safety margin: the session counts as lost this long before its timeout ends.
///
/// The leader decides when a session expires. It learns of this client's requests only when it
/// pings the client's server, at most half a tick after a request. A session timeout is at least
/// two ticks, unless the servers are configured otherwise (`minSessionTimeout`). If the client's
/// server dies before it has reported the requests, the leader therefore starts counting up to a
/// quarter of the timeout earlier than the client does. A smaller margin lets the leader expire the
/// session first when a follower dies.
///
/// Observers that connect through a follower (`observerMasterPort`) report in two such steps, so
/// their clients need a session timeout of four ticks.
///
/// If the client is idle for longer than half a tick, a report may not mention the client. Then the
/// leader is behind by the idle time and by half a tick, which together are less than twice the
/// idle time. So the client sends a [ping](Timing::ping_interval) after half of the margin.
///
/// Source: `Leader.java` (pings every half tick), `LearnerHandler.java` (the reply contains the
/// session table).
pub(crate) fn margin(timeout: Duration) -> Duration {
    timeout / 4
}

/// The longest heartbeat interval. Firewalls silently drop connections that stay idle.
const MAX_PING_INTERVAL: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the timers for short, odd, usual and very long session timeouts.
    fn timings() -> impl Iterator<Item = Timing> {
        let ms = [1, 7, 400, 4_000, 9_999, 20_000, 40_000, 80_001, 86_400_000, i32::MAX as u64];
        ms.into_iter().map(|ms| Timing::of(Duration::from_millis(ms)))
    }

    #[test]
    fn margin_covers_what_the_leader_may_not_have_heard() {
        for it in timings() {
            let margin = margin(it.timeout);
            // A follower reports a busy client within half a tick, and a timeout has two ticks or more.
            let half_tick = it.timeout / 2 / 2;
            assert!(half_tick <= margin, "{it:?}");
            // For an idle client, the leader is behind by less than two heartbeat intervals.
            assert!(2 * it.ping_interval <= margin, "{it:?}");
            // A late reply may have renewed nothing. It uses at most half of the margin.
            assert!(2 * it.max_lease_extension <= margin, "{it:?}");
        }
    }

    #[test]
    fn holder_leaves_a_silent_server_before_its_guards_are_lost() {
        for it in timings() {
            let lease = it.timeout - margin(it.timeout);
            let earliest_move = it.ping_interval + it.min_silence_before_move;
            assert!(earliest_move + it.time_for_move <= lease, "{it:?}");
            // The move comes before the time at which any client gives up the server.
            assert!(lease - it.time_for_move < it.max_silence, "{it:?}");
            // Even that time leaves room for a handshake within the session timeout.
            assert!(it.max_silence + it.handshake_time <= it.timeout, "{it:?}");
        }
    }

    #[test]
    fn healthy_connection_costs_no_guard() {
        for it in timings() {
            // Regular heartbeats extend the lease in full, and an unrecorded arrival is no lag.
            assert!(it.ping_interval <= it.max_lease_extension, "{it:?}");
            assert!(it.arrival_interval < it.max_lease_lag, "{it:?}");
            // A heartbeat behind a full read window does not make its server look silent.
            let longest_wait = it.max_read_transfer + it.max_read_latency;
            assert!(longest_wait < it.min_silence_before_move, "{it:?}");
            // A delayed first heartbeat is sent while the lease lasts, and the connection too.
            let first_ping = it.ping_delay_without_login + it.ping_interval;
            assert!(first_ping < it.max_silence.min(it.timeout - margin(it.timeout)), "{it:?}");
        }
    }
}
