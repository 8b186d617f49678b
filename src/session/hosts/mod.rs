//! The servers of a client, their order, and the backoff between attempts. The
//! [search](crate::session::search) decides when the next server is tried.
//!
//! [`ConnectString`] is the parsed connect string, [`HostList`] goes through the hosts in random
//! order, and [`ReconnectDelay`] spaces the attempts. None of them resolves a name or opens a
//! socket. Names remain text, so that each attempt resolves them anew.
//!
//! [`HostList::replace`] moves clients when the list of servers changes. Each client decides on its
//! own, with probabilities that give each server the same share of all clients:
//!
//! ```text
//!                     my server stays in the list      my server is gone
//! more servers        move to a new one with           move to a new one
//!                     probability 1 - before/after
//! as many or fewer    stay                             an old one with probability pOld,
//!                                                      else a new one
//! ```

pub(crate) mod connect_string;
mod host;

use std::time::Duration;

use fastrand::Rng;

pub(crate) use self::connect_string::ConnectString;
pub(crate) use self::host::Host;
use crate::backoff::{Backoff, jittered};

/// The servers in the order in which they are tried, and the current position.
///
/// The list is never empty. It has its own random number generator: use a seeded one to get the
/// same order every time.
///
/// Source: ZooKeeper `StaticHostProvider`, whose `next`, `onConnected` and `updateServerList` are
/// implemented here.
#[derive(Clone, Debug)]
pub(crate) struct HostList {
    servers: Vec<Host>,
    shuffle: bool,
    rng: Rng,
    /// The position of the server that [`HostList::next`] last returned.
    current_index: Option<usize>,
    /// The position of the server that the client was last connected to.
    last_connected_index: Option<usize>,
    /// The servers to move to after a change of the list. `None` if the client stays with its
    /// server, or has connected since.
    rebalance: Option<Rebalance>,
}

/// Which servers to try after a change of the list.
#[derive(Clone, Debug)]
struct Rebalance {
    /// The servers that were already in the old list and have not been tried yet.
    old: std::vec::IntoIter<Host>,
    /// The servers that are new in the list and have not been tried yet.
    fresh: std::vec::IntoIter<Host>,
    /// The probability that a new server is tried before an old one.
    fresh_probability: f64,
}

impl HostList {
    /// Creates a list in random order, or in the given order if `shuffle` is false.
    ///
    /// An empty list, which [`ConnectString::parse`] never returns, means `localhost:2181`.
    pub(crate) fn new(mut hosts: Vec<Host>, shuffle: bool, mut rng: Rng) -> Self {
        if hosts.is_empty() {
            hosts.push(Host::default());
        }
        if shuffle {
            rng.shuffle(&mut hosts);
        }
        Self {
            servers: hosts,
            shuffle,
            rng,
            current_index: None,
            last_connected_index: None,
            rebalance: None,
        }
    }

    /// Returns the number of servers, which is at least 1.
    pub(crate) fn len(&self) -> usize {
        self.servers.len()
    }

    /// Returns the servers in the order in which they are tried.
    pub(crate) fn hosts(&self) -> &[Host] {
        &self.servers
    }

    /// Returns the server to try now.
    pub(crate) fn next(&mut self) -> Host {
        if let Some(host) =
            self.rebalance.as_mut().and_then(|rebalance| rebalance.next(&mut self.rng))
        {
            self.current_index = self.position(&host);
            return host;
        }
        let next = match self.current_index {
            Some(at) if at + 1 < self.servers.len() => at + 1,
            _ => 0,
        };
        self.current_index = Some(next);
        self.servers.get(next).cloned().unwrap_or_default()
    }

    /// Notes that a session was established with `host`. The next round starts after it.
    pub(crate) fn connected(&mut self, host: &Host) {
        self.current_index = self.position(host).or(self.current_index);
        self.last_connected_index = self.current_index;
        self.rebalance = None;
    }

