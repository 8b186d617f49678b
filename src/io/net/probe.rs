//! Questions to other servers, asked on a separate thread while the client continues.
//!
//! A client on a read-only server looks for a server with a quorum. A client whose connections are
//! closed finds out why, and whether the servers have lost what it has seen. A connected client
//! may ask whether a host that it prefers serves again, and whether the hosts are one ensemble.

mod foreign;
mod srvr;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use crate::io::command::Command;
use crate::io::detached;
use crate::io::net::four_letter;
use crate::io::net::probe::srvr::{ANSWER_TIMEOUT, Role, State};
use crate::io::shared::Shared;
use crate::security::Security;
use crate::session::hosts::Host;
use crate::session::probing::{Question, Verdict};

/// Asks the question on a detached thread. The answer arrives as [`Command::Probed`]. Returns false
/// if no thread could be started.
pub(crate) fn query(
    shared: Arc<Shared>,
    hosts: Vec<Host>,
    question: Question,
    last_zxid: i64,
) -> bool {
    detached(shared, move |security| match question {
        Question::Writable => who_takes_writes(&hosts, security),
        Question::Behind => who_is_behind(&hosts, last_zxid, security),
        Question::Preferred => who_has_caught_up(&hosts, last_zxid, security),
        Question::Foreign => foreign::who_is_foreign(&hosts, security),
    })
}

/// Like [`query`], but asks why the hosts close the client's connections.
pub(crate) fn diagnose(shared: Arc<Shared>, hosts: Vec<Host>) -> bool {
    let last_zxid = shared.last_zxid();
    detached(shared, move |security| {
        let explained = |host: Host| {
            let states = states_of(&host, security);
            Some((host, states.iter().find_map(|state| state.cause(last_zxid, security))?))
        };
        Verdict::Causes(hosts.into_iter().filter_map(explained).collect())
    })
}

fn detached(shared: Arc<Shared>, ask: impl FnOnce(&Security) -> Verdict + Send + 'static) -> bool {
    // If the client has been closed, the answer is ignored.
    let run = |shared: &Shared| _ = shared.command(Command::Probed(ask(&shared.security)));
    detached::spawn("zk-probe", shared, run).is_ok()
}

fn who_takes_writes(hosts: &[Host], security: &Security) -> Verdict {
    first_that(hosts, "isro", security, |text| text.trim() == "rw")
}

/// A server that is behind would close the connection.
fn who_has_caught_up(hosts: &[Host], last_zxid: i64, security: &Security) -> Verdict {
    let serves =
        |text: &str| matches!(State::parse(text), State::Serving(_, at) if at >= last_zxid);
    first_that(hosts, "srvr", security, serves)
}

/// Finds the first server whose answer to `word` shows that it accepts writes.
fn first_that(
    hosts: &[Host],
    word: &str,
    security: &Security,
    serves: impl Fn(&str) -> bool,
) -> Verdict {
    for host in hosts {
        // Each server of this name: the client may be leaving one of them.
        for address in four_letter::addresses_of(host).unwrap_or_default() {
            let deadline = Instant::now() + ANSWER_TIMEOUT;
            let answer = four_letter::query_at(address, host, word, deadline, security);
            if answer.is_ok_and(|text| serves(&text)) {
                return Verdict::ReadWrite(host.clone(), address);
            }
        }
    }
    Verdict::Nothing
}

fn who_is_behind(hosts: &[Host], last_zxid: i64, security: &Security) -> Verdict {
    let states: Vec<_> = hosts.iter().map(|host| states_of(host, security)).collect();
    if !states.is_empty() && states.iter().all(|of_host| are_behind(of_host, last_zxid)) {
        return Verdict::AllBehind;
    }
    let states = states.concat();
    // A standalone server says nothing about an ensemble that is electing its leader.
    let is_election = states.contains(&State::NoQuorum) || states.contains(&State::ReadOnly);
    let mut is_leader_behind = false;
    for state in states {
        match state {
            State::Serving(_, zxid) if zxid >= last_zxid => return Verdict::Nothing,
            State::Serving(Role::Leader, _) => is_leader_behind = true,
            State::Serving(Role::Standalone, _) => is_leader_behind |= !is_election,
            // A follower may lag, or may not have noticed yet that its leader is gone.
            _ => {}
        }
    }
    if is_leader_behind { Verdict::LeaderBehind } else { Verdict::Nothing }
}

/// Whether there are servers, and each has a quorum and is behind.
fn are_behind(states: &[State], last_zxid: i64) -> bool {
    let is_behind = |state: &State| matches!(state, State::Serving(_, zxid) if *zxid < last_zxid);
    !states.is_empty() && states.iter().all(is_behind)
}

/// Asks each server that has this name.
fn states_of(host: &Host, security: &Security) -> Vec<State> {
    states_at(host, &four_letter::addresses_of(host).unwrap_or_default(), security)
}

/// Leaves out the addresses at which no server listens, such as one of the two of `localhost`.
fn states_at(host: &Host, addresses: &[SocketAddr], security: &Security) -> Vec<State> {
    let state = |address: &SocketAddr| {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        match four_letter::query_at(*address, host, "srvr", deadline, security) {
            Ok(text) => Some(State::parse(&text)),
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => None,
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Some(State::Closes),
            Err(_) => Some(State::Unknown),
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
        // As a server that has no quorum.
        const NOT_SERVING: &str = "Zxid: 0x9\nThis server is not serving requests\n";
        let all_behind = |answers: &[&'static str]| {
            let hosts: Vec<Host> = answers.iter().map(|answer| server(answer)).collect();
            matches!(who_is_behind(&hosts, 10, &Security::default()), Verdict::AllBehind)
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
            are_behind(&states_at(&name, &addresses, &Security::default()), 10)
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
        assert!(!are_behind(&states_at(&behind, &addresses, &Security::default()), 10));
    }

    #[test]
    fn leader_is_behind_although_a_name_does_not_resolve() {
        // The standard library refuses this name without asking a name server.
        let hosts = [Host { name: "\0".into(), port: 1 }, server("Zxid: 0x9\nMode: leader\n")];
        assert!(matches!(who_is_behind(&hosts, 10, &Security::default()), Verdict::LeaderBehind));
    }

    #[test]
    fn first_server_that_takes_writes_is_found() {
        let hosts = [server("ro"), server("rw"), server("rw")];
        match who_takes_writes(&hosts, &Security::default()) {
            Verdict::ReadWrite(host, address) => {
                assert_eq!((host.to_string(), &host), (address.to_string(), &hosts[1]));
            }
            other => panic!("{other:?}"),
        }
        assert!(matches!(
            who_takes_writes(&[server("ro")], &Security::default()),
            Verdict::Nothing
        ));
    }
}
