//! Faults of the client itself, each caused by hand.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Ensemble, Role};
use zookeeper_blocking::{Client, CreateMode, EventKind, SessionState, Version};

const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn watch_of_a_renewed_read_only_session_reports_what_it_has_missed() {
    zookeeper_sim::check(10, |sim| {
        let zk = sim.ensemble(Ensemble::builder().members(3).read_only(true));
        let [alone, follower, leader] = zk.members() else { unreachable!() };
        let writer = Client::connect(&leader.connect_string()).unwrap();
        writer.create("/config", "old", CreateMode::Persistent).unwrap();
        let hosts = format!("{},{}", follower.connect_string(), alone.connect_string());
        let client = Client::builder(&hosts).shuffle(false).read_only(true).connect().unwrap();
        client.get_data("/config").unwrap();
        alone.isolate().unwrap();
        sim.eventually("it is read-only", PATIENCE, || {
            alone.info().unwrap().role == Role::ReadOnly
        });

        // The follower reports the expiry, and the next session begins on the next host.
        let states = client.subscribe().unwrap();
        zk.expire(client.session_id()).unwrap();
        while states.recv_timeout(PATIENCE).unwrap() != SessionState::Expired {}
        client.set_hosts(&alone.connect_string()).unwrap();
        sim.eventually("it serves", PATIENCE, || client.state() == SessionState::ReadOnly);
        let (_, _, watch) = client.watch_data("/config").unwrap();

        writer.set_data("/config", "new", Version::Any).unwrap();
        client.set_hosts(&follower.connect_string()).unwrap();
        let event = watch.recv_timeout(PATIENCE).map(|event| event.kind);
        assert_eq!(event, Ok(EventKind::DataChanged));
    });
}

#[test]
fn client_returns_less_and_less_often_to_a_first_host_that_takes_no_session() {
    zookeeper_sim::check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let first = TcpListener::bind("127.0.0.1:0").unwrap();
        let hosts = format!("{},{}", first.local_addr().unwrap(), zk.connect_string());
        thread::spawn(move || {
            for mut stream in first.incoming().flatten() {
                let mut word = [0; 4];
                if stream.read_exact(&mut word).is_ok() && word == *b"srvr" {
                    _ = stream.write_all(b"Zxid: 0x7fffffffffffffff\nMode: follower\n");
                }
            }
        });
        let client = Client::builder(&hosts).prefer_first_hosts(Duration::from_secs(1));
        let client = client.connect().unwrap();
        thread::sleep(Duration::from_secs(300));
        // After 1, 2, 4 and up to 64 s, each with up to half of that added.
        let returns = client.stats().disconnects;
        assert!((6..=10).contains(&returns), "{returns}");
    });
}
