//! Tests the table against a very simple model, and its requests to the server against expected
//! values.

#[cfg(test)]
mod model;
#[cfg(test)]
mod pipelined;

use super::WatchKind::*;
use super::*;
use crate::proto::jute::Reader;

const KINDS: [WatchKind; 5] = [Data, Exist, Child, Persistent, Recursive];
const EVENTS: [EventKind; 6] = [
    EventKind::Created,
    EventKind::Deleted,
    EventKind::DataChanged,
    EventKind::ChildrenChanged,
    EventKind::Resync,
    EventKind::Unknown(77),
];

/// Sets watch `id`, including the reply.
fn arm(table: &mut Watches<()>, path: &str, kind: WatchKind, id: u64) {
    let path = Arc::from(path);
    table.begin_add(&path, kind);
    table.on_added(&path, kind, WatchId(id), ());
}

fn fire(table: &mut Watches<()>, event: EventKind, path: &str) -> (Vec<u64>, ServerRepair) {
    let mut heard = Vec::new();
    let repair = table.fire(event, path, |id, (), name, _| {
        assert_eq!(&**name, path);
        heard.push(id.0);
    });
    heard.sort_unstable();
    (heard, repair)
}

/// Whether a request that sets `kind` on `path` now would omit the watch.
fn covered(table: &Watches<()>, path: &str, kind: WatchKind) -> bool {
    table.entries.get(path).is_some_and(|entry| entry.requested.covers(kind))
}

/// Whether removing the one-shot watches on `path` would remove a persistent one too.
fn is_shared(table: &Watches<()>, path: &str) -> bool {
    table.entries.get(path).is_some_and(|entry| entry.requested.any())
}

fn take(table: &mut Watches<()>, path: &str, wanted: impl Fn(WatchKind) -> bool) -> Vec<u64> {
    let mut ids = Vec::new();
    let count = table.take(path, wanted, |name, id, ()| {
        assert_eq!(&**name, path);
        ids.push(id.0);
    });
    assert_eq!(count, ids.len());
    ids
}

/// Returns the requests that restore all watches: the length of each, and its lists.
fn batches(table: &mut Watches<()>, max: usize) -> Vec<(usize, Vec<Vec<String>>)> {
    let mut batches = Vec::new();
    table.build_set_watches(max, |batch| {
        let mut body = Vec::new();
        batch.encode(&mut body, 7);
        let mut reader = Reader::new(&body);
        assert_eq!(reader.i64(), Ok(7));
        let mut lists = Vec::new();
        for _ in 0..if batch.needs_set_watches2() { 5 } else { 3 } {
            lists.push(reader.vector(4, Reader::string).unwrap());
        }
        assert_eq!(reader.remaining(), 0);
        batches.push((REQUEST_HEADER_LEN + body.len(), lists));
    });
    batches
}

fn remove(table: &mut Watches<()>, path: &str, id: u64) -> Option<ServerRepair> {
    table.remove(path, WatchId(id)).map(|((), repair)| repair)
}

#[test]
fn each_kind_gets_its_events() {
    use EventKind::{ChildrenChanged, Created, DataChanged, Deleted, Unknown};
    // The kind, the events on the path itself, and the events on a child's path.
    let rows: [(WatchKind, &[EventKind], &[EventKind]); 5] = [
        (Data, &[Created, Deleted, DataChanged], &[]),
        (Exist, &[Created, Deleted, DataChanged], &[]),
        (Child, &[Deleted, ChildrenChanged], &[]),
        (Persistent, &[Created, Deleted, DataChanged, ChildrenChanged, Unknown(77)], &[]),
        (
            Recursive,
            &[Created, Deleted, DataChanged, Unknown(77)],
            &[Created, Deleted, DataChanged, Unknown(77)],
        ),
    ];
    for (kind, own, below) in rows {
        for event in EVENTS {
            for (path, heard) in [("/a", own), ("/a/b", below), ("/ab", &[][..]), ("/", &[])] {
                let mut table = Watches::new();
                arm(&mut table, "/a", kind, 1);
                let expected = heard.contains(&event);
                let (ids, _) = fire(&mut table, event, path);
                assert_eq!(!ids.is_empty(), expected, "{kind:?} {event:?} {path}");
            }
        }
    }
}

