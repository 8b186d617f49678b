//! Questions to other servers, asked on a separate thread while the client continues.
//!
//! They are used in two cases: a client on a read-only server looks for a server with a quorum, and
//! a client that every server rejects finds out whether all of them are behind what it has seen.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crate::io::command::Command;
use crate::io::net::four_letter;
use crate::io::security::Security;
use crate::io::shared::Shared;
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
    let run = move || {
        let verdict = match question {
            Question::WhoTakesWrites => who_takes_writes(&hosts, &shared.security),
            Question::WhoIsBehind => who_is_behind(&hosts, last_zxid, &shared.security),
        };
        // If the client has been closed, the answer is ignored.
        let _ = shared.command(Command::Probed(verdict));
    };
    thread::Builder::new().name("zk-probe".into()).stack_size(STACK).spawn(run).is_ok()
}

fn who_takes_writes(hosts: &[Host], security: &Security) -> Verdict {
    for host in hosts {
        // Each server of this name: the client may be leaving one of them.
        for address in four_letter::addresses_of(host).unwrap_or_default() {
            let deadline = Instant::now() + PATIENCE;
            let answer = four_letter::query_at(address, host, "isro", deadline, security);
            if answer.is_ok_and(|text| text.trim() == "rw") {
                return Verdict::ReadWrite(host.clone(), address);
            }
        }
    }
    Verdict::Nothing
}

fn who_is_behind(hosts: &[Host], last_zxid: i64, security: &Security) -> Verdict {
    let is_behind = |host: &Host| {
        let addresses = four_letter::addresses_of(host).unwrap_or_default();
        are_behind(host, &addresses, last_zxid, security)
    };
    if !hosts.is_empty() && hosts.iter().all(is_behind) {
        Verdict::AllBehind
    } else {
        Verdict::Nothing
    }
}

/// Whether all servers that have this name are behind. No server listens at some of the addresses,
/// such as one of the two of `localhost`.
fn are_behind(host: &Host, addresses: &[SocketAddr], last_zxid: i64, security: &Security) -> bool {
    let mut answers = addresses.iter().filter_map(|address| {
        let deadline = Instant::now() + PATIENCE;
        match four_letter::query_at(*address, host, "srvr", deadline, security) {
            Ok(text) => {
                let is_old = served_zxid(&text).is_some_and(|zxid| zxid < last_zxid);
                // A server without a quorum does not know what the others have.
                let has_quorum = text.contains("\nMode: ") && !text.contains("\nMode: read-only");
                Some(has_quorum && is_old)
            }
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => None,
            Err(_) => Some(false),
        }
    });
    answers.next() == Some(true) && answers.all(|is_behind| is_behind)
}

fn served_zxid(srvr: &str) -> Option<i64> {
    let line = srvr.lines().find_map(|line| line.strip_prefix("Zxid: 0x"))?;
    u64::from_str_radix(line.trim(), 16).ok().map(|zxid| zxid as i64)
}

const PATIENCE: Duration = Duration::from_secs(1);

/// A TLS handshake needs more than the question itself.
const STACK: usize = if cfg!(feature = "tls") { 1024 * 1024 } else { 128 * 1024 };

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_zxid_of_srvr_is_read_in_hex() {
        let text = "Zookeeper version: 3.8.0\nZxid: 0x1000000f2\nMode: standalone\n";
        assert_eq!(served_zxid(text), Some(0x1_0000_00f2));
        assert_eq!(served_zxid("Zxid: none"), None);
    }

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
            are_behind(&name, &addresses, 10, &Security::default())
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
        assert!(!are_behind(&behind, &addresses, 10, &Security::default()));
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
