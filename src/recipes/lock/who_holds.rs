//! The decision who holds, and whom to watch, for everything that queues on sequential nodes.
//!
//! A pure function of the names of the children. Locks, read-write locks and elections differ only
//! in which names count as rivals. (A semaphore counts its leases itself, while it holds such a
//! lock.) The function knows nothing of sessions: a caller that gets [`Decision::Held`] has to know
//! that its node belongs to its own session.
//!
//! ```text
//! 514e…__lock__0000000007   _c_9b1f…-lock-0000000008   514e…__rlock__0000000009   config
//! └ anything ┘└pattern┘└ sequence ┘                                                └ ignored
//! ```
//!
//! # The order
//!
//! The server numbers children 0, 1, … 2147483647, -2147483648, … -1 as it creates them, so the
//! order of creation is the order of the sequence *as `u32`*. A comparison in a circle
//! (`a.wrapping_sub(b) < 0`) gives the same for any two numbers less than 2^31 apart, but it is no
//! order of three: 0 < 2^30 < 2^31-1 < -2^30 < 0. Sorting would fail, and an exhausted number could
//! come before a valid one.
//!
//! Equal numbers occur in two ways. Curator gives a reader the number of the writer that it was;
//! therefore exclusive contenders go before shared ones, and no reader is let in
//! beside a writer. And an exhausted parent gives the same number again and again; therefore the
//! name decides last, in the same way for every client.
//!
//! # Exhaustion
//!
//! The server's counter stops at 2147483647. From then on every node gets that number, or, if
//! creates are pipelined, a number past the wrap. Neither says who came first. A client that sees
//! such a number on its *own* node never claims, whatever the other nodes are.
//!
//! Other contenders may still hold under the same parent. All valid numbers, 0 to 2147483646, were
//! given out before the first exhausted one, and no valid one follows while the parent exists. As
//! `u32` the exhausted ones are greater, so a valid contender never waits for one. Among the valid
//! ones the order is that of the numbers. So there is at most one holder: the first valid contender
//! if there is one, and otherwise nobody. Clients that do not know this rule claim with an
//! exhausted number once the valid contenders are gone, several at a time. This crate cannot stop
//! them, but never does so itself.

use crate::path;

/// Whether a contender lets others in beside it.
///
/// The order of the variants is the order of contenders that have the same sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// A lock, a writer or a candidate: holds alone.
    Exclusive,
    /// A lease of a semaphore: holds beside as many others as the semaphore allows.
    Lease,
    /// A reader: holds beside other readers.
    Shared,
}

/// The text before the sequence in the names of one kind of contender.
///
/// Before it there may be anything: mostly a GUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pattern<'p> {
    pub(crate) text: &'p str,
    pub(crate) kind: Kind,
}

impl<'p> Pattern<'p> {
    pub(crate) const fn new(text: &'p str, kind: Kind) -> Self {
        Self { text, kind }
    }

    /// Kazoo `Lock`, `WriteLock`, `Election`.
    pub(crate) const KAZOO_LOCK: Self = Self::new("__lock__", Kind::Exclusive);
    /// Kazoo `ReadLock`.
    pub(crate) const KAZOO_READ: Self = Self::new("__rlock__", Kind::Shared);
    /// Curator `InterProcessMutex` and `LeaderSelector`; Go's `zk.Lock`.
    pub(crate) const CURATOR_LOCK: Self = Self::new("-lock-", Kind::Exclusive);
    /// Curator `InterProcessReadWriteLock`.
    pub(crate) const CURATOR_WRITE: Self = Self::new("__WRIT__", Kind::Exclusive);
    /// Curator `InterProcessReadWriteLock`.
    pub(crate) const CURATOR_READ: Self = Self::new("__READ__", Kind::Shared);
    /// Curator `LeaderLatch`.
    pub(crate) const CURATOR_LATCH: Self = Self::new("-latch-", Kind::Exclusive);
    /// Curator `InterProcessSemaphoreV2`.
    pub(crate) const CURATOR_LEASE: Self = Self::new("-lease-", Kind::Lease);
}

/// The rivals of a plain lock, a reader and a candidate: all contenders of any client that hold
/// alone. Kazoo's plain lock ignores readers too.
pub(crate) const EXCLUSIVE: &[Pattern<'static>] =
    &[Pattern::KAZOO_LOCK, Pattern::CURATOR_LOCK, Pattern::CURATOR_WRITE, Pattern::CURATOR_LATCH];

/// The rivals of a writer: all contenders that hold alone, and the readers.
pub(crate) const EXCLUSIVE_AND_SHARED: &[Pattern<'static>] = &[
    Pattern::KAZOO_LOCK,
    Pattern::KAZOO_READ,
    Pattern::CURATOR_LOCK,
    Pattern::CURATOR_WRITE,
    Pattern::CURATOR_READ,
    Pattern::CURATOR_LATCH,
];

/// The rivals of a lease.
pub(crate) const LEASES: &[Pattern<'static>] = &[Pattern::CURATOR_LEASE];

/// A child that queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Contender<'a> {
    pub(crate) name: &'a str,
    pub(crate) kind: Kind,
    pub(crate) sequence: i32,
}

impl<'a> Contender<'a> {
    /// Parses the name of a child. `None` if it matches none of the patterns.
    pub(crate) fn parse(name: &'a str, patterns: &[Pattern<'_>]) -> Option<Self> {
        patterns.iter().find_map(|pattern| {
            // A minus sign may belong to the pattern or to the number. The pattern decides.
            let mut cuts = path::sequence_cuts(name);
            let (_, sequence) = cuts.find(|(prefix, _)| prefix.ends_with(pattern.text))?;
            Some(Self { name, kind: pattern.kind, sequence })
        })
    }

    /// Whether the sequence no longer says who came first.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.sequence < 0 || self.sequence == i32::MAX
    }

    /// The sort key: contenders hold in this order.
    fn turn(&self) -> (u32, Kind, &'a str) {
        (path::creation_order(self.sequence), self.kind, self.name)
    }
}

