//! A shared watcher has at most one watch.

use super::*;
use crate::io::shared_watcher::SharedWatcher;

/// A client with two reads in flight for one watcher.
fn reading_twice() -> (Fixture, Arc<SharedWatcher>, [Slot; 2]) {
    let mut fixture =
        Fixture::with(|setup| setup.call_order = CallOrder::Strict { stall_timeout: TIMEOUT });
    fixture.connect(7, false);
    let watcher = SharedWatcher::new(|_, _| ());
    let reads = [1, 2].map(|id| fixture.watch_by(id, Sink::Shared(watcher.clone())));
    fixture.iterate();
    fixture.wrote();
    (fixture, watcher, reads)
}

/// Reports a change of the node's data. Returns the number of callbacks.
fn change_node(fixture: &mut Fixture) -> usize {
    fixture.reply(XID_NOTIFICATION, 0, b"\0\0\0\x03\0\0\0\x03\0\0\0\x02/a");
    fixture.events.try_iter().filter(|event| matches!(event, Event::FireShared(_))).count()
}

#[test]
fn second_read_adds_a_watch_only_after_the_event() {
    for changes_between in [false, true] {
        let (mut fixture, watcher, _reads) = reading_twice();
        fixture.reply(1, 0, &[]);
        if changes_between {
            assert_eq!(change_node(&mut fixture), 1);
        }
        fixture.reply(2, 0, &[]);
        assert_eq!(change_node(&mut fixture), 1);
        assert_eq!(Arc::strong_count(&watcher), 1);
    }
}

#[test]
fn removal_covers_the_reads_in_flight() {
    let (mut fixture, watcher, _reads) = reading_twice();
    fixture.reply(1, 0, &[]);
    watcher.mark_removed();
    fixture.io.remove_shared_watcher(&watcher, Instant::now());
    fixture.reply(2, 0, &[]);
    assert_eq!(fixture.shared.published.watch_count(), 0);
    assert!(fixture.wrote().is_empty(), "the removal is local");
}
