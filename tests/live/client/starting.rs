//! Clients that start while no server can be used.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{Cache, Configuration, Lock, value::ConfigurationProblem};
use zookeeper_blocking::{CreateMode, Error, SessionState};

use crate::fixtures::clients;
use crate::fixtures::faults::{SESSION, builder, ms};
use crate::support::server::{Ensemble, Server};
use crate::support::wait::eventually;

#[test]
fn what_a_started_client_was_asked_for_is_done_when_its_server_comes() {
    let server = Server::start();
    server.kill();
    let client = builder(&server.connect_string(), SESSION).start().expect("needs no server");
    let error = client.wait_connected(ms(200)).expect_err("there is none");
    assert!(matches!(error, Error::Connect { .. }), "{error}");
    assert_eq!(client.state(), SessionState::Connecting);
    let error = Lock::new(&client, "/lock").and_then(|lock| lock.acquire_timeout(ms(200)));
    assert!(error.is_err_and(|error| error.is_connection()), "not: held by somebody else");

    let patient = client.with_timeout(ms(60_000));
    thread::scope(|scope| {
        let created = scope.spawn(|| patient.create("/a", b"x", CreateMode::Ephemeral));
        let guard = scope.spawn(|| Lock::new(&patient, "/lock").and_then(|lock| lock.acquire()));
        let cache = scope.spawn(|| Cache::open(&patient, "/"));
        server.launch();
        client.wait_connected(ms(60_000)).expect("the server is coming");
        created.join().expect("no panic").expect("created");
        assert!(guard.join().expect("no panic").expect("the lock is free").is_held());
        let cache = cache.join().expect("no panic").expect("reads");
        eventually("the cache has the node", Duration::from_secs(5), || cache.get("/a").is_some());
    });
}

#[test]
fn configuration_of_a_started_client_begins_with_its_default() {
    let server = Server::start();
    let setup = clients::connect(&server.connect_string()).expect("serves");
    setup.create("/limit", "7", CreateMode::Persistent).expect("new");
    setup.close_timeout(clients::patience()).expect("acknowledged");
    server.kill();
    let client = builder(&server.connect_string(), SESSION).start().expect("needs no server");
    let codec = |bytes: &[u8]| String::from_utf8_lossy(bytes).parse().map_err(|_| "no".to_owned());
    let limit =
        Configuration::<u32>::open_with_default(&client, "/limit", 3, codec).expect("a default");
    assert_eq!(*limit.get(), 3);
    assert!(matches!(limit.problem(), Some(ConfigurationProblem::Unread)));
    server.launch();
    eventually("the node's value", Duration::from_secs(30), || *limit.get() == 7);
    assert!(limit.problem().is_none());
}

#[test]
fn read_only_server_without_local_sessions_says_so() {
    let ensemble = Ensemble::start(3);
    let nodes = ensemble.nodes();
    nodes[0].kill();
    nodes[1].kill();
    eventually("the third is read-only", Duration::from_secs(30), || {
        nodes[2].four_letter("isro").is_ok_and(|text| text == "ro")
    });
    eventually("the error says so", clients::patience(), || {
        let reader = clients::builder(&nodes[2].connect_string()).read_only(true);
        let error = reader.connect_timeout(ms(1_000)).connect().expect_err("takes no session");
        error.to_string().contains("localSessionsEnabled")
    });
}
