//! The order of the nodes in the tree.
//!
//! Siblings are sorted by name. The contenders of a lock or an election, and the idle consumers of a
//! queue, come after the other nodes, in the order of their turns, because their names begin with
//! random text.

use std::cmp::Ordering;

use zookeeper_blocking::path;
use zookeeper_blocking::recipes::lock::{ContenderKind, parse_contender};

/// Returns the place in line of the node with this name, if it has one.
fn place(name: &str) -> Option<(u32, ContenderKind)> {
    parse_contender(name).or_else(|| {
        let number = path::sequence(name).filter(|_| name.contains("__idle__"))?;
        Some((number.cast_unsigned(), ContenderKind::Exclusive))
    })
}

/// Sorts the names of siblings.
pub(super) fn sort(names: &mut [String]) {
    names.sort_unstable();
    names.sort_by_cached_key(|name| place(name));
}

/// Compares paths in the order of a walk: `/a/b` comes before `/a-b`, unlike in a comparison of the
/// strings.
pub(super) fn walk_order(one: &str, other: &str) -> Ordering {
    match one.split('/').zip(other.split('/')).find(|(one, other)| one != other) {
        Some((one, other)) => (place(one), one).cmp(&(place(other), other)),
        // One path is an ancestor of the other, or they are equal.
        None => one.len().cmp(&other.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::{sort, walk_order};

    #[test]
    fn idle_consumers_are_in_the_order_of_their_line() {
        let line = ["__idle__", "b__idle__0000000001", "a__idle__0000000002"];
        let mut names = [line[2], line[1], line[0]].map(str::to_owned);
        sort(&mut names);
        assert_eq!(names, line);
    }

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

    #[test]
    fn contenders_of_apaches_recipes_are_in_queue_order() {
        let expected = [
            "z",
            "x-72057594037927999-0000000001",
            "a__lock__0000000002",
            "lock-0000000003",
            "x-72057594037927936-0000000004",
        ];
        let mut names = expected.map(String::from);
        names.reverse();
        sort(&mut names);
        assert_eq!(names, expected);
    }
}
