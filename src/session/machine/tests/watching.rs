//! Watches: set by a reply, restored after a reconnect, and removed with their handles.

use super::SessionState::*;
use super::*;
use crate::proto::event::SetWatches;
use crate::proto::request::AddWatchRequest;
use crate::proto::watcher_type::WatcherType;

/// Returns a machine that serves and has set watch `id`.
fn watching(op: OpCode, kind: WatchKind, id: u64) -> Bench {
    let mut bench = Bench::serving();
    bench.arm(op, kind, "/a", id);
    let body = 0i32.to_be_bytes();
    bench.reply(1, 1, 0, &body).unwrap();
    bench.wrote();
    bench.said();
    bench
}

#[test]
fn watch_is_set_by_the_reply_that_says_so() {
    use OpCode::{AddWatch, Exists, GetChildren, GetData};
    use WatchKind::{Child, Data, Recursive};
    let rows = [
        // The opcode, the kind, the error in the header, the error in the body, and whether the
        // watch is set.
        (GetData, Data, 0, 0, true),
        (GetData, Data, -101, 0, false),
        (GetData, Data, -102, 0, false),
        (GetChildren, Child, 0, 0, true),
        (GetChildren, Child, -101, 0, false),
        (Exists, Data, 0, 0, true),
        (Exists, Data, -101, 0, true),
        (Exists, Data, -102, 0, false),
        (Exists, Data, -9_999, 0, false),
        (AddWatch, Recursive, 0, 0, true),
        (AddWatch, Recursive, -6, 0, false),
        // addWatch has its errors in the body, after a header without an error.
        (AddWatch, Recursive, 0, -101, false),
    ];
    for (op, kind, err, inner, set) in rows {
        let row = format!("{op:?} {err} {inner}");
        let mut bench = Bench::serving();
        bench.arm(op, kind, "/a", 5);
        assert_eq!(bench.machine.watch_count(), 0, "{row}: before the reply");
        bench.reply(1, 1, err, &i32::to_be_bytes(inner)).unwrap();
        let said = bench.said();
        assert_eq!(bench.machine.watch_count(), usize::from(set), "{row}");
        assert_eq!(!said.contains(&Said::Forgot(5)), set, "{row}: {said:?}");
        assert!(matches!(said.last(), Some(Said::Answered(5, _))), "{row}");
    }
}

#[test]
fn watch_of_a_lost_request_is_forgotten() {
    let mut bench = Bench::serving();
    bench.arm(OpCode::Exists, WatchKind::Data, "/a", 5);
    bench.lose();
    assert_eq!(
        bench.said(),
        [
            Said::Published(Disconnected),
            Said::Forgot(5),
            Said::Failed(5, Failure::ConnectionLoss { sent: true }),
            Said::Announced(Disconnected),
        ]
    );
    bench.serve();
    assert_eq!(bench.machine.watch_count(), 0);
}

#[test]
fn addwatch_whose_answer_cannot_be_read_sets_nothing() {
    let mut bench = Bench::serving();
    bench.arm(OpCode::AddWatch, WatchKind::Persistent, "/a", 5);
    bench.reply(1, 1, 0, &[0, 0]).unwrap();
    assert_eq!(bench.said(), [Said::Forgot(5), Said::Answered(5, -5)]);
}

#[test]
fn one_shot_watch_gets_one_event_and_persistent_watch_all_until_it_ends() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    bench.event(3, "/a", -1).unwrap();
    bench.event(3, "/a", -1).unwrap();
    assert_eq!(bench.said(), [Said::Heard(5, EventKind::DataChanged, true)]);

    let mut bench = watching(OpCode::AddWatch, WatchKind::Recursive, 6);
    bench.event(1, "/a/b/c", -1).unwrap();
    bench.event(2, "/a", -1).unwrap();
    bench.event(1, "/ab", -1).unwrap();
    bench.machine.terminate(Closed, &mut bench.fx);
    assert_eq!(
        bench.said(),
        [
            Said::Heard(6, EventKind::Created, false),
            Said::Heard(6, EventKind::Deleted, false),
            Said::Published(Closed),
            Said::Announced(Closed),
            Said::Heard(6, EventKind::Ended, true),
        ]
    );
}

