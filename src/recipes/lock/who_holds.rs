//! Decides who holds a lock, and whom a waiter watches, for all recipes with sequential nodes.
//!
//! The decision is a pure function of the names of the children. Locks, read-write locks and
//! elections differ only in their *rivals*: the contenders that they wait for. (A semaphore counts
//! its leases itself, while it holds such a lock.) The function knows nothing of sessions, so a
//! caller that gets [`LockDecision::Held`] must know that its node belongs to its own session.
//!
//! ```text
//! 514e…__lock__0000000007   _c_9b1f…-lock-0000000008   514e…__rlock__0000000009   config
//! └ anything ┘└pattern┘└ sequence ┘                                                └ ignored
//! ```
//!
//! # The order
//!
//! The server numbers children 0, 1, … 2147483647, -2147483648, … -1 as it creates them, so the
//! order of creation is the order of the sequence *as `u32`*. A wrapping comparison
//! (`a.wrapping_sub(b) < 0`) agrees for any two numbers less than 2^31 apart, but it is not
//! transitive: 0 < 2^30 < 2^31-1 < -2^30 < 0. Sorting would fail, and an exhausted number could
//! come before a valid number.
//!
//! Equal numbers occur in two ways:
//! * When this crate downgrades a writer, the new reader gets the writer's number. So exclusive
//!   contenders sort before shared contenders, and no reader holds beside a writer. (Curator 5.4
//!   gives its reader a new number, so a waiting writer does not wait for that reader.)
//! * An exhausted parent assigns the same number again and again. So the name breaks the tie, in
//!   the same way for every client.
//!
//! # Exhaustion
//!
//! The server's counter stops at 2147483647. From then on every node gets that number, or, if
//! creates are pipelined, a number past the wrap. Neither says who came first. A client that sees
//! such a number on its *own* node never claims the lock, whatever the other nodes are.
//!
//! Other contenders may still hold the lock under the same parent. The server has assigned all
//! valid numbers, 0 to 2147483646, before the first exhausted number. As `u32`, exhausted numbers
//! are greater, so a valid contender never waits for an exhausted contender. So there is at most
//! one holder: the first valid contender, if there is one. Other libraries may not know this rule.
//! Once the valid contenders are gone, several of their clients may claim the lock at the same
//! time, with exhausted numbers. This crate cannot stop them.

use crate::path;

/// Whether a contender shares the lock with others.
///
/// Contenders with the same sequence number are sorted in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ContenderKind {
    /// A lock, a writer or a candidate, which excludes all others.
    Exclusive,
    /// A lease of a semaphore, which admits as many others as the semaphore allows.
    Lease,
    /// A reader, which admits other readers.
    Shared,
}

/// Returns the sequence number and the kind of the contender whose node has this name, or `None` if
/// no lock or election of this crate, Kazoo, Curator, Go or Apache's recipes writes such names.
///
/// Contenders get the lock in the order of these pairs. The number is unsigned, because the server
/// assigns the negative numbers last. Of the leases of a semaphore, only those in Curator's style
/// are recognised, because Kazoo's have no number.
///
/// ```
/// use zookeeper_blocking::recipes::lock::{ContenderKind, parse_contender};
///
/// assert_eq!(parse_contender("514e__rlock__0000000009"), Some((9, ContenderKind::Shared)));
/// assert_eq!(parse_contender("lock-0000000007"), Some((7, ContenderKind::Exclusive)));
/// assert_eq!(parse_contender("job-0000000008"), None);
/// ```
pub fn parse_contender(name: &str) -> Option<(u32, ContenderKind)> {
    ContenderName::parse_any(name).map(|it| (path::creation_order(it.sequence), it.kind))
}

/// The text that marks one kind of contender. It comes right before the sequence number in the
/// node's name.
///
/// Any text may come before the pattern. Usually that is a GUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NamePattern<'p> {
    pub(crate) text: &'p str,
    pub(crate) kind: ContenderKind,
}

impl<'p> NamePattern<'p> {
    pub(crate) const fn new(text: &'p str, kind: ContenderKind) -> Self {
        Self { text, kind }
    }

    /// Kazoo `Lock`, `WriteLock`, `Election`.
    pub(crate) const KAZOO_LOCK: Self = Self::new("__lock__", ContenderKind::Exclusive);
    /// Kazoo `ReadLock`.
    pub(crate) const KAZOO_READ: Self = Self::new("__rlock__", ContenderKind::Shared);
    /// Curator `InterProcessMutex` and `LeaderSelector`; Go's `zk.Lock`.
    pub(crate) const CURATOR_LOCK: Self = Self::new("-lock-", ContenderKind::Exclusive);
    /// Curator `InterProcessReadWriteLock`.
    pub(crate) const CURATOR_WRITE: Self = Self::new("__WRIT__", ContenderKind::Exclusive);
    /// Curator `InterProcessReadWriteLock`.
    pub(crate) const CURATOR_READ: Self = Self::new("__READ__", ContenderKind::Shared);
    /// Curator `LeaderLatch`.
    pub(crate) const CURATOR_LATCH: Self = Self::new("-latch-", ContenderKind::Exclusive);
    /// The recipe on Apache's page, which has no text before the pattern.
    pub(crate) const APACHE_LOCK: Self = Self::new("lock-", ContenderKind::Exclusive);
    /// Apache's Java and C recipes, whose names are `x-<session id>-<number>`.
    pub(crate) const APACHE_SESSION: Self = Self::new("x-", ContenderKind::Exclusive);
    /// Curator `InterProcessSemaphoreV2`.
    pub(crate) const CURATOR_LEASE: Self = Self::new("-lease-", ContenderKind::Lease);

