//! The options for the order in which a client tries its hosts.

use std::time::Duration;

use super::ClientBuilder;

impl ClientBuilder {
    /// Sets whether the servers are tried in random order. Defaults to true, which spreads the
    /// clients evenly.
    ///
    /// Closing a connection usually does not move a client, because the client tries the same
    /// server first. The exceptions are an unanswered write, and three connections in a row that
    /// each lasted less than 1 s. To move clients, see
    /// [Replacing the servers](crate::guide::tasks::replace_servers).
    #[doc(alias("randomize_hosts", "zoo_deterministic_conn_order"))]
    pub fn shuffle(mut self, shuffle: bool) -> Self {
        self.shuffle = shuffle;
        self
    }

    /// Tries the hosts in the order of the connect string, whatever [`shuffle`](Self::shuffle)
    /// says, and returns to an earlier host once it serves again. List the servers with the
    /// shortest round trip first. By default, a client stays with its server for as long as that
    /// works.
    ///
    /// While it is connected to a later host, the client sends the four-letter word `srvr` to the
    /// earlier ones, after each `interval` plus up to half of it. The interval is at least 1 s and
    /// at most a day. It moves to the first that has a quorum and has caught up with this client,
    /// and comes back if that one does not accept the session. Each such move doubles the interval,
    /// up to 64 times its length. No other server accepts a
    /// [local session](crate::Session#local-sessions), so the client arrives only when its
    /// session has become global. A host of another ensemble never accepts the session; once the
    /// client has [proof](crate::Client::builder) of such a host, it no longer moves.
    ///
    /// The session, its locks and its watches are kept. Requests in flight get up to 1 s for their
    /// replies before the move. Like any reconnect, the move is reported as
    /// [`SessionState::Disconnected`](crate::SessionState::Disconnected), and with
    /// [`WhenDisconnected::Fail`](crate::WhenDisconnected::Fail) the calls of that moment fail. A
    /// return to a server that has stalled can cause a [late
    /// write](crate::guide::ensemble_limits#late-writes), so write with versions.
    #[doc(alias("reconnect", "nearest", "fallback_session_lifetime"))]
    pub fn prefer_first_hosts(mut self, interval: Duration) -> Self {
        let second = Duration::from_secs(1);
        let day = Duration::from_hours(24);
        self.failback_interval = Some(interval.clamp(second, day));
        self
    }
}
