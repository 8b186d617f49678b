//! Compares two subtrees.

use std::cmp::Ordering;
use std::iter::Peekable;

use super::Entries;
use super::record::{Entry, Record, Why, is_below, order};
use crate::failure::Failure;

/// A node that is in one subtree or in both.
#[derive(Debug)]
pub(crate) enum Change {
    OnlyFirst(Record),
    OnlySecond(Record),
    Both(Record, Record),
    /// One side leaves this path out, so nothing at it or below it is compared.
    LeftOut(String),
    /// The same, because the first has an ephemeral node where the second has a persistent one.
    Occupied(String),
}

impl Change {
    /// The path below the roots of the subtrees.
    pub(crate) fn path(&self) -> &str {
        match self {
            Self::OnlyFirst(record) | Self::OnlySecond(record) | Self::Both(record, _) => {
                &record.path
            }
            Self::LeftOut(path) | Self::Occupied(path) => path,
        }
    }

    pub(crate) fn is_difference(&self) -> bool {
        match self {
            Self::OnlyFirst(_) | Self::OnlySecond(_) => true,
            Self::Both(one, other) => !one.is_like(other),
            Self::LeftOut(_) | Self::Occupied(_) => false,
        }
    }
}

/// Compares two subtrees node by node, without having either in memory.
pub(crate) fn compare<'a>(
    first: Entries<'a>,
    second: Entries<'a>,
) -> impl Iterator<Item = Result<Change, Failure>> + 'a {
    let (mut first, mut second) = (first.peekable(), second.peekable());
    std::iter::from_fn(move || next(&mut first, &mut second).transpose())
}

fn next<'a>(
    first: &mut Peekable<Entries<'a>>,
    second: &mut Peekable<Entries<'a>>,
) -> Result<Option<Change>, Failure> {
    let order = match (first.peek(), second.peek()) {
        (Some(Ok(one)), Some(Ok(other))) => order(one.path(), other.path()),
        (Some(Err(_)), _) | (Some(_), None) => Ordering::Less,
        (_, Some(Err(_))) | (None, Some(_)) => Ordering::Greater,
        (None, None) => return Ok(None),
    };
    let one = if order.is_le() { first.next().transpose()? } else { None };
    let other = if order.is_ge() { second.next().transpose()? } else { None };
    let change = match (one, other) {
        (Some(Entry::LeftOut { path, why: Why::Ephemeral }), Some(Entry::Node(_))) => {
            Change::Occupied(path)
        }
        (Some(Entry::LeftOut { path, .. }), _) | (_, Some(Entry::LeftOut { path, .. })) => {
            Change::LeftOut(path)
        }
        (Some(Entry::Node(one)), Some(Entry::Node(other))) => Change::Both(one, other),
        (Some(Entry::Node(one)), None) => Change::OnlyFirst(one),
        (None, Some(Entry::Node(other))) => Change::OnlySecond(other),
        (None, None) => return Ok(None),
    };
    if let Change::LeftOut(path) | Change::Occupied(path) = &change {
        for side in [first, second] {
            let is_inside = |entry: &Entry| is_below(entry.path(), path);
            while side.next_if(|entry| entry.as_ref().is_ok_and(is_inside)).is_some() {}
        }
    }
    Ok(Some(change))
}
