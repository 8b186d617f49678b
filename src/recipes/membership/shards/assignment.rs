//! Decides which member should own each item, by rendezvous hashing with bounded loads.
//!
//! **Every release must compute the same assignees**, because members of two releases would
//! otherwise wait for each other's items. `tests/releases` pins the rule:
//!
//! 1. Form all pairs of an item and a member that offers it.
//! 2. Sort the pairs by falling [`hash`], then by item, by name, and by falling czxid of the member's
//!    node. Text is sorted by its bytes.
//! 3. Go through the pairs. Take a pair if its item is free, and its name has fewer than
//!    ceil(1.25 × items / names) items. Only the items and the names in the pairs count.
//! 4. Give each item that is left to its first pair.
//!
//! The rule hashes and counts names, not nodes. So a member that restarts under the same name
//! moves no other items, although its former node is still listed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A member, and the items that it offers.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) name: &'a str,
    pub(super) token: &'a str,
    pub(super) czxid: i64,
    pub(super) items: &'a BTreeSet<String>,
}

/// What the assignment means for one item of one member.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Placement {
    /// The token of the member that should own the item.
    pub(super) assignee: String,
    /// The member's place in the line for the item: 0 for the assignee, 1 for the runner-up, and so
    /// on. A member that has a newer namesake comes after all other names.
    pub(super) rank: u32,
}

/// Returns the placement of each item that the member with `own_token` offers.
pub(super) fn place(candidates: &[Candidate<'_>], own_token: &str) -> BTreeMap<String, Placement> {
    let mut lines = BTreeMap::<&str, Line<'_>>::new();
    let mut loads = BTreeMap::<&str, usize>::new();
    let mut pairs = Vec::new();
    for member in candidates.iter().filter(|member| !member.items.is_empty()) {
        loads.insert(member.name, 0);
        for item in member.items {
            lines.entry(item).or_default();
            pairs.push((Reverse(hash(item, member.name)), item.as_str(), member));
        }
    }
    pairs.sort_unstable_by_key(|(hash, item, member)| {
        (*hash, *item, member.name, Reverse(member.czxid), member.token)
    });

    let bound = (lines.len() * 5).div_ceil(loads.len().max(1) * 4);
    for (_, item, member) in &pairs {
        let line = lines.entry(item).or_default();
        line.push(member, own_token);
        let load = loads.entry(member.name).or_default();
        if line.assignee.is_none() && *load < bound {
            line.assignee = Some((member, line.name_count));
            *load += 1;
        }
    }
    let placement =
        |(item, line): (&str, Line<'_>)| Some((item.into(), line.placement(own_token)?));
    lines.into_iter().filter_map(placement).collect()
}

/// The members that offer one item, in the order of their pairs. A position counts names, from 1.
#[derive(Default)]
struct Line<'a> {
    first: Option<&'a Candidate<'a>>,
    last_name: Option<&'a str>,
    name_count: u32,
    /// The member whose pair was taken, and its position.
    assignee: Option<(&'a Candidate<'a>, u32)>,
    own: Option<OwnPosition>,
}

#[derive(Clone, Copy)]
enum OwnPosition {
    At(u32),
    BehindNamesake,
}

impl<'a> Line<'a> {
    fn push(&mut self, member: &'a Candidate<'a>, own_token: &str) {
        self.first.get_or_insert(member);
        // Namesakes have the same hash, so they are neighbours.
        let is_namesake = self.last_name.replace(member.name) == Some(member.name);
        self.name_count += u32::from(!is_namesake);
        if member.token == own_token {
            let at = OwnPosition::At(self.name_count);
            self.own.get_or_insert(if is_namesake { OwnPosition::BehindNamesake } else { at });
        }
    }

    fn placement(&self, own_token: &str) -> Option<Placement> {
        let (assignee, assignee_position) = self.assignee.unwrap_or((self.first?, 1));
        let rank = match self.own? {
            _ if assignee.token == own_token => 0,
            OwnPosition::At(position) if position < assignee_position => position,
            OwnPosition::At(position) => position - 1,
            OwnPosition::BehindNamesake => self.name_count,
        };
        Some(Placement { assignee: assignee.token.into(), rank })
    }
}

/// Hashes `ITEM/NAME` with the 64-bit FNV-1a, and applies the first two steps of MurmurHash3's
/// finalizer, so that similar names get unrelated hashes.
fn hash(item: &str, name: &str) -> u64 {
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    let bytes = item.bytes().chain(*b"/").chain(name.bytes());
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325, mix);
    let mix = |hash: u64, factor| (hash ^ (hash >> 33)).wrapping_mul(factor);
    mix(mix(hash, 0xff51_afd7_ed55_8ccd), 0xc4ce_b9fe_1a85_ec53)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn items(count: usize) -> BTreeSet<String> {
        (0..count).map(|item| item.to_string()).collect()
    }

    /// Each member is a name and its number of items. A later member is newer.
    fn placements(members: &[(String, usize)]) -> Vec<BTreeMap<String, Placement>> {
        let offers = Vec::from_iter(members.iter().map(|(_, count)| items(*count)));
        let tokens = Vec::from_iter((0..members.len()).map(|index| index.to_string()));
        let candidate = |at: usize| Candidate {
            name: &members[at].0,
            token: &tokens[at],
            czxid: at as i64,
            items: &offers[at],
        };
        let candidates = Vec::from_iter((0..members.len()).map(candidate));
        tokens.iter().map(|token| place(&candidates, token)).collect()
    }

    fn share(placements: &BTreeMap<String, Placement>) -> Vec<&String> {
        placements.iter().filter(|(_, it)| it.rank == 0).map(|(item, _)| item).collect()
    }

    proptest! {
        #[test]
        fn members_agree_on_one_assignee_that_offers_the_item(
            members in prop::collection::vec(("[a-d]", 0..30_usize), 1..7),
        ) {
            let all = placements(&members);
            for item in items(members.iter().map(|(_, count)| *count).max().unwrap()) {
                let assignee = all.iter().position(|own| share(own).contains(&&item)).unwrap();
                for (at, own) in all.iter().enumerate() {
                    prop_assert_eq!(own.len(), members[at].1);
                    let Some(placement) = own.get(&item) else { continue };
                    prop_assert_eq!(&placement.assignee, &assignee.to_string());
                    prop_assert_eq!(placement.rank == 0, at == assignee);
                }
            }
        }

        #[test]
        fn shares_are_bounded_and_each_name_has_its_own_rank(
            names in prop::collection::btree_set("[a-z]{1,3}", 1..12),
            count in 1..100_usize,
        ) {
            let all = placements(&Vec::from_iter(names.iter().map(|name| (name.clone(), count))));
            let bound = (count as f64 * 1.25 / names.len() as f64).ceil() as usize;
            prop_assert!(all.iter().all(|own| share(own).len() <= bound));
            for item in items(count) {
                let ranks = BTreeSet::from_iter(all.iter().map(|own| own[&item].rank));
                prop_assert_eq!(ranks, BTreeSet::from_iter(0..names.len() as u32));
            }
        }
    }

    #[test]
    fn newer_namesake_gets_the_share_and_moves_nothing_else() {
        let fleet = |names: &[&str]| {
            placements(&Vec::from_iter(names.iter().map(|name| ((*name).to_owned(), 64))))
        };
        let before = fleet(&["ann", "bob", "eve"]);
        let after = fleet(&["ann", "bob", "eve", "ann"]);
        assert!(after[0].values().all(|placement| placement.rank == 3));
        assert_eq!([3, 1, 2].map(|at| share(&after[at])), [0, 1, 2].map(|at| share(&before[at])));
    }
}
