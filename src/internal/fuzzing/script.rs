//! A fuzz input, interpreted as a sequence of decisions. After its end, every decision is 0.

/// A cursor over the fuzzer's bytes.
#[derive(Debug)]
pub(super) struct FuzzInput<'a>(pub(super) &'a [u8]);

impl<'a> FuzzInput<'a> {
    pub(super) fn is_over(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn byte(&mut self) -> u8 {
        let Some((first, rest)) = self.0.split_first() else {
            return 0;
        };
        self.0 = rest;
        *first
    }

    /// Returns up to `max_len` bytes.
    pub(super) fn bytes(&mut self, max_len: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(max_len.min(self.0.len()));
        self.0 = rest;
        taken
    }

    /// Returns one of `choices`, which must not be empty.
    #[allow(clippy::indexing_slicing, reason = "the index is below the number of choices")]
    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::from(self.byte()) % choices.len()]
    }
}