#[test]
fn recursive_watch_on_the_root_gets_every_event_once() {
    let mut table = Watches::new();
    arm(&mut table, "/", Recursive, 1);
    for path in ["/", "/a", "/a/b/c"] {
        assert_eq!(fire(&mut table, EventKind::Created, path).0, [1], "{path}");
    }
}

#[test]
fn several_watches_of_a_path_get_the_same_event() {
    let mut table = Watches::new();
    for (id, kind) in (1..).zip(KINDS) {
        arm(&mut table, "/a", kind, id);
    }
    assert_eq!(fire(&mut table, EventKind::ChildrenChanged, "/a").0, [3, 4], "not the recursive");
    arm(&mut table, "/a", Child, 3);
    assert_eq!(fire(&mut table, EventKind::Deleted, "/a").0, [1, 2, 3, 4, 5]);
    assert_eq!(fire(&mut table, EventKind::Deleted, "/a").0, [4, 5]);
    assert_eq!(table.len(), 2);
}

#[test]
fn one_shot_under_a_persistent_watch_is_covered() {
    for (lasting, one_shot, expected) in [
        (Persistent, Data, true),
        (Persistent, Exist, true),
        (Persistent, Child, true),
        (Recursive, Data, true),
        (Recursive, Exist, true),
        // The server does not report changes of the children's names to a recursive watch.
        (Recursive, Child, false),
    ] {
        let mut table = Watches::new();
        arm(&mut table, "/a", lasting, 1);
        assert_eq!(covered(&table, "/a", one_shot), expected, "{lasting:?}");
        assert!(!covered(&table, "/a/b", one_shot), "its own path only");
        assert!(is_shared(&table, "/a"));
        remove(&mut table, "/a", 1);
        assert!(!covered(&table, "/a", one_shot));
    }
    let mut table = Watches::new();
    arm(&mut table, "/a", Data, 1);
    assert!(!covered(&table, "/a", Data), "one-shot watches share, but cover nothing");
    assert!(!is_shared(&table, "/a"));
}

#[test]
fn persistent_watch_in_flight_covers_until_it_is_refused() {
    let mut table: Watches<()> = Watches::new();
    let path = Arc::from("/a");
    assert_eq!(table.begin_add(&path, Persistent), SendAs::Unchanged);
    assert_eq!(table.begin_add(&path, Data), SendAs::WithoutWatch);
    table.on_add_failed("/a", Data);
    assert!(covered(&table, "/a", Data) && is_shared(&table, "/a"));
    table.on_add_failed("/a", Persistent);
    assert!(!covered(&table, "/a", Data) && !is_shared(&table, "/a"));
}

/// Returns the events that the table derives from an event of the server, without the event itself.
fn implied(table: &mut Watches<()>, event: EventKind, path: &str, zxid: i64) -> Option<String> {
    let [own, implied] = table.interpret(event, path, Some(zxid));
    assert_eq!(own, Some((event, path)));
    implied.map(|(event, path)| {
        assert_eq!(event, EventKind::ChildrenChanged);
        path.to_owned()
    })
}

#[test]
fn change_of_the_children_is_reported_once_beside_a_recursive_watch() {
    use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};
    for kind in [Child, Persistent] {
        let mut table = Watches::new();
        arm(&mut table, "/a", kind, 1);
        assert_eq!(implied(&mut table, Created, "/a/b", 7), None, "the server reports both");
        arm(&mut table, "/a", Recursive, 2);
        assert_eq!(implied(&mut table, DataChanged, "/a/b", 8), None);
        assert_eq!(implied(&mut table, Created, "/a/b/c", 8), None, "no child of /a");
        for event in [Created, Deleted] {
            assert_eq!(implied(&mut table, event, "/a/b", 9).as_deref(), Some("/a"));
            // A server since 3.9 sends it too.
            assert_eq!(table.interpret(ChildrenChanged, "/a", Some(9)), [None, None]);
            assert_eq!(implied(&mut table, ChildrenChanged, "/a", 9), None, "only that one");
        }
        for (path, zxid) in [("/a", 11), ("/b", 10)] {
            implied(&mut table, Created, "/a/b", 10);
            assert_eq!(implied(&mut table, ChildrenChanged, path, zxid), None, "another change");
        }
        // A new server may be behind, and its replies older than the event.
        implied(&mut table, Created, "/a/b", 12);
        batches(&mut table, 1_000);
        assert_eq!(implied(&mut table, ChildrenChanged, "/a", 12), None);
    }
    let mut table = Watches::new();
    arm(&mut table, "/a", Data, 1);
    arm(&mut table, "/a", Recursive, 2);
    assert_eq!(implied(&mut table, Created, "/a/b", 9), None, "nobody asks for it");
}

