//! What a client remembers about one server between its Kerberos logins.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::security::gssapi::cache::TicketCache;
use crate::security::gssapi::library::{GssError, Name};

/// One server's cached principal, and whether that server has rejected a ticket.
#[derive(Debug, Default)]
pub(super) struct KnownServer(Mutex<KnownServerState>);

#[derive(Debug, Default)]
struct KnownServerState {
    /// The server's principal, cached so that a reconnect needs no name server.
    name: Option<Name>,
    /// Whether the server has ever accepted a ticket of this client.
    has_accepted: bool,
    /// The time of the first rejection since the server last accepted a ticket.
    rejects_since: Option<Instant>,
    /// The name of the ticket cache that held the last rejected ticket.
    rejected_cache: Option<String>,
}

impl KnownServer {
    /// Returns the server's cached principal. If there is none, resolves `name` and caches the
    /// result.
    pub(super) fn principal(
        &self,
        name: impl FnOnce() -> Result<Name, GssError>,
    ) -> Result<Name, GssError> {
        if let Some(known) = &self.0.lock().name {
            return known.resolve();
        }
        // Resolve without the lock, because the IO thread takes that lock too.
        let resolved = name()?.resolve()?;
        self.0.lock().name.insert(resolved).resolve()
    }

    /// Makes the next attempt resolve the name again.
    pub(super) fn forget_principal(&self) {
        self.0.lock().name = None;
    }

    /// Whether the server has rejected the ticket in `cache`, and it is time to fetch another.
    ///
    /// A ticket from before the rejections is replaced at once. If the new ticket is rejected too,
    /// the fault is probably the server's, and the same ticket will work once that is fixed. So the
    /// client keeps a ticket for as long as the rejections had lasted when it fetched the ticket:
    /// it asks the KDC after 0, 5, 10, 20, 40 and 80 s, and then once a minute. All servers share
    /// the cache, so more servers do not shorten these intervals.
    pub(super) fn needs_new_ticket(&self, cache: &TicketCache, now: Instant) -> bool {
        let state = self.0.lock();
        let Some(since) = state.rejects_since else { return false };
        if state.rejected_cache.as_ref() != Some(&cache.name) {
            return false;
        }
        match cache.created.checked_duration_since(since) {
            None => true,
            Some(lasted) => {
                now >= cache.created + lasted.clamp(MIN_TICKET_BACKOFF, MAX_TICKET_BACKOFF)
            }
        }
    }

    pub(super) fn has_accepted(&self) -> bool {
        self.0.lock().has_accepted
    }

    pub(super) fn note_accepted(&self) {
        let mut state = self.0.lock();
        state.has_accepted = true;
        state.rejects_since = None;
    }

    /// Notes a rejection, and returns whether it is final. The first rejection in a row is not
    /// final: the server may have a new key, or the host name may stand for another server now.
    pub(super) fn note_rejected(&self, cache: Option<&str>, now: Instant) -> bool {
        let mut state = self.0.lock();
        let is_final = state.rejects_since.is_some();
        state.rejects_since.get_or_insert(now);
        state.rejected_cache = cache.map(str::to_owned);
        state.name = None;
        is_final
    }
}

/// The bounds of the time for which a client keeps a new ticket that a server rejects.
const MIN_TICKET_BACKOFF: Duration = Duration::from_secs(5);
const MAX_TICKET_BACKOFF: Duration = Duration::from_secs(60);