#[test]
fn event_that_nobody_knows_is_no_error() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    bench.event(3, "/unknown", -1).unwrap();
    bench.event(99, "/a", -1).unwrap();
    bench.event(-1, "", -1).unwrap();
    assert_eq!(bench.said(), []);
    assert_eq!(bench.machine.watch_count(), 1, "still waits for its own");
}

#[test]
fn zxid_of_an_event_is_an_option() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    for (raw, zxid) in [(-1, None), (0, None), (0x1_0000_0007, Some(0x1_0000_0007))] {
        bench.event(3, "/a", raw).unwrap();
        match bench.fx.pop() {
            Some(Effect::Fire { event, .. }) => assert_eq!(event.zxid, zxid),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn torn_event_drops_the_connection() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    for body in [&[][..], &[0; 7], &[0, 0, 0, 3, 0, 0, 0, 3, 0, 0, 0, 9, b'/']] {
        assert!(matches!(bench.reply(XID_NOTIFICATION, -1, 0, body), Err(Disconnect::Protocol(_))));
    }
}

#[test]
fn watches_survive_a_connection_and_persistent_ones_get_a_resync() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    bench.arm(OpCode::GetChildren, WatchKind::Child, "/b", 6);
    bench.reply(2, 2, 0, &[]).unwrap();
    bench.wrote();
    bench.lose();
    bench.said();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    let wrote = bench.wrote();
    assert_eq!(wrote[1].op, OpCode::SetWatches2.raw());
    assert_eq!(wrote[1].xid, 1, "an ordinary xid");
    assert_eq!(
        bench.said(),
        [
            Said::Published(Connected),
            Said::Announced(Connected),
            Said::Heard(5, EventKind::Resync, false),
        ]
    );
}

#[test]
fn after_a_reconnect_a_persistent_watch_reports_the_next_child_too() {
    for zxid in [-1, 9] {
        let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
        bench.arm(OpCode::AddWatch, WatchKind::Recursive, "/a", 6);
        bench.reply(2, 1, 0, &[0; 4]).unwrap();
        bench.arm(OpCode::Exists, WatchKind::Data, "/a/b", 7);
        bench.reply(3, 1, -101, &[]).unwrap();
        bench.lose();
        bench.connect();
        bench.grant(7, 6_000, false).unwrap();
        bench.said();
        // The events that one-shot watches missed are replayed individually and without their zxid.
        bench.event(1, "/a/b", -1).unwrap();
        let said = bench.said();
        assert!(said.contains(&Said::Heard(7, EventKind::Created, true)), "{said:?}");
        bench.event(4, "/a", zxid).unwrap();
        assert_eq!(bench.said(), [Said::Heard(5, EventKind::ChildrenChanged, false)], "{zxid}");
    }
}

#[test]
fn deletion_that_is_replayed_for_two_one_shot_watches_is_reported_once() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 6);
    bench.reply(2, 1, 0, &[]).unwrap();
    bench.arm(OpCode::GetChildren, WatchKind::Child, "/a", 7);
    bench.reply(3, 1, 0, &[]).unwrap();
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    bench.said();
    let created = 1;
    let deleted = 2;
    let heard = |said: Vec<Said>| said.contains(&Said::Heard(5, EventKind::Deleted, false));
    bench.event(deleted, "/a", -1).unwrap();
    assert!(heard(bench.said()));
    bench.event(deleted, "/a", -1).unwrap();
    assert_eq!(bench.said(), []);
    bench.event(created, "/a", -1).unwrap();
    bench.event(deleted, "/a", -1).unwrap();
    assert!(heard(bench.said()), "of the next node there");
    bench.reply(1, 1, 0, &[]).unwrap();
    bench.event(deleted, "/a", -1).unwrap();
    assert!(heard(bench.said()), "nothing is replayed any more");
}

#[test]
fn one_shot_watches_alone_are_set_as_old_servers_know_it() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(
        bench.wrote_ops(),
        [GREETING, OpCode::SetWatches.raw()],
        "SetWatches2 is unknown before 3.6"
    );
}

#[test]
fn refused_watches_drop_the_connection() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert!(matches!(bench.reply(1, 1, -5, &[]), Err(Disconnect::Protocol(_))));
}

