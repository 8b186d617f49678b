//! Probes of other servers, which run on a separate thread while the client continues.
//!
//! A client on a read-only server looks for a server with a quorum. If the servers keep closing a
//! client's connections, the client finds out why, and whether the servers have lost transactions
//! that the client has seen. A connected client may check whether a preferred host serves again,
//! and whether the hosts are one ensemble. A client whose handshake gets no reply checks whether
//! that server is frozen.

mod foreign;
mod srvr;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::io::command::Command;
use crate::io::net::four_letter;
use crate::io::net::probe::srvr::{PROBE_REPLY_TIMEOUT, ServerRole, ServerStatus};
use crate::io::shared::Shared;
use crate::io::threads::detached;
use crate::security::Security;
use crate::session::hosts::Host;
use crate::session::probing::{Liveness, ProbeKind, ProbeResult};

/// A server that needs longer for `srvr` counts as frozen, if another server does not.
const LIVENESS_TIMEOUT: Duration = Duration::from_millis(400);

/// Runs the probe on a detached thread. The result arrives as [`Command::Probed`]. Returns false if
/// no thread could be started.
pub(crate) fn start(
    shared: Arc<Shared>,
    hosts: Vec<Host>,
    kind: ProbeKind,
    last_zxid: i64,
) -> bool {
    spawn_probe(shared, move |security| match kind {
        ProbeKind::Writable => find_writable(&hosts, security),
        ProbeKind::Behind => check_behind(&hosts, last_zxid, security),
        ProbeKind::Preferred => find_caught_up(&hosts, last_zxid, security),
        ProbeKind::Foreign => foreign::check_ensemble(&hosts, security),
    })
}

/// Like [`start`], but asks why the hosts close the client's connections.
pub(crate) fn diagnose(shared: Arc<Shared>, hosts: Vec<Host>, last_zxid: i64) -> bool {
    spawn_probe(shared, move |security| {
        let explained = |host: Host| {
            let states = statuses_of(&host, security);
            Some((host, states.iter().find_map(|state| state.close_reason(last_zxid, security))?))
        };
        ProbeResult::Causes(hosts.into_iter().filter_map(explained).collect())
    })
}

/// Like [`start`], but asks whether the server at `address` is frozen, and which of `hosts` leads.
pub(crate) fn check_frozen(
    shared: Arc<Shared>,
    host: Host,
    address: SocketAddr,
    hosts: Vec<Host>,
) -> bool {
    spawn_probe(shared, move |security| {
        ProbeResult::Liveness(liveness(&host, address, &hosts, security))
    })
}

fn liveness(host: &Host, address: SocketAddr, hosts: &[Host], security: &Security) -> Liveness {
    let ask = |host: &Host, address| {
        four_letter::query_at(address, host, "srvr", Instant::now() + LIVENESS_TIMEOUT, security)
    };
    let error = ask(host, address).err().map(|error| error.kind());
    if !matches!(error, Some(ErrorKind::TimedOut | ErrorKind::WouldBlock)) {
        return Liveness::NotFrozen;
    }
    let leads = |text: String| {
        matches!(
            ServerStatus::parse(&text),
            ServerStatus::Serving(ServerRole::Leader | ServerRole::Standalone, _)
        )
    };
    for host in hosts {
        for other in four_letter::addresses_of(host).unwrap_or_default() {
            if other != address && ask(host, other).is_ok_and(leads) {
                return Liveness::FrozenBeside(host.clone(), other);
            }
        }
    }
    Liveness::Frozen
}

fn spawn_probe(
    shared: Arc<Shared>,
    ask: impl FnOnce(&Security) -> ProbeResult + Send + 'static,
) -> bool {
    // If the client has been closed, the answer is ignored.
    let run = |shared: &Shared| _ = shared.command(Command::Probed(ask(&shared.security)));
    detached::spawn("zk-probe", shared, run).is_ok()
}

fn find_writable(hosts: &[Host], security: &Security) -> ProbeResult {
    find_server(hosts, "isro", security, |text| text.trim() == "rw")
}

/// Finds a server that has reached `last_zxid`. A server that is behind would close the connection.
fn find_caught_up(hosts: &[Host], last_zxid: i64, security: &Security) -> ProbeResult {
    let serves = |text: &str| matches!(ServerStatus::parse(text), ServerStatus::Serving(_, at) if at >= last_zxid);
    find_server(hosts, "srvr", security, serves)
}

/// Finds the first server whose reply to `word` satisfies `serves`.
fn find_server(
    hosts: &[Host],
    word: &str,
    security: &Security,
    serves: impl Fn(&str) -> bool,
) -> ProbeResult {
    for host in hosts {
        // Try each address of the name, because one of them may belong to the server that the
        // client wants to leave.
        for address in four_letter::addresses_of(host).unwrap_or_default() {
            let deadline = Instant::now() + PROBE_REPLY_TIMEOUT;
            let answer = four_letter::query_at(address, host, word, deadline, security);
            if answer.is_ok_and(|text| serves(&text)) {
                return ProbeResult::ReadWrite(host.clone(), address);
            }
        }
    }
    ProbeResult::Inconclusive
}

