//! How many operations share a transaction, and how many transactions are in flight.

/// Learns from what the server has refused.
///
/// A refused transaction is sent again without one operation, so it has cost its whole length. Its
/// successors are a quarter as long, and the length doubles when one is applied. So what is sent in
/// vain is paid for by what was applied before, and the total cost is proportional to the number of
/// operations, even if all are refused.
#[derive(Debug)]
pub(super) struct Pace {
    operations: usize,
    transactions: usize,
}

impl Default for Pace {
    fn default() -> Self {
        Self { operations: MOST_OPERATIONS, transactions: TRANSACTIONS }
    }
}

impl Pace {
    /// Returns the most operations for the next transaction.
    pub(super) fn operations(&self) -> usize {
        self.operations
    }

    /// Returns the most transactions to have in flight.
    pub(super) fn transactions(&self) -> usize {
        self.transactions
    }

    /// Learns that a transaction with `len` operations was applied.
    pub(super) fn applied(&mut self, len: usize) {
        self.operations = self.operations.max((2 * len).min(MOST_OPERATIONS));
        self.transactions = (self.transactions / 2).max(TRANSACTIONS);
    }

    /// Learns that a transaction with `len` operations was refused.
    pub(super) fn refused(&mut self, len: usize) {
        self.operations = self.operations.min((len / 4).max(1));
        // They are refused one by one. Then many must be in flight, or each costs a round trip.
        if len == 1 {
            self.transactions = (self.transactions * 2).min(MOST_TRANSACTIONS);
        }
    }
}

/// The most operations in one transaction. The server performs nothing else meanwhile, for about a
/// millisecond.
const MOST_OPERATIONS: usize = 500;

/// The number of transactions in flight while they are applied: enough to keep the server busy.
const TRANSACTIONS: usize = 8;

/// The number of transactions in flight while each has a single operation, and is refused.
const MOST_TRANSACTIONS: usize = 256;
