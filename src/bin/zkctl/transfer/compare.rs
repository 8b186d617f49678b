//! Compares two subtrees.

use std::cmp::Ordering;
use std::iter::Peekable;

use super::Records;
use super::record::{Record, order};
use crate::failure::Failure;

/// A node that is in one subtree or in both.
#[derive(Debug)]
pub(crate) enum Change {
    OnlyFirst(Record),
    OnlySecond(Record),
    /// The data or the ACL differs.
    Differs(Record, Record),
    Same(Record),
}

impl Change {
    /// The path below the roots of the subtrees.
    pub(crate) fn path(&self) -> &str {
        match self {
            Self::OnlyFirst(record)
            | Self::OnlySecond(record)
            | Self::Differs(record, _)
            | Self::Same(record) => &record.path,
        }
    }
}

/// Compares two subtrees node by node, without having either in memory.
pub(crate) fn compare<'a>(
    first: Records<'a>,
    second: Records<'a>,
) -> impl Iterator<Item = Result<Change, Failure>> + 'a {
    let (mut first, mut second) = (first.peekable(), second.peekable());
    std::iter::from_fn(move || next(&mut first, &mut second).transpose())
}

fn next(
    first: &mut Peekable<Records<'_>>,
    second: &mut Peekable<Records<'_>>,
) -> Result<Option<Change>, Failure> {
    let order = match (first.peek(), second.peek()) {
        (Some(Ok(one)), Some(Ok(other))) => order(&one.path, &other.path),
        (Some(Err(_)), _) | (Some(_), None) => Ordering::Less,
        (_, Some(Err(_))) | (None, Some(_)) => Ordering::Greater,
        (None, None) => return Ok(None),
    };
    let one = if order.is_le() { first.next().transpose()? } else { None };
    let other = if order.is_ge() { second.next().transpose()? } else { None };
    Ok(match (one, other) {
        (Some(one), Some(other)) if one.bytes() == other.bytes() && one.acl == other.acl => {
            Some(Change::Same(one))
        }
        (Some(one), Some(other)) => Some(Change::Differs(one, other)),
        (Some(one), None) => Some(Change::OnlyFirst(one)),
        (None, Some(other)) => Some(Change::OnlySecond(other)),
        (None, None) => None,
    })
}
