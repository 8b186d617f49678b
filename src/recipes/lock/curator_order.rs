//! Lets a contender of the default style exclude Curator's contenders as well as Kazoo's.
//!
//! Kazoo orders the names with its mark by their numbers. Curator orders all children: by the text
//! after its own mark, or else by the whole name. So a contender has one of two names:
//!
//! | name | Kazoo sorts it | Curator sorts it | when |
//! |---|---|---|---|
//! | `0000000000<22 hex>__lock__<number>` | by number | first | at first |
//! | `f<31 hex><Curator's mark><number>` | not at all | by number | behind a contender of Curator |
//!
//! With the first name behind Curator, each would wait for the other. So the contender queues again,
//! once. It cannot rename its node in place, because 0.1.23 takes the deletion for a hand-over.

use crate::path;
use crate::proto::child_names::ChildNames;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::lock::role::ContenderRole;
use crate::recipes::lock::who_holds::{self, ContenderName, NamePattern};

const FIRST_NAME_PREFIX: &str = "0000000000";

/// Returns a unique name for a new contender, without its number.
pub(super) fn first_name(style: NameStyle, role: ContenderRole) -> String {
    let mut name = style.unique_name(role.name_mark(style));
    if style == NameStyle::Kazoo {
        name.replace_range(..FIRST_NAME_PREFIX.len(), FIRST_NAME_PREFIX);
    }
    name
}

/// Returns the name with which the contender `own` has to queue again, if any.
pub(super) fn second_name(children: &ChildNames, own: &str, role: ContenderRole) -> Option<String> {
    if !own.starts_with(FIRST_NAME_PREFIX) {
        return None;
    }
    // Go's id has no dashes, and it orders all names by their numbers.
    let is_of_curator = |name: &&str| name.starts_with("_c_") && name.get(11..12) == Some("-");
    let rivals = who_holds::ordered(children.iter().filter(is_of_curator), role.rivals());
    let first = ContenderName::parse(rivals.first()?, role.rivals())?;
    if first.is_exhausted() || first.sequence > path::sequence(own)? {
        return None;
    }
    let mark = if role == ContenderRole::Reader {
        NamePattern::CURATOR_READ
    } else {
        let is_used = |mark: &NamePattern<'_>| ContenderName::parse(first.name, &[*mark]).is_some();
        let marks = [NamePattern::CURATOR_LOCK, NamePattern::CURATOR_LATCH];
        marks.into_iter().find(is_used).unwrap_or(NamePattern::CURATOR_WRITE)
    };
    let mut name = NameStyle::Kazoo.unique_name(mark.text);
    name.replace_range(..1, "f");
    Some(name)
}

pub(super) fn is_first_name(name: &str) -> bool {
    name.starts_with(FIRST_NAME_PREFIX) && has_hex_id(name)
}

pub(super) fn is_second_name(name: &str) -> bool {
    let kazoo = [NamePattern::KAZOO_LOCK, NamePattern::KAZOO_READ];
    name.starts_with('f') && has_hex_id(name) && ContenderName::parse(name, &kazoo).is_none()
}

/// Whether Go's `zk.Lock` has written this name. It is like Curator's, but its id has no dashes.
pub(super) fn is_of_go(name: &str) -> bool {
    name.strip_prefix("_c_").is_some_and(has_hex_id)
}

fn has_hex_id(name: &str) -> bool {
    name.bytes().take_while(u8::is_ascii_hexdigit).count() == 32
}
