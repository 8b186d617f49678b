//! A ticket cache in memory.

use std::time::Instant;

use crate::random;
use crate::security::gssapi::library::Api;

/// The tickets that were fetched with a keytab. They are in the memory of the library, and are
/// destroyed when this value is dropped.
pub(super) struct TicketCache {
    pub(super) api: &'static Api,
    pub(super) name: String,
    pub(super) created: Instant,
    creator_pid: u32,
}

impl TicketCache {
    pub(super) fn new(api: &'static Api) -> Self {
        Self {
            api,
            name: format!("MEMORY:zookeeper-{:016x}", random::bits()),
            created: Instant::now(),
            creator_pid: std::process::id(),
        }
    }
}

impl Drop for TicketCache {
    fn drop(&mut self) {
        // In a forked child, a thread of the parent may hold the library's locks for ever.
        if self.creator_pid == std::process::id() {
            self.api.destroy_cache(&self.name);
        }
    }
}

impl std::fmt::Debug for TicketCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TicketCache").finish_non_exhaustive()
    }
}
