//! `Client::stats` and `Client::health`.

use std::sync::mpsc::channel;

use zookeeper_blocking::{
    Client, Code, CreateMode, Error, RetryPolicy, SessionState, Stats, Version, op,
};

use crate::fixtures::clients::{client, doomed, expire, patience, through};
#[cfg(unix)]
use crate::support::fork::check_in_child;
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::server::fresh_chroot;
use crate::support::wait::eventually;
use crate::support::wire;

/// Returns the counts of `ok`, `refused`, `failed`, `unknown` and `unsent`.
fn outcomes(zk: &Client, op: &str) -> [u64; 5] {
    let of_op = &zk.stats().operations[op];
    assert_eq!(of_op.latency.count(), of_op.ok + of_op.refused + of_op.failed);
    [of_op.ok, of_op.refused, of_op.failed, of_op.unknown, of_op.unsent]
}

#[test]
fn each_request_counts_under_its_operation_and_outcome() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let zk = through(&proxy, &chroot).max_reply(1_000).connect().unwrap();
    zk.create("/a", "", CreateMode::Persistent).unwrap();
    zk.create("/large", [0; 2_000], CreateMode::Ephemeral).unwrap();
    zk.create("/a", "", CreateMode::Persistent).unwrap_err();
    assert_eq!(outcomes(&zk, "create"), [2, 1, 0, 0, 0]);

    assert_eq!(zk.exists("/none").unwrap(), None);
    assert_eq!(outcomes(&zk, "exists"), [1, 0, 0, 0, 0]);

    zk.transaction().check("/a", 0).commit().unwrap();
    zk.transaction().check("/a", 7).commit().unwrap_err();
    assert_eq!(outcomes(&zk, "commit"), [1, 1, 0, 0, 0]);

    let reads = ["/a", "/none", "/a", "/a"].map(op::GetData::new);
    assert_eq!(zk.submit_all(reads).unwrap().wait().len(), 4);
    assert!(matches!(zk.get_data("/large"), Err(Error::TooLarge { .. })));
    assert_eq!(outcomes(&zk, "get_data"), [3, 1, 1, 0, 0]);

    let (_, _, watch) = zk.watch_data("/a").unwrap();
    assert_eq!(zk.stats().watches, 1);
    zk.set_data("/a", "", Version::Any).unwrap();
    watch.recv_timeout(patience()).unwrap();
    let throttled = Act::Refuse(Code::ThrottledOp.raw());
    proxy.once(Way::ToServer, Pick::Op(wire::op::SET_DATA), 1, throttled);
    zk.with_retry(RetryPolicy::default()).set_data("/a", "", Version::Any).unwrap();
    proxy.drop_reply_to(wire::op::SET_DATA);
    zk.set_data("/a", "", Version::Any).unwrap_err();
    assert_eq!(outcomes(&zk, "set_data"), [2, 0, 1, 1, 0]);

    zk.sync("/").unwrap();
    let Stats { connects, disconnects, retries, events, watches, in_flight, .. } = zk.stats();
    assert_eq!((connects, disconnects, retries, events, watches, in_flight), (2, 1, 1, 1, 0, 0));
    let failure = zk.health().last_failure.unwrap();
    assert!(failure.starts_with(&format!("{}: connection lost", proxy.connect_string())));
}

#[test]
fn figures_and_health_need_no_server_and_outlast_the_client() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    proxy.refuse();
    let zk = through(&proxy, &chroot).start().unwrap();
    let names_host = |why: String| why.contains(&proxy.connect_string());
    eventually("the host fails", patience(), || zk.health().last_failure.is_some_and(names_host));
    let searching = zk.health();
    assert!(searching.is_alive() && !searching.is_ready() && searching.sure_for.is_zero());
    assert!(searching.to_string().starts_with("not ready: connecting for "), "{searching}");

    proxy.accept();
    zk.wait_connected(patience()).unwrap();
    let ready = zk.health();
    assert!(ready.is_ready() && ready.since > searching.since, "{ready}");
    assert!(ready.sure_for <= zk.session_timeout() * 3 / 4, "{ready}");
    assert_eq!((ready.session_id, ready.server), (zk.session_id(), zk.connected_host()));
    #[cfg(unix)]
    check_in_child(|| [!zk.health().is_alive(), zk.stats().connects == 1]);

    zk.close_timeout(patience()).unwrap();
    let Stats { health, connects, disconnects, losses, .. } = zk.stats();
    assert!(!health.is_alive() && !health.is_ready() && health.sure_for.is_zero(), "{health}");
    assert_eq!((health.state, connects, disconnects, losses), (SessionState::Closed, 1, 0, 0));
}

#[test]
fn expiry_is_counted_and_remains_the_last_failure() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let (zk, session) = doomed(|| through(&proxy, &chroot));
    expire(&proxy, chroot.server(), &session);
    eventually("a new session", patience(), || zk.stats().connects == 2 && zk.health().is_ready());
    let Stats { health, expiries, losses, .. } = zk.stats();
    assert_eq!((expiries, losses), (1, 1));
    assert_eq!(health.last_failure, Some(format!("session {:#x} expired", session.id())));
}

#[test]
fn callbacks_behind_one_that_blocks_are_counted() {
    let chroot = fresh_chroot();
    let zk = client(&chroot);
    let (go_on, blocked) = channel::<()>();
    zk.submit_with(op::Sync::new("/"), move |_| _ = blocked.recv()).unwrap();
    (0..5).for_each(|_| zk.submit_with(op::Sync::new("/"), drop).unwrap());
    zk.sync("/").unwrap();
    eventually("five wait", patience(), || zk.stats().callbacks_waiting == 5);
    drop(go_on);
    eventually("none waits", patience(), || zk.stats().callbacks_waiting == 0);
}

#[test]
fn prometheus_text_describes_each_metric_once_and_escapes_the_name() {
    let chroot = fresh_chroot();
    let proxy = Proxy::start(chroot.server().address());
    let named = through(&proxy, &chroot).name("a\"b\\\n").connect().unwrap();
    let plain = client(&chroot);
    named.get_data("/").unwrap();
    plain.get_data("/none").unwrap_err();
    let text = Stats::prometheus_of(&[named.stats(), plain.stats()]);
    println!("{text}");
    for line in [
        "# TYPE zookeeper_ready gauge",
        "zookeeper_ready 1",
        "# TYPE zookeeper_connects_total counter",
        r#"zookeeper_connects_total{client="a\"b\\\n"} 1"#,
        r#"zookeeper_requests_total{client="a\"b\\\n",op="get_data",outcome="ok"} 1"#,
        r#"zookeeper_requests_total{op="get_data",outcome="ok"} 0"#,
        r#"zookeeper_requests_total{op="get_data",outcome="refused"} 1"#,
        "# TYPE zookeeper_request_duration_seconds histogram",
        r#"zookeeper_request_duration_seconds_bucket{op="get_data",le="+Inf"} 1"#,
        r#"zookeeper_request_duration_seconds_count{op="get_data"} 1"#,
    ] {
        assert_eq!(text.lines().filter(|it| *it == line).count(), 1, "{line}");
    }
    assert!(text.contains(r#"le="0.000064"}"#) && !text.contains("set_data"));
}
