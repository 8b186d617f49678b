//! The names of nodes, as Kazoo or Curator writes them.

use crate::client::unique_name::{curator_name, unique_bits};

/// Whether a recipe lays out its nodes as Kazoo or as Curator does.
///
/// This matters only if programs with other libraries use the same path, in which case you should
/// normally choose their style. For a counter, the style selects how the number is encoded.
///
/// This crate's locks and elections wait for the nodes of Kazoo, Curator and Go in either style. In
/// the default style, a lock, a writer and a leader also exclude the contenders of all three,
/// except Curator's readers. See [Sharing a path](crate::guide::coming_from#sharing-a-path).
///
/// | recipe | Kazoo | Curator | what else changes |
/// |---|---|---|---|
/// | [`Lock`](crate::recipes::Lock) | `Lock` | `InterProcessMutex`, `LeaderSelector`; also Go's `zk.Lock` | nothing |
/// | [`ReadLock`](crate::recipes::ReadLock), [`WriteLock`](crate::recipes::WriteLock) | `ReadLock`, `WriteLock` | `InterProcessReadWriteLock` | nothing |
/// | [`Election`](crate::recipes::Election) | `Election` | `LeaderLatch` | nothing |
/// | [`Semaphore`](crate::recipes::Semaphore) | `Semaphore` | `InterProcessSemaphoreV2` | where the leases are; the maximum is not stored. All clients need the same style |
/// | [`Counter`](crate::recipes::Counter) | `Counter` | `DistributedAtomicLong`, `DistributedAtomicInteger` | the number is stored as 8 or 4 bytes, not as text; the name of the node is yours |
///
/// # The warning of a mismatch
///
/// A lock or election logs "two holders are possible", with the node and the fix, if it finds a
/// contender whose library may not wait for it, or an earlier sequential node with an unknown name.
/// A client logs each of these two cases once for each path, for up to 32 paths. It judges by names
/// alone, so ignore the warning if the node is your own data, if all contenders are `Lock`s or
/// `Election`s of this crate, or if Kazoo has matching `extra_lock_patterns`. The absence of a
/// warning proves nothing: a contender can miss nodes that come after its own, names that begin
/// like queue items are skipped, and queues and semaphores of the wrong layout log nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum NameStyle {
    /// Names like `_c_<uuid>-lock-<number>`.
    Curator,
    /// Names like `<32 hex>__lock__<number>`. The default.
    #[default]
    Kazoo,
}

impl NameStyle {
    /// Returns a unique name for one node, without the sequence number that the server appends.
    pub(crate) fn unique_name(self, mark: &str) -> String {
        match self {
            Self::Kazoo => {
                let (random, count) = unique_bits();
                format!("{random:024x}{count:08x}{mark}")
            }
            Self::Curator => curator_name(mark),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_length_and_the_digits_of_each_style() {
        let kazoo = NameStyle::Kazoo.unique_name("__lock__");
        let (hex, mark) = kazoo.split_at(32);
        assert!(hex.bytes().all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b)), "{kazoo}");
        assert_eq!(mark, "__lock__");
        let curator = NameStyle::Curator.unique_name("lock-");
        let parts: Vec<_> = curator.split('-').map(str::len).collect();
        assert_eq!(parts, [3 + 8, 4, 4, 4, 12, 4, 0], "{curator}");
        assert!(curator.starts_with("_c_") && curator.ends_with("-lock-"), "{curator}");
        assert_ne!(NameStyle::Curator.unique_name(""), NameStyle::Curator.unique_name(""));
    }
}
