//! Asks the other servers whether one of them would be a better choice.

use std::time::Instant;

use super::IoThread;
use crate::io::net::probe;
use crate::session::probing::{Question, Verdict};
use crate::session::search::{Cause, Decision};

impl IoThread {
    /// Sends a question to the other servers. The answer arrives as a command.
    pub(super) fn probe(&mut self, question: Question, now: Instant) {
        let hosts = self.dialer.search.hosts().to_vec();
        if !probe::query(self.shared.clone(), hosts, question, self.machine.last_zxid()) {
            self.on_verdict(Verdict::Nothing, now);
        }
    }

    pub(super) fn on_verdict(&mut self, verdict: Verdict, now: Instant) {
        match self.dialer.search.verdict(verdict, now) {
            Some(Decision::MoveTo(host)) => {
                log::info!("{host} accepts writes; leaving the read-only server");
                self.leave("a server that accepts writes was found", now);
            }
            Some(Decision::GiveUpSession) => {
                log::error!(
                    "the servers are behind zxid 0x{:x}, which this session has seen: the \
                     ensemble lost data, and the session with it",
                    self.machine.last_zxid()
                );
                // A handshake with the old session may be in progress. The machine forgets it, and
                // the connection must not wait for its reply.
                self.lost(Cause::Left, "the session is given up", now);
                self.machine.give_up_session(&mut self.effects);
            }
            None => {}
        }
    }
}