#[test]
fn refused_persistent_watch_costs_the_connection_only_if_a_read_relied_on_it() {
    let path = Arc::from("/a");
    // The read requested no watch of its own, so its watch would never fire.
    let mut table: Watches<()> = Watches::new();
    assert_eq!(table.begin_add(&path, Persistent), SendAs::Unchanged);
    assert_eq!(table.begin_add(&path, Data), SendAs::WithoutWatch);
    // Reads that fail by themselves change nothing about that.
    assert_eq!(table.on_add_failed("/a", Data), ServerRepair::Nothing);
    assert_eq!(table.begin_add(&path, Data), SendAs::WithoutWatch);
    assert_eq!(table.on_add_failed("/a", Persistent), ServerRepair::Reconnect);

    let mut table = Watches::new();
    arm(&mut table, "/a", Data, 1);
    table.begin_add(&path, Persistent);
    assert_eq!(table.on_add_failed("/a", Persistent), ServerRepair::Nothing, "it was there before");
    assert_eq!(table.begin_add(&path, Data), SendAs::Unchanged, "and the next one has to ask");
    assert_eq!(table.on_add_failed("/a", Data), ServerRepair::Nothing);

    // It relied on a watch that was set, before or after the read was sent.
    for confirmed_first in [true, false] {
        let mut table = Watches::new();
        table.begin_add(&path, Persistent);
        if confirmed_first {
            table.on_added(&path, Persistent, WatchId(1), ());
        }
        assert_eq!(table.begin_add(&path, Data), SendAs::WithoutWatch);
        if !confirmed_first {
            table.on_added(&path, Persistent, WatchId(1), ());
        }
        table.on_added(&path, Data, WatchId(2), ());
        table.begin_add(&path, Persistent);
        assert_eq!(
            table.on_add_failed("/a", Persistent),
            ServerRepair::Nothing,
            "{confirmed_first}"
        );
        assert_eq!(table.begin_add(&path, Data), SendAs::WithoutWatch);
    }
}

#[test]
fn read_after_a_refused_persistent_watch_relies_on_the_next_one() {
    // With a watch of its own, it would replace the persistent one on servers before 3.9.
    let path = Arc::from("/a");
    let mut table: Watches<()> = Watches::new();
    arm(&mut table, "/a", Data, 1);
    for _ in 0..2 {
        table.begin_add(&path, Persistent);
    }
    assert_eq!(table.on_add_failed("/a", Persistent), ServerRepair::Nothing);
    assert_eq!(table.begin_add(&path, Data), SendAs::WithoutWatch);
}

#[test]
fn refused_recursive_watch_costs_the_connection_if_a_persistent_one_may_have_set_it() {
    let path = Arc::from("/a");
    let mut table: Watches<()> = Watches::new();
    assert_eq!(table.begin_add(&path, Recursive), SendAs::Unchanged);
    assert_eq!(table.begin_add(&path, Persistent), SendAs::WithRecursive);
    assert_eq!(table.on_add_failed("/a", Recursive), ServerRepair::Reconnect);

    // Unless the recursive watch was set before.
    let mut table = Watches::new();
    arm(&mut table, "/a", Recursive, 1);
    table.begin_add(&path, Recursive);
    assert_eq!(table.begin_add(&path, Persistent), SendAs::WithRecursive);
    assert_eq!(table.on_add_failed("/a", Recursive), ServerRepair::Nothing);
}