#[test]
fn expiry_ends_every_watch_once_and_sets_none_again() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    bench.lose();
    bench.said();
    bench.connect();
    assert!(bench.refuse_session().is_err());
    assert_eq!(
        bench.said(),
        [
            Said::Published(Expired),
            Said::Announced(Expired),
            Said::Heard(5, EventKind::Ended, true),
        ]
    );
    bench.machine.renew(&mut bench.fx);
    bench.connect();
    bench.catch_up(8, 1);
    assert_eq!(bench.wrote_ops(), [GREETING, OpCode::Sync.raw(), OpCode::Ping.raw()]);
    assert!(!bench.said().iter().any(|said| matches!(said, Said::Heard(..))));
}

#[test]
fn hundred_thousand_watches_come_back_in_batches_of_128_kib() {
    let mut bench = Bench::serving();
    // Multi-byte characters, because the limit is in bytes. Each path has 120 bytes, and every
    // fifth also has a persistent watch.
    let path = |n: u64| format!("/{}/{n:09}", "ü".repeat(54));
    for n in 0..100_000 {
        let kind = match n % 5 {
            0 => WatchKind::Persistent,
            1 => WatchKind::Child,
            _ => WatchKind::Data,
        };
        let op = if kind.is_one_shot() { OpCode::GetData } else { OpCode::AddWatch };
        bench.arm(op, kind, &path(n), n);
        let xid = i32::try_from(n).unwrap() + 1;
        bench.reply(xid, 1, 0, &[0; 4]).unwrap();
        if n % 1_000 == 0 {
            bench.wrote();
        }
    }
    assert_eq!(bench.machine.watch_count(), 100_000);
    bench.wrote();
    bench.lose();
    bench.said();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    let mut seen: Vec<String> = Vec::new();
    let wrote = bench.wrote();
    let batches = &wrote[1..];
    for batch in batches {
        assert!([101, 105].contains(&batch.op), "{}", batch.op);
        // Counted like the server's jute.maxbuffer: with the header, without the length field.
        let len = 8 + batch.body.len();
        assert!(len <= 128 * 1024, "{len}");
        let mut reader = Reader::new(&batch.body);
        assert_eq!(reader.i64().unwrap(), 1);
        while reader.remaining() > 0 {
            for _ in 0..reader.i32().unwrap() {
                seen.push(reader.string().unwrap());
            }
        }
    }
    let bytes: usize = seen.iter().map(|path| path.len() + 4).sum();
    assert!(batches.len() <= bytes / (127 * 1024) + 1, "{}", batches.len());
    seen.sort_unstable();
    seen.dedup();
    assert_eq!(seen.len(), 100_000, "each once, none lost");
    for batch in batches {
        bench.reply(batch.xid, 1, 0, &[]).unwrap();
    }
}

#[test]
fn watches_come_back_in_requests_that_the_servers_accept() {
    let mut bench = Bench::with(Options { max_request: 8_000, ..options() });
    bench.serve();
    for id in 1..=200 {
        let path = format!("/{id:0>100}");
        bench.arm(OpCode::GetData, WatchKind::Data, &path, id);
        bench.reply(id as i32, 1, 0, &[]).unwrap();
    }
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    let wrote = bench.wrote();
    assert!(wrote.len() > 3 && wrote.iter().all(|frame| 8 + frame.body.len() <= 8_000));
}

#[test]
fn path_larger_than_a_batch_goes_alone() {
    let mut bench = Bench::serving();
    for (id, path) in [(1, "/".to_owned() + &"x".repeat(200_000)), (2, "/b".to_owned())] {
        bench.arm(OpCode::GetData, WatchKind::Data, &path, id);
        bench.reply(id as i32, 1, 0, &[]).unwrap();
    }
    bench.wrote();
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.wrote_ops().len(), 3);
}

#[test]
fn dropped_handle_takes_its_watch_off_the_server() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    bench.machine.unwatch("/a", WatchId(5), bench.now, &mut bench.fx);
    assert_eq!(bench.said(), [Said::Forgot(5)]);
    let wrote = bench.wrote();
    assert_eq!(wrote[0].op, OpCode::RemoveWatches.raw());
    assert!(wrote[0].body.starts_with(b"\0\0\0\x02/a"), "{wrote:?}");
    // The reply is ignored, whatever it is.
    bench.reply(wrote[0].xid, 1, -121, &[]).unwrap();
    assert_eq!(bench.said(), []);
    // Doing it twice has the same effect as once.
    bench.machine.unwatch("/a", WatchId(5), bench.now, &mut bench.fx);
    assert_eq!((bench.said(), bench.wrote()), (vec![], vec![]));
}

