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
pub(crate) fn ask(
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
            let answer = four_letter::ask_at(address, host, "isro", deadline, security);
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

/// Whether all servers that have this name are behind. No server listens at some of the addresses, such
/// as one of the two of `localhost`.
fn are_behind(host: &Host, addresses: &[SocketAddr], last_zxid: i64, security: &Security) -> bool {
    let mut answers = addresses.iter().filter_map(|address| {
        let deadline = Instant::now() + PATIENCE;
        match four_letter::ask_at(*address, host, "srvr", deadline, security) {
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
