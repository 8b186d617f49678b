//! The builder that configures and starts an ensemble.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant, UNIX_EPOCH};

use mio::Poll;

use super::driver::{Driver, DriverState, to_io_error};
use super::ensemble::Ensemble;
use super::journal::{Journal, Record};
use super::link::Route;
use super::network::Network;
use super::port;
use super::sockets::{ANY_LOOPBACK_PORT, Sockets};
use crate::recipes::common::clock;
use crate::server::{self, Release, Settings};

/// The maximum number of members. It is checked before any port is bound.
const MAX_MEMBERS: usize = 9;

/// Configures an [`Ensemble`], for tests that need something other than the defaults.
///
/// The options are validated when you call [`start`](Self::start).
///
/// ```
/// use std::time::Duration;
/// use zookeeper_blocking::testing::{Ensemble, Release};
///
/// let ensemble = Ensemble::builder()
///     .members(3)
///     .release(Release::V3_8_0)
///     .tick(Duration::from_millis(100))
///     .start()?;
/// # Ok::<(), std::io::Error>(())
/// ```
#[must_use]
pub struct Builder {
    settings: Settings,
    split_replies: bool,
    journal: Option<Journal>,
    /// The data to start from: a snapshot, and the transactions after it.
    recovery_data: Option<(Vec<u8>, Vec<Vec<u8>>)>,
}

impl Ensemble {
    /// Starts 1 to 9 servers with an empty tree, on free ports of 127.0.0.1. The last one is the
    /// leader.
    ///
    /// # Errors
    /// See [`Builder::start`].
    pub fn start(members: usize) -> io::Result<Self> {
        Self::builder().members(members).start()
    }

    /// Returns a builder with the default options.
    pub fn builder() -> Builder {
        Builder::new()
    }
}

impl Builder {
    fn new() -> Self {
        let settings = Settings { keep_history: true, ..Settings::default() };
        Self { settings, split_replies: true, journal: None, recovery_data: None }
    }

    /// Sets the number of servers, from 1 to 9. Defaults to 1, a standalone server.
    pub fn members(mut self, members: usize) -> Self {
        self.settings.members = members;
        self
    }

    /// Sets the number of members, and the address on which each listens. Port 0 stands for a free
    /// port. By default, each member has a free port of 127.0.0.1.
    ///
    /// `/zookeeper/config` publishes these addresses for clients, unless one of them is a wildcard
    /// such as 0.0.0.0.
    pub fn addresses(mut self, addresses: impl IntoIterator<Item = SocketAddr>) -> Self {
        self.settings.addresses = addresses.into_iter().take(MAX_MEMBERS + 1).collect();
        self.settings.members = self.settings.addresses.len();
        self
    }

    /// Sets the release of ZooKeeper that the servers imitate. Defaults to 3.9.
    pub fn release(mut self, release: Release) -> Self {
        self.settings.release = release;
        self
    }

    /// Sets the servers' unit of time, from 1 ms to 1 h. Defaults to 2 s.
    ///
    /// A session expires up to one tick after its timeout.
    #[doc(alias = "tickTime")]
    pub fn tick(mut self, tick: Duration) -> Self {
        self.settings.tick = tick;
        self
    }

    /// Sets the session timeouts that the servers grant. Defaults to 2 to 20 ticks.
    #[doc(alias("minSessionTimeout", "maxSessionTimeout"))]
    pub fn session_timeouts(mut self, timeouts: RangeInclusive<Duration>) -> Self {
        self.settings.min_session_timeout = Some(*timeouts.start());
        self.settings.max_session_timeout = Some(*timeouts.end());
        self
    }

    /// Sets for how many ticks an [isolated](super::Member::isolate) member keeps serving. Defaults
    /// to 5.
    #[doc(alias = "syncLimit")]
    pub fn sync_limit(mut self, ticks: u32) -> Self {
        self.settings.sync_limit = ticks;
        self
    }

    /// Sets whether members without a quorum serve read-only clients. Defaults to false.
    ///
    /// Apache's servers also need [local sessions](Self::local_sessions) for that.
    pub fn read_only(mut self, allowed: bool) -> Self {
        self.settings.read_only = allowed;
        self
    }

    /// Sets whether a [read-only](Self::read_only) member grants sessions. Defaults to true, unlike
    /// on Apache's servers.
    ///
    /// With false, such a member answers a handshake with `NotReadOnly`, except in release 3.4. For
    /// members with a quorum, see [`upgrading_sessions`](Self::upgrading_sessions).
    #[doc(alias = "localSessionsEnabled")]
    pub fn local_sessions(mut self, allowed: bool) -> Self {
        self.settings.local_sessions = allowed;
        self
    }

    /// Sets whether members with a quorum grant
    /// [local sessions](crate::Session#local-sessions). Defaults to false.
    ///
    /// Until such a session has created an ephemeral node, every other member reports it as
    /// expired. Unlike on Apache's servers, it survives a restart of its own member.
    #[doc(alias = "localSessionsUpgradingEnabled")]
    pub fn upgrading_sessions(mut self, enabled: bool) -> Self {
        self.settings.upgrading_sessions = enabled;
        self
    }

    /// Sets whether nodes can have a TTL. Defaults to true, unlike on Apache's servers.
    #[doc(alias = "extendedTypesEnabled")]
    pub fn ttl_nodes(mut self, allowed: bool) -> Self {
        self.settings.ttl_nodes = allowed;
        self
    }