#[test]
fn server_that_cannot_take_watches_back_is_asked_once_a_session() {
    let drop_one = |bench: &mut Bench, id: u64| {
        bench.arm(OpCode::GetData, WatchKind::Data, "/a", id);
        let xid = bench.wrote()[0].xid;
        bench.reply(xid, 1, 0, &[]).unwrap();
        bench.machine.unwatch("/a", WatchId(id), bench.now, &mut bench.fx);
        bench.wrote()
    };
    let mut bench = Bench::serving();
    let asked = drop_one(&mut bench, 5);
    bench.reply(asked[0].xid, 1, -6, &[]).unwrap();
    assert_eq!(drop_one(&mut bench, 6), []);
    // Nor does the next connection remove it. Its events are ignored.
    bench.lose();
    bench.serve();
    bench.said();
    assert_eq!(drop_one(&mut bench, 7), []);
    bench.said();
    bench.event(3, "/a", -1).unwrap();
    assert_eq!((bench.said(), bench.machine.watch_count()), (vec![], 0));
    // The next session may be on newer servers.
    bench.lose();
    bench.connect();
    bench.refuse_session().unwrap_err();
    bench.machine.renew(&mut bench.fx);
    bench.connect();
    bench.wrote();
    bench.catch_up(8, 1);
    assert_eq!(drop_one(&mut bench, 8).len(), 1);
}

#[test]
fn watch_dropped_while_disconnected_is_not_set_again() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    bench.lose();
    bench.machine.unwatch("/a", WatchId(5), bench.now, &mut bench.fx);
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.wrote_ops(), [GREETING]);
}

#[test]
fn one_shot_read_under_a_persistent_watch_does_not_replace_it() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 6);
    let wrote = bench.wrote();
    assert_eq!(wrote[0].body.last(), Some(&0), "not armed on the server");
    bench.reply(wrote[0].xid, 1, 0, &[]).unwrap();
    bench.said();
    bench.event(3, "/a", -1).unwrap();
    let mut heard = bench.said();
    heard.sort_by_key(|said| format!("{said:?}"));
    assert_eq!(
        heard,
        [
            Said::Heard(5, EventKind::DataChanged, false),
            Said::Heard(6, EventKind::DataChanged, true),
        ]
    );
}

#[test]
fn both_persistent_kinds_on_a_path_are_added_by_one_request() {
    // With two, the server would report nothing to the recursive one in between.
    let mut bench = watching(OpCode::AddWatch, WatchKind::Recursive, 5);
    bench.arm(OpCode::AddWatch, WatchKind::Persistent, "/a", 6);
    let wrote = bench.wrote();
    assert_eq!((wrote.len(), wrote[0].op), (1, OpCode::SetWatches2.raw()));
    let mut both = SetWatches::new();
    (3..5).for_each(|list| both.push(list, "/a"));
    let mut body = Vec::new();
    both.encode(&mut body, 0);
    assert_eq!(wrote[0].body, body);
    bench.reply(2, 1, 0, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Answered(6, 0)]);
    assert_eq!(bench.machine.watch_count(), 2);
}

#[test]
fn refused_recursive_watch_costs_the_connection_only_if_a_persistent_one_was_added_with_it() {
    const THROTTLED: i32 = -127;
    for (other, is_lost) in [(WatchKind::Recursive, false), (WatchKind::Persistent, true)] {
        let mut bench = Bench::serving();
        bench.arm(OpCode::AddWatch, WatchKind::Recursive, "/a", 5);
        bench.arm(OpCode::AddWatch, other, "/a", 6);
        bench.wrote();
        assert_eq!(bench.reply(1, 1, THROTTLED, &[]).is_err(), is_lost, "{other:?}");
    }
}

#[test]
fn persistent_watch_that_was_not_sent_is_requested_anew() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Recursive, 5);
    bench.arm(OpCode::AddWatch, WatchKind::Persistent, "/a", 6);
    bench.machine.disconnected(&mut bench.fx);
    let mut alone = Vec::new();
    frame::request(&mut alone, OpCode::AddWatch, |out| {
        AddWatchRequest { path: "/a", mode: 0 }.encode(&mut Writer::new(out));
    });
    assert!(bench.said().contains(&Said::Unsent(6, alone)));
}

