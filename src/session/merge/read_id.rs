//! Identifies a read by a hash of its path.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::num::NonZeroU32;

use crate::proto::merged;
use crate::proto::opcode::OpCode;

/// The read of a node's data, or of its children. A collision is rare, and can only change whether
/// a read is merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReadId(NonZeroU32);

impl ReadId {
    pub(crate) fn new(op: OpCode, path: &[u8]) -> Self {
        let mut hash = u64::from(op == OpCode::GetChildren) << 63;
        for chunk in path.chunks(8) {
            let mut word = [0; 8];
            word.iter_mut().zip(chunk).for_each(|(to, from)| *to = *from);
            hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(HASH_MULTIPLIER);
            // A multiplication spreads differences only to the upper bits.
            hash ^= hash >> 32;
        }
        let id = (hash.wrapping_mul(HASH_MULTIPLIER) >> 32) as u32;
        Self(NonZeroU32::new(id).unwrap_or(NonZeroU32::MIN))
    }

    /// Returns the id of an encoded read.
    pub(crate) fn of(op: OpCode, frame: &[u8]) -> Self {
        Self::new(op, merged::path_of(frame))
    }
}

pub(super) type ReadMap<V> = HashMap<ReadId, V, BuildHasherDefault<IdHasher>>;

/// Spreads an id over 64 bits. An id is a hash already, so that is enough.
#[derive(Default)]
pub(super) struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u32(u32::from(*byte)));
    }

    fn write_u32(&mut self, id: u32) {
        self.0 = (self.0 ^ u64::from(id)).wrapping_mul(HASH_MULTIPLIER);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// An odd number whose bits are well mixed: 2^64 divided by the golden ratio.
const HASH_MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn different_reads_have_different_ids() {
        let ids = |n| {
            let path = format!("/some/path/n{n:06}/x");
            [OpCode::GetData, OpCode::GetChildren].map(|op| ReadId::new(op, path.as_bytes()))
        };
        assert_eq!((0..1_000).flat_map(ids).collect::<HashSet<_>>().len(), 2_000);
    }
}
