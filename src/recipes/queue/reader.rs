//! The state of one call that reads a queue.
//!
//! The reader's methods are in four files. Each file uses only this file and the files above it.
//!
//! | question | file |
//! |---|---|
//! | how does the name cache learn of new items? | [`refresh`](super::refresh) |
//! | how are items read, in one round trip? | [`fetch`](super::fetch) |
//! | which items are the first? | [`search`](super::search) |
//! | how does a call wait for an item, or for room? | [`wait`](super::wait) |

use std::mem;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::backoff::jittered;
use crate::client::Client;
use crate::client::call::Call;
use crate::client::watch::Watch;
use crate::error::Result;
use crate::recipes::common::clock;
use crate::recipes::common::target::Target;
use crate::recipes::common::turns::Competitor;
use crate::recipes::queue::failed_items::FailedItems;
use crate::recipes::queue::kind::{QueueEntry, QueueKind};
use crate::recipes::queue::name_cache::NameCache;
use crate::recipes::queue::store::ItemStore;

/// One call's access to a queue. The reader borrows a name cache from the handle's pool, and
/// returns the cache when it is dropped.
pub(crate) struct QueueReader<'a> {
    pub(super) store: &'a ItemStore,
    /// The parent of the holds, if the call skips held items.
    pub(super) holds: Option<&'a Target>,
    pub(super) client: &'a Client,
    pub(super) call: &'a Call<'a>,
    pub(super) cache: NameCache,
    pub(super) cache_state: CacheState,
    /// A one-shot watch on the children of the queue's node.
    pub(super) items_watch: Option<Watch>,
    /// A one-shot watch on the children of `holds`.
    pub(super) holds_watch: Option<Watch>,
    pub(super) consistency: Consistency,
    pub(super) competitor: Competitor<'a>,
    /// The items that the call skips for now. Only a [`Consumer`](super::Consumer) skips items.
    pub(super) failed_items: Option<&'a Mutex<FailedItems>>,
    /// The number of the connection on which this call's `sync` has succeeded.
    synced_connection: Option<u64>,
    has_succeeded: bool,
}

/// How current the cached names are.
///
/// | step | new state |
/// |---|---|
/// | the call begins, a wait ends, or a `sync` is required | `Unverified` |
/// | the queue is listed | `JustListed` |
/// | a search uses the listing, or checks the cache against a stat | `Verified` |
/// | a search finds no item, but has skipped holds that may have been released | `Unverified` |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CacheState {
    /// The names are older than the call, or than its last wait.
    Unverified,
    /// A stat or a listing of this call has shown that the cache has the first items.
    Verified,
    /// The names come from a listing that no read has used yet.
    JustListed,
}

/// Whether a call must see everything that happened before it began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consistency {
    /// The first read on each connection follows a `sync`.
    Synced,
    /// The call accepts the state of a server that lags.
    MayLag,
}

/// Which items a call looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemFilter<'a> {
    /// Items that can be taken now: they are due, and neither held nor skipped.
    Ready,
    /// Items that are neither held nor skipped, even if they are not due yet.
    Any,
    /// Items with this id.
    Id(&'a str),
}

/// What a consumer does after another consumer has taken its item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AfterConflict {
    /// Try the next item that was already read.
    TryNextItem,
    /// Read the queue again, because the consumer has backed off, or has waited for its turn.
    ReadAgain,
}

impl<'a> QueueReader<'a> {
    /// Creates a reader for a call that takes or holds items.
    pub(super) fn for_consumer(
        store: &'a ItemStore,
        holds: Option<&'a Target>,
        client: &'a Client,
        call: &'a Call<'a>,
    ) -> Self {
        // A server that lags lacks the newest items. With priorities or due times, such an item may
        // be the first. The server may also show a hold that has been released.
        let needs_sync = holds.is_some() || store.kind.is_ranked();
        Self {
            store,
            holds,
            client,
            call,
            cache: store.caches.take(),
            cache_state: CacheState::Unverified,
            items_watch: None,
            holds_watch: None,
            consistency: if needs_sync { Consistency::Synced } else { Consistency::MayLag },
            competitor: store.consumer_turns.competitor(&store.target),
            failed_items: None,
            synced_connection: None,
            has_succeeded: false,
        }
    }

    /// Makes the reader skip the `failed_items` whose backoff has not ended.
    pub(super) fn skipping(mut self, failed_items: Option<&'a Mutex<FailedItems>>) -> Self {
        self.failed_items = failed_items;
        self.update_skipped();
        self
    }