/// What the owner of a node has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision<'a> {
    /// The number of the own node is exhausted: delete the node, never claim.
    Exhausted,
    /// Claim: it is the own node's turn.
    Held,
    /// The own node does not exist: the session is gone, or somebody deleted the node.
    Missing,
    /// Others come first. Decide again when `predecessor` is gone. It need not be the own turn
    /// then: a contender in the middle may have given up.
    Wait {
        /// The name of the child to watch.
        predecessor: &'a str,
    },
}

/// Decides whether the node `own` holds, where up to `leases` rivals may hold at a time.
///
/// `children` are the names under the parent, in any order, and `own` is one of them. Children that
/// match no pattern in `rivals` are ignored. `own` need not be a rival: a reader's rivals are the
/// writers. 0 `leases` count as one.
///
/// With one lease, the predecessor is the last rival before `own`, so each release wakes one
/// waiter. With more, *any* earlier contender may release its lease first: watch the children
/// instead.
pub(crate) fn decide<'a>(
    children: impl IntoIterator<Item = &'a str> + Clone,
    own: &str,
    rivals: &[Pattern<'_>],
    leases: usize,
) -> Decision<'a> {
    let Some(mine) = parse_own(own, rivals) else {
        return Decision::Missing;
    };
    if mine.is_exhausted() {
        return Decision::Exhausted;
    }
    if !children.clone().into_iter().any(|child| child == own) {
        return Decision::Missing;
    }
    let mut before: Vec<_> = parse_all(children, rivals)
        .filter(|rival| rival.name != own && rival.turn() < mine.turn())
        .collect();
    let Some(watched) = before.len().checked_sub(leases.max(1)) else {
        return Decision::Held;
    };
    // `watched` is less than the length, as at least 1 was subtracted.
    let (_, rival, _) = before.select_nth_unstable_by(watched, |a, b| a.turn().cmp(&b.turn()));
    Decision::Wait { predecessor: rival.name }
}

/// The names of all contenders, in the order in which they hold.
///
/// Those with exhausted numbers are at the end, and never hold.
pub(crate) fn ordered<'a>(
    children: impl IntoIterator<Item = &'a str>,
    patterns: &[Pattern<'_>],
) -> Vec<&'a str> {
    let mut contenders: Vec<_> = parse_all(children, patterns).collect();
    contenders.sort_unstable_by(|a, b| a.turn().cmp(&b.turn()));
    contenders.into_iter().map(|contender| contender.name).collect()
}

/// Whether one of the children is a contender.
pub(crate) fn is_any<'a>(
    children: impl IntoIterator<Item = &'a str>,
    patterns: &[Pattern<'_>],
) -> bool {
    parse_all(children, patterns).next().is_some()
}

/// What is left under a parent whose numbers are exhausted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rest<'a> {
    /// At most contenders whose own numbers are exhausted.
    Exhausted,
    /// Contenders with valid numbers, which will hold and then leave. This is the last of them.
    Valid(&'a str),
    /// A child that is no contender, and stays.
    Other,
}

/// Finds out what keeps an exhausted parent from being deleted.
pub(crate) fn rest<'a>(children: impl IntoIterator<Item = &'a str>) -> Rest<'a> {
    let all: Option<Vec<_>> =
        children.into_iter().map(|child| Contender::parse(child, EXCLUSIVE_AND_SHARED)).collect();
    let Some(all) = all else {
        return Rest::Other;
    };
    let valid = all.into_iter().filter(|contender| !contender.is_exhausted());
    let last = valid.max_by(|a, b| a.turn().cmp(&b.turn()));
    last.map_or(Rest::Exhausted, |contender| Rest::Valid(contender.name))
}

fn parse_all<'a>(
    children: impl IntoIterator<Item = &'a str>,
    patterns: &[Pattern<'_>],
) -> impl Iterator<Item = Contender<'a>> {
    children.into_iter().filter_map(|child| Contender::parse(child, patterns))
}

/// The own node need not be named like a rival: only the caller knows its style.
fn parse_own<'a>(own: &'a str, rivals: &[Pattern<'_>]) -> Option<Contender<'a>> {
    Contender::parse(own, rivals)
        .or_else(|| Contender::parse(own, EXCLUSIVE_AND_SHARED))
        .or_else(|| Contender::parse(own, LEASES))
        .or_else(|| {
            let sequence = path::sequence(own)?;
            Some(Contender { name: own, kind: Kind::Exclusive, sequence })
        })
}

#[cfg(test)]
mod tests;
