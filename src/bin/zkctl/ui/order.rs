//! The order of the nodes in the tree.
//!
//! Siblings are sorted by name. The contenders of a lock or an election come after the other nodes,
//! in the order of their turns, because their names begin with random text.

use std::cmp::Ordering;

use zookeeper_blocking::path;

/// Sorts the names of siblings.
pub(super) fn sort(names: &mut [String]) {
    names.sort_unstable();
    names.sort_by_cached_key(|name| turn(name));
}

/// Compares paths in the order of a walk: `/a/b` comes before `/a-b`, unlike in a comparison of the
/// strings.
pub(super) fn walk_order(one: &str, other: &str) -> Ordering {
    match one.split('/').zip(other.split('/')).find(|(one, other)| one != other) {
        Some((one, other)) => (turn(one), one).cmp(&(turn(other), other)),
        // One path is an ancestor of the other, or they are equal.
        None => one.len().cmp(&other.len()),
    }
}

/// Returns the number of a contender, and whether it shares the lock. A writer that downgrades gives
/// its number to its reader, which comes after it. Negative numbers are the latest.
fn turn(name: &str) -> Option<(u32, bool)> {
    let prefix = path::sequence_prefix(name)?;
    let (_, is_shared) = CONTENDERS.iter().find(|(pattern, _)| prefix.ends_with(pattern))?;
    Some((path::sequence(name)? as u32, *is_shared))
}

/// The text before the number in the names of Kazoo and Curator, and whether such a contender shares
/// the lock.
///
/// Source: `NamePattern` in the library's `recipes/lock/who_holds.rs`.
const CONTENDERS: [(&str, bool); 7] = [
    ("__lock__", false),
    ("__rlock__", true),
    ("-lock-", false),
    ("__WRIT__", false),
    ("__READ__", true),
    ("-latch-", false),
    ("-lease-", true),
];

#[cfg(test)]
mod tests {
    use super::{sort, walk_order};

    #[test]
    fn sorted_siblings_are_in_the_order_of_a_walk() {
        let expected = [
            "a-0000000009",
            "b-0000000001",
            "z",
            "z-lock-0000000001",
            "y__WRIT__0000000002",
            "y__READ__0000000002",
            "b__lock__2147483647",
            "a__lock__-2147483648",
        ];
        let mut names = expected.map(String::from);
        names.reverse();
        sort(&mut names);
        assert_eq!(names, expected);
        let paths = names.iter().flat_map(|name| [format!("/{name}"), format!("/{name}/child")]);
        let paths: Vec<String> = ["/".to_owned()].into_iter().chain(paths).collect();
        assert!(paths.is_sorted_by(|one, other| walk_order(one, other).is_lt()));
    }
}
