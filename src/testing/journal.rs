//! Hands the ensemble's state to the caller's store.

use std::io;

use crate::server;

/// A snapshot is due once the logged transactions exceed both this size and the size of the last
/// snapshot.
const MIN_LOG_BYTES: usize = 16 << 20;

/// A record that a [journal](super::Builder::journal) has to store.
///
/// The bytes include their format's version but no length or checksum. They also contain session
/// passwords, so keep them private.
#[derive(Clone, Copy)]
pub enum Record<'a> {
    /// The whole state. It replaces all earlier records.
    Snapshot(&'a [u8]),
    /// One transaction. It follows the earlier records.
    Transaction(&'a [u8]),
}

impl std::fmt::Debug for Record<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Snapshot(bytes) => write!(f, "Snapshot({} bytes)", bytes.len()),
            Self::Transaction(bytes) => write!(f, "Transaction({} bytes)", bytes.len()),
        }
    }
}

type JournalStore = Box<dyn FnMut(Record<'_>) -> io::Result<()> + Send>;

pub(super) struct Journal {
    store: JournalStore,
    /// The number of bytes that may be logged before the next snapshot is due.
    bytes_until_snapshot: usize,
}

impl Journal {
    /// Creates a journal. Its first record will be a snapshot.
    pub(super) fn new(store: JournalStore) -> Self {
        Self { store, bytes_until_snapshot: 0 }
    }

    pub(super) fn append(&mut self, transaction: &[u8]) -> io::Result<()> {
        // If a snapshot is due, skip the transaction: the snapshot will contain it, and after a
        // restore it does not continue the earlier records.
        if self.bytes_until_snapshot == 0 {
            return Ok(());
        }
        self.bytes_until_snapshot = self.bytes_until_snapshot.saturating_sub(transaction.len());
        (self.store)(Record::Transaction(transaction))
    }

    /// Makes a snapshot due, because the state no longer follows from the earlier records.
    pub(super) fn force_snapshot(&mut self) {
        self.bytes_until_snapshot = 0;
    }

    pub(super) fn snapshot_if_due(&mut self, ensemble: &server::Ensemble) -> io::Result<()> {
        if self.bytes_until_snapshot > 0 {
            return Ok(());
        }
        let snapshot = ensemble.snapshot();
        self.bytes_until_snapshot = snapshot.len().max(MIN_LOG_BYTES);
        (self.store)(Record::Snapshot(&snapshot))
    }
}