#[test]
fn removal_on_request_is_known_to_the_requests_behind_it() {
    let path: Arc<str> = Arc::from("/a");
    let removal = |watcher_type| Change::Remove { path: "/a".into(), watcher_type };
    for lasting in [Persistent, Recursive] {
        let mut table = Watches::new();
        arm(&mut table, "/a", lasting, 1);
        table.before_send(&removal(WatcherType::Any), &mut Vec::new());
        assert_eq!(
            table.begin_add(&path, Data),
            SendAs::Unchanged,
            "nothing will be there to rely on"
        );
        table.on_add_failed("/a", Data);
        // Refused: an overloaded server keeps the watch.
        table.on_remove_refused("/a");
        assert_eq!(table.begin_add(&path, Data), SendAs::WithoutWatch, "{lasting:?}");
    }
    // A watch that was set after the removal is new, so the server reports the changes of children
    // itself.
    let mut table = Watches::new();
    arm(&mut table, "/a", Recursive, 1);
    table.before_send(&removal(WatcherType::Any), &mut Vec::new());
    table.begin_add(&path, Persistent);
    assert_eq!(table.on_removed("/a", WatcherType::Any, |_, _, ()| ()), ServerRepair::Nothing);
    table.on_added(&path, Persistent, WatchId(2), ());
    assert_eq!(implied(&mut table, EventKind::Created, "/a/b", 9), None);
    assert_eq!(table.on_removed("/a", WatcherType::Any, |_, _, ()| ()), ServerRepair::Nothing);
    assert!(table.entries.is_empty());
}

#[test]
fn removal_that_would_remove_a_persistent_watch_too_is_deferred() {
    let mut table = Watches::new();
    arm(&mut table, "/a", Data, 1);
    arm(&mut table, "/a", Persistent, 2);
    // Ended in this client only: the server still has it.
    take(&mut table, "/a", |kind| kind == Persistent);
    let mut frame = Vec::new();
    frame::append_request(&mut frame, OpCode::RemoveWatches, |_| {});
    table.before_send(
        &Change::Remove { path: "/a".into(), watcher_type: WatcherType::Data },
        &mut frame,
    );
    assert_eq!(frame[8..12], OpCode::CheckWatches.raw().to_be_bytes());
    assert_eq!(
        table.on_removed("/a", WatcherType::Data, |_, _, ()| ()),
        ServerRepair::Remove(WatcherType::Any)
    );
}

#[test]
fn watch_given_up_under_a_request_that_fails_is_taken_off_the_server() {
    let mut table = Watches::new();
    arm(&mut table, "/a", Persistent, 1);
    let path = Arc::from("/a");
    table.begin_add(&path, Data);
    table.begin_add(&path, Child);
    // Not now, because the removal would reach the server after the requests in flight.
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Nothing));
    assert_eq!(table.on_add_failed("/a", Data), ServerRepair::Nothing, "one is still under way");
    assert_eq!(table.on_add_failed("/a", Child), ServerRepair::Remove(WatcherType::Any));
    assert!(table.entries.is_empty());
}

#[test]
fn last_watch_of_its_kind_is_taken_off_the_server() {
    for (kind, watcher_type) in [
        (Data, WatcherType::Data),
        (Exist, WatcherType::Data),
        (Child, WatcherType::Children),
        (Persistent, WatcherType::Any),
        (Recursive, WatcherType::Any),
    ] {
        let mut table = Watches::new();
        arm(&mut table, "/a", kind, 1);
        arm(&mut table, "/a", kind, 2);
        assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Nothing));
        assert_eq!(
            remove(&mut table, "/a", 2),
            Some(ServerRepair::Remove(watcher_type)),
            "{kind:?}"
        );
        assert_eq!(remove(&mut table, "/a", 2), None, "once");
    }
}

#[test]
fn data_and_exist_share_the_servers_table() {
    let mut table = Watches::new();
    arm(&mut table, "/a", Data, 1);
    arm(&mut table, "/a", Exist, 2);
    arm(&mut table, "/a", Child, 3);
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Nothing));
    assert_eq!(remove(&mut table, "/a", 3), Some(ServerRepair::Remove(WatcherType::Children)));
    assert_eq!(remove(&mut table, "/a", 2), Some(ServerRepair::Remove(WatcherType::Data)));
}

