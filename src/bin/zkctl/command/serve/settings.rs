//! The settings of the server, which come from options and from zoo.cfg.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum, value_parser};
use zookeeper_blocking::Secret;
use zookeeper_blocking::testing::{self, Builder, Ensemble};

use crate::failure::Failure;
use crate::text::units::duration;

#[derive(Args, Debug)]
pub(super) struct Settings {
    /// Listen on this PORT or HOST:PORT. With port 0, a free port is chosen. Further members take
    /// the following ports. To give each member its own address, separate the addresses by commas
    /// [default: 127.0.0.1:2181]
    #[arg(long, value_name = "ADDRESS", value_parser = address, value_delimiter = ',')]
    pub(super) listen: Vec<SocketAddr>,

    /// Behave as an ensemble of this many servers, 1 to 9 [default: 1]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u16).range(1..=9))]
    pub(super) members: Option<u16>,

    /// Keep the nodes and sessions in this directory, instead of only in memory. They survive
    /// kill -9, but not always a power failure. The disk needs room for a second copy of them
    #[arg(long, value_name = "DIR")]
    pub(super) data: Option<PathBuf>,

    /// Behave as this release of ZooKeeper
    #[arg(long, value_enum, value_name = "VERSION", default_value_t)]
    release: Release,

    /// The user whom no ACL restricts. DIGEST is what this prints:
    /// printf USER:PASSWORD | openssl sha1 -binary | base64
    #[arg(long, value_name = "USER:DIGEST", value_parser = secret)]
    pub(super) super_user: Option<Secret>,

    /// The server's unit of time. Sessions get timeouts of 2 to 20 ticks [default: 2s]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(super) tick: Option<Duration>,

    /// How often to delete empty containers and expired TTL nodes [default: 1m]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub(super) sweep_interval: Option<Duration>,

    /// Let members without a quorum serve read-only clients. Apache's servers need both
    /// readonlymode.enabled and localSessionsEnabled for that
    #[arg(long)]
    pub(super) read_only_mode: bool,

    /// The seed for the order in which children are listed. That order is arbitrary, as on Apache's
    /// servers. The same seed and the same requests give the same order. Try other seeds to find
    /// code that forgets to sort
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    seed: u64,

    #[arg(skip)]
    pub(super) min_session_timeout: Option<Duration>,
    #[arg(skip)]
    pub(super) max_session_timeout: Option<Duration>,
    #[arg(skip)]
    pub(super) sync_limit: Option<u32>,
    #[arg(skip)]
    pub(super) max_buffer: Option<usize>,
    #[arg(skip)]
    pub(super) ttl_nodes: Option<bool>,
    #[arg(skip)]
    pub(super) local_sessions: Option<bool>,
}

#[derive(ValueEnum, Clone, Copy, Debug, Default)]
enum Release {
    #[value(name = "3.4")]
    V3_4,
    #[value(name = "3.8.0")]
    V3_8_0,
    #[default]
    #[value(name = "3.9")]
    V3_9,
}

const DEFAULT_TICK: Duration = Duration::from_secs(2);

impl Settings {
    /// Returns the address of each member.
    pub(super) fn addresses(&self, default_port: u16) -> Result<Vec<SocketAddr>, Failure> {
        let first = match (self.listen.as_slice(), self.members) {
            ([], _) => (Ipv4Addr::LOCALHOST, default_port).into(),
            ([first], _) => *first,
            (all, Some(members)) if all.len() != usize::from(members) => {
                let count = all.len();
                let why = format!("--listen has {count} addresses, but --members is {members}");
                return Err(Failure::usage(why));
            }
            (all, _) => return distinct(all),
        };
        let address = |index| {
            let mut address = first;
            if first.port() != 0 {
                address.set_port(first.port().checked_add(index)?);
            }
            Some(address)
        };
        let addresses: Option<_> = (0..self.members.unwrap_or(1)).map(address).collect();
        addresses.ok_or_else(|| Failure::usage("the members' ports would exceed 65535"))
    }

    pub(super) fn refuses_read_only_clients(&self) -> bool {
        self.local_sessions == Some(false) && !matches!(self.release, Release::V3_4)
    }

