//! The names and the data of a fleet's nodes. **This is a stored format**, which `tests/releases`
//! pins.
//!
//! ```text
//! PATH/members/NAME@TOKEN-NUMBER    ephemeral; its data is the member's offer
//! PATH/claims/ITEM@TOKEN-NUMBER     ephemeral; its data is the member's name
//! ```
//!
//! The token identifies one member in one session. The number makes each name unique, so a delete
//! that is sent twice, or the transaction of a former owner, never finds a later node. No node is
//! sequential: claims are ordered by their czxid, so there is no counter that could overflow.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::client::chroot::Chroot;
use crate::error::{Error, Result};
use crate::{path, random};

pub(super) const MEMBERS_NODE: &str = "members";
pub(super) const CLAIMS_NODE: &str = "claims";

/// The name of a member's node or of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct NodeName<'a> {
    pub(super) node: &'a str,
    /// The member's name, or the item.
    pub(super) subject: &'a str,
    pub(super) token: &'a str,
}

impl<'a> NodeName<'a> {
    /// Accepts any text after the last `@`, because overlooking a later release's claim would give
    /// an item two owners.
    pub(super) fn parse(node: &'a str) -> Option<Self> {
        let (subject, suffix) = node.rsplit_once('@')?;
        let token = suffix.split_once('-').map_or(suffix, |(token, _)| token);
        if subject.is_empty() { None } else { Some(Self { node, subject, token }) }
    }
}

/// Returns the claims for `item` among the `nodes`.
pub(super) fn claims_of<'a>(
    nodes: &'a BTreeSet<String>,
    item: &'a str,
) -> impl Iterator<Item = NodeName<'a>> {
    let prefix = format!("{item}@");
    nodes
        .range::<str, _>((Bound::Included(&*prefix), Bound::Unbounded))
        .take_while(move |node| node.starts_with(&prefix))
        .filter_map(|node| NodeName::parse(node))
        .filter(move |claim| claim.subject == item)
}

/// Names the nodes of one member in one session.
pub(super) struct NodeNamer {
    pub(super) token: String,
    last_number: u64,
}

impl NodeNamer {
    /// The session's id keeps the tokens of two processes apart even if their random bits repeat.
    pub(super) fn new(session_id: i64) -> Self {
        let token = format!("{:016x}", random::bits() ^ session_id.cast_unsigned());
        Self { token, last_number: 0 }
    }

    /// Returns a new `@TOKEN-NUMBER`.
    pub(super) fn next_suffix(&mut self) -> String {
        self.last_number += 1;
        format!("@{}-{}", self.token, self.last_number)
    }

    pub(super) fn has_named(&self, node: &str) -> bool {
        NodeName::parse(node).is_some_and(|name| name.token == self.token)
    }
}

/// The items that a member can work on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Offer {
    /// Stored as `items/ITEM/ITEM/…`, sorted.
    Items(BTreeSet<String>),
    /// Stored as `children` and the path, which includes the chroot.
    ChildrenOf(String),
}

impl Offer {
    pub(super) fn encode(&self, chroot: &Chroot) -> String {
        match self {
            Self::Items(items) => items.iter().fold("items".into(), |all, item| all + "/" + item),
            Self::ChildrenOf(parent) => format!("children{}", chroot.to_server_path(parent)),
        }
    }

    /// Returns `None` for a kind of offer that this release does not know, and for a path outside
    /// the chroot.
    pub(super) fn decode(data: &[u8], chroot: &Chroot) -> Option<Self> {
        let text = str::from_utf8(data).ok()?;
        let (kind, rest) = text.split_at(text.find('/').unwrap_or(text.len()));
        match kind {
            "items" => Some(Self::Items(rest.split('/').skip(1).map(String::from).collect())),
            "children" if path::validate(rest).is_ok() && chroot.contains(rest) => {
                Some(Self::ChildrenOf(chroot.to_client_path(rest.to_owned())))
            }
            _ => None,
        }
    }

    pub(super) fn parent(&self) -> Option<&str> {
        match self {
            Self::Items(_) => None,
            Self::ChildrenOf(parent) => Some(parent),
        }
    }
}

/// Fails if one member cannot offer this many items. The error names `path`.
pub(super) fn check_limits<'a>(
    items: impl ExactSizeIterator<Item = &'a String>,
    path: &str,
) -> Result<()> {
    let why = if items.len() > MAX_ITEMS {
        "there are more than 5,000 items; map them onto fewer shards"
    } else if items.map(String::len).sum::<usize>() > MAX_TOTAL_ITEM_BYTES {
        "the names of the items have more than 500,000 bytes in total"
    } else {
        return Ok(());
    };
    Err(Error::invalid("shards", path, why))
}

/// The last member of a fleet needs a thread and an ephemeral node for each item.
pub(super) const MAX_ITEMS: usize = 5_000;

/// An offer must fit into a node, which holds 1 MB by default.
const MAX_TOTAL_ITEM_BYTES: usize = 500_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn set(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn claims_of_an_item_exclude_those_of_items_that_begin_alike() {
        let nodes = set(&["@t-1", "a", "a@b@t-1", "a@t-1", "a@u-22", "a@v", "aa@t-1", "b@t-1"]);
        let tokens = |item| Vec::from_iter(claims_of(&nodes, item).map(|claim| claim.token));
        assert_eq!(tokens("a"), ["t", "u", "v"]);
        assert_eq!(tokens("a@b"), ["t"]);
        assert_eq!(tokens(""), [""; 0]);
    }

    #[test]
    fn offer_is_read_as_it_is_written() {
        let chroot = Chroot::new("/app");
        for (offer, text) in [
            (Offer::Items(set(&[])), "items"),
            (Offer::Items(set(&["b@", "10", "2"])), "items/10/2/b@"),
            (Offer::ChildrenOf("/tenants".into()), "children/app/tenants"),
            (Offer::ChildrenOf("/".into()), "children/app"),
        ] {
            assert_eq!(offer.encode(&chroot), text);
            assert_eq!(Offer::decode(text.as_bytes(), &chroot), Some(offer));
        }
    }

    #[test]
    fn unknown_offer_is_not_guessed() {
        for data in
            [&b""[..], b"items2/a", b"items/\xff", b"children", b"children/app/", b"children/else"]
        {
            assert_eq!(Offer::decode(data, &Chroot::new("/app")), None, "{data:?}");
        }
    }
}
