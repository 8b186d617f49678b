//! How long a server may take to reply to the handshake.

use std::time::Duration;

use crate::backoff::Backoff;
use crate::session::search::{Round, Search, Stage};

impl Search {
    /// Returns how long the server may take to reply to the handshake: a third of the session
    /// timeout, at most 5 s.
    ///
    /// A server that has just started may need longer, because all its clients connect at once. If
    /// they gave up and began again, it would spend its time on sessions that no client waits for.
    /// So the time doubles with each round in which it was too short, up to two thirds of the
    /// session timeout.
    ///
    /// In the first round, it is at most the server's share of the time that the session has left.
    /// So servers that accept connections and never reply cost no session while others are healthy.
    /// The only address gets half of that time, since it may be that of a load balancer, which
    /// leads the next connection to another server. `left` is `None` without a session; a new
    /// session should be established as quickly as an old one is restored.
    pub(crate) fn handshake_timeout(
        &mut self,
        left: Option<Duration>,
        timeout: Duration,
    ) -> Duration {
        let time = self.compute_handshake_timeout(left, timeout);
        if let Stage::Handshake(server) = &mut self.stage {
            server.answer_by = server.since + time;
        }
        time
    }

    fn compute_handshake_timeout(&self, left: Option<Duration>, timeout: Duration) -> Duration {
        let usual = (timeout / 3).clamp(HANDSHAKE_MIN, HANDSHAKE_MAX);
        if !self.round.is_first {
            let longer = Backoff::new(usual, timeout * 2 / 3).nth(self.slow_rounds);
            return longer.clamp(usual, HANDSHAKE_LONGEST);
        }
        let Round { addresses, left: hosts, overtaken, .. } = &self.round;
        let others = addresses.len() + hosts + overtaken.len();
        let again = usize::from(others == 0 && self.count_addresses() == 1);
        let to_try = u32::try_from(others + 1 + again).unwrap_or(u32::MAX);
        let left = left.filter(|left| !left.is_zero()).unwrap_or(timeout);
        (left / to_try).clamp(HANDSHAKE_MIN, usual)
    }
}

/// Enough time for a busy server.
const HANDSHAKE_MIN: Duration = Duration::from_millis(300);
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);

/// The limit after several rounds in which the time was too short.
const HANDSHAKE_LONGEST: Duration = Duration::from_secs(20);