#[test]
fn what_would_hurt_another_watch_stays_until_the_last_is_gone() {
    // Before 3.9, removing the recursive watch also removes the persistent one.
    let mut table = Watches::new();
    arm(&mut table, "/a", Persistent, 1);
    arm(&mut table, "/a", Recursive, 2);
    assert_eq!(remove(&mut table, "/a", 2), Some(ServerRepair::Nothing));
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Remove(WatcherType::Any)));

    // A persistent watch that is dropped before a one-shot one is stale, and is removed with it...
    let mut table = Watches::new();
    arm(&mut table, "/a", Persistent, 1);
    arm(&mut table, "/a", Data, 2);
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Nothing));
    assert_eq!(remove(&mut table, "/a", 2), Some(ServerRepair::Remove(WatcherType::Any)));

    // ... also if the one-shot watch ends with its event.
    let mut table = Watches::new();
    arm(&mut table, "/a", Persistent, 1);
    arm(&mut table, "/a", Data, 2);
    remove(&mut table, "/a", 1);
    let (heard, repair) = fire(&mut table, EventKind::DataChanged, "/a");
    assert_eq!((heard, repair), (vec![2], ServerRepair::Remove(WatcherType::Any)));

    // A one-shot watch on a path with a persistent one was never set on the server.
    let mut table = Watches::new();
    arm(&mut table, "/a", Recursive, 1);
    arm(&mut table, "/a", Data, 2);
    assert_eq!(remove(&mut table, "/a", 2), Some(ServerRepair::Nothing));
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Remove(WatcherType::Any)));

    // The request for the recursive watch that follows a persistent one leaves nothing in flight.
    let mut table = Watches::new();
    arm(&mut table, "/a", Recursive, 1);
    arm(&mut table, "/a", Persistent, 2);
    assert_eq!(remove(&mut table, "/a", 2), Some(ServerRepair::Nothing));
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Remove(WatcherType::Any)));

    // A persistent watch that was ended in this client only is still there too.
    let mut table = Watches::new();
    arm(&mut table, "/a", Persistent, 1);
    arm(&mut table, "/a", Data, 2);
    take(&mut table, "/a", |kind| kind == Persistent);
    assert_eq!(remove(&mut table, "/a", 2), Some(ServerRepair::Remove(WatcherType::Any)));
}

#[test]
fn watch_given_up_during_a_request_is_taken_off_with_the_last_one() {
    let mut table = Watches::new();
    arm(&mut table, "/a", Data, 1);
    let path = Arc::from("/a");
    table.begin_add(&path, Child);
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Nothing));
    table.on_added(&path, Child, WatchId(2), ());
    assert_eq!(
        remove(&mut table, "/a", 2),
        Some(ServerRepair::Remove(WatcherType::Any)),
        "not only the watch on the children"
    );
}

#[test]
fn nothing_is_taken_back_while_the_path_is_being_armed() {
    let mut table = Watches::new();
    arm(&mut table, "/a", Data, 1);
    let path = Arc::from("/a");
    table.begin_add(&path, Data);
    // The removal would reach the server after the new watch, and remove it.
    assert_eq!(remove(&mut table, "/a", 1), Some(ServerRepair::Nothing));
    table.on_added(&path, Data, WatchId(2), ());
    assert_eq!(fire(&mut table, EventKind::Created, "/a").0, [2]);
}

#[test]
fn new_connection_removes_no_watch_of_the_old_connection() {
    let mut table = Watches::new();
    arm(&mut table, "/a", Persistent, 1);
    arm(&mut table, "/a", Data, 2);
    remove(&mut table, "/a", 1);
    batches(&mut table, 1_000);
    // The new server has only the data watch.
    assert_eq!(remove(&mut table, "/a", 2), Some(ServerRepair::Remove(WatcherType::Data)));

    // And it has the persistent watches, on which reads can rely.
    for lasting in [Persistent, Recursive] {
        arm(&mut table, "/a", lasting, 3);
        batches(&mut table, 1_000);
        assert!(covered(&table, "/a", Data) && is_shared(&table, "/a"));
        remove(&mut table, "/a", 3);
    }
}

