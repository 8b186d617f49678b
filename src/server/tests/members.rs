//! Lag, isolation, quorum and elections.

use super::Role::*;
use super::*;

/// Three members, of which the third leads, and a client at the first and at the second.
fn world(settings: Settings) -> (World, Client, Client) {
    let mut w = World::new(Settings { members: 3, ..settings });
    let a = w.connect(1);
    let b = w.connect(2);
    w.ok(&a, &create("/x", 0));
    w.ok(&a, &set("/x", "old"));
    (w, a, b)
}

#[test]
fn a_lagging_member_reads_old_data_and_fires_when_it_applies() {
    let (mut w, a, b) = world(Settings::default());
    w.ok(&a, &read(OpCode::GetData, "/x", true));
    w.zk.lag(1, Lag::Held, w.now).unwrap();
    w.ok(&b, &create("/y", 0));
    w.ok(&b, &set("/x", "new"));
    let stale = w.ok(&a, &get("/x"));
    assert_eq!((stale.text().as_str(), stale.reply().0.zxid), ("old", w.zk.zxid() - 2));
    w.zk.advance(1, 1, w.now).unwrap();
    w.ok(&a, &get("/y"));
    w.zk.catch_up(1, w.now).unwrap();
    assert_eq!(w.summaries(&a), ["event 3 /x"]);
    assert_eq!(w.ok(&a, &get("/x")).text(), "new");
}

#[test]
fn a_held_member_commits_writes_and_answers_each_read_at_its_place() {
    let (mut w, a, _) = world(Settings::default());
    w.zk.lag(1, Lag::Held, w.now).unwrap();
    for op in [set("/x", "1"), get("/x"), set("/x", "2"), get("/x"), delete("/none")] {
        assert_eq!(w.ask(&a, &op), NOTHING);
    }
    assert_eq!(w.zk.node("/x").unwrap().data.unwrap(), b"2");
    w.zk.catch_up(1, w.now).unwrap();
    let heard = w.heard(a.id);
    assert_eq!([heard[1].text(), heard[3].text(), heard[4].summary()], ["1", "2", "NoNode"]);
}

#[test]
fn a_sync_ends_the_lag_only_as_far_as_needed() {
    let (mut w, a, b) = world(Settings::default());
    w.zk.lag(1, Lag::UntilNeeded, w.now).unwrap();
    w.ok(&b, &set("/x", "1"));
    assert_eq!(w.ok(&a, &get("/x")).text(), "old");
    w.ok(&a, &sync());
    w.ok(&b, &set("/x", "2"));
    assert_eq!(w.ok(&a, &get("/x")).text(), "1");
}

#[test]
fn a_member_refuses_a_client_that_has_seen_more() {
    let (mut w, _, b) = world(Settings::default());
    w.zk.lag(1, Lag::Held, w.now).unwrap();
    let seen = w.ok(&b, &set("/x", "new")).reply().0.zxid;
    assert!(w.try_connect(1, &hello(Some(&b), seen, false)).is_none());
    assert!(w.try_connect(1, &hello(Some(&b), seen - 1, false)).is_some());
}

#[test]
fn an_isolated_follower_answers_pings_while_the_leader_expires_the_session() {
    let (mut w, a, b) = world(Settings::default());
    w.ok(&a, &create("/lock", EPHEMERAL));
    w.zk.isolate(1, w.now).unwrap();
    w.pass_pinging(9, &[&a, &b]);
    assert_eq!(w.ask(&b, &get("/lock")), ["NoNode"]);
    w.ok(&a, &get("/lock"));
    w.pass(1000);
    assert_eq!(w.summaries(&a), ["closed"]);
    assert_eq!(w.roles(), [Looking, Follower, Leader]);
    assert!(w.try_connect(1, &hello(None, 0, true)).is_none());
    w.zk.rejoin(1, w.now).unwrap();
    assert_eq!(w.reconnect(1, &a).granted.timeout_ms, 0);
}

#[test]
fn a_short_isolation_delays_writes_and_loses_no_session() {
    let (mut w, a, b) = world(Settings::default());
    w.zk.isolate(1, w.now).unwrap();
    w.ok(&b, &set("/x", "b"));
    w.pass(5000);
    assert_eq!(w.ask(&a, &set("/x", "a")), NOTHING);
    assert_eq!(w.ask(&a, &sync()), NOTHING);
    assert_eq!(w.zk.node("/x").unwrap().data.unwrap(), b"b");
    w.zk.rejoin(1, w.now).unwrap();
    assert_eq!(w.summaries(&a), ["Ok", "Ok"]);
    w.pass(5900);
    assert_eq!(w.ok(&a, &get("/x")).text(), "a");
}

