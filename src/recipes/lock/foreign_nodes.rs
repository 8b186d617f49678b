//! Warns when a lock's path has nodes of another library that may hold the lock at the same time.
//!
//! The check uses only the names in listings that the contender reads anyway. A name shows neither
//! which library wrote it nor whether the node is ephemeral, so a mismatch is no error.

use crate::logging::client_log;
use crate::path;
use crate::proto::child_names::ChildNames;
use crate::recipes::common::target::Target;
use crate::recipes::lock::curator_order;
use crate::recipes::lock::who_holds::{ContenderName, NamePattern};

/// Logs a warning if a child does not fit a contender whose name has `own_mark`. `own_name` is the
/// contender's node, if it has one. A client warns once for each path and kind of mismatch.
pub(super) fn warn_once(
    target: &Target,
    children: &ChildNames,
    own_mark: &str,
    own_name: Option<&str>,
) {
    let mut others = children.iter().filter(|name| Some(*name) != own_name).peekable();
    if others.peek().is_none() {
        return;
    }
    let found = others.filter_map(|name| Some((name, mismatch(name, own_mark, own_name)?)));
    let worst = found.min_by_key(|(_, mismatch)| mismatch.is_unknown());
    let Some((name, mismatch)) = worst else { return };
    if !note_warning(target, &mismatch) {
        return;
    }
    let node = target.below(name);
    match mismatch {
        Mismatch::OtherFamily(NameFamily { origin, counterpart, .. }) => client_log!(
            Warn,
            target.client.label(),
            "two holders are possible: {node} is named like a node of {origin}, which may not \
             wait for this client. Use {counterpart}; see guide::coming_from"
        ),
        Mismatch::Unknown => client_log!(
            Warn,
            target.client.label(),
            "two holders are possible: this client does not wait for {node}, whose name it does \
             not recognise. If that node is a contender, stop the programs that create such \
             nodes before this one starts; see guide::coming_from"
        ),
    }
}

/// Returns whether this is the first warning about the target's path, and within the limit. The
/// client keeps the paths, because many programs create a new handle for each acquisition.
///
/// An unknown node is often harmless, so it must not use up the warnings about other families.
fn note_warning(target: &Target, mismatch: &Mismatch) -> bool {
    let path = format!("{}{}", target.client.scope().options.chroot.prefix(), target.path);
    let [other_family, unknown] = &target.client.shared().warned_lock_paths;
    let mut paths = if mismatch.is_unknown() { unknown } else { other_family }.lock();
    paths.len() < MAX_WARNED_PATHS && paths.insert(path)
}

enum Mismatch {
    /// This crate recognises the node, but its library does not recognise the contender's node.
    OtherFamily(&'static NameFamily),
    /// The node came before the contender's node, and this crate does not recognise it.
    Unknown,
}

impl Mismatch {
    fn is_unknown(&self) -> bool {
        matches!(self, Self::Unknown)
    }
}

fn mismatch(name: &str, own_mark: &str, own_name: Option<&str>) -> Option<Mismatch> {
    let (prefix, number) = path::sequence_splits(name).next()?;
    // Such a contender is of this crate, and waits for every style.
    if curator_order::is_first_name(name) || curator_order::is_second_name(name) {
        return None;
    }
    // Go reads the number of every name in Kazoo's style, so unlike Curator it waits for a reader.
    if own_mark == NamePattern::KAZOO_READ.text && curator_order::is_of_go(name) {
        return None;
    }
    let has_name = |family: &&NameFamily| family.marks.iter().any(|mark| prefix.ends_with(mark));
    if let Some(family) = FAMILIES.iter().find(has_name) {
        let is_own = family.marks.iter().any(|mark| mark.trim_start_matches('-') == own_mark);
        if is_own && own_name.is_some_and(curator_order::is_second_name) {
            return Some(Mismatch::OtherFamily(&KAZOO_BESIDE_CURATOR));
        }
        let waits =
            is_own || family.waits_for_default_lock && own_mark == NamePattern::KAZOO_LOCK.text;
        return if waits { None } else { Some(Mismatch::OtherFamily(family)) };
    }
    if ContenderName::parse(name, &[NamePattern::APACHE_LOCK, NamePattern::APACHE_SESSION])
        .is_some()
    {
        return Some(Mismatch::OtherFamily(&APACHE));
    }
    // Digits beyond the parent's counter are no sequence number, but an id or a time.
    let own_number = own_name.and_then(path::sequence).filter(|number| *number < i32::MAX)?;
    let is_earlier = (0..own_number).contains(&number);
    let is_item = QUEUE_ITEM_PREFIXES.iter().any(|item| prefix.starts_with(item));
    if is_earlier && !is_item { Some(Mismatch::Unknown) } else { None }
}

/// The names that one recipe of another library recognises.
struct NameFamily {
    marks: &'static [&'static str],
    origin: &'static str,
    /// The recipe of this crate that writes such names.
    counterpart: &'static str,
    /// Whether it waits for an exclusive contender of the default style.
    waits_for_default_lock: bool,
}

static FAMILIES: [NameFamily; 4] = [
    NameFamily {
        marks: &[NamePattern::KAZOO_LOCK.text, NamePattern::KAZOO_READ.text],
        origin: "Kazoo",
        counterpart: "NameStyle::Kazoo",
        waits_for_default_lock: true,
    },
    NameFamily {
        marks: &[NamePattern::CURATOR_LOCK.text],
        origin: "Curator's InterProcessMutex or LeaderSelector",
        counterpart: "a Lock with NameStyle::Curator",
        waits_for_default_lock: true,
    },
    NameFamily {
        marks: &[NamePattern::CURATOR_LATCH.text],
        origin: "Curator's LeaderLatch",
        counterpart: "an Election with NameStyle::Curator",
        waits_for_default_lock: true,
    },
    NameFamily {
        marks: &[NamePattern::CURATOR_READ.text, NamePattern::CURATOR_WRITE.text],
        origin: "Curator's InterProcessReadWriteLock",
        counterpart: "a ReadLock or WriteLock with NameStyle::Curator",
        waits_for_default_lock: false,
    },
];

static APACHE: NameFamily = NameFamily {
    marks: &[],
    origin: "Apache's recipe",
    counterpart: "another path, or stop those programs first",
    waits_for_default_lock: false,
};

/// Behind Curator, a contender has a name that Kazoo does not know.
static KAZOO_BESIDE_CURATOR: NameFamily = NameFamily {
    marks: &[],
    origin: "Kazoo",
    counterpart: "Kazoo's extra_lock_patterns for Curator's names",
    waits_for_default_lock: false,
};

/// A program may lock the path of a queue, whose items are sequential but do not contend.
const QUEUE_ITEM_PREFIXES: [&str; 3] = ["entry-", "qn-", "queue-"];

/// Bounds the memory and the log of a program that has a lock for each of its objects.
const MAX_WARNED_PATHS: usize = 32;