#[test]
fn paths_without_watches_are_forgotten() {
    let mut table = Watches::new();
    for n in 0..100 {
        let path = Arc::from(format!("/{n}"));
        table.begin_add(&path, Data);
        match n % 4 {
            0 => assert_eq!(table.on_add_failed(&path, Data), ServerRepair::Nothing),
            _ => table.on_added(&path, Data, WatchId(n), ()),
        }
        match n % 4 {
            1 => drop(remove(&mut table, &path, n)),
            2 => {
                let heard = fire(&mut table, EventKind::Deleted, &path);
                assert_eq!(heard, (vec![n], ServerRepair::Nothing));
            }
            3 => drop(take(&mut table, &path, |_| true)),
            _ => {}
        }
    }
    assert!(table.entries.is_empty());
    assert_eq!(table.len(), 0);
    arm(&mut table, "/a", Data, 1);
    table.end(|_, _, ()| ());
    assert_eq!(table.len(), 0);
}

#[test]
fn take_is_by_the_servers_watcher_type() {
    for (watcher_type, taken) in [
        (WatcherType::Children, vec![3]),
        (WatcherType::Data, vec![1, 2]),
        (WatcherType::Any, vec![1, 2, 3, 4, 5]),
        (WatcherType::Persistent, vec![4]),
        (WatcherType::Recursive, vec![5]),
    ] {
        let mut table = Watches::new();
        for (id, kind) in (1..).zip(KINDS) {
            arm(&mut table, "/a", kind, id);
        }
        let ids = take(&mut table, "/a", |kind| kind.is_of_type(watcher_type));
        assert_eq!(ids, taken, "{watcher_type:?}");
        assert_eq!(table.len(), 5 - taken.len());
    }
}

#[test]
fn batches_hold_each_path_once_in_each_of_its_lists() {
    let mut table = Watches::new();
    for (id, kind) in (0..).zip(KINDS.into_iter().chain(KINDS)) {
        arm(&mut table, "/a", kind, id);
    }
    let batches = batches(&mut table, 1000);
    assert_eq!(batches.len(), 1);
    assert_eq!(batches[0].1.len(), 5);
    assert!(batches[0].1.iter().all(|list| *list == ["/a"]));
    assert!(self::batches(&mut Watches::new(), 1000).is_empty());
}

#[test]
fn batches_are_as_large_as_they_may_be_and_no_larger() {
    let mut table = Watches::new();
    for n in 0..100 {
        arm(&mut table, &format!("/{n:05}"), KINDS[n % 3], n as u64);
    }
    // The header, the zxid and five counts, then ten bytes per path.
    let fixed = 8 + 8 + 5 * 4;
    for (max, full) in [(fixed + 10, 1), (fixed + 19, 1), (fixed + 20, 2), (fixed + 75, 7)] {
        let batches = batches(&mut table, max);
        assert_eq!(batches.len(), 100_usize.div_ceil(full), "{max}");
        assert!(batches.iter().all(|(len, _)| *len <= max));
        let all = batches.iter().flat_map(|(_, lists)| lists).flatten();
        assert_eq!(all.count(), 100);
    }
    // A path that exceeds the limit is sent alone, because the server may still accept it.
    assert_eq!(batches(&mut table, 1).len(), 100);
}

#[test]
fn batches_go_in_the_order_of_arming() {
    let mut table = Watches::new();
    let paths: Vec<String> = (0..200).map(|n| format!("/{}", n * 7919 % 200)).collect();
    for (id, path) in (0..).zip(&paths) {
        arm(&mut table, path, Data, id);
    }
    // A second watch on a path does not change its position. A path that is watched again goes to
    // the end.
    arm(&mut table, &paths[0], Data, 300);
    fire(&mut table, EventKind::DataChanged, &paths[1]);
    arm(&mut table, &paths[1], Data, 301);
    let told: Vec<String> =
        batches(&mut table, 300).into_iter().flat_map(|(_, lists)| lists).flatten().collect();
    let wanted = paths[..1].iter().chain(&paths[2..]).chain(&paths[1..2]);
    assert_eq!(told, wanted.cloned().collect::<Vec<_>>());
}