    /// Stops skipping the failed items whose backoff has ended by now.
    pub(super) fn update_skipped(&self) {
        if let Some(failed_items) = self.failed_items {
            failed_items.lock().begin_search(Instant::now());
        }
    }

    /// Returns the time until which the call skips this item, if it does.
    pub(super) fn skipped_until(&self, entry: &QueueEntry) -> Option<Instant> {
        self.failed_items?.lock().skipped_until(&entry.name)
    }

    /// Creates a reader that sees all items, including held items.
    pub(super) fn for_query(
        store: &'a ItemStore,
        consistency: Consistency,
        call: &'a Call<'a>,
    ) -> Self {
        let mut reader = Self::for_consumer(store, None, &store.target.client, call);
        reader.consistency = consistency;
        reader
    }

    /// Ends a call that has succeeded. If the reader is dropped without this, the cache loses its
    /// persistent watch, so that a failed call leaves no watch behind.
    pub(super) fn finish(mut self) {
        self.has_succeeded = true;
    }

    /// Makes the next read verify the cache again, after a `sync`.
    pub(super) fn require_sync(&mut self) {
        self.consistency = Consistency::Synced;
        self.cache_state = CacheState::Unverified;
    }

    /// Calls `read`, and sends a `sync` before it if the call still needs one.
    pub(super) fn read_after_sync<T>(
        &mut self,
        client: &Client,
        read: impl Fn() -> Result<T>,
    ) -> Result<T> {
        let connection = Some(self.connection());
        if self.consistency == Consistency::MayLag || self.synced_connection == connection {
            return read();
        }
        let found = self.call.read_after_sync(client, read)?;
        self.synced_connection = connection;
        Ok(found)
    }

    /// Returns the cached entries that match `filter`, in the order in which they are served.
    pub(super) fn matching<'f>(
        &'f self,
        filter: ItemFilter<'f>,
    ) -> impl Iterator<Item = &'f QueueEntry> {
        let must_be_due = filter == ItemFilter::Ready && self.store.kind == QueueKind::Delay;
        let max_rank = if must_be_due { clock::now_ms() } else { i64::MAX };
        let entries = self.cache.entries.iter().take_while(move |entry| entry.rank <= max_rank);
        entries.filter(move |entry| match filter {
            ItemFilter::Id(id) => entry.id() == id,
            ItemFilter::Ready | ItemFilter::Any => {
                let is_held = self.holds.is_some() && self.cache.held_names.contains(&entry.name);
                !is_held && self.skipped_until(entry).is_none()
            }
        })
    }

    /// Records that another consumer was faster, and backs off if that has happened twice in a row.
    /// `attempt_time` is the duration of the failed attempt.
    pub(super) fn note_conflict(&mut self, attempt_time: Duration) -> Result<AfterConflict> {
        let backoff = self.cache.contention.note_conflict(attempt_time);
        self.competitor.note_conflict(self.call)?;
        if self.competitor.has_turn() {
            return Ok(AfterConflict::ReadAgain);
        }
        let Some(mut backoff) = backoff else { return Ok(AfterConflict::TryNextItem) };
        if self.call.is_try_only() {
            backoff = backoff.min(attempt_time.saturating_mul(2));
        }
        // The backoff ends when the other consumers have probably taken the remaining items. The
        // count stops at the number of items that they can take during the full backoff.
        let max_count = backoff.div_duration_f64(attempt_time).ceil() as usize;
        let remaining = self.matching(ItemFilter::Ready).skip(1).take(max_count).count();
        let drain_time = attempt_time.saturating_mul(u32::try_from(remaining).unwrap_or(u32::MAX));
        self.call.back_off(jittered(backoff.min(drain_time), fastrand::f64()))?;
        Ok(AfterConflict::ReadAgain)
    }

    /// Whether the cached names can replace a listing.
    pub(super) fn is_cache_usable(&self) -> bool {
        self.cache.is_worth_keeping() && self.cache.was_listed_on(self.connection())
    }

    /// Returns the number of the client's current connection.
    pub(super) fn connection(&self) -> u64 {
        self.client.shared().connection()
    }
}

impl Drop for QueueReader<'_> {
    fn drop(&mut self) {
        if !self.has_succeeded {
            self.cache.remove_watch();
        }
        self.store.caches.put_back(mem::take(&mut self.cache));
    }
}
