//! Which server the client tries first after a cut, with and without a write in flight.

use std::net::TcpListener;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::testing::Builder;
use zookeeper_blocking::{Applied, Client, SessionState, Version};
use zookeeper_sim::Sim;

use super::{SECOND, await_state, builder_at, ends_by, servers};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::wire::op;

#[test]
fn same_server_comes_first_if_no_write_is_unanswered() {
    in_virtual_time(|sim| {
        let (proxies, zk) = client_of_first_server(sim, servers());
        zk.set_data("/", "", Version::Any).expect("serves");
        proxies[0].drop_request(op::EXISTS);
        zk.exists("/").expect_err("cut off");
        thread::sleep(2 * SECOND);
        proxies[0].drop_request(op::SYNC);
        zk.call(zookeeper_blocking::op::Sync::new("/")).expect_err("cut off");
        zk.exists("/").expect("serves");
        assert_eq!(handshakes(&proxies), [2, 0, 0]);
    });
}

#[test]
fn client_moves_after_an_unanswered_write() {
    in_virtual_time(|sim| {
        let (proxies, zk) = client_of_first_server(sim, servers());
        lose_write(&zk, &proxies[0]);
        ends_by(Duration::from_millis(600), || zk.exists("/")).expect("serves");
        assert_eq!(handshakes(&proxies), [0, 1, 0]);
    });
}

#[test]
fn local_session_survives_an_unanswered_write() {
    in_virtual_time(|sim| {
        let (proxies, zk) = client_of_first_server(sim, servers().upgrading_sessions(true));
        let session = zk.session_id();
        lose_write(&zk, &proxies[0]);
        ends_by(SECOND, || zk.exists("/")).expect("the session continues");
        assert_eq!(zk.session_id(), session);
        assert_eq!(handshakes(&proxies), [1, 1, 1]);
    });
}

#[test]
fn local_session_survives_an_unanswered_write_and_new_hosts() {
    in_virtual_time(|sim| {
        let (proxies, zk) = client_of_first_server(sim, servers().upgrading_sessions(true));
        let session = zk.session_id();
        proxies[1].once(Way::ToClient, Pick::Handshake, 1, Act::Hold);
        lose_write(&zk, &proxies[0]);
        proxies[1].wait_caught(1);
        zk.set_hosts(&hosts(&proxies[..2])).expect("legal");
        thread::sleep(Duration::from_millis(100));
        proxies[1].release(Way::ToClient);
        zk.exists("/").expect("the session continues");
        assert_eq!(zk.session_id(), session);
        assert_eq!(handshakes(&proxies), [1, 1, 0]);
    });
}

#[test]
fn local_session_ends_after_one_round_if_its_server_is_dead() {
    in_virtual_time(|sim| {
        let (proxies, zk) = client_of_first_server(sim, servers().upgrading_sessions(true));
        let states = zk.subscribe().expect("open");
        proxies[0].refuse();
        lose_write(&zk, &proxies[0]);
        ends_by(SECOND, || await_state(&states, SessionState::Expired));
        await_state(&states, SessionState::Connected);
    });
}

/// Loses a write behind a load balancer whose next connection stays silent. Returns how long the
/// client then needs to be served again.
fn reconnect_time_behind_balancer(sim: Sim, members: usize, session: Duration) -> Duration {
    let server = sim.ensemble(servers().members(members)).members()[0].address();
    let balancer = Proxy::start(server);
    let zk =
        builder_at(&balancer.connect_string()).session_timeout(session).connect().expect("serves");
    let guard = Lock::new(&zk, "/lock").and_then(|lock| lock.acquire()).expect("free");
    thread::sleep(2 * SECOND);
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    balancer.retarget(silent.local_addr().expect("bound"));
    let start = Instant::now();
    lose_write(&zk, &balancer);
    thread::sleep(SECOND);
    balancer.retarget(server);
    zk.exists("/").expect("serves");
    assert!(guard.is_held());
    start.elapsed()
}

#[test]
fn handshake_at_the_address_of_a_lost_write_outlasts_a_stalled_follower() {
    in_virtual_time(|sim| {
        let time = reconnect_time_behind_balancer(sim, 3, 20 * SECOND);
        assert!((10 * SECOND..12 * SECOND).contains(&time), "{time:?}");
    });
}

#[test]
fn sole_server_and_short_session_keep_the_quick_reconnect() {
    for (members, session) in [(1, 20 * SECOND), (3, 16 * SECOND)] {
        in_virtual_time(|sim| {
            let time = reconnect_time_behind_balancer(sim, members, session);
            assert!(time < 7 * SECOND, "{time:?}");
        });
    }
}

/// Returns a proxy for each of three servers, and a client whose next search has no backoff.
fn client_of_first_server(sim: Sim, servers: Builder) -> ([Proxy; 3], Client) {
    let members = sim.ensemble(servers.members(3)).members();
    let proxies = [0, 1, 2].map(|n| Proxy::start(members[n].address()));
    let zk = builder_at(&hosts(&proxies)).connect().expect("serves");
    thread::sleep(2 * SECOND);
    assert_eq!(handshakes(&proxies), [1, 0, 0]);
    proxies[0].reset_counts();
    (proxies, zk)
}

fn lose_write(zk: &Client, proxy: &Proxy) {
    proxy.drop_request(op::SET_DATA);
    let error = zk.set_data("/", "", Version::Any).expect_err("cut off");
    assert_eq!(error.applied(), Applied::Unknown);
}

fn hosts(proxies: &[Proxy]) -> String {
    proxies.iter().map(Proxy::connect_string).collect::<Vec<_>>().join(",")
}

fn handshakes(proxies: &[Proxy; 3]) -> [usize; 3] {
    proxies.each_ref().map(|proxy| proxy.counts().to_server.handshakes)
}
