//! How sessions begin, last and end.

use super::*;

#[test]
fn a_session_expires_at_the_first_tick_after_its_timeout() {
    let mut w = World::new(Settings { keep_history: true, ..Settings::default() });
    assert_eq!(w.zk.deadline(), None);
    let a = w.connect(1);
    w.ok(&a, &create("/a", EPHEMERAL));
    w.pass(2500);
    w.ok(&a, &create("/b", EPHEMERAL));
    w.pass(7499);
    assert_eq!(w.zk.sessions()[0].ephemerals, ["/a", "/b"]);
    w.pass(1);
    assert_eq!(w.summaries(&a), ["closed"]);
    assert_eq!(w.zk.children("/").unwrap(), ["zookeeper"]);
    let steps: Vec<_> = w.zk.history().iter().map(|it| (it.opcode, it.changes.len())).collect();
    assert_eq!(steps, [(-10, 1), (1, 1), (1, 1), (-11, 3)]);
    assert_eq!(w.zk.deadline(), None);
}

#[test]
fn timeouts_are_clamped() {
    for (tick, granted) in [(100, 2000), (1000, 6000), (5000, 10_000)] {
        let tick = Duration::from_millis(tick);
        let mut w = World::new(Settings { tick, ..Settings::default() });
        assert_eq!(w.connect(1).granted.timeout_ms, granted);
    }
}

#[test]
fn a_new_connection_replaces_the_old_one_and_its_watches() {
    let mut w = World::of(1);
    let a = w.connect(1);
    w.ok(&a, &read(OpCode::Exists, "/", true));
    assert_eq!(w.zk.watches()[0].session, a.session());
    assert_eq!(w.reconnect(1, &a).session(), a.session());
    assert_eq!(w.summaries(&a), ["closed"]);
    assert_eq!(w.zk.watches(), []);
    let mut thief = a.clone();
    thief.granted.password[0] ^= 1;
    assert_eq!(w.reconnect(1, &thief).session(), 0);
}

#[test]
fn a_close_is_answered_after_its_events_and_ends_the_input() {
    let mut w = World::of(1);
    let a = w.connect(1);
    w.ok(&a, &create("/a", EPHEMERAL));
    w.ok(&a, &read(OpCode::GetData, "/a", true));
    let bytes = [bare(OpCode::CloseSession).frame(1), create("/b", 0).frame(2)].concat();
    w.zk.receive(a.id, &bytes, w.now);
    assert_eq!(w.summaries(&a), ["event 2 /a", "Ok", "closed"]);
    assert_eq!(w.zk.children("/").unwrap(), ["zookeeper"]);
}

#[test]
fn a_lagging_member_lets_an_expired_session_read_but_not_write() {
    let mut w = World::of(3);
    let a = w.connect(1);
    w.ok(&a, &create("/a", EPHEMERAL));
    w.zk.lag(1, Lag::UntilNeeded, w.now).unwrap();
    w.zk.expire(a.session(), w.now).unwrap();
    w.ok(&a, &get("/a"));
    assert_eq!(w.ask(&a, &create("/b", EPHEMERAL)), ["closed"]);
    assert_eq!(w.zk.children("/").unwrap(), ["zookeeper"]);
}

#[test]
fn a_refused_request_keeps_its_turn_and_changes_nothing() {
    let mut w = World::of(1);
    let a = w.connect(1);
    w.zk.lag(1, Lag::Held, w.now).unwrap();
    w.send(&a, &create("/a", 0));
    w.zk.refuse(a.id, &delete("/a").frame(2), Code::ThrottledOp, w.now);
    w.send(&a, &get("/a"));
    w.zk.catch_up(1, w.now).unwrap();
    assert_eq!(w.summaries(&a), ["Ok", "ThrottledOp", "Ok"]);
}

#[test]
fn four_letter_words_describe_the_member() {
    let mut w = World::of(3);
    let a = w.connect(1);
    w.ok(&a, &read(OpCode::GetData, "/", true));
    let srvr = w.word(1, "srvr");
    assert!(srvr.starts_with("Zookeeper version: 3.9.5-"), "{srvr}");
    assert!(srvr.ends_with("Zxid: 0x100000001\nMode: follower\nNode count: 5\n"), "{srvr}");
    let line =
        format!(" /10.1.2.3:4567[1](queued=0,recved=2,sent=2,sid={:#x},lop=GETD", a.session());
    assert!(w.word(1, "cons").starts_with(&line));
    assert_eq!(w.word(1, "wchs"), "1 connections watching 1 paths\nTotal watches:1\n");
    assert_eq!(w.word(1, "wchp"), format!("/\n\t{:#x}\n\n", a.session()));
    assert!(w.word(3, "mntr").contains("zk_synced_followers\t2\n"));
    assert!(w.word(2, "conf").contains("\nserverId=2\n"));
    assert_eq!(w.word(2, "dirs"), "datadir_size: 0\nlogdir_size: 0\n");
    assert!(w.word(2, "hash").contains("not in the whitelist"));
    let lines = "zk_open_file_descriptor_count\t3\nzk_max_file_descriptor_count\t10001\n\
        zk_peer_state\tfollowing - broadcast\nzk_quorum_size\t3\n";
    assert!(w.word(1, "mntr").ends_with(lines));
}
