//! Hands the ensemble's state to the program that stores it.

use std::io;

use crate::server;

/// A snapshot replaces the transactions once they are larger than this, and than the last snapshot.
const MIN_LOG: usize = 16 << 20;

/// What a [journal](super::Builder::journal) has to store.
///
/// The bytes contain the version of their format. They have no length field and no checksum. They
/// include the passwords of the sessions.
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

type Store = Box<dyn FnMut(Record<'_>) -> io::Result<()> + Send>;

pub(super) struct Journal {
    store: Store,
    /// The bytes of transactions until the next snapshot is due.
    room: usize,
}

impl Journal {
    /// Creates a journal whose first snapshot is due.
    pub(super) fn new(store: Store) -> Self {
        Self { store, room: 0 }
    }

    pub(super) fn append(&mut self, transaction: &[u8]) -> io::Result<()> {
        // The snapshot that is due will contain it. It may not fit the earlier records.
        if self.room == 0 {
            return Ok(());
        }
        self.room = self.room.saturating_sub(transaction.len());
        (self.store)(Record::Transaction(transaction))
    }

    /// Makes a snapshot due, because the state no longer follows from the earlier records.
    pub(super) fn reset(&mut self) {
        self.room = 0;
    }

    pub(super) fn snapshot_if_due(&mut self, ensemble: &server::Ensemble) -> io::Result<()> {
        if self.room > 0 {
            return Ok(());
        }
        let snapshot = ensemble.snapshot();
        self.room = snapshot.len().max(MIN_LOG);
        (self.store)(Record::Snapshot(&snapshot))
    }
}
