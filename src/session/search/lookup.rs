//! Handles the results of name lookups.

use std::net::SocketAddr;
use std::time::Instant;

use crate::backoff::Backoff;
use crate::session::hosts::Host;
use crate::session::search::{MAX_RESOLVE_INTERVAL, MIN_RESOLVE_INTERVAL, Search, SearchStage};

impl Search {
    /// Records the result of a name lookup, whenever it arrives.
    pub(crate) fn resolved(
        &mut self,
        host: &Host,
        answer: Result<Vec<SocketAddr>, String>,
        now: Instant,
    ) {
        let Some(at) = self.lookups.iter().position(|lookup| lookup.host == *host) else {
            return;
        };
        let was_silent = self.lookups.swap_remove(at).wait_until.is_none();
        if let SearchStage::Connected(_) = self.stage {
            // There is a connection, so no address needs to be tried.
            self.resolve_interval = match answer {
                Ok(addresses) if !addresses.is_empty() => {
                    self.remember(host, addresses);
                    MIN_RESOLVE_INTERVAL
                }
                // The name may never resolve.
                _ => Backoff::new(MIN_RESOLVE_INTERVAL, MAX_RESOLVE_INTERVAL)
                    .after(self.resolve_interval),
            };
            return self.schedule_lookup(now);
        }
        let why = match answer {
            Ok(addresses) if !addresses.is_empty() => {
                self.confirm(host, &addresses);
                let mut to_dial = addresses.clone();
                let before = self.remember(host, addresses);
                if was_silent {
                    // The previous addresses were already tried while the lookup was slow.
                    to_dial.retain(|address| !before.contains(address));
                }
                self.rng.shuffle(&mut to_dial);
                return self.queue_addresses(host, to_dial, now);
            }
            Ok(_) => "the host name has no address".to_owned(),
            Err(why) => why,
        };
        self.failures.note_lookup(host, Some(why.clone()));
        if was_silent || !self.use_remembered(host, now) {
            self.record_failure(host, why.into());
        }
    }
}
