//! The default session timeout.

use std::net::TcpListener;

use zookeeper_blocking::recipes::Lock;
use zookeeper_blocking::{Client, SessionCredentials, SessionState};

use super::{SECOND, await_state, ends_by, servers};
use crate::in_virtual_time;

#[test]
fn guard_survives_a_frozen_leading_server_unless_the_session_is_short() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(servers().members(3));
        let leader = servers.leader().unwrap();
        let followers = servers.members().iter().filter(|it| it.id() != leader.id());
        let hosts = followers.map(|it| it.connect_string()).collect::<Vec<_>>().join(",");
        let default = Client::connect(&hosts).unwrap();
        let short = Client::builder(&hosts).session_timeout(10 * SECOND).connect().unwrap();
        let kept = Lock::new(&default, "/a").unwrap().acquire().unwrap();
        let lost = Lock::new(&short, "/b").unwrap().acquire().unwrap();
        leader.isolate().unwrap();
        assert_eq!(kept.wait_lost(60 * SECOND), None);
        assert!(!lost.is_held());
    });
}

#[test]
fn attach_without_a_timeout_requests_10_s_and_the_next_session_the_default() {
    in_virtual_time(|sim| {
        let server = sim.ensemble(servers());
        let builder = || Client::builder(&server.connect_string());
        let old = builder().session_timeout(10 * SECOND).connect().unwrap().detach().unwrap();
        let bare = SessionCredentials::new(old.id(), old.password().to_vec());
        let zk = builder().attach(bare).connect().unwrap();
        assert_eq!(zk.session_timeout(), 10 * SECOND);

        let states = zk.subscribe().unwrap();
        server.expire(old.id()).unwrap();
        await_state(&states, SessionState::Connected);
        assert_eq!(zk.session_timeout(), 20 * SECOND);
    });
}

#[test]
fn default_connect_passes_three_frozen_servers() {
    in_virtual_time(|sim| {
        let server = sim.ensemble(servers());
        let frozen = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let frozen_hosts = frozen.iter().map(|it| it.local_addr().unwrap().to_string());
        let hosts: Vec<_> = frozen_hosts.chain([server.connect_string()]).collect();
        ends_by(11 * SECOND, || Client::builder(&hosts.join(",")).shuffle(false).connect())
            .unwrap();
    });
}
