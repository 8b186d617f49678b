//! What a client remembers about one server between its Kerberos logins.

use parking_lot::Mutex;

use crate::security::gssapi::library::{GssError, Name};

/// One server's cached principal, and whether that server has rejected a ticket.
#[derive(Debug, Default)]
pub(super) struct KnownServer(Mutex<KnownServerState>);

#[derive(Debug, Default)]
struct KnownServerState {
    /// The server's principal, cached so that a reconnect needs no name server.
    name: Option<Name>,
    /// Whether the server has rejected the last ticket.
    has_rejected: bool,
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

    pub(super) fn has_rejected_ticket_from(&self, cache: &str) -> bool {
        self.0.lock().rejected_cache.as_deref() == Some(cache)
    }

    pub(super) fn note_accepted(&self) {
        self.0.lock().has_rejected = false;
    }

    /// Notes a rejection, and returns whether it is final. The first rejection in a row is not
    /// final: the server may have a new key, or the host name may stand for another server now.
    pub(super) fn note_rejected(&self, cache: Option<&str>) -> bool {
        let next = KnownServerState {
            name: None,
            has_rejected: true,
            rejected_cache: cache.map(str::to_owned),
        };
        std::mem::replace(&mut *self.0.lock(), next).has_rejected
    }
}
