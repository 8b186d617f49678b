//! A call ends after a bounded number of requests, although a rival works between them.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use zookeeper_blocking::recipes::queue::{Item, QueueKind};

use super::{Handle, ID, ITEMS, Setup, Variant, either, for_variants};
use crate::support::proxy::{Pick, Way};

/// The limit for a call that reads only a few items.
const MAX_REQUESTS: usize = 25;

/// Returns the result of `call`, which must end within `max_requests`. The rival does its `step`
/// before every `period`th request, and stops only after the call has exceeded that limit.
#[track_caller]
fn with_rival<T>(
    setup: &Setup,
    period: usize,
    max_requests: usize,
    step: impl FnMut(&Handle) + Send + 'static,
    call: impl FnOnce(&Handle) -> T,
) -> T {
    let Setup { proxy, own, .. } = setup;
    let step = Arc::new(Mutex::new(Some(step)));
    proxy.reset_counts();
    for nth in (period..=max_requests).step_by(period) {
        // A request that fires an earlier step does not count for the later steps.
        let nth = nth - (nth / period - 1);
        let step = step.clone();
        let rival = setup.rival.clone();
        proxy.before(Way::ToServer, Pick::AnyOp, nth, move || {
            if let Some(step) = &mut *step.lock().expect("no panic") {
                step(&rival);
            }
        });
    }
    let result = call(own);
    proxy.disarm();
    // A request in the background may have begun another step.
    step.lock().expect("no panic").take();
    let requests = proxy.counts().to_server.requests();
    assert!(requests <= max_requests, "{requests} requests");
    result
}

/// The rival puts `item` before each request.
#[track_caller]
fn under_puts<T>(setup: &Setup, item: Item, call: impl FnOnce(&Handle) -> T) -> T {
    with_rival(setup, 1, MAX_REQUESTS, move |rival| rival.put([item.clone()]), call)
}

/// The rival takes two items before each request.
#[track_caller]
fn under_takes<T>(setup: &Setup, max_requests: usize, call: impl FnOnce(&Handle) -> T) -> T {
    let take = |rival: &Handle| match rival {
        Handle::Plain(queue) => drop(queue.try_take_many(2).expect("answered")),
        Handle::Locking(queue) => drop(super::consume(queue.try_get_many(2))),
    };
    with_rival(setup, 1, max_requests, take, call)
}

fn has_ids(variant: Variant) -> bool {
    variant.kind == QueueKind::Id
}