#[test]
fn an_isolated_leader_is_replaced_after_the_sync_limit() {
    let (mut w, a, b) = world(Settings::default());
    w.zk.isolate(3, w.now).unwrap();
    assert_eq!(w.ask(&a, &set("/x", "lost")), NOTHING);
    w.pass_pinging(9, &[&b]);
    assert_eq!(w.roles(), [Follower, Follower, Leader]);
    w.pass(1000);
    assert_eq!(w.roles(), [Follower, Leader, Looking]);
    assert_eq!([w.summaries(&a), w.summaries(&b)], [["closed"], ["closed"]]);
    let a = w.reconnect(1, &a);
    assert_eq!(w.ok(&a, &get("/x")).text(), "old");
    assert_eq!(w.zk.zxid(), 2 << 32);
}

#[test]
fn a_deposed_leader_answers_a_sync_with_old_data() {
    let (mut w, a, _) = world(Settings::default());
    let c = w.connect(3);
    w.zk.isolate(3, w.now).unwrap();
    w.zk.elect(1, w.now).unwrap();
    let a = w.reconnect(1, &a);
    w.ok(&a, &set("/x", "new"));
    assert_eq!(w.roles(), [Leader, Follower, Leader]);
    w.ok(&c, &sync());
    assert_eq!(w.ok(&c, &get("/x")).text(), "old");
    assert_eq!(w.ask(&c, &set("/x", "lost")), NOTHING);
    w.zk.rejoin(3, w.now).unwrap();
    assert_eq!(w.summaries(&c), ["closed"]);
    let c = w.reconnect(3, &c);
    assert_eq!(w.ok(&c, &get("/x")).text(), "new");
}

#[test]
fn nothing_expires_without_a_quorum_and_a_new_leader_grants_a_whole_timeout() {
    let (mut w, a, _) = world(Settings::default());
    w.zk.stop(3, w.now).unwrap();
    assert_eq!(w.roles(), [Follower, Leader, Stopped]);
    w.zk.stop(1, w.now).unwrap();
    assert_eq!(w.roles(), [Stopped, Looking, Stopped]);
    assert_eq!(w.zk.deadline(), None);
    assert_eq!(w.zk.expire(a.session(), w.now), Err(ServerError::NoQuorum));
    assert_eq!(w.zk.elect(2, w.now), Err(ServerError::NoQuorum));
    assert!(w.word(2, "srvr").contains("not currently serving"));
    w.pass(100_000);
    w.zk.start(3, w.now).unwrap();
    assert_eq!(w.roles(), [Stopped, Leader, Follower], "the one with the latest data leads");
    w.pass(6000);
    assert_eq!(w.zk.sessions().len(), 2);
    w.pass(2000);
    assert_eq!(w.zk.sessions(), []);
}

#[test]
fn a_read_only_member_serves_its_old_data_under_sessions_of_its_own() {
    let (mut w, a, b) = world(Settings { read_only: true, ..Settings::default() });
    w.zk.stop(1, w.now).unwrap();
    w.ok(&b, &set("/x", "new"));
    w.zk.isolate(1, w.now).unwrap();
    w.zk.start(1, w.now).unwrap();
    assert_eq!(w.word(1, "isro"), "ro");
    assert!(w.try_connect(1, &hello(None, 0, false)).is_none());
    assert!(w.try_connect(1, &hello(Some(&a), 0, true)).is_none());
    let local = w.try_connect(1, &hello(None, 0, true)).unwrap();
    let local = w.try_connect(1, &hello(Some(&local), 0, true)).unwrap();
    assert_eq!((local.granted.read_only, w.zk.sessions().len()), (Some(true), 2));
    assert_eq!(w.ok(&local, &get("/x")).text(), "old");
    assert_eq!(w.ask(&local, &set("/x", "")), ["NotReadOnly"]);
    assert_eq!(w.ask(&local, &sync()), ["NotReadOnly"]);
    w.zk.rejoin(1, w.now).unwrap();
    assert_eq!(w.summaries(&local), ["closed"]);
    assert_eq!(w.reconnect(1, &local).granted.timeout_ms, 0);
}

