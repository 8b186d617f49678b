//! The locks for new C code.

use crate::programs;
use crate::support::server::shared;

fn case(case: &str) {
    programs::case("locks", case, &shared().connect_string(), "");
}

#[test]
fn only_one_holds_and_its_fence_grows() {
    case("only_one_holds_and_its_fence_grows");
}

#[test]
fn closing_a_handle_releases_its_locks() {
    case("closing_a_handle_releases_its_locks");
}

#[test]
fn lock_is_lost_with_its_session() {
    case("lock_is_lost_with_its_session");
}

#[test]
fn lock_is_lost_with_its_node() {
    case("lock_is_lost_with_its_node");
}

#[test]
fn wrong_arguments_are_errors() {
    case("wrong_arguments_are_errors");
}
