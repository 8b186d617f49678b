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
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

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
    /// The rank that comes after all names in the line.
    pub(super) last_rank: u32,
}

/// Returns the placement of each item that the member with `own_token` offers.
pub(super) fn place(candidates: &[Candidate<'_>], own_token: &str) -> BTreeMap<String, Placement> {
    let mut members = Vec::from_iter(candidates.iter().filter(|member| !member.items.is_empty()));
    members.sort_unstable_by_key(|member| (member.name, Reverse(member.czxid), member.token));
    let names = Vec::from_iter(members.chunk_by(|a, b| a.name == b.name));
    let lines = form_lines(&names, own_token);
    let assignees = assign(&lines, names.len());
    let placement = |(line, assignee): (&Line<'_>, Option<&Pair>)| {
        let assignee = assignee.or_else(|| line.pairs.iter().min())?;
        let token = assignee.token(&names)?;
        let own = line.pairs.iter().find(|pair| pair.token(&names) == Some(own_token));
        let rank = match own {
            _ if token == own_token => 0,
            Some(own) => 1 + line.pairs.iter().filter(|it| *it < own && *it != assignee).count(),
            None => line.pairs.len(),
        };
        let last_rank = line.pairs.len() as u32;
        let placement = Placement { assignee: token.into(), rank: rank as u32, last_rank };
        Some((line.item.to_owned(), placement))
    };
    lines.iter().zip(assignees).filter(|(line, _)| line.is_own).filter_map(placement).collect()
}

/// The members that have one name, from the newest to the oldest.
type Namesakes<'a> = &'a [&'a Candidate<'a>];

/// An item and the members that offer it.
struct Line<'a> {
    item: &'a str,
    /// One pair for each name, because an older namesake's pair is never taken.
    pairs: Vec<Pair>,
    /// Whether the member that computes the assignment offers the item.
    is_own: bool,
}

/// A member in a line. The order is that of the rule.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Pair {
    hash: Reverse<u64>,
    name_index: u32,
    namesake_index: u32,
}

impl Pair {
    fn token<'a>(&self, names: &[Namesakes<'a>]) -> Option<&'a str> {
        Some(names.get(self.name_index as usize)?.get(self.namesake_index as usize)?.token)
    }
}

/// Does step 1 of the rule. The lines are sorted by item.
fn form_lines<'a>(names: &[Namesakes<'a>], own_token: &str) -> Vec<Line<'a>> {
    // Most members have the same items, so each distinct offer gets a number, and is read once.
    let mut offers = BTreeMap::new();
    let mut members = Vec::new();
    for (name_index, namesakes) in (0..).zip(names) {
        for (namesake_index, member) in (0..).zip(*namesakes) {
            let next_offer = offers.len();
            let offer = *offers.entry(member.items).or_insert(next_offer);
            members.push((offer, *member, name_index, namesake_index));
        }
    }
    let mut items = BTreeMap::new();
    for (offered, offer) in &offers {
        for item in *offered {
            let is_in_offer = items.entry(&**item).or_insert_with(|| vec![false; offers.len()]);
            if let Some(is_offered) = is_in_offer.get_mut(*offer) {
                *is_offered = true;
            }
        }
    }
    let own = Vec::from_iter(members.iter().filter(|(_, member, ..)| member.token == own_token));
    let line = |(item, is_in_offer): (&'a str, Vec<bool>)| {
        let is_in_offer = |offer: usize| is_in_offer.get(offer) == Some(&true);
        let prefix = prefix_hash(item);
        let mut pairs = Vec::with_capacity(members.len());
        for &(offer, member, name_index, namesake_index) in &members {
            if is_in_offer(offer) {
                let hash = Reverse(hash(prefix, member.name));
                pairs.push(Pair { hash, name_index, namesake_index });
            }
        }
        pairs.dedup_by_key(|pair| pair.name_index);
        Line { item, pairs, is_own: own.iter().any(|(offer, ..)| is_in_offer(*offer)) }
    };
    items.into_iter().map(line).collect()
}

