//! Requests that hang in a partition, and what a leader decides without a quorum.

use super::Role::*;
use super::*;

const FOLLOWER: usize = 1;
const LEADER: usize = 3;

impl World {
    /// Sends a request that gets no answer, and closes the connection.
    #[track_caller]
    fn abandon(&mut self, client: &Client, op: &Op) {
        assert_eq!(self.ask(client, op), NOTHING);
        self.zk.disconnected(client.id, self.now);
    }

    fn isolate(&mut self, members: &[usize]) {
        members.iter().for_each(|member| self.zk.isolate(*member, self.now).unwrap());
    }

    fn rejoin(&mut self, members: &[usize]) {
        members.iter().for_each(|member| self.zk.rejoin(*member, self.now).unwrap());
    }

    fn has(&self, path: &str) -> bool {
        self.zk.node(path).is_some()
    }
}

#[test]
fn writes_that_hung_are_applied_in_order_after_their_connection_has_closed() {
    for (member, isolated) in [(FOLLOWER, FOLLOWER), (LEADER, LEADER), (FOLLOWER, LEADER)] {
        let mut w = World::of(3);
        let a = w.connect(member);
        w.isolate(&[isolated]);
        w.send(&a, &create("/late", 0));
        w.send(&a, &get("/late"));
        w.abandon(&a, &set("/late", "second"));
        assert!(!w.has("/late"));
        w.rejoin(&[isolated]);
        assert_eq!(w.zk.node("/late").unwrap().data.unwrap(), b"second");
    }
}

#[test]
fn a_late_write_has_the_identities_of_its_closed_connection() {
    let mut w = World::of(3);
    let a = w.connect(FOLLOWER);
    let login = op(OpCode::Auth, |w| {
        w.i32(0);
        w.string("digest");
        w.string("user:password");
    });
    w.ok(&a, &login);
    w.isolate(&[FOLLOWER]);
    let creator = Acl::new(Acl::open().permissions, "auth", "");
    w.abandon(&a, &create_as(OpCode::Create, "/late", &[creator], 0));
    w.rejoin(&[FOLLOWER]);
    assert!(w.zk.node("/late").unwrap().acl[0].id.starts_with("user:"));
}

#[test]
fn a_write_that_hung_at_a_follower_is_refused_once_its_session_has_moved() {
    let mut w = World::new(Settings { members: 3, keep_history: true, ..Settings::default() });
    let a = w.connect(FOLLOWER);
    w.isolate(&[FOLLOWER]);
    w.abandon(&a, &create("/late", 0));
    w.reconnect(2, &a);
    w.rejoin(&[FOLLOWER]);
    assert!(!w.has("/late"));
    assert_eq!(w.zk.history().last().unwrap().code, Code::SessionMoved);
}

#[test]
fn a_write_that_hung_at_a_follower_is_lost_with_the_followers_leader() {
    let ends: [fn(&mut World); 3] = [
        |w| w.pass(10_000),
        |w| w.zk.elect(LEADER, w.now).unwrap(),
        |w| w.zk.stop(FOLLOWER, w.now).and_then(|()| w.zk.start(FOLLOWER, w.now)).unwrap(),
    ];
    for end in ends {
        // The session outlasts the sync limit.
        let min_session_timeout = Some(Duration::from_secs(30));
        let mut w = World::new(Settings { members: 3, min_session_timeout, ..Settings::default() });
        let a = w.connect(FOLLOWER);
        w.isolate(&[FOLLOWER]);
        w.abandon(&a, &create("/late", 0));
        end(&mut w);
        w.rejoin(&[FOLLOWER]);
        assert_eq!(w.zk.sessions().len(), 1);
        assert!(!w.has("/late"));
    }
}

#[test]
fn a_write_that_hung_at_the_leader_is_applied_although_its_session_has_moved() {
    let mut w = World::of(3);
    let a = w.connect(LEADER);
    w.isolate(&[LEADER]);
    w.abandon(&a, &create("/late", 0));
    let moved = w.dial(FOLLOWER, &[hello(Some(&a), 0, false), get("/late").frame(1)].concat());
    assert_eq!(w.heard(moved), []);
    w.rejoin(&[LEADER]);
    assert_eq!(w.heard(moved)[1].summary(), "Ok");
}

#[test]
fn a_leader_that_is_elected_again_commits_its_proposals_in_their_epoch() {
    let mut w = World::of(3);
    w.zk.elect(1, w.now).unwrap();
    let a = w.connect(1);
    w.isolate(&[2, 3]);
    w.abandon(&a, &create("/late", 0));
    w.pass(10_000);
    assert_eq!(w.roles(), [Looking; 3]);
    w.rejoin(&[3]);
    assert_eq!(w.roles(), [Leader, Looking, Follower]);
    let stat = w.zk.node("/late").unwrap().stat;
    assert_eq!((stat.czxid >> 32, w.zk.zxid() >> 32), (2, 3));
    assert_eq!(stat.ctime_ms, 1_700_000_000_000);
}

