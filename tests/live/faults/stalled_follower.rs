//! A write waits in a stalled follower, and its connection is closed.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Lock, Modeled, value::Codec};
use zookeeper_blocking::{Applied, CreateMode, Version, op};

use crate::fixtures::clients::{builder, catch_up, connect, patience};
use crate::fixtures::zones::Zones;
use crate::support::proxy::Proxy;
use crate::support::server::Options;
use crate::support::wait::eventually;
use crate::support::wire::{Out, code};

#[test]
#[ignore = "needs Apache's server, for the links between its members; use scripts/test"]
fn write_in_a_stalled_follower_does_not_overwrite_a_later_write() {
    let zones = Zones::start(Options::new().config("maxSessionTimeout=60000"));
    let stalled = Proxy::start(zones.distant().address());
    let healthy = Proxy::start(zones.near().address());
    let hosts = format!("{},{}", stalled.connect_string(), healthy.connect_string());
    healthy.refuse();
    let zk = builder(&hosts).session_timeout(Duration::from_secs(60)).connect().expect("serves");
    healthy.accept();
    zk.create("/value", "", CreateMode::Persistent).expect("an empty tree");
    // A follower refuses a client that has seen more than it has.
    catch_up(&connect(&zones.near().connect_string()).expect("serves")).expect("a quorum");

    let to_leader = &zones.distant_link.to_leader;
    to_leader.hold();
    let lost = zk.submit(op::SetData::new("/value", "old")).expect("queued");
    to_leader.wait_held("the write", b"/value");
    stalled.reset_counts();
    stalled.cut();
    assert_eq!(lost.wait().expect_err("cut off").applied(), Applied::Unknown);
    zk.set_data("/value", "new", Version::Any).expect("the other follower serves");
    to_leader.release();

    // The new session of this client reaches the leader behind the lost write.
    let witness = connect(&zones.distant().connect_string()).expect("serves");
    assert_eq!(witness.get_data("/value").expect("exists").0, b"new");
    assert_eq!(stalled.counts().to_server.handshakes, 0, "it would move the session back");
    eventually("the leader has refused the lost write", patience(), || {
        let mut log = zones.leader().transactions().into_iter();
        log.any(|txn| txn.session == zk.session_id() && txn.err == Some(code::SESSION_MOVED))
    });
}

/// A load balancer sends the client back to the stalled follower, whose handshake gives it the
/// session again. The leader then accepts the lost write, unless it has examined that write just
/// before the handshake. So the rounds go on until one has had the late write.
#[test]
#[ignore = "needs Apache's server, for the links between its members; use scripts/test"]
fn late_fenced_write_does_not_undo_the_next_one() {
    let zones = Zones::start(Options::new().config("maxSessionTimeout=600000"));
    assert!((0..20).any(|round| has_late_fenced_write(&zones, round)), "no write came late");
}

fn has_late_fenced_write(zones: &Zones, round: u32) -> bool {
    let [stalled, healthy, stalled_again] =
        [zones.distant(), zones.near(), zones.distant()].map(|it| Proxy::start(it.address()));
    let hosts = [&stalled, &healthy, &stalled_again].map(Proxy::connect_string).join(",");
    healthy.refuse();
    stalled_again.refuse();
    let zk = builder(&hosts).session_timeout(LONG_SESSION).connect().expect("serves");
    let session = zk.session_id();
    let guard = Lock::new(&zk, &format!("/lock-{round}")).expect("legal").acquire().expect("free");
    let value = Modeled::new(&zk, "/value", Codec::text()).expect("legal");
    value.put(&"first".to_owned()).expect("a quorum");
    catch_up(&connect(&zones.near().connect_string()).expect("serves")).expect("a quorum");

    // The leader handles a handshake immediately, while the lost write queues behind these writes.
    let busy = builder(&zones.distant().connect_string()).session_timeout(LONG_SESSION);
    let busy = busy.connect().expect("serves");
    let to_leader = &zones.distant_link.to_leader;
    to_leader.hold();
    for n in 0..=300 {
        drop(busy.submit(op::Create::new(format!("/busy-{round}-{n}"))).expect("queued"));
    }
    to_leader.wait_held("the other writes", format!("/busy-{round}-300").as_bytes());
    thread::scope(|threads| {
        let lost = threads.spawn(|| value.put_fenced(&"old".to_owned(), &guard));
        to_leader.wait_held("the write", b"/value");
        healthy.accept();
        stalled.refuse();
        stalled.cut();
        let error = lost.join().expect("no panic").expect_err("cut off");
        assert_eq!(error.applied(), Applied::Unknown);
    });
    value.put_fenced(&"new".to_owned(), &guard).expect("the other follower serves");

    // The stalled follower still gets commits, so it accepts the client.
    stalled_again.accept();
    healthy.refuse();
    healthy.cut();
    // The start of a REVALIDATE packet: its type, no zxid, and the length and start of its data.
    let handshake = Out::new().i32(6).i64(-1).i32(12).i64(session);
    to_leader.wait_held("the handshake", &handshake.0);
    to_leader.release();

    // The new session of this client reaches the leader behind the lost write.
    let witness = connect(&zones.distant().connect_string()).expect("serves");
    assert_eq!(witness.get_data("/value").expect("exists").0, b"new");
    let log = || zones.leader().transactions().into_iter();
    eventually("the log has the witness", patience(), || {
        log().any(|txn| txn.session == witness.session_id())
    });
    log().any(|txn| txn.session == session && txn.err == Some(code::BAD_VERSION))
}

/// So long that no heartbeat waits in the stalled follower, and delays the reads behind it.
const LONG_SESSION: Duration = Duration::from_secs(600);