/// Does steps 2 and 3 of the rule, and returns the pair that is taken in each line.
///
/// 5,000 items on 200 members form a million pairs, of which the rule skips nearly all. So this
/// orders only each free item's best pair, and looks for its next one if that name has become full.
fn assign<'a>(lines: &'a [Line<'_>], name_count: usize) -> Vec<Option<&'a Pair>> {
    let bound = (lines.len() * 5).div_ceil(name_count.max(1) * 4);
    let mut loads = vec![0; name_count];
    let best_pair = |at: usize, loads: &[usize]| {
        let has_room =
            |pair: &&Pair| loads.get(pair.name_index as usize).is_some_and(|load| *load < bound);
        let pair = lines.get(at)?.pairs.iter().filter(has_room).min()?;
        Some(Reverse((pair.hash, at, pair)))
    };
    let mut queue = BinaryHeap::from_iter((0..lines.len()).filter_map(|at| best_pair(at, &loads)));
    let mut taken = vec![None; lines.len()];
    while let Some(Reverse((_, at, pair))) = queue.pop() {
        if let Some(load) = loads.get_mut(pair.name_index as usize)
            && *load < bound
            && let Some(taken) = taken.get_mut(at)
        {
            *load += 1;
            *taken = Some(pair);
        } else {
            queue.extend(best_pair(at, &loads));
        }
    }
    taken
}

/// Hashes `ITEM/NAME` with the 64-bit FNV-1a, and applies the first two steps of MurmurHash3's
/// finalizer, so that similar names get unrelated hashes.
fn hash(prefix_hash: u64, name: &str) -> u64 {
    let mix = |hash: u64, factor| (hash ^ (hash >> 33)).wrapping_mul(factor);
    mix(mix(fnv(prefix_hash, name), 0xff51_afd7_ed55_8ccd), 0xc4ce_b9fe_1a85_ec53)
}

/// Returns the state of the hash after `ITEM/`, which all pairs of the item share.
fn prefix_hash(item: &str) -> u64 {
    fnv(fnv(0xcbf2_9ce4_8422_2325, item), "/")
}

fn fnv(hash: u64, text: &str) -> u64 {
    text.bytes().fold(hash, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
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

    /// Follows the module's four steps literally.
    fn place_plainly(members: &[Candidate<'_>], own_token: &str) -> BTreeMap<String, Placement> {
        let mut pairs = Vec::from_iter(
            members.iter().flat_map(|member| member.items.iter().map(move |item| (item, member))),
        );
        pairs.sort_by_cached_key(|(item, member)| {
            let whole = fnv(0xcbf2_9ce4_8422_2325, &format!("{item}/{}", member.name));
            (Reverse(hash(whole, "")), *item, member.name, Reverse(member.czxid), member.token)
        });
        let items = BTreeSet::from_iter(pairs.iter().map(|(item, _)| *item));
        let names = BTreeSet::from_iter(pairs.iter().map(|(_, member)| member.name));
        let bound = (1.25 * items.len() as f64 / names.len() as f64).ceil() as usize;
        let mut assignees = BTreeMap::<_, &Candidate<'_>>::new();
        for (item, member) in &pairs {
            if assignees.values().filter(|it| it.name == member.name).count() < bound {
                assignees.entry(*item).or_insert(member);
            }
        }
        for (item, member) in &pairs {
            assignees.entry(*item).or_insert(member);
        }
        let placement = |(item, assignee): (&String, &Candidate<'_>)| {
            let mut line = Vec::from_iter(pairs.iter().filter(|it| it.0 == item).map(|it| it.1));
            line.iter().find(|member| member.token == own_token)?;
            line.dedup_by_key(|member| member.name);
            line.sort_by_key(|member| member.token != assignee.token);
            let rank = line.iter().position(|member| member.token == own_token);
            let rank = rank.unwrap_or(line.len()) as u32;
            let last_rank = line.len() as u32;
            Some((item.clone(), Placement { assignee: assignee.token.into(), rank, last_rank }))
        };
        assignees.into_iter().filter_map(placement).collect()
    }

    /// Returns equal lists, lists that begin alike, and unrelated lists. `a/` and `b` have the same
    /// hash as `a` and `/b`, so the slashes test the order of equal hashes.
    fn offers() -> impl Strategy<Value = BTreeSet<String>> {
        let unrelated = prop::collection::btree_set("[ab]/?[ab]?", 0..8);
        prop_oneof![Just(items(24)), (0..40_usize).prop_map(items), unrelated]
    }

    proptest! {
        /// A member that has joined again in the same session can be listed twice with one token.
        #[test]
        fn result_is_that_of_the_plain_rule(
            members in prop::collection::vec(("/?[a-e]", 0..3_u8, 0..4_i64, offers()), 0..10),
        ) {
            let tokens = Vec::from_iter(members.iter().map(|it| format!("{}{}", it.0, it.1)));
            let candidates = members.iter().zip(&tokens).map(|((name, _, czxid, items), token)| {
                Candidate { name, token, czxid: *czxid, items }
            });
            let candidates = Vec::from_iter(candidates);
            for token in &tokens {
                prop_assert_eq!(place(&candidates, token), place_plainly(&candidates, token));
            }
        }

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

    /// Returns the assignee of each item, in each of ten fleets.
    fn assignees(item_count: usize, member_count: usize) -> Vec<BTreeMap<String, Placement>> {
        let items = items(item_count);
        let in_fleet = |fleet| {
            let names = Vec::from_iter((0..member_count).map(|at| format!("host-{fleet}-{at}")));
            let members =
                names.iter().map(|name| Candidate { name, token: name, czxid: 0, items: &items });
            place(&Vec::from_iter(members), &names[0])
        };
        (0..10).map(in_fleet).collect()
    }

    /// The page of `Shards` states these figures.
    #[test]
    fn item_that_raises_the_bound_moves_more_items_in_a_larger_fleet() {
        for (item_count, member_count, expected) in [(64, 10, 1..=3), (160, 200, 45..=55)] {
            let before = assignees(item_count, member_count);
            let after = assignees(item_count + 1, member_count);
            let moves = before.iter().zip(&after).flat_map(|(before, after)| {
                before.iter().filter(|(item, it)| it.assignee != after[*item].assignee)
            });
            let mean = moves.count() / before.len();
            assert!(expected.contains(&mean), "{mean} of {item_count}");
        }
    }

    /// The page of `Shards` states these figures.
    #[test]
    fn members_without_an_item_are_rare_with_five_items_for_each() {
        for (item_count, expected) in [(100, 25..=35), (500, 0..=1)] {
            let fleets = assignees(item_count, 100);
            let busy = |fleet: &BTreeMap<_, Placement>| {
                BTreeSet::from_iter(fleet.values().map(|it| &it.assignee)).len()
            };
            let idle = 100 - fleets.iter().map(busy).sum::<usize>() / fleets.len();
            assert!(expected.contains(&idle), "{idle} % with {item_count} items");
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
