//! A write loses its connection, and is committed only after the session has sent its next request
//! through another follower. That follower matches commits to requests by session and xid.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Applied, Client, CreateMode, op as ops};

use crate::fixtures::clients::{builder, catch_up, connect, patience};
use crate::fixtures::zones::Zones;
use crate::support::proxy::Proxy;
use crate::support::server::Options;
use crate::support::wire::{Out, op};

#[test]
#[ignore = "needs Apache's server, for the links between its members; use scripts/test"]
fn commit_of_a_lost_write_does_not_answer_the_next_write() {
    let fixture = Fixture::start();
    let lost = fixture.zk.submit(ops::Create::new("/lost/a")).expect("queued");
    fixture.wait_proposed();
    fixture.balancer.cut();
    assert_eq!(lost.wait().expect_err("cut off").applied(), Applied::Unknown);

    let next = fixture.zk.submit(ops::Create::new("/taken")).expect("queued");
    fixture.commit_after_request(b"/taken");
    assert!(next.wait().expect_err("another client has that node").is_node_exists());
}

#[test]
#[ignore = "needs Apache's server, for the links between its members; use scripts/test"]
fn commit_of_a_lost_write_does_not_answer_the_first_write_after_an_attach() {
    let fixture = Fixture::start();
    // A detach waits for a submitted write, but not for another thread's call.
    let session = thread::scope(|threads| {
        threads.spawn(|| fixture.zk.call(ops::Create::new("/lost/a")).expect_err("cut off"));
        fixture.wait_proposed();
        fixture.zk.detach().expect("open")
    });

    let attached = builder(&fixture.balancer.connect_string()).session_timeout(SESSION);
    let attached = attached.attach(session).start().expect("legal");
    let next = attached.submit(ops::Create::new("/taken")).expect("queued");
    fixture.commit_after_request(b"/taken");
    assert!(next.wait().expect_err("another client has that node").is_node_exists());
}

/// Since 3.9.4, a follower exits if it takes the commit of the create for the lock's `sync`.
#[test]
#[ignore = "needs Apache's server, for the links between its members; use scripts/test"]
fn commit_of_the_lost_create_of_a_lock_does_not_end_the_next_server() {
    let fixture = Fixture::start();
    let lock = Lock::new(&fixture.zk, "/lost").expect("legal");
    let acquired = thread::spawn(move || lock.acquire_timeout(3 * patience()));
    fixture.wait_proposed();
    fixture.balancer.cut();

    fixture.commit_after_request(&Out::new().i32(op::SYNC).string("/").0);
    let guard = acquired.join().expect("no panic").expect("the lock is free");
    guard.release().expect("the follower serves");
    assert_eq!(fixture.zk.get_children("/lost").expect("the follower serves").len(), 0);
    assert_eq!(fixture.zk.stats().disconnects, 1);
}

/// A new client of the near follower, whose next connection leads to the distant follower. No
/// proposal reaches the followers, so no write is committed.
struct Fixture {
    zk: Client,
    session_id: i64,
    witness: Client,
    balancer: Proxy,
    zones: Zones,
}

impl Fixture {
    fn start() -> Self {
        let zones = Zones::start(Options::new().config("maxSessionTimeout=600000"));
        let witness = builder(&zones.leader().connect_string()).session_timeout(SESSION);
        let witness = witness.connect().expect("serves");
        for path in ["/lost", "/taken"] {
            witness.create(path, "", CreateMode::Persistent).expect("an empty tree");
        }
        let balancer = Proxy::start(zones.near().address());
        let zk = builder(&balancer.connect_string()).session_timeout(SESSION);
        let zk = zk.connect().expect("serves");
        balancer.retarget(zones.distant().address());
        // A follower refuses a client that has seen more than it has.
        catch_up(&connect(&zones.distant().connect_string()).expect("serves")).expect("a quorum");
        zones.near_link.to_follower.hold();
        zones.distant_link.to_follower.hold();
        Self { session_id: zk.session_id(), zk, witness, balancer, zones }
    }

    /// Waits until the leader has proposed the create of a child of `/lost`.
    fn wait_proposed(&self) {
        self.zones.distant_link.to_follower.wait_held("the proposal", b"/lost/");
    }

    /// Lets the session move to the distant follower. Commits the lost create as soon as that
    /// follower has forwarded a request that contains `part`.
    fn commit_after_request(&self, part: &[u8]) {
        let link = &self.zones.distant_link;
        // The data of the leader's REVALIDATE packet: the session, and that it is valid.
        let mut accepted = self.session_id.to_be_bytes().to_vec();
        accepted.push(1);
        link.to_follower.wait_held("the reply to the handshake", &Out::new().buffer(&accepted).0);
        // The proposal comes before that reply, and its acknowledgement would commit the create.
        link.to_leader.hold();
        link.to_follower.release();
        link.to_leader.wait_held("the next request", part);

        let created = || self.witness.get_children("/lost").expect("the leader serves").len();
        assert_eq!(created(), 0, "the create is not committed yet");
        link.to_leader.release();
        self.zones.near_link.to_follower.release();
        catch_up(&self.witness).expect("a quorum");
        assert_eq!(created(), 1, "the create is committed");
    }
}

/// So long that no heartbeat takes an xid.
const SESSION: Duration = Duration::from_secs(600);