#[test]
fn removing_one_kind_under_a_persistent_watch_only_checks() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    let change = |watcher_type| Some(Change::Remove { path: "/a".into(), watcher_type });
    bench.request(OpCode::RemoveWatches, 6, change(WatcherType::Data));
    bench.request(OpCode::RemoveWatches, 7, change(WatcherType::Any));
    assert_eq!(bench.wrote_ops(), [OpCode::CheckWatches.raw(), OpCode::RemoveWatches.raw()]);
    bench.reply(2, 1, 0, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Answered(6, 0)], "5 is not of that type");
    bench.reply(3, 1, 0, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Heard(5, EventKind::Ended, true), Said::Answered(7, 0)]);
}

#[test]
fn watches_removed_locally_get_their_last_event_each_by_its_type() {
    // ZooKeeper's WatcherType: children, data, any.
    for (watcher_type, ended) in
        [(WatcherType::Children, false), (WatcherType::Data, true), (WatcherType::Any, true)]
    {
        let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
        let count = bench.machine.end_watches("/a", watcher_type, &mut bench.fx);
        assert_eq!(count, usize::from(ended), "{watcher_type:?}");
        let heard = if ended { vec![Said::Heard(5, EventKind::Ended, true)] } else { Vec::new() };
        assert_eq!(bench.said(), heard, "{watcher_type:?}");
        assert_eq!(bench.machine.watch_count(), usize::from(!ended));
    }
}

#[test]
fn server_that_knows_no_persistent_watches_ends_them_and_keeps_the_others() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    bench.arm(OpCode::AddWatch, WatchKind::Recursive, "/b", 6);
    bench.reply(2, 1, 0, &[0; 4]).unwrap();
    bench.arm(OpCode::GetData, WatchKind::Data, "/c", 7);
    bench.reply(3, 1, 0, &[]).unwrap();
    bench.lose();
    bench.serve();
    bench.said();
    // Unimplemented: a server before 3.6.
    assert!(matches!(bench.reply(1, 1, -6, &[]), Err(Disconnect::Protocol(_))));
    let said = bench.said();
    assert_eq!(said.len(), 2, "{said:?}");
    for id in [5, 6] {
        assert!(said.contains(&Said::Heard(id, EventKind::Ended, true)), "{said:?}");
    }
    bench.lose();
    bench.connect();
    bench.grant(7, 6_000, false).unwrap();
    assert_eq!(bench.wrote_ops(), [GREETING, OpCode::SetWatches.raw()], "/c alone");
}

#[test]
fn other_refusals_of_watches_end_none() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    bench.lose();
    bench.serve();
    bench.said();
    assert!(bench.reply(1, 1, Code::ThrottledOp.raw(), &[]).is_err());
    assert_eq!((bench.said(), bench.machine.watch_count()), (vec![], 1));
}

#[test]
fn refused_removal_leaves_the_watch() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    let change = Change::Remove { path: "/a".into(), watcher_type: WatcherType::Any };
    bench.request(OpCode::RemoveWatches, 6, Some(change));
    bench.reply(2, 1, -102, &[]).unwrap();
    assert_eq!(bench.said(), [Said::Answered(6, -102)]);
    assert_eq!(bench.machine.watch_count(), 1);
    bench.wrote();
    // The server has it too. Before 3.9, a one-shot watch would replace it there, and its events
    // would be lost.
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 7);
    assert_eq!(bench.wrote()[0].body.last(), Some(&0), "not armed on the server");
}

#[test]
fn watch_that_its_server_does_not_know_any_more_does_not_stop_later_removals() {
    let mut bench = watching(OpCode::GetData, WatchKind::Data, 5);
    bench.machine.unwatch("/a", WatchId(5), bench.now, &mut bench.fx);
    bench.reply(2, 1, -121, &[]).unwrap();
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 6);
    bench.reply(3, 1, 0, &[]).unwrap();
    bench.wrote();
    bench.machine.unwatch("/a", WatchId(6), bench.now, &mut bench.fx);
    assert_eq!(bench.wrote_ops(), [OpCode::RemoveWatches.raw()]);
}

