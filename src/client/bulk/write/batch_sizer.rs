//! How many operations share a transaction, and how many transactions are in flight.

/// Adapts the size and the number of transactions to the server's refusals.
///
/// After a refusal, all operations but the refused one have to be sent again. The next transactions
/// are a quarter as long, and the length doubles with each success. This keeps the total cost
/// proportional to the number of operations, even if all are refused.
#[derive(Debug)]
pub(super) struct BatchSizer {
    max_operations: usize,
    max_in_flight: usize,
}

impl Default for BatchSizer {
    fn default() -> Self {
        Self { max_operations: MAX_OPERATIONS, max_in_flight: MIN_TRANSACTIONS }
    }
}

impl BatchSizer {
    /// Returns the maximum number of operations for the next transaction.
    pub(super) fn max_operations(&self) -> usize {
        self.max_operations
    }

    /// Returns the maximum number of transactions in flight.
    pub(super) fn max_in_flight(&self) -> usize {
        self.max_in_flight
    }

    /// Records that a transaction with `len` operations was applied.
    pub(super) fn note_applied(&mut self, len: usize) {
        self.max_operations = self.max_operations.max((2 * len).min(MAX_OPERATIONS));
        self.max_in_flight = (self.max_in_flight / 2).max(MIN_TRANSACTIONS);
    }

    /// Records that a transaction with `len` operations was refused.
    pub(super) fn note_refused(&mut self, len: usize) {
        self.max_operations = self.max_operations.min((len / 4).max(1));
        // Each transaction has only one operation now. Keep many transactions in flight, or each
        // operation would cost a round trip.
        if len == 1 {
            self.max_in_flight = (self.max_in_flight * 2).min(MAX_TRANSACTIONS);
        }
    }
}

/// The maximum number of operations in one transaction. A transaction of this length blocks the
/// server for about a millisecond.
const MAX_OPERATIONS: usize = 500;

/// The number of transactions in flight while the server refuses none: enough to keep it busy.
const MIN_TRANSACTIONS: usize = 8;

/// The maximum number of transactions in flight. It is reached while the server keeps refusing
/// single operations.
const MAX_TRANSACTIONS: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    /// Performs `count` operations, of which every `nth` is refused. Returns how many transactions
    /// that took, and how many operations were in them.
    fn cost(count: usize, nth: usize) -> (usize, usize) {
        let mut sizer = BatchSizer::default();
        let mut next = 0;
        let mut transactions = 0;
        let mut sent = 0;
        while next < count {
            let len = sizer.max_operations().min(count - next);
            transactions += 1;
            sent += len;
            match (next..next + len).position(|n| n % nth == nth - 1) {
                None => {
                    sizer.note_applied(len);
                    next += len;
                }
                Some(before) => {
                    sizer.note_refused(len);
                    // The operations before the refused one get a transaction of their own.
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
        let mut sizer = BatchSizer::default();
        (0..20).for_each(|_| sizer.note_refused(sizer.max_operations()));
        assert_eq!((sizer.max_operations(), sizer.max_in_flight()), (1, MAX_TRANSACTIONS));
        (0..20).for_each(|_| sizer.note_applied(sizer.max_operations()));
        assert_eq!(
            (sizer.max_operations(), sizer.max_in_flight()),
            (MAX_OPERATIONS, MIN_TRANSACTIONS)
        );
    }
}