fn with_id(id: &str) -> Item {
    Item::new("0").id(id)
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn take_and_count_end_while_items_are_put() {
    for_variants(
        |_| true,
        |setup| {
            let new = setup.variant.item(1_000);
            setup.put(0..120);
            setup.own.take(1);
            setup.set_watch(new.clone());
            assert_eq!(under_puts(setup, new.clone(), |own| own.take(1)), [1]);
            assert!(under_puts(setup, new, Handle::count) >= 120);
        },
    );
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn batch_that_is_larger_than_the_queue_ends_while_items_are_put() {
    for_variants(
        |_| true,
        |setup| {
            let new = setup.variant.item(1_000);
            setup.put(0..120);
            setup.own.take(1);
            setup.set_watch(new.clone());
            // The call may read each item twice, hold it, and consume it.
            let put = move |rival: &Handle| rival.put([new.clone()]);
            let items = with_rival(setup, 10, 600, put, |own| own.take(1_000));
            assert!(items.len() >= 120);
        },
    );
}

#[test]
fn batch_of_due_items_ends_while_later_items_are_put() {
    for_variants(
        |variant| variant.kind == QueueKind::Delay,
        |setup| {
            let later = Item::new("0").delay(Duration::from_secs(86_400));
            setup.rival.put(vec![later.clone(); 120]);
            setup.put(0..5);
            setup.own.take(1);
            setup.set_watch(later.clone());
            // A new item that is due makes the call read a second time.
            let mut steps = 0;
            let due = setup.variant.item(5);
            let step = move |rival: &Handle| {
                steps += 1;
                rival.put([if steps == 1 { due.clone() } else { later.clone() }]);
            };
            assert_eq!(with_rival(setup, 1, 50, step, |own| own.take(10)).len(), 5);
        },
    );
}

#[test]
fn contains_ends_while_items_are_put() {
    for_variants(has_ids, |setup| {
        setup.put(0..120);
        setup.set_watch(with_id("new"));
        let contains = |own: &Handle| either!(own, queue => queue.contains("missing"));
        assert!(!under_puts(setup, with_id("new"), contains).expect("answered"));
    });
}

#[test]
fn remove_ends_while_items_with_another_id_are_put() {
    for_variants(has_ids, |setup| {
        setup.put(0..120);
        setup.set_watch(with_id("job"));
        let remove = |own: &Handle| either!(own, queue => queue.remove("job"));
        assert_eq!(under_puts(setup, with_id("new"), remove).expect("answered"), 1);
    });
}

#[test]
fn remove_ends_while_items_with_its_id_are_put() {
    for_variants(has_ids, |setup| {
        setup.put(0..120);
        setup.set_watch(with_id("job"));
        let remove = |own: &Handle| either!(own, queue => queue.remove("job"));
        assert!(under_puts(setup, with_id("job"), remove).expect("answered") >= 1);
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn first_due_and_count_end_while_items_are_taken() {
    for_variants(
        |_| true,
        |setup| {
            setup.put(0..400);
            setup.own.count();
            let first_due = |own: &Handle| either!(own, queue => queue.first_due());
            let due = under_takes(setup, MAX_REQUESTS, first_due).expect("answered");
            assert_eq!(due, setup.variant.item(0).due);
            let before = setup.rival.count();
            let count = under_takes(setup, MAX_REQUESTS, Handle::count);
            assert!((setup.rival.count()..before).contains(&count), "{count} of {before}");
        },
    );
}

#[test]
fn contains_ends_while_items_with_its_id_are_taken() {
    for_variants(has_ids, |setup| {
        setup.put(0..400);
        setup.own.count();
        let contains = |own: &Handle| either!(own, queue => queue.contains(ID));
        assert!(under_takes(setup, MAX_REQUESTS, contains).expect("answered"));
    });
}

#[test]
fn contains_ends_soon_after_many_items_with_its_id_were_taken() {
    for_variants(has_ids, |setup| {
        setup.put(0..400);
        setup.own.count();
        setup.rival.take(200);
        let contains = |own: &Handle| either!(own, queue => queue.contains(ID));
        assert!(with_rival(setup, 1, MAX_REQUESTS, |_| (), contains).expect("answered"));
    });
}

#[test]
fn remove_gets_ahead_of_a_consumer_that_takes_items_with_its_id() {
    for_variants(has_ids, |setup| {
        setup.put(0..400);
        // Each item that the rival gets first costs a request.
        let remove = |own: &Handle| either!(own, queue => queue.remove(ID));
        let removed = under_takes(setup, 50, remove).expect("answered");
        assert!(removed >= 350, "{removed} removed");
        assert_eq!(setup.rival.count(), 0);
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn try_get_ends_while_all_items_are_held_and_get_consumed() {
    for_variants(
        |variant| variant.is_locking,
        |setup| {
            setup.put(0..250);
            let mut held = setup.rival.locking().get_many(250).expect("items");
            assert!(setup.own.locking().try_get().expect("answered").is_none());
            let mut consume = move |_: &Handle| held.remove(0).consume().expect("held");
            consume(&setup.rival);
            let got = with_rival(setup, 3, 60, consume, |own| own.locking().try_get());
            assert!(got.expect("answered").is_none());
        },
    );
}

/// A child that is not an item makes the queue look full.
#[test]
#[ignore = "takes long; use scripts/test"]
fn put_finds_the_last_free_place_while_items_come_and_go() {
    for_variants(
        |_| true,
        |setup| {
            let new = setup.variant.item(1_000);
            setup.put(0..119);
            setup.rival_client.ensure_path(&format!("{ITEMS}/other")).expect("made");
            setup.set_watch(new.clone());
            let replacement = new.clone();
            let replace = move |rival: &Handle| {
                rival.take(1);
                rival.put([replacement.clone()]);
            };
            let put = |own: &Handle| either!(own.clone(), queue => queue.max_items(121).put(new));
            with_rival(setup, 1, MAX_REQUESTS, replace, put).expect("room");
            assert_eq!(setup.rival.count(), 121);
        },
    );
}