    /// Whether a name with this `prefix` before its number matches. Apache's patterns are strict,
    /// because a program may keep other sequential nodes below a lock.
    fn matches(&self, prefix: &str) -> bool {
        match self.text {
            "lock-" => prefix == self.text,
            "x-" => {
                let id = prefix.strip_prefix(self.text).and_then(|rest| rest.strip_suffix('-'));
                let digits = id.map(|id| id.strip_prefix('-').unwrap_or(id));
                digits.is_some_and(|it| !it.is_empty() && it.bytes().all(|b| b.is_ascii_hexdigit()))
            }
            text => prefix.ends_with(text),
        }
    }
}

/// The exclusive contenders of all libraries. They are the rivals of a reader.
pub(crate) const EXCLUSIVE: &[NamePattern<'static>] = &[
    NamePattern::KAZOO_LOCK,
    NamePattern::CURATOR_LOCK,
    NamePattern::CURATOR_WRITE,
    NamePattern::CURATOR_LATCH,
    NamePattern::APACHE_LOCK,
    NamePattern::APACHE_SESSION,
];

/// The rivals of a lock, a writer and a candidate: the exclusive contenders and the readers.
pub(crate) const EXCLUSIVE_AND_SHARED: &[NamePattern<'static>] = &[
    NamePattern::KAZOO_LOCK,
    NamePattern::KAZOO_READ,
    NamePattern::CURATOR_LOCK,
    NamePattern::CURATOR_WRITE,
    NamePattern::CURATOR_READ,
    NamePattern::CURATOR_LATCH,
    NamePattern::APACHE_LOCK,
    NamePattern::APACHE_SESSION,
];

/// The rivals of a lease.
pub(crate) const LEASES: &[NamePattern<'static>] = &[NamePattern::CURATOR_LEASE];

/// The parsed name of a contender's node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ContenderName<'a> {
    pub(crate) name: &'a str,
    pub(crate) kind: ContenderKind,
    pub(crate) sequence: i32,
}

impl<'a> ContenderName<'a> {
    /// Parses the name of a child. `None` if it matches none of the patterns.
    pub(crate) fn parse(name: &'a str, patterns: &[NamePattern<'_>]) -> Option<Self> {
        patterns.iter().find_map(|pattern| {
            // A `-` before the digits may be the end of the pattern or the sign of the number. Use
            // the split whose prefix ends with the pattern.
            let mut cuts = path::sequence_splits(name);
            let (_, sequence) = cuts.find(|(prefix, _)| pattern.matches(prefix))?;
            Some(Self { name, kind: pattern.kind, sequence })
        })
    }

    fn parse_any(name: &'a str) -> Option<Self> {
        Self::parse(name, EXCLUSIVE_AND_SHARED).or_else(|| Self::parse(name, LEASES))
    }

    /// Whether the parent's counter had run out, so that this number does not show who came first.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.sequence < 0 || self.sequence == i32::MAX
    }

    /// Contenders get the lock in the order of this key.
    fn sort_key(&self) -> (u32, ContenderKind, &'a str) {
        (path::creation_order(self.sequence), self.kind, self.name)
    }
}

/// What the owner of a node has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockDecision<'a> {
    /// The node's number is exhausted. The owner must delete the node, and must not claim the lock.
    Exhausted,
    /// The node is first in line, so its owner holds the lock.
    Held,
    /// The node does not exist: its session has ended, or somebody has deleted it.
    Missing,
    /// Rivals come first. The owner must decide again when `predecessor` is gone, because the
    /// predecessor may have given up without ever holding the lock.
    Wait {
        /// The name of the child to watch.
        predecessor: &'a str,
    },
}