    /// Replaces the list. Returns true if the client must leave `current`, so that all servers get
    /// their share of the clients.
    ///
    /// The session survives the move, and [`HostList::next`] then prefers the servers to move to.
    /// Pass `None` for `current` while there is no connection. An empty list changes nothing.
    pub(crate) fn replace(&mut self, mut new: Vec<Host>, current: Option<&Host>) -> bool {
        if new.is_empty() {
            return false;
        }
        if self.shuffle {
            self.rng.shuffle(&mut new);
        }
        let own_host = match current {
            // The client is already moving, so treat it as connected to the server that it would
            // try next.
            _ if self.rebalance.is_some() => self.next(),
            Some(host) => host.clone(),
            None => self
                .servers
                .get(self.last_connected_index.unwrap_or(0))
                .cloned()
                .unwrap_or_default(),
        };
        let is_own_host_kept = new.contains(&own_host);
        let before = self.servers.len();
        let after = new.len();
        let (old, fresh): (Vec<_>, Vec<_>) =
            new.iter().cloned().partition(|host| self.servers.contains(host));

        // `None` if the client stays with its server.
        let fresh_probability = if !is_own_host_kept {
            let to_old =
                if after > before { 0.0 } else { old_probability(old.len(), before, after) };
            Some(1.0 - to_old)
        } else if after > before && self.rng.f64() <= 1.0 - before as f64 / after as f64 {
            Some(1.0)
        } else {
            None
        };
        self.current_index = match fresh_probability {
            Some(_) => None,
            None => {
                let host = self.current_index.and_then(|at| self.servers.get(at));
                host.and_then(|host| new.iter().position(|other| other == host))
            }
        };
        self.rebalance = fresh_probability.map(|fresh_probability| Rebalance {
            old: old.into_iter(),
            fresh: fresh.into_iter(),
            fresh_probability,
        });
        self.servers = new;
        self.last_connected_index = self.current_index;
        self.rebalance.is_some()
    }

    fn position(&self, host: &Host) -> Option<usize> {
        self.servers.iter().position(|other| other == host)
    }
}

impl Rebalance {
    /// Chooses at random between an old and a new server. If no server of the chosen kind is left,
    /// returns one of the other kind.
    fn next(&mut self, rng: &mut Rng) -> Option<Host> {
        if rng.f64() <= self.fresh_probability {
            self.fresh.next().or_else(|| self.old.next())
        } else {
            self.old.next().or_else(|| self.fresh.next())
        }
    }
}

/// The delay before each round of connection attempts.
///
/// The first round starts at once, so that a lost connection is replaced quickly. The delay before
/// the second round is 50 ms, and it doubles up to 1 s, or longer if there are many hosts. Each
/// delay is shortened at random by up to half, so that the clients of a restarting server do not
/// all return at the same moment.
///
/// The delay limits only the rate of attempts. Deadlines and the expiry of the session have their
/// own timers and do not wait for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReconnectDelay {
    attempts: u32,
}

impl ReconnectDelay {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Returns the delay before the next round, which tries `hosts` hosts.
    pub(crate) fn next(&mut self, hosts: usize, rng: &mut Rng) -> Duration {
        let attempts = self.attempts;
        self.attempts = attempts.saturating_add(1);
        let Some(doublings) = attempts.checked_sub(1) else {
            return Duration::ZERO;
        };
        let max_delay = DELAY_PER_HOST.saturating_mul(u32::try_from(hosts).unwrap_or(u32::MAX));
        let max_delay = max_delay.clamp(MAX_DELAY, 2 * MAX_DELAY);
        jittered(Backoff::new(BASE_DELAY, max_delay).nth(doublings), rng.f64())
    }

    /// Resets the delay. Call this only for an established session: a server that accepts
    /// connections and closes them at once must not be tried in a tight loop.
    pub(crate) fn reset(&mut self) {
        self.attempts = 0;
    }
}

/// Returns the probability that a client whose server was removed moves to an old server.
///
/// The old servers had less than their new share of the clients before the list shrank. This
/// probability brings them up to that share; the other clients go to the new servers.
fn old_probability(old: usize, before: usize, after: usize) -> f64 {
    let gone = before.saturating_sub(old);
    if gone == 0 || after == 0 {
        // No server has left the list, but the current server is not in it: `current` is outdated,
        // or the list contains a server twice.
        return 0.0;
    }
    let shrunk_by = before.saturating_sub(after);
    (old as f64 * shrunk_by as f64) / (after as f64 * gone as f64)
}

/// The backoff before the second round.
const BASE_DELAY: Duration = Duration::from_millis(50);

/// The longest delay with one or two hosts. A server that is available again is found within this
/// time, and a single client makes at most two rounds per second.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// The longest delay grows by this time for each host. Servers without a quorum accept connections
/// and close them at once. A client with five such servers must not make more attempts in total
/// than a client with two.
const DELAY_PER_HOST: Duration = Duration::from_millis(400);

#[cfg(test)]
mod tests;