#[test]
fn a_write_through_the_old_member_of_a_session_is_not_applied() {
    let (mut w, a, _) = world(Settings::default());
    let moved = w.reconnect(2, &a);
    w.ok(&a, &get("/x"));
    assert_eq!(w.ask(&a, &set("/x", "late")), ["closed"]);
    assert_eq!(w.ok(&moved, &get("/x")).text(), "old");
}

#[test]
fn a_sync_at_the_leader_closes_the_old_connection_of_a_session_that_has_moved() {
    let mut w = World::of(3);
    let a = w.connect(3);
    w.reconnect(1, &a);
    assert_eq!(w.ask(&a, &sync()), ["closed"]);
}

#[test]
fn followers_refuse_a_client_of_the_new_leader_until_the_first_write() {
    let (mut w, a, b) = world(Settings::default());
    let old = w.zk.zxid();
    w.zk.stop(3, w.now).unwrap();
    let a = w.reconnect(1, &a);
    let b = w.reconnect(2, &b);
    assert_eq!(w.ok(&a, &sync()).reply().0.zxid, old);
    let seen = w.ok(&b, &get("/x")).reply().0.zxid;
    assert_eq!(seen, 2 << 32);
    assert!(w.try_connect(1, &hello(Some(&b), seen, false)).is_none());
    w.ok(&a, &set("/x", "new"));
    assert!(w.try_connect(1, &hello(Some(&b), seen, false)).is_some());
}

#[test]
fn a_read_only_member_without_local_sessions_grants_none_after_release_3_4() {
    for (release, grants) in [(Release::V3_9, false), (Release::V3_4, true)] {
        let settings = Settings { read_only: true, local_sessions: false, ..Settings::default() };
        let (mut w, ..) = world(Settings { release, ..settings });
        w.zk.stop(2, w.now).and_then(|()| w.zk.stop(3, w.now)).unwrap();
        let id = w.dial(1, &hello(None, 0, true));
        let heard = w.heard(id);
        assert_eq!(w.zk.session_of(id).is_some(), grants);
        assert_eq!(heard[0].reply().0.err == Code::NotReadOnly.raw(), !grants);
    }
}

#[test]
fn only_its_own_member_accepts_a_local_session_until_its_first_ephemeral_node() {
    let mut w =
        World::new(Settings { members: 3, upgrading_sessions: true, ..Settings::default() });
    let a = w.connect(1);
    w.ok(&a, &create("/persistent", 0));
    assert_eq!(w.reconnect(2, &a).session(), 0);
    let back = w.reconnect(1, &a);
    assert_eq!(back.session(), a.session());
    w.ok(&back, &create("/ephemeral", EPHEMERAL));
    assert_eq!(w.reconnect(2, &a).session(), a.session());
}

#[test]
fn no_wildcard_is_published() {
    for (listeners, published) in [
        (
            ["10.0.0.1:1", "[::1]:2"],
            "server.1=10.0.0.1:2888:3888:participant;10.0.0.1:1\n\
             server.2=[::1]:2888:3888:participant;[::1]:2\n",
        ),
        (
            ["0.0.0.0:1", "[::]:2"],
            "server.1=127.0.0.1:2888:3888:participant\nserver.2=[::1]:2888:3888:participant\n",
        ),
        (
            ["0.0.0.0:1", "10.0.0.1:2"],
            "server.1=127.0.0.1:2888:3888:participant\nserver.2=10.0.0.1:2888:3888:participant\n",
        ),
    ] {
        let addresses = listeners.map(|address| address.parse().unwrap()).into();
        let mut w = World::new(Settings { members: 2, addresses, ..Settings::default() });
        let text = format!("{published}version=100000000");
        assert_eq!(w.zk.node("/zookeeper/config").unwrap().data.unwrap(), text.as_bytes());
        assert!(w.word(1, "conf").ends_with(&text));
    }
}

#[test]
fn verbs_name_what_does_not_fit() {
    let mut w = World::of(1);
    assert_eq!(w.zk.stop(0, w.now), Err(ServerError::NoMember(0)));
    assert_eq!(w.zk.expire(7, w.now), Err(ServerError::NoSession(7)));
    assert_eq!(w.zk.set_sequence("/a", 1, w.now), Err(ServerError::NoNode("/a".into())));
    assert!(matches!(w.zk.isolate(1, w.now), Err(ServerError::WrongMemberState(_))));
    w.zk.stop(1, w.now).unwrap();
    assert!(matches!(w.zk.lag(1, Lag::Held, w.now), Err(ServerError::WrongMemberState(_))));
    assert!(w.try_connect(1, &hello(None, 0, false)).is_none());
}
