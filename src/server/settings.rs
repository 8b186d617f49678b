//! The settings of an ensemble, and the errors for invalid settings and commands.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use crate::secret::Secret;

/// The release of Apache ZooKeeper that the server behaves as.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Release {
    /// 3.4.14. It has no containers, TTL nodes, persistent watches or multiRead.
    V3_4,
    /// 3.8.0 as Debian builds it, which sends events only to clients that may read the node.
    /// `exists` needs no permission, events carry no zxid, and a new watch replaces a watch of
    /// another mode on the same path.
    V3_8_0,
    /// 3.9.5.
    #[default]
    V3_9,
}

impl Release {
    pub(super) fn version_string(self) -> &'static str {
        match self {
            Self::V3_4 => "3.4.14",
            Self::V3_8_0 => "3.8.0",
            Self::V3_9 => "3.9.5",
        }
    }
}

/// Why the server failed to start, or refused a test's command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ServerError {
    /// A setting is outside its limits.
    #[error("{0}")]
    InvalidSetting(&'static str),
    /// The ensemble has no member with this number.
    #[error("there is no member {0}")]
    NoMember(usize),
    /// The session does not exist, or has ended.
    #[error("there is no session {0:#x}")]
    NoSession(i64),
    /// The node does not exist.
    #[error("there is no node {0:?}")]
    NoNode(String),
    /// Nothing can be committed, because no leader reaches a majority.
    #[error("the ensemble has no quorum")]
    NoQuorum,
    /// The member's state does not allow the command.
    #[error("{0}")]
    WrongMemberState(&'static str),
    /// A snapshot or a stored transaction cannot be read.
    #[error("{0}")]
    UnreadableData(String),
}

pub(super) type Result<T> = std::result::Result<T, ServerError>;

#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The number of members. A single member is a standalone server.
    pub(crate) members: usize,
    pub(crate) release: Release,
    /// Decides the order of children, and the passwords of sessions.
    pub(crate) seed: u64,
    pub(crate) tick: Duration,
    /// By default 2 ticks.
    pub(crate) min_session_timeout: Option<Duration>,
    /// By default 20 ticks.
    pub(crate) max_session_timeout: Option<Duration>,
    /// For how many ticks an isolated member keeps serving.
    pub(crate) sync_limit: u32,
    /// How often the leader deletes containers and TTL nodes. With `None`, only an explicit sweep
    /// deletes them.
    pub(crate) sweep_interval: Option<Duration>,
    /// Apache's `jute.maxbuffer`.
    pub(crate) max_frame_bytes: usize,
    /// How many connections each member accepts.
    pub(crate) max_connections: usize,
    /// How many paths one connection may watch.
    pub(crate) max_watches: usize,
    /// Apache's `extendedTypesEnabled`.
    pub(crate) ttl_nodes: bool,
    /// Whether members without a quorum serve reads.
    pub(crate) read_only: bool,
    /// Whether read-only members grant sessions.
    pub(crate) local_sessions: bool,
    /// Whether a session stays with its first member until it creates an ephemeral node.
    pub(crate) upgrading_sessions: bool,
    /// The `digest` id that passes every ACL.
    pub(crate) super_digest: Option<Secret>,
    /// Where each member listens, for `conf` and `/zookeeper/config`. May be empty.
    pub(crate) addresses: Vec<SocketAddr>,
    /// Whether all transactions are kept for `Ensemble::history`.
    pub(crate) keep_history: bool,
    /// Whether each transaction is reported as an `Effect::Committed`, for a journal.
    pub(crate) report_commits: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            members: 1,
            release: Release::default(),
            seed: 0,
            tick: Duration::from_secs(2),
            min_session_timeout: None,
            max_session_timeout: None,
            sync_limit: 5,
            sweep_interval: Some(Duration::from_secs(60)),
            max_frame_bytes: 0xfffff,
            max_connections: 10_000,
            max_watches: 4_000_000,
            ttl_nodes: true,
            read_only: false,
            local_sessions: true,
            upgrading_sessions: false,
            super_digest: None,
            addresses: Vec::new(),
            keep_history: false,
            report_commits: false,
        }
    }
}

impl Settings {
    pub(super) fn validate(&self) -> Result<()> {
        let require =
            |holds: bool, rule| if holds { Ok(()) } else { Err(ServerError::InvalidSetting(rule)) };
        let is_valid_ms = |time: i64| (1..=i64::from(i32::MAX)).contains(&time);
        let (min, max) = self.session_timeout_range_ms();
        require((1..=9).contains(&self.members), "an ensemble must have 1 to 9 members")?;
        require((1..=3_600_000).contains(&self.tick_ms()), "a tick must last 1 ms to 1 hour")?;
        require(is_valid_ms(min) && is_valid_ms(max), "a session timeout must be 1 ms to 24 days")?;
        require(min <= max, "the shortest session timeout must not exceed the longest")?;
        require(self.sync_limit > 0, "the sync limit must be at least 1 tick")?;
        let sweeps = self.sweep_interval.map(millis).is_none_or(is_valid_ms);
        require(sweeps, "the interval of sweeps must be 1 ms to 24 days")?;
        let frames = (1 << 10..=1 << 30).contains(&self.max_frame_bytes);
        require(frames, "the limit on frames must be 1 KiB to 1 GiB")?;
        require(self.max_connections > 0, "the limit on connections must be at least 1")?;
        let addresses = [0, self.members].contains(&self.addresses.len());
        require(addresses, "there must be one address for each member")
    }

    pub(super) fn tick_ms(&self) -> i64 {
        millis(self.tick)
    }

    /// Returns the minimum and maximum session timeout, in milliseconds.
    pub(super) fn session_timeout_range_ms(&self) -> (i64, i64) {
        let or_ticks = |given: Option<_>, ticks| {
            millis(given.unwrap_or_else(|| self.tick.saturating_mul(ticks)))
        };
        (or_ticks(self.min_session_timeout, 2), or_ticks(self.max_session_timeout, 20))
    }

    /// The text of `/zookeeper/config`. The format requires a quorum port and an election port, so
    /// the text has the default ports, although nothing listens on them.
    ///
    /// Clients that follow the node replace their connect string with its client addresses. The
    /// address at which they reach a wildcard is unknown, so the text then has no client addresses.
    pub(super) fn membership_text(&self) -> String {
        if self.members == 1 {
            return String::new();
        }
        let has_wildcard = self.addresses.iter().any(|address| address.ip().is_unspecified());
        let line = |(number, address): (usize, &SocketAddr)| {
            let quorum = dial_address(SocketAddr::new(address.ip(), 2888));
            let client = if has_wildcard { String::new() } else { format!(";{address}") };
            format!("server.{number}={quorum}:3888:participant{client}\n")
        };
        (1..).zip(&self.addresses).map(line).collect::<String>() + "version=100000000"
    }
}

/// Returns the address at which a client on this machine reaches a listener.
pub(crate) fn dial_address(listener: SocketAddr) -> SocketAddr {
    match listener {
        _ if !listener.ip().is_unspecified() => listener,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, listener.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, listener.port()).into(),
    }
}

pub(super) fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

pub(super) fn duration_from_millis(millis: i64) -> Duration {
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}
