//! Probes of the other servers, and what the client does about their results.

use std::time::Instant;

use super::{ProbeAction, Search};
use crate::session::probing::{ProbeKind, ProbeResult};

impl Search {
    /// Schedules one probe at `at`, if the current connection lasts that long. A probe that is
    /// already scheduled keeps its time.
    pub(crate) fn schedule_probe(&mut self, kind: ProbeKind, at: Instant) {
        self.probing.schedule(kind, at);
    }

    /// Handles the result of a probe.
    pub(crate) fn on_probe_result(
        &mut self,
        result: ProbeResult,
        now: Instant,
    ) -> Option<ProbeAction> {
        if let ProbeResult::Causes(causes) = result {
            self.diagnosis.answered(causes, now);
            self.has_changed_failures = true;
            return None;
        }
        if let ProbeResult::Liveness(liveness) = result {
            return self.on_liveness(liveness, now);
        }
        let kind = self.probing.answered(now)?;
        let behind_since = self.leader_behind_since.take().unwrap_or(now);
        if matches!(kind, ProbeKind::Preferred | ProbeKind::Foreign) {
            self.probing.stop();
        }
        match (kind, result) {
            (ProbeKind::Preferred, ProbeResult::ReadWrite(host, address)) => {
                self.preferred_server = Some((host.clone(), address));
                self.keeps_current_as_fallback = true;
                Some(ProbeAction::ReturnTo(host))
            }
            (ProbeKind::Foreign, ProbeResult::NotOneEnsemble(proof)) => {
                Some(ProbeAction::Warn(proof))
            }
            (ProbeKind::Writable, ProbeResult::ReadWrite(host, address)) => {
                self.preferred_server = Some((host.clone(), address));
                Some(ProbeAction::MoveTo(host))
            }
            (ProbeKind::Behind, ProbeResult::AllBehind) => Some(ProbeAction::GiveUpSession),
            // A leader that has lost its quorum does not notice the loss at once. But a leader that
            // keeps its quorum for a session timeout has expired the session, if it ever knew the
            // session.
            (ProbeKind::Behind, ProbeResult::LeaderBehind) => {
                self.leader_behind_since = Some(behind_since);
                if now >= behind_since + self.session_timeout {
                    Some(ProbeAction::GiveUpSession)
                } else {
                    None
                }
            }
            _ => None,
        }
    }
}
