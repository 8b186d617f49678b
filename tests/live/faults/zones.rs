//! A follower that is cut off from its leader, and still answers reads and pings.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Election, Lock, LockingQueue};
use zookeeper_blocking::{CreateMode, Error, Loss, Version};

use crate::fixtures::clients::{builder, connect, patience};
use crate::fixtures::faults::SESSION;
use crate::fixtures::zones::Zones;
use crate::support::proxy::Proxy;
use crate::support::server::Options;

#[test]
#[ignore = "takes long; use scripts/test"]
fn holder_in_a_zone_that_is_cut_off_reports_its_loss_before_another_holds() {
    let zones = Zones::start(Options::new());
    let inside = || builder(&zones.distant().connect_string()).session_timeout(SESSION);
    let [idle, busy, consumer] = [(); 3].map(|()| inside().connect().expect("serves"));
    let pinging = inside().sync_heartbeats(false).connect().expect("serves");
    let outside = connect(&zones.near().connect_string()).expect("serves");
    let lock = |zk, path| Lock::new(zk, path).expect("legal").acquire().expect("comes");
    let campaign = |zk| Election::new(zk, "/leader").expect("legal").campaign().expect("comes");
    let queue = |zk| LockingQueue::new(zk, "/queue").expect("legal");
    queue(&consumer).put("item").expect("room");
    let (guard, leadership) = (lock(&idle, "/lock"), campaign(&busy));
    let (item, late) = (queue(&consumer).get().expect("one item"), lock(&pinging, "/late"));

    zones.cut(true);
    thread::scope(|scope| {
        // The follower answers these reads by itself.
        scope.spawn(|| {
            while leadership.is_held()
                && busy.with_timeout(Duration::from_secs(1)).exists("/").is_ok()
            {
                thread::sleep(Duration::from_millis(20));
            }
        });
        scope.spawn(|| {
            let _next = campaign(&outside);
            assert!(!leadership.is_held());
        });
        scope.spawn(|| {
            let _next = queue(&outside).get().expect("comes back");
            assert!(!item.is_held());
        });
        let _next = lock(&outside, "/lock");
        assert_eq!(guard.lost(), Some(Loss::Silence));
    });
    let _next = lock(&outside, "/late");
    assert!(late.is_held(), "with pings there are two holders, so the cut is of the right kind");
}

#[test]
#[ignore = "needs Apache's server, for its local sessions; use scripts/test"]
fn renewed_local_session_reads_what_the_client_has_written() {
    let local = Options::new().config("localSessionsEnabled=true");
    let zones = Zones::start(local.config("localSessionsUpgradingEnabled=true"));
    let first = Proxy::start(zones.near().address());
    // The leader reports the expiry, and the new session begins on the next host.
    let hosts =
        [first.connect_string(), zones.leader().connect_string(), zones.distant().connect_string()];
    let zk = builder(&hosts.join(","))
        .shuffle(false)
        .call_timeout(patience())
        .connect()
        .expect("serves");
    zk.create("/config", "old", CreateMode::Persistent).expect("an empty tree");
    connect(&hosts[2]).expect("serves").sync("/").expect("a quorum");

    zones.cut(true);
    zk.set_data("/config", "new", Version::Any).expect("a quorum");
    let session = zk.session_id();
    first.refuse();
    first.cut();
    let (data, _) = loop {
        match zk.get_data("/config") {
            Ok(read) => break read,
            Err(Error::ConnectionLoss { .. } | Error::SessionExpired { .. }) => {}
            Err(error) => panic!("{error}"),
        }
    };
    assert_ne!(zk.session_id(), session, "a local session ends with its connection");
    assert_eq!(data, b"new");
}