    /// Sets how often empty containers and expired TTL nodes are deleted. Defaults to 60 s. With
    /// `None`, only [`Ensemble::sweep`] deletes them.
    pub fn sweep_interval(mut self, interval: impl Into<Option<Duration>>) -> Self {
        self.settings.sweep_interval = interval.into();
        self
    }

    /// Sets the super user, whom no ACL restricts. The argument is a result of
    /// [`digest_id`](crate::digest_id). By default there is no super user.
    #[doc(alias = "superDigest")]
    pub fn super_user(mut self, digest_id: &str) -> Self {
        self.settings.super_digest = Some(digest_id.into());
        self
    }

    /// Sets the size of the largest request, from 1 KiB to 1 GiB. Defaults to 1,048,575 bytes, as
    /// on Apache's servers. A larger request closes its connection.
    #[doc(alias = "maxbuffer")]
    pub fn max_request(mut self, bytes: usize) -> Self {
        self.settings.max_frame_bytes = bytes;
        self
    }

    /// Sets how many connections each member accepts. Defaults to 10,000. Further connections are
    /// closed.
    pub fn max_connections(mut self, connections: usize) -> Self {
        self.settings.max_connections = connections;
        self
    }

    /// Sets the seed for the order of children, and for the offsets at which replies are split.
    /// Defaults to 0.
    pub fn seed(mut self, seed: u64) -> Self {
        self.settings.seed = seed;
        self
    }

    /// Sets whether output is written in two pieces, split at a random byte, so that a client may
    /// read half a reply. Defaults to true. Splitting costs an extra system call.
    pub fn split_replies(mut self, split: bool) -> Self {
        self.split_replies = split;
        self
    }

    /// Sets whether all transactions are kept for [`Ensemble::history`]. Defaults to true. Memory
    /// then grows with each write.
    pub fn keep_history(mut self, keep: bool) -> Self {
        self.settings.keep_history = keep;
        self
    }

    /// Passes each change to `store` before any client learns of it. If `store` fails, the server
    /// ends and closes its ports.
    ///
    /// The first record is a snapshot. Another snapshot is written after [`Ensemble::restore`], and
    /// whenever the transactions exceed both 16 MiB and the size of the last snapshot.
    ///
    /// The whole ensemble waits for `store`, so `store` must not use, own or wait for the ensemble.
    pub fn journal(
        mut self,
        store: impl FnMut(Record<'_>) -> io::Result<()> + Send + 'static,
    ) -> Self {
        self.settings.report_commits = true;
        self.journal = Some(Journal::new(Box::new(store)));
        self
    }

    /// Starts with the nodes and sessions of a snapshot, and the transactions that a
    /// [`journal`](Self::journal) has stored after it.
    pub fn recover(mut self, snapshot: Vec<u8>, transactions: Vec<Vec<u8>>) -> Self {
        self.recovery_data = Some((snapshot, transactions));
        self
    }

    /// Starts the servers. They accept connections when this returns.
    ///
    /// # Errors
    /// * [`ErrorKind::InvalidInput`] if an option is out of range.
    /// * [`ErrorKind::InvalidData`] if the data of [`recover`](Self::recover) cannot be read.
    /// * The error of the system or the journal, such as [`ErrorKind::AddrInUse`].
    pub fn start(self) -> io::Result<Ensemble> {
        let Self { mut settings, split_replies, journal, recovery_data } = self;
        let invalid = |why: String| Err(io::Error::new(ErrorKind::InvalidInput, why));
        if !(1..=MAX_MEMBERS).contains(&settings.members) {
            return invalid(format!("an ensemble has 1 to {MAX_MEMBERS} members"));
        }
        if settings.addresses.is_empty() {
            settings.addresses = vec![ANY_LOOPBACK_PORT; settings.members];
        } else if settings.addresses.len() != settings.members {
            return invalid(format!("{} members need as many addresses", settings.members));
        }
        let listeners = settings.addresses.iter().copied().map(port::listen);
        let (listeners, addresses): (Vec<_>, Vec<_>) = listeners.collect::<io::Result<_>>()?;
        settings.addresses.clone_from(&addresses);

        let poll = Poll::new()?;
        let split_rng =
            if split_replies { Some(fastrand::Rng::with_seed(settings.seed)) } else { None };
        let mut sockets = Sockets::new(poll.registry(), split_rng)?;
        for (member, listener) in (1..).zip(listeners) {
            sockets.add_listener(listener, Route { member, proxy: None })?;
        }

        let (now, unix_ms) = start_of_this_millisecond();
        let mut ensemble = server::Ensemble::new(settings, now, unix_ms).map_err(to_io_error)?;
        if let Some((snapshot, transactions)) = recovery_data {
            let transactions = transactions.iter().map(Vec::as_slice);
            ensemble.restore(Some(&snapshot), transactions, now).map_err(to_io_error)?;
        }
        let state = DriverState::new(Network::new(ensemble), sockets, journal);
        let (driver, thread) = Driver::start(state, poll)?;
        Ok(Ensemble::new(driver, thread, &addresses))
    }
}

/// Returns the start of the current wall-clock millisecond, as an `Instant` and as Unix time. The
/// monotonic clock is read first, so that the server's wall clock is never behind its clients' wall
/// clock.
fn start_of_this_millisecond() -> (Instant, i64) {
    let now = Instant::now();
    let wall = clock::after(Duration::ZERO).duration_since(UNIX_EPOCH).unwrap_or_default();
    let past = Duration::from_nanos(u64::from(wall.subsec_nanos() % 1_000_000));
    (now.checked_sub(past).unwrap_or(now), i64::try_from(wall.as_millis()).unwrap_or(i64::MAX))
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("settings", &self.settings).finish_non_exhaustive()
    }
}