    /// Returns a builder with all settings but the addresses and the data.
    pub(super) fn builder(&self) -> Result<Builder, Failure> {
        let tick = self.tick.unwrap_or(DEFAULT_TICK);
        let min = self.min_session_timeout.unwrap_or_else(|| tick.saturating_mul(2));
        let max = self.max_session_timeout.unwrap_or_else(|| tick.saturating_mul(20));
        let mut builder = Ensemble::builder()
            .release(match self.release {
                Release::V3_4 => testing::Release::V3_4,
                Release::V3_8_0 => testing::Release::V3_8_0,
                Release::V3_9 => testing::Release::V3_9,
            })
            .tick(tick)
            .session_timeouts(min..=max)
            .read_only(self.read_only_mode)
            .ttl_nodes(self.ttl_nodes.unwrap_or(true))
            .local_sessions(self.local_sessions.unwrap_or(true))
            .seed(self.seed)
            .keep_history(false);
        if let Some(user) = &self.super_user {
            builder = builder.super_user(digest_id(user)?);
        }
        if let Some(interval) = self.sweep_interval {
            builder = builder.sweep_interval(interval);
        }
        if let Some(ticks) = self.sync_limit {
            builder = builder.sync_limit(ticks);
        }
        if let Some(bytes) = self.max_buffer {
            builder = builder.max_request(bytes);
        }
        Ok(builder)
    }
}

/// Fails if two members would collide, which the system would report as another program's port.
fn distinct(listed: &[SocketAddr]) -> Result<Vec<SocketAddr>, Failure> {
    let mut addresses = Vec::new();
    for address in listed.iter().copied() {
        if is_taken(address, &addresses) {
            let port = address.port();
            return Err(Failure::usage(format!("--listen gives the port {port} to two members")));
        }
        addresses.push(address);
    }
    Ok(addresses)
}

/// Whether a listener on one of `others` keeps `address` from being bound.
pub(super) fn is_taken(address: SocketAddr, others: &[SocketAddr]) -> bool {
    // The wildcard of IPv6 covers IPv4 too.
    let covers =
        |a: IpAddr, b: IpAddr| a == b || a.is_unspecified() && (a.is_ipv6() || b.is_ipv4());
    let shares_host =
        |other: &SocketAddr| covers(other.ip(), address.ip()) || covers(address.ip(), other.ip());
    address.port() != 0
        && others.iter().any(|other| other.port() == address.port() && shares_host(other))
}

/// Accepts any text, because clap would quote a rejected value, which may be a password.
pub(super) fn secret(text: &str) -> Result<Secret, String> {
    Ok(text.into())
}

fn digest_id(user: &Secret) -> Result<&str, Failure> {
    const SHA1_LEN: usize = 20;
    let is_digest = |digest| STANDARD.decode(digest).is_ok_and(|hash| hash.len() == SHA1_LEN);
    let id = std::str::from_utf8(user.expose()).ok();
    id.filter(|id| id.split_once(':').is_some_and(|(_, digest)| is_digest(digest))).ok_or_else(
        || {
            Failure::usage(
                "the super user must be USER:DIGEST, where DIGEST is what this prints: \
             printf USER:PASSWORD | openssl sha1 -binary | base64",
            )
        },
    )
}

/// Reads `PORT` or `HOST:PORT`. Without a host, the address is on the loopback interface.
pub(super) fn address(text: &str) -> Result<SocketAddr, String> {
    let (host, port) = text.rsplit_once(':').unwrap_or(("", text));
    let port = port.parse().map_err(|_| "expected PORT or HOST:PORT, with a port up to 65535")?;
    resolve(host, port)
}

pub(super) fn resolve(host: &str, port: u16) -> Result<SocketAddr, String> {
    if host.is_empty() {
        return Ok((Ipv4Addr::LOCALHOST, port).into());
    }
    let found = (host.trim_matches(['[', ']']), port).to_socket_addrs();
    let found = found.map_err(|error| format!("{host}: {error}"))?;
    // Java prefers IPv4 too.
    found.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| format!("{host} has no address"))
}
