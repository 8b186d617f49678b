//! The questions to other servers, and what the client does about their answers.

use std::time::Instant;

use super::{Decision, Search};
use crate::session::probing::{Question, Verdict};

impl Search {
    /// Asks `question` once, at `at`, if the current connection lasts that long. If it is planned
    /// already, it keeps its time.
    pub(crate) fn ask(&mut self, question: Question, at: Instant) {
        self.probing.schedule(question, at);
    }

    /// Handles the answer of the other servers.
    pub(crate) fn verdict(&mut self, verdict: Verdict, now: Instant) -> Option<Decision> {
        if let Verdict::Causes(causes) = verdict {
            self.diagnosis.answered(causes, now);
            self.has_news = true;
            return None;
        }
        let question = self.probing.answered(now)?;
        let behind_since = self.leader_behind_since.take().unwrap_or(now);
        if matches!(question, Question::Preferred | Question::Foreign) {
            self.probing.stop();
        }
        match (question, verdict) {
            (Question::Preferred, Verdict::ReadWrite(host, address)) => {
                self.preferred = Some((host.clone(), address));
                self.is_fallback = true;
                Some(Decision::ReturnTo(host))
            }
            (Question::Foreign, Verdict::NotOneEnsemble(proof)) => Some(Decision::Warn(proof)),
            (Question::Writable, Verdict::ReadWrite(host, address)) => {
                self.preferred = Some((host.clone(), address));
                Some(Decision::MoveTo(host))
            }
            (Question::Behind, Verdict::AllBehind) => Some(Decision::GiveUpSession),
            // A leader that is cut off does not notice that at once. One that keeps its quorum for
            // a session timeout has expired the session, if it ever knew it.
            (Question::Behind, Verdict::LeaderBehind) => {
                self.leader_behind_since = Some(behind_since);
                (now >= behind_since + self.session_timeout).then_some(Decision::GiveUpSession)
            }
            _ => None,
        }
    }
}
