//! A write waits in a stalled follower, and its connection is closed.

use std::time::Duration;

use zookeeper_blocking::{Applied, CreateMode, Version, op};

use crate::fixtures::clients::{builder, catch_up, connect, patience};
use crate::fixtures::zones::Zones;
use crate::support::proxy::Proxy;
use crate::support::server::Options;
use crate::support::wait::eventually;
use crate::support::wire::code;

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
