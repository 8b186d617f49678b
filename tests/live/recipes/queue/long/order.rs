//! The order stays strict if the persistent watch has missed an item.

use std::ops::Range;

use zookeeper_blocking::{Acl, Permissions, Version};

use super::{Handle, ITEMS, Setup, consume, either, for_variants};
use crate::fixtures::clients::catch_up;
use crate::support::proxy::{Pick, Way};
use crate::support::wire::op;

/// Takes all items of the `backlog`, and some more. Later items arrive just as fast, so the queue
/// stays long, and the handle never runs out of names.
fn assert_order_under_puts(setup: &Setup, backlog: Range<usize>) {
    const STEP: usize = 10;
    for taken in (0..backlog.len() + STEP).step_by(STEP) {
        setup.put(backlog.end + taken..backlog.end + taken + STEP);
        // The events of these puts arrive before the reply.
        catch_up(&setup.own_client).expect("written");
        let first = backlog.start + taken;
        assert_eq!(setup.own.take(STEP), Vec::from_iter(first..first + STEP));
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn item_that_was_unreadable_at_first_keeps_its_place() {
    for_variants(
        |_| true,
        |setup| {
            let Setup { variant, own, rival, rival_client, .. } = setup;
            setup.put(0..120);
            assert_eq!(own.take(1), [0]);
            setup.set_watch(variant.item(120));
            // Newer servers send no event for this item.
            let acl = [Acl::world(Permissions::ADMIN)];
            let name = either!(rival.clone(), queue => queue.acl(acl).put(variant.item(121)));
            let path = format!("{ITEMS}/{}", name.expect("put"));
            rival_client.set_acl(&path, [Acl::open()], Version::Any).expect("allowed");
            assert_order_under_puts(setup, 1..122);
        },
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn item_that_is_put_just_before_a_query_sets_the_watch_keeps_its_place() {
    for_variants(
        |_| true,
        |setup| {
            let rival = setup.rival.clone();
            let item = setup.variant.item(121);
            setup.put(0..120);
            assert_eq!(setup.own.take(1), [0]);
            setup
                .proxy
                .before(Way::ToServer, Pick::Op(op::ADD_WATCH), 1, move || rival.put([item]));
            setup.set_watch(setup.variant.item(120));
            assert_order_under_puts(setup, 1..122);
        },
    );
}

/// The call finds all items held. A release lets it end without another listing.
#[test]
#[ignore = "takes long; use scripts/test"]
fn item_that_is_put_just_before_a_wait_sets_the_watch_keeps_its_place() {
    for_variants(
        |variant| variant.is_locking,
        |setup| {
            let rival = setup.rival.clone();
            let item = setup.variant.item(110);
            setup.put(0..110);
            let mut held = rival.locking().get_many(110).expect("items");
            let released = held.pop().expect("the last");
            setup.proxy.before(Way::ToServer, Pick::Op(op::ADD_WATCH), 1, move || {
                rival.put([item]);
                released.release().expect("held");
            });
            assert_eq!(consume(setup.own.locking().get_many(1)), [109]);
            assert_order_under_puts(setup, 110..111);
        },
    );
}
