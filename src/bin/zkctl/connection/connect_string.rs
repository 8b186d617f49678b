//! The parts of a connect string, and whether two of them name the same servers.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::ConnectString;

use crate::failure::Failure;

/// Splits a connect string into the servers and the path behind them.
pub(crate) fn split_servers(connect: &str) -> (&str, &str) {
    let hosts = connect.find("://").map_or(0, |scheme| scheme + 3);
    let path = connect.get(hosts..).and_then(|hosts| hosts.find('/')).map(|path| hosts + path);
    connect.split_at(path.unwrap_or(connect.len()))
}

/// Whether a text begins as `HOST:PORT` does.
pub(crate) fn has_port(text: &str) -> bool {
    let text = text.split_once("://").map_or(text, |(_, servers)| servers);
    let first = text.split([',', '/']).next().unwrap_or_default();
    first.rsplit_once(':').is_some_and(|(host, port)| {
        port.parse::<u16>().is_ok() && (host.starts_with('[') || !host.contains(':'))
    })
}

/// Refuses `USER:PASSWORD@` before the hosts, without quoting it. A password with a slash would
/// otherwise be split, and its start be shown as a port.
pub(crate) fn check_no_credentials(connect: &str) -> Result<(), Failure> {
    let (servers, path) = split_servers(connect);
    let hosts = servers.split_once("://").map_or(servers, |(_, hosts)| hosts);
    let has_invalid_port = |host: &str| {
        let after_address = host.rsplit(']').next().unwrap_or(host);
        let port = after_address.rsplit_once(':').map_or("", |(_, port)| port.trim());
        !port.is_empty() && port.parse::<u16>().is_err()
    };
    if servers.contains('@') || (path.contains('@') && hosts.split(',').any(has_invalid_port)) {
        let why =
            "the connect string contains a user name; authenticate with --auth-file or $ZKCTL_AUTH";
        return Err(Failure::usage(why));
    }
    Ok(())
}

/// The names and ports of a connect string, without those that no client would dial.
pub(crate) struct Hosts(Vec<Host>);

/// A name in lower case, and a port.
type Host = (String, u16);

impl Hosts {
    pub(crate) fn of(connect: &str) -> Self {
        let (servers, _) = split_servers(connect);
        let hosts = servers.split_once("://").map_or(servers, |(_, hosts)| hosts);
        // One typo in a profile must not lift its ban on writes to its other servers.
        let valid = hosts.split(',').filter_map(|host| host.parse::<ConnectString>().ok());
        let host = |(name, port): (&str, u16)| (name.to_ascii_lowercase(), port);
        Self(valid.filter_map(|parsed| parsed.hosts().next().map(host)).collect())
    }

    /// Whether `other` lists each of these servers under the same name and port.
    pub(crate) fn are_named_by(&self, other: &Self) -> bool {
        self.0.iter().all(|host| other.0.contains(host))
    }

    /// Whether `other` has each of these servers: by its name, or else by all of its addresses.
    pub(crate) fn are_among(&self, other: &Self) -> bool {
        let verdict = self.compare(other, |lookups| {
            self.0.iter().all(|host| {
                let mut addresses = lookups.addresses(host).peekable();
                other.0.contains(host)
                    || addresses.peek().is_some()
                        && addresses.all(|address| lookups.has_address(other, address))
            })
        });
        verdict.unwrap_or(false)
    }

    /// Whether `other` has one of these servers: by its name, or by one of its addresses.
    pub(crate) fn overlap(&self, other: &Self) -> bool {
        let verdict = self.compare(other, |lookups| {
            self.0.iter().any(|host| {
                other.0.contains(host)
                    || lookups.addresses(host).any(|address| lookups.has_address(other, address))
            })
        });
        verdict.unwrap_or(true)
    }

    /// Whether a port occurs on both sides.
    pub(crate) fn share_port_with(&self, other: &Self) -> bool {
        self.with_port_of(other).next().is_some()
    }

