//! Reads who owns which item.

use std::collections::BTreeMap;

use crate::client::call::Call;
use crate::error::Result;
use crate::recipes::common::children::{self, Child};
use crate::recipes::common::target::Target;
use crate::recipes::membership::shards::layout::{CLAIMS_NODE, MEMBERS_NODE, NodeName};

/// A member of a fleet and its items, as [`Shards::shares`](super::Shards::shares) returns them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberShare {
    /// The member's name. It is empty if the member has left, and this client may not read its claims.
    pub name: String,
    /// The token in the names of the member's nodes, which tells two members of the same name apart.
    pub token: String,
    /// False if the member has left the fleet, but its work on some items has not ended yet.
    pub is_listed: bool,
    /// The items that the member owns, sorted as text.
    pub items: Vec<String>,
    /// The items that the member has claimed, and whose owners have not released them yet.
    pub awaited_items: Vec<String>,
}

/// Returns the name of the owner of each item that has one.
pub(super) fn read_owners(target: &Target) -> Result<BTreeMap<String, String>> {
    let mut owners = BTreeMap::new();
    for MemberShare { name, items, .. } in read_shares(target, "owners")? {
        owners.extend(items.into_iter().map(|item| (item, name.clone())));
    }
    Ok(owners)
}

/// Returns the shares, sorted by name.
pub(super) fn read_shares(target: &Target, op: &'static str) -> Result<Vec<MemberShare>> {
    target.run_action(op, |call| read_in_call(target, call))
}

fn read_in_call(target: &Target, call: &Call<'_>) -> Result<Vec<MemberShare>> {
    let claims_target = target.at(target.below(CLAIMS_NODE));
    let members = children::list_sorted(&target.at(target.below(MEMBERS_NODE)), call)?;
    let claims = children::list_sorted(&claims_target, call)?;
    let mut shares = BTreeMap::new();
    for member in members.iter().filter_map(NodeName::parse) {
        shares.insert(member.token, MemberShare::empty(member.subject, member.token, true));
    }
    let mut by_item = BTreeMap::<_, Vec<_>>::new();
    for claim in claims.iter().filter_map(NodeName::parse) {
        by_item.entry(claim.subject).or_default().push(claim);
    }

    // The names say everything about a listed member's only claim for an item.
    let is_plain = |line: &[NodeName<'_>]| matches!(line, [it] if shares.contains_key(it.token));
    let unclear = by_item.values().filter(|line| !is_plain(line)).flatten();
    let mut read: BTreeMap<_, Option<Child>> = unclear.map(|claim| (claim.node, None)).collect();
    for child in children::read_named(&claims_target, call, &Vec::from_iter(read.keys().copied()))?
    {
        if let Some(entry) = read.get_mut(&*child.name) {
            *entry = Some(child);
        }
    }

    for (item, mut line) in by_item {
        let child = |claim: &NodeName<'_>| read.get(claim.node)?.as_ref();
        line.retain(|claim| !read.contains_key(claim.node) || child(claim).is_some());
        line.sort_by_key(|claim| child(claim).map(|child| child.stat.czxid));
        for (position, claim) in line.iter().enumerate() {
            let share = shares.entry(claim.token).or_insert_with(|| {
                let name = child(claim).map(|child| String::from_utf8_lossy(&child.data));
                MemberShare::empty(&name.unwrap_or_default(), claim.token, false)
            });
            let items = if position == 0 { &mut share.items } else { &mut share.awaited_items };
            items.push(item.to_owned());
        }
    }
    let mut shares: Vec<_> = shares.into_values().collect();
    shares.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(shares)
}

impl MemberShare {
    fn empty(name: &str, token: &str, is_listed: bool) -> Self {
        let name = name.to_owned();
        Self { name, token: token.into(), is_listed, items: Vec::new(), awaited_items: Vec::new() }
    }
}