fn check_behind(hosts: &[Host], last_zxid: i64, security: &Security) -> ProbeResult {
    let states: Vec<_> = hosts.iter().map(|host| statuses_of(host, security)).collect();
    if !states.is_empty() && states.iter().all(|of_host| are_behind(of_host, last_zxid)) {
        return ProbeResult::AllBehind;
    }
    let states = states.concat();
    // While an ensemble elects its leader, a standalone server that is behind proves nothing.
    let is_election =
        states.contains(&ServerStatus::NoQuorum) || states.contains(&ServerStatus::ReadOnly);
    let mut is_leader_behind = false;
    for state in states {
        match state {
            ServerStatus::Serving(_, zxid) if zxid >= last_zxid => {
                return ProbeResult::Inconclusive;
            }
            ServerStatus::Serving(ServerRole::Leader, _) => is_leader_behind = true,
            ServerStatus::Serving(ServerRole::Standalone, _) => is_leader_behind |= !is_election,
            // A follower may lag, or may not have noticed yet that its leader is gone.
            _ => {}
        }
    }
    if is_leader_behind { ProbeResult::LeaderBehind } else { ProbeResult::Inconclusive }
}

/// Whether there is at least one server, and each server has a quorum but lacks `last_zxid`.
fn are_behind(states: &[ServerStatus], last_zxid: i64) -> bool {
    let is_behind =
        |state: &ServerStatus| matches!(state, ServerStatus::Serving(_, zxid) if *zxid < last_zxid);
    !states.is_empty() && states.iter().all(is_behind)
}

/// Returns the status of each server that has this host name.
fn statuses_of(host: &Host, security: &Security) -> Vec<ServerStatus> {
    statuses_at(host, &four_letter::addresses_of(host).unwrap_or_default(), security)
}

/// Returns the status of the server at each address. Skips the addresses at which no server
/// listens, such as the IPv4 or IPv6 address of `localhost`.
fn statuses_at(host: &Host, addresses: &[SocketAddr], security: &Security) -> Vec<ServerStatus> {
    let state = |address: &SocketAddr| {
        let deadline = Instant::now() + PROBE_REPLY_TIMEOUT;
        match four_letter::query_at(*address, host, "srvr", deadline, security) {
            Ok(text) => Some(ServerStatus::parse(&text)),
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => None,
            Err(error) if error.kind() == ErrorKind::ConnectionReset => {
                Some(ServerStatus::ClosesConnection)
            }
            Err(_) => Some(ServerStatus::Unknown),
        }
    };
    addresses.iter().filter_map(state).collect()
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;
    use std::thread;

    use super::*;

    /// A server that answers one four-letter word.
    fn server(answer: &'static str) -> Host {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            stream.read_exact(&mut [0; 4]).unwrap();
            stream.write_all(answer.as_bytes()).unwrap();
        });
        Host { name: "127.0.0.1".into(), port }
    }

    #[test]
    fn servers_are_behind_only_if_all_serve_and_none_has_seen_the_transaction() {
        const BEHIND: &str = "Zxid: 0x9\nMode: follower\n";
        const LEVEL: &str = "Zxid: 0xa\nMode: leader\n";
        // The reply of a server that has no quorum.
        const NOT_SERVING: &str = "Zxid: 0x9\nThis server is not serving requests\n";
        let all_behind = |answers: &[&'static str]| {
            let hosts: Vec<Host> = answers.iter().map(|answer| server(answer)).collect();
            matches!(check_behind(&hosts, 10, &Security::default()), ProbeResult::AllBehind)
        };
        assert!(all_behind(&[BEHIND, BEHIND]));
        assert!(!all_behind(&[BEHIND, LEVEL]));
        assert!(!all_behind(&[BEHIND, NOT_SERVING]));
        assert!(!all_behind(&["Zxid: 0x9\nMode: read-only\n"]), "it is cut off from the others");
        assert!(!all_behind(&["Mode: follower\n"]));
        assert!(!all_behind(&[]), "nobody was asked");
    }

    #[test]
    fn servers_of_one_name_are_behind_only_if_each_of_them_is() {
        let all_behind = |answers: &[&'static str]| {
            let address = |host: Host| four_letter::addresses_of(&host).unwrap()[0];
            let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
            let servers = answers.iter().map(|answer| address(server(answer)));
            let addresses: Vec<_> = [free].into_iter().chain(servers).collect();
            let name = Host { name: "zk".into(), port: 2181 };
            are_behind(&statuses_at(&name, &addresses, &Security::default()), 10)
        };
        assert!(all_behind(&["Zxid: 0x9\nMode: follower\n"; 2]));
        assert!(!all_behind(&["Zxid: 0x9\nMode: follower\n", "Zxid: 0xa\nMode: leader\n"]));
        assert!(!all_behind(&[]), "nobody answered");
    }

    #[test]
    fn server_that_fails_to_answer_may_have_seen_the_transaction() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let fails = listener.local_addr().unwrap();
        // Closes the connection with the question unread, which resets it.
        thread::spawn(move || listener.accept().unwrap().0.peek(&mut [0]).unwrap());
        let behind = server("Zxid: 0x9\nMode: follower\n");
        let addresses = [four_letter::addresses_of(&behind).unwrap()[0], fails];
        assert!(!are_behind(&statuses_at(&behind, &addresses, &Security::default()), 10));
    }

    #[test]
    fn leader_is_behind_although_a_name_does_not_resolve() {
        // The standard library refuses this name without asking a name server.
        let hosts = [Host { name: "\0".into(), port: 1 }, server("Zxid: 0x9\nMode: leader\n")];
        assert!(matches!(
            check_behind(&hosts, 10, &Security::default()),
            ProbeResult::LeaderBehind
        ));
    }

    #[test]
    fn first_server_that_takes_writes_is_found() {
        let hosts = [server("ro"), server("rw"), server("rw")];
        match find_writable(&hosts, &Security::default()) {
            ProbeResult::ReadWrite(host, address) => {
                assert_eq!((host.to_string(), &host), (address.to_string(), &hosts[1]));
            }
            other => panic!("{other:?}"),
        }
        assert!(matches!(
            find_writable(&[server("ro")], &Security::default()),
            ProbeResult::Inconclusive
        ));
    }
}