    /// Returns the addresses of each family, because one server often has both an IPv4 and an IPv6
    /// address. The lookups have no timeout.
    pub(crate) fn addresses_by_family(&self) -> [BTreeSet<SocketAddr>; 2] {
        let found = self.0.iter().flat_map(ToSocketAddrs::to_socket_addrs).flatten();
        found.partition(SocketAddr::is_ipv4).into()
    }

    /// Resolves the hosts whose port occurs on both sides, until `condition` holds, and returns
    /// whether it does. A name whose lookup takes longer than [`LOOKUP_TIMEOUT`] has no address.
    ///
    /// # Errors
    /// If no thread can be started. The caller then assumes the safe answer.
    fn compare(&self, other: &Self, condition: impl Fn(&Lookups) -> bool) -> io::Result<bool> {
        let mut lookups = Lookups::default();
        if condition(&lookups) {
            return Ok(true);
        }
        let (sender, answers) = mpsc::channel();
        for host in self.with_port_of(other).chain(other.with_port_of(self)).cloned() {
            let sender = sender.clone();
            // A lookup has no timeout, so it runs on its own thread.
            thread::Builder::new().name("lookup".into()).spawn(move || {
                let addresses = host.to_socket_addrs().into_iter().flatten();
                let machines = addresses.map(|address| machine_of(address.ip())).collect();
                let _ = sender.send((host, machines));
            })?;
        }
        drop(sender);
        let deadline = Instant::now() + LOOKUP_TIMEOUT;
        while let Ok((host, machines)) =
            answers.recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            lookups.0.insert(host, machines);
            if condition(&lookups) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn with_port_of<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Host> {
        self.0.iter().filter(|(_, port)| other.0.iter().any(|(_, other)| other == port))
    }
}

/// The machines of the hosts that have been looked up.
#[derive(Default)]
struct Lookups(BTreeMap<Host, Vec<Machine>>);

impl Lookups {
    fn addresses(&self, host: &Host) -> impl Iterator<Item = (Machine, u16)> {
        self.0.get(host).into_iter().flatten().map(|machine| (*machine, host.1))
    }

    fn has_address(&self, hosts: &Hosts, address: (Machine, u16)) -> bool {
        hosts.0.iter().any(|host| self.addresses(host).any(|other| other == address))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Machine {
    /// This machine, under any loopback address.
    Local,
    Remote(IpAddr),
}

/// Returns the machine that an address leads to.
fn machine_of(address: IpAddr) -> Machine {
    match address.to_canonical() {
        address if address.is_loopback() || address.is_unspecified() => Machine::Local,
        address => Machine::Remote(address),
    }
}

/// How long the lookups of one comparison may take.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::Hosts;

    #[test]
    fn hosts_are_compared_without_scheme_order_case_and_chroot() {
        let own = Hosts::of("zks://zk1.example, ZK2.example:2281,[::1]/app");
        for connect in ["zk1.example:2181", "zk://zk2.example:2281,zk1.example:/b", "[::1]:2181"] {
            assert!(Hosts::of(connect).are_named_by(&own), "{connect}");
        }
        for connect in ["zk2.example", "zk1.example,other", "zk1", "[::1]:1"] {
            assert!(!Hosts::of(connect).are_named_by(&own), "{connect}");
        }
    }

    #[test]
    fn bad_port_is_not_the_default_port() {
        assert!(!Hosts::of("zk1:2181").are_named_by(&Hosts::of("zk1:218l")));
    }

    #[test]
    fn one_common_address_is_an_overlap_but_all_are_needed_to_be_among() {
        // Numeric addresses need no name server, and nothing is dialed.
        let own = Hosts::of("127.0.0.1:1,192.0.2.1:2");
        for (connect, are_among, overlap) in [
            ("[::1]:1,[::ffff:192.0.2.1]:2", true, true),
            ("[::1]:1,192.0.2.2:2", false, true),
            ("[::1]:2,192.0.2.1:1", false, false),
            ("127.0.0.1:3", false, false),
        ] {
            assert_eq!(Hosts::of(connect).are_among(&own), are_among, "{connect}");
            assert_eq!(Hosts::of(connect).overlap(&own), overlap, "{connect}");
        }
    }
}
