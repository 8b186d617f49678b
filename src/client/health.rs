//! Whether the client can serve, for the probes of an orchestrator.

use std::fmt;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::io::session_lease::Loss;
use crate::session::state::SessionState;

/// A snapshot of a client's health, returned by [`Client::health`].
///
/// Use `is_ready` for a readiness probe and `is_alive` for a liveness probe. The
/// [`Display`](fmt::Display) form is one line for people to read, such as
/// `ready: connected to zk1:2181 for 62.0s, session 0x1000a, sure for 6.9s`, where "sure for" is
/// how much longer locks are safe if no further reply arrives.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Health {
    /// The state of the session. In a forked child it is [`SessionState::Closed`].
    pub state: SessionState,
    /// When the client entered this state.
    pub since: Instant,
    /// The current session, or 0 if there is none.
    pub session_id: i64,
    /// The server that the client is connected to, as written in the connect string.
    pub server: Option<String>,
    /// How much longer locks and leaderships are safe if no further reply arrives; see
    /// [`Session::deadline`](crate::Session::deadline). Zero if they are lost, or if there is no
    /// session.
    pub sure_for: Duration,
    /// While the client looks for a server: what became of the last attempt at each host. Otherwise
    /// why it last lost a connection or a session, even if it has recovered since. Locks that were
    /// lost by throttled heartbeats count too.
    pub last_failure: Option<String>,
}

impl Client {
    /// Returns the state of the client, the time at which that state began, its last failure, and
    /// how long its locks are still safe.
    ///
    /// This asks no server and waits for none of the client's threads. It also works before the
    /// first connection and after a close.
    ///
    /// ```
    /// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
    /// let zk = zookeeper_blocking::Client::connect(connect_string)?;
    /// let health = zk.health();
    /// let status = if health.is_ready() { 200 } else { 503 };
    /// println!("{status} {health}");
    /// # Ok::<(), zookeeper_blocking::Error>(())
    /// ```
    pub fn health(&self) -> Health {
        let shared = self.shared();
        // In a forked child, the mutexes that guard the state and the last failure may be locked
        // for ever.
        if shared.is_forked() {
            return Health {
                state: SessionState::Closed,
                since: Instant::now(),
                session_id: 0,
                server: None,
                sure_for: Duration::ZERO,
                last_failure: Some(Loss::Forked.to_string()),
            };
        }
        let (state, since) = shared.published.state_and_since();
        let is_searching = matches!(state, SessionState::Connecting | SessionState::Disconnected);
        let outage = if is_searching { shared.published.outage() } else { None };
        let server = if state.is_connected() { shared.published.server() } else { None };
        Health {
            state,
            since,
            session_id: shared.label.session_id(),
            server: server.map(|server| server.host),
            sure_for: shared.published.sure_for(),
            last_failure: outage.or_else(|| shared.published.failure()).map(|why| why.to_string()),
        }
    }
}

impl Health {
    /// Whether the client is connected to a server that accepts writes, and is
    /// [sure](Self::sure_for) of its session. Use it for a readiness probe.
    ///
    /// It turns false as soon as the connection is closed, and within the session timeout if the
    /// server stops responding. A server that is cut off from the others is noticed as quickly
    /// while the program [holds something](crate::ClientBuilder::sync_heartbeats), and otherwise
    /// only when that server closes the connection.
    pub fn is_ready(&self) -> bool {
        self.state == SessionState::Connected && !self.sure_for.is_zero()
    }

    /// Whether the client still runs: it was not closed, and its credentials were not rejected. Use
    /// it for a liveness probe.
    ///
    /// It stays true during an outage of any length, because the client recovers by itself. A probe
    /// that failed then would restart all your processes at once.
    pub fn is_alive(&self) -> bool {
        !self.state.is_terminal()
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", if self.is_ready() { "ready" } else { "not ready" }, self.state)?;
        if let Some(server) = &self.server {
            write!(f, " to {server}")?;
        }
        write!(f, " for {:.1}s", self.since.elapsed().as_secs_f64())?;
        if self.session_id != 0 {
            let sure_for = self.sure_for.as_secs_f64();
            write!(f, ", session {:#x}, sure for {sure_for:.1}s", self.session_id)?;
        }
        match &self.last_failure {
            Some(why) => write!(f, "; last failure: {}", why.replace('\n', " ")),
            None => Ok(()),
        }
    }
}