#[test]
fn proposals_are_lost_for_good_once_another_member_has_led() {
    let mut w = World::of(3);
    let a = w.connect(LEADER);
    w.isolate(&[LEADER]);
    w.abandon(&a, &create("/late", 0));
    w.pass(10_000);
    w.rejoin(&[LEADER]);
    w.zk.elect(LEADER, w.now).unwrap();
    assert!(!w.has("/late"));
    assert_eq!(w.zk.sessions().len(), 1, "the old leader's expiry is lost too");
}

#[test]
fn a_session_that_returns_to_its_member_reads_only_after_its_late_write() {
    let mut w = World::of(3);
    let a = w.connect(LEADER);
    w.isolate(&[LEADER]);
    w.abandon(&a, &create("/late", 0));
    let a = w.reconnect(LEADER, &a);
    assert_eq!(w.ask(&a, &get("/late")), NOTHING);
    w.rejoin(&[LEADER]);
    assert_eq!(w.summaries(&a), ["Ok"]);
}

#[test]
fn a_close_that_hung_ends_its_session() {
    let mut w = World::of(3);
    let a = w.connect(FOLLOWER);
    w.ok(&a, &create("/mine", EPHEMERAL));
    w.isolate(&[FOLLOWER]);
    w.abandon(&a, &bare(OpCode::CloseSession));
    assert!(w.has("/mine"));
    w.rejoin(&[FOLLOWER]);
    assert!(!w.has("/mine"));
}

#[test]
fn handshakes_that_hung_open_and_move_sessions_after_their_connections_have_closed() {
    let mut w = World::of(3);
    let a = w.connect(2);
    w.isolate(&[FOLLOWER]);
    for old in [None, Some(&a)] {
        let id = w.dial(FOLLOWER, &hello(old, 0, false));
        w.zk.disconnected(id, w.now);
    }
    w.rejoin(&[FOLLOWER]);
    assert_eq!(w.zk.sessions().len(), 2);
    assert_eq!(w.ask(&a, &create("/a", 0)), ["closed"]);
    w.pass(8000);
    assert_eq!(w.zk.sessions(), []);
}

#[test]
fn an_isolated_leader_expires_the_sessions_of_its_followers() {
    let mut w = World::of(3);
    let far = w.connect(FOLLOWER);
    let near = w.connect(LEADER);
    w.ok(&far, &create("/far", EPHEMERAL));
    w.ok(&near, &create("/near", EPHEMERAL));
    w.isolate(&[LEADER]);
    w.pass_pinging(9, &[&far, &near]);
    assert_eq!(w.ask(&far, &sync()), NOTHING);
    assert!(w.has("/far"));
    w.rejoin(&[LEADER]);
    assert_eq!(w.summaries(&far), ["closed"]);
    assert_eq!([w.has("/far"), w.has("/near")], [false, true]);
}

#[test]
fn a_leader_neither_serves_nor_resumes_a_session_whose_expiry_waits_for_a_quorum() {
    let mut w = World::of(3);
    let far = w.connect(FOLLOWER);
    let silent = w.connect(LEADER);
    w.isolate(&[LEADER]);
    w.pass(8000);
    assert_eq!(w.reconnect(LEADER, &far).granted.timeout_ms, 0);
    assert_eq!(w.ask(&silent, &sync()), NOTHING);
    w.rejoin(&[LEADER]);
    assert_eq!(w.summaries(&silent), ["closed"]);
}

#[test]
fn a_followers_sync_waits_for_the_proposals_of_a_leader_without_a_quorum() {
    let mut w = World::of(5);
    let reader = w.connect(4);
    let writer = w.connect(5);
    w.isolate(&[1, 2, 3]);
    w.ok(&reader, &sync());
    w.abandon(&writer, &create("/late", 0));
    assert_eq!(w.ask(&reader, &sync()), NOTHING);
    w.send(&reader, &get("/late"));
    w.rejoin(&[1]);
    assert_eq!(w.summaries(&reader), ["Ok", "Ok"]);
}

#[test]
fn a_sweep_without_a_quorum_precedes_the_later_writes() {
    let sweep_interval = Some(Duration::from_secs(1));
    let mut w = World::new(Settings { members: 3, sweep_interval, ..Settings::default() });
    let a = w.connect(LEADER);
    w.ok(&a, &create_ttl("/short", 500));
    w.ok(&a, &create_ttl("/long", 2500));
    w.isolate(&[LEADER]);
    w.pass(2000);
    w.send(&a, &set("/short", "too late"));
    w.send(&a, &set("/long", "in time"));
    w.pass(2000);
    w.rejoin(&[LEADER]);
    assert_eq!(w.summaries(&a), ["NoNode", "Ok"]);
}

#[test]
fn the_requests_of_closed_connections_are_limited() {
    let mut w = World::of(3);
    let mut a = w.connect(LEADER);
    w.isolate(&[LEADER]);
    let large = set("/", &"x".repeat(1_000_000));
    for _ in 0..134 {
        w.abandon(&a, &large);
        a = w.reconnect(LEADER, &a);
    }
    w.send(&a, &large);
    assert_eq!(w.ask(&a, &large), ["closed"]);
    assert_eq!(w.log, ["too many requests wait for a quorum"]);
}
