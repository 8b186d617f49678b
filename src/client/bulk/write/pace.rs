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

#[cfg(test)]
mod tests {
    use super::*;

    /// Performs `count` operations, of which every `nth` is refused. Returns how many transactions
    /// that took, and how many operations were in them.
    fn cost(count: usize, nth: usize) -> (usize, usize) {
        let mut pace = Pace::default();
        let (mut next, mut transactions, mut sent) = (0, 0, 0);
        while next < count {
            let len = pace.operations().min(count - next);
            transactions += 1;
            sent += len;
            match (next..next + len).position(|n| n % nth == nth - 1) {
                None => {
                    pace.applied(len);
                    next += len;
                }
                Some(before) => {
                    pace.refused(len);
                    // Those before it go alone.
                    transactions += usize::from(before > 0);
                    sent += before;
                    next += before + 1;
                }
            }
        }
        (transactions, sent)
    }

    #[test]
    fn cost_is_proportional_to_the_operations_however_many_are_refused() {
        for nth in [1, 2, 3, 10, 100, 499, 500, 501, 5_000, usize::MAX] {
            let (transactions, sent) = cost(100_000, nth);
            assert!(transactions <= 100_100, "every {nth}th: {transactions} transactions");
            assert!(sent <= 500_000, "every {nth}th: {sent} operations sent");
        }
        assert_eq!(cost(100_000, usize::MAX), (200, 100_000));
    }

    #[test]
    fn many_are_in_flight_only_while_each_is_refused_alone() {
        let mut pace = Pace::default();
        (0..20).for_each(|_| pace.refused(pace.operations()));
        assert_eq!((pace.operations(), pace.transactions()), (1, MOST_TRANSACTIONS));
        (0..20).for_each(|_| pace.applied(pace.operations()));
        assert_eq!((pace.operations(), pace.transactions()), (MOST_OPERATIONS, TRANSACTIONS));
    }
}