/// Decides whether the node `own` holds the lock. Up to `leases` contenders may hold it at a time.
///
/// `children` are the names under the parent, in any order, and `own` is one of them. Children that
/// match no pattern in `rivals` are ignored. `own` need not be a rival: a reader's rivals are the
/// writers. If `leases` is 0, it is treated as 1.
///
/// With one lease, the predecessor is the last rival before `own`.
/// With more leases, *any* earlier contender may release first, so the caller must watch
/// the children instead.
pub(crate) fn decide<'a>(
    children: impl IntoIterator<Item = &'a str> + Clone,
    own: &str,
    rivals: &[NamePattern<'_>],
    leases: usize,
) -> LockDecision<'a> {
    let Some(own_name) = parse_own(own, rivals) else {
        return LockDecision::Missing;
    };
    if own_name.is_exhausted() {
        return LockDecision::Exhausted;
    }
    if !children.clone().into_iter().any(|child| child == own) {
        return LockDecision::Missing;
    }
    let mut before: Vec<_> = parse_all(children, rivals)
        .filter(|rival| rival.name != own && rival.sort_key() < own_name.sort_key())
        .collect();
    let Some(watched) = before.len().checked_sub(leases.max(1)) else {
        return LockDecision::Held;
    };
    // The index `watched` is in range, because at least 1 was subtracted from the length.
    let (_, rival, _) =
        before.select_nth_unstable_by(watched, |a, b| a.sort_key().cmp(&b.sort_key()));
    LockDecision::Wait { predecessor: rival.name }
}

/// When a waiter can list the contenders for the last time; see [`look_ahead`](super::look_ahead).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LookAhead {
    /// Only the predecessor is before the waiter.
    Now,
    /// Once the rival with this name has left. It is the last one before the predecessor.
    After(String),
    /// Only after the predecessor has left.
    Never,
}

/// Decides when the owner of the node `own`, which has to wait, lists for the last
/// time.
pub(crate) fn look_ahead<'a>(
    children: impl IntoIterator<Item = &'a str> + Clone,
    own: &str,
    rivals: &[NamePattern<'_>],
) -> LookAhead {
    match decide(children, own, rivals, 2) {
        LockDecision::Held => LookAhead::Now,
        LockDecision::Wait { predecessor: rival } => LookAhead::After(rival.to_owned()),
        LockDecision::Exhausted | LockDecision::Missing => LookAhead::Never,
    }
}

/// Whether the node `own` holds the lock as soon as `predecessor` is deleted.
pub(crate) fn is_next<'a>(
    children: impl IntoIterator<Item = &'a str> + Clone,
    own: &str,
    rivals: &[NamePattern<'_>],
    predecessor: &str,
) -> bool {
    decide(children.clone(), own, rivals, 1) == LockDecision::Wait { predecessor }
        && look_ahead(children, own, rivals) == LookAhead::Now
}

/// Returns the names of all contenders, in the order in which they get the lock.
///
/// Contenders with exhausted numbers are at the end, and never get the lock.
pub(crate) fn ordered<'a>(
    children: impl IntoIterator<Item = &'a str>,
    patterns: &[NamePattern<'_>],
) -> Vec<&'a str> {
    let mut contenders: Vec<_> = parse_all(children, patterns).collect();
    contenders.sort_unstable_by(|a, b| a.sort_key().cmp(&b.sort_key()));
    contenders.into_iter().map(|contender| contender.name).collect()
}

/// Whether one of the children is a contender.
pub(crate) fn has_contender<'a>(
    children: impl IntoIterator<Item = &'a str>,
    patterns: &[NamePattern<'_>],
) -> bool {
    parse_all(children, patterns).next().is_some()
}

/// What keeps an exhausted parent from being replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RenewalObstacle<'a> {
    /// No lasting obstacle: all children are contenders with exhausted numbers.
    None,
    /// Contenders with valid numbers, which will hold the lock and then leave. This is the name of
    /// the last such contender.
    ValidContender(&'a str),
    /// A child that is not a contender, and so will not leave.
    ForeignChild,
}

/// Finds out what keeps an exhausted parent from being replaced.
pub(crate) fn renewal_obstacle<'a>(
    children: impl IntoIterator<Item = &'a str>,
) -> RenewalObstacle<'a> {
    let all: Option<Vec<_>> = children
        .into_iter()
        .map(|child| ContenderName::parse(child, EXCLUSIVE_AND_SHARED))
        .collect();
    let Some(all) = all else {
        return RenewalObstacle::ForeignChild;
    };
    let valid = all.into_iter().filter(|contender| !contender.is_exhausted());
    let last = valid.max_by(|a, b| a.sort_key().cmp(&b.sort_key()));
    last.map_or(RenewalObstacle::None, |contender| RenewalObstacle::ValidContender(contender.name))
}

fn parse_all<'a>(
    children: impl IntoIterator<Item = &'a str>,
    patterns: &[NamePattern<'_>],
) -> impl Iterator<Item = ContenderName<'a>> {
    children.into_iter().filter_map(|child| ContenderName::parse(child, patterns))
}

/// Parses the name of the caller's node, which need not match any of its rivals' patterns.
fn parse_own<'a>(own: &'a str, rivals: &[NamePattern<'_>]) -> Option<ContenderName<'a>> {
    ContenderName::parse(own, rivals).or_else(|| ContenderName::parse_any(own)).or_else(|| {
        let sequence = path::sequence(own)?;
        Some(ContenderName { name: own, kind: ContenderKind::Exclusive, sequence })
    })
}

#[cfg(test)]
mod tests;