/// A watch on children was dropped while a read that sets one on data was in flight. The server
/// keeps the first one until it is removed.
fn abandoned() -> Bench {
    let mut bench = watching(OpCode::GetChildren, WatchKind::Child, 5);
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 6);
    bench.machine.unwatch("/a", WatchId(5), bench.now, &mut bench.fx);
    assert_eq!(bench.wrote_ops(), [OpCode::GetData.raw()], "not while a watch is being set");
    bench
}

#[test]
fn abandoned_watch_is_taken_off_once_nobody_watches_the_path() {
    let removed = [OpCode::RemoveWatches.raw()];
    let mut bench = abandoned();
    bench.reply(2, 1, -101, &[]).unwrap();
    assert_eq!(bench.wrote_ops(), removed, "the read failed");

    let mut bench = abandoned();
    bench.reply(2, 1, 0, &[]).unwrap();
    bench.event(3, "/a", 9).unwrap();
    assert_eq!(bench.wrote_ops(), removed, "the other watch fired");

    let mut bench = abandoned();
    bench.reply(2, 1, 0, &[]).unwrap();
    let change = Change::Remove { path: "/a".into(), watcher_type: WatcherType::Data };
    bench.request(OpCode::RemoveWatches, 7, Some(change));
    bench.wrote();
    bench.reply(3, 1, 0, &[]).unwrap();
    assert_eq!(bench.wrote_ops(), removed, "the other watch was removed");
}

#[test]
fn watch_of_an_answer_that_is_too_large_is_taken_off() {
    let mut bench = Bench::serving();
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 5);
    bench.wrote();
    bench.oversize(1).unwrap();
    assert_eq!(bench.wrote_ops(), [OpCode::RemoveWatches.raw()]);
    assert_eq!(bench.machine.watch_count(), 0);
    assert!(bench.said().contains(&Said::Forgot(5)));
}

#[test]
fn lost_requests_do_not_keep_a_path_from_being_cleared() {
    for (op, kind) in
        [(OpCode::GetData, WatchKind::Data), (OpCode::AddWatch, WatchKind::Persistent)]
    {
        // With a recursive watch on the path, a persistent one takes two requests.
        let mut bench = watching(OpCode::AddWatch, WatchKind::Recursive, 4);
        bench.arm(op, kind, "/a", 5);
        bench.lose();
        bench.serve();
        bench.machine.unwatch("/a", WatchId(4), bench.now, &mut bench.fx);
        assert_eq!(bench.wrote_ops(), [OpCode::RemoveWatches.raw()], "{kind:?}");
    }
}

#[test]
fn deletion_that_is_replayed_for_two_requests_is_reported_once() {
    let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
    bench.arm(OpCode::GetData, WatchKind::Data, "/a", 6);
    bench.reply(2, 1, 0, &[]).unwrap();
    bench.arm(OpCode::GetChildren, WatchKind::Child, "/a", 7);
    bench.reply(3, 1, 0, &[]).unwrap();
    bench.lose();
    // Each watch is restored by a request of its own.
    bench.machine.options.max_request = 1;
    bench.serve();
    let deleted = 2;
    bench.event(deleted, "/a", -1).unwrap();
    assert!(bench.said().contains(&Said::Heard(5, EventKind::Deleted, false)));
    bench.reply(1, 1, 0, &[]).unwrap();
    bench.event(deleted, "/a", -1).unwrap();
    assert_eq!(bench.said(), []);
}

#[test]
fn second_deletion_is_no_replay_if_the_node_has_one_kind_of_one_shot_watch() {
    for (op, kind) in [(OpCode::GetData, WatchKind::Data), (OpCode::GetChildren, WatchKind::Child)]
    {
        let mut bench = watching(OpCode::AddWatch, WatchKind::Persistent, 5);
        bench.arm(op, kind, "/a", 6);
        bench.reply(2, 1, 0, &[]).unwrap();
        bench.lose();
        bench.serve();
        let deleted = 2;
        for _ in 0..2 {
            bench.event(deleted, "/a", -1).unwrap();
            assert!(bench.said().contains(&Said::Heard(5, EventKind::Deleted, false)), "{kind:?}");
        }
    }
}
