//! The parts of a connect string, and whether two of them name the same servers.

use std::net::{IpAddr, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// Splits a connect string into the servers and the path behind them.
pub(crate) fn split_servers(connect: &str) -> (&str, &str) {
    let hosts = connect.find("://").map_or(0, |scheme| scheme + 3);
    let path = connect.get(hosts..).and_then(|hosts| hosts.find('/')).map(|path| hosts + path);
    connect.split_at(path.unwrap_or(connect.len()))
}

/// The names and ports of a connect string. Whether it is valid shows when it is used.
pub(crate) struct Hosts(Vec<(String, u16)>);

impl Hosts {
    pub(crate) fn of(connect: &str) -> Self {
        let (servers, _) = split_servers(connect);
        let hosts = servers.split_once("://").map_or(servers, |(_, hosts)| hosts);
        let host = |text: &str| {
            let with_port = text.rsplit_once(':').filter(|_| !text.ends_with(']'));
            let (name, port) = with_port.unwrap_or((text, ""));
            (name.trim_matches(['[', ']']).to_ascii_lowercase(), port.parse().unwrap_or(2181))
        };
        Self(hosts.split(',').map(str::trim).filter(|text| !text.is_empty()).map(host).collect())
    }

    /// Whether `other` names each of these servers, and in the same way.
    pub(crate) fn are_among(&self, other: &Self) -> bool {
        self.0.iter().all(|host| other.0.contains(host))
    }

    /// Whether one of these servers has the name or an address of one of `other`, and its port.
    /// A name whose lookup takes longer than `timeout` has no address.
    pub(crate) fn overlap(&self, other: &Self, timeout: Duration) -> bool {
        if self.0.iter().any(|host| other.0.contains(host)) {
            return true;
        }
        let (sender, answers) = mpsc::channel();
        for (is_own, one, others) in [(true, self, other), (false, other, self)] {
            let may_match = |(_, port): &&(_, u16)| others.0.iter().any(|(_, other)| other == port);
            for host in one.0.iter().filter(may_match).cloned() {
                let sender = sender.clone();
                // On a thread, since a lookup has no deadline of its own.
                let lookup = thread::Builder::new().name("lookup".into()).spawn(move || {
                    for address in host.to_socket_addrs().into_iter().flatten() {
                        let _ = sender.send((is_own, dialed(address.ip()), host.1));
                    }
                });
                // Without an answer, the cautious one.
                if lookup.is_err() {
                    return true;
                }
            }
        }
        drop(sender);
        let (start, mut seen) = (Instant::now(), Vec::new());
        while let Ok((is_own, address, port)) =
            answers.recv_timeout(timeout.saturating_sub(start.elapsed()))
        {
            if seen.contains(&(!is_own, address, port)) {
                return true;
            }
            seen.push((is_own, address, port));
        }
        false
    }
}

/// Returns the machine that an address leads to. `None` is this one, whichever address it has.
fn dialed(address: IpAddr) -> Option<IpAddr> {
    Some(address.to_canonical()).filter(|ip| !ip.is_loopback() && !ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::Hosts;

    #[test]
    fn hosts_are_compared_without_scheme_order_case_and_chroot() {
        let own = Hosts::of("zks://zk1.example, ZK2.example:2281,[::1]/app");
        for connect in ["zk1.example:2181", "zk://zk2.example:2281,zk1.example:/b", "[::1]:2181"] {
            assert!(Hosts::of(connect).are_among(&own), "{connect}");
        }
        for connect in ["zk2.example", "zk1.example,other", "zk1", "[::1]:1"] {
            assert!(!Hosts::of(connect).are_among(&own), "{connect}");
        }
    }
}
