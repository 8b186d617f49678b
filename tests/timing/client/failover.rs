//! One of three servers fails or is slow. A holder keeps its lock, and other clients do not hurry.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{Cache, Lock};
use zookeeper_blocking::testing::{Direction, Ensemble, Proxy};
use zookeeper_blocking::{Client, CreateMode, SessionState, Version};
use zookeeper_sim::Sim;

use super::{SECOND, await_state, ends_by};
use crate::in_virtual_time;

/// Three members, of which the last leads, and a route to each.
struct Servers {
    zk: &'static Ensemble,
    routes: [Proxy; 3],
}

impl Servers {
    fn start(sim: Sim) -> Self {
        let zk = sim.ensemble(Ensemble::builder().members(3).tick(2 * SECOND).sync_limit(5));
        zk.members()[2].elect().unwrap();
        Self { zk, routes: [(); 3].map(|()| zk.proxy().unwrap()) }
    }

    /// Connects a client with a session of 10 s, which tries these members in order.
    fn client(&self, members: &[usize]) -> Client {
        let hosts = members.iter().map(|&it| self.routes[it].addresses()[it].to_string());
        let builder = Client::builder(&Vec::from_iter(hosts).join(","));
        builder.session_timeout(10 * SECOND).shuffle(false).connect().unwrap()
    }

    fn silence(&self, member: usize) {
        self.routes[member].hold(Direction::ToServer);
        self.routes[member].hold(Direction::ToClient);
    }
}

fn lock(client: &Client) -> Lock {
    Lock::new(client, "/lock").unwrap()
}

/// Silences the first member just after a reply, and checks when the client leaves it.
#[track_caller]
fn assert_leaves_after(servers: &Servers, client: &Client, millis: u128) {
    let states = client.subscribe().unwrap();
    let start = Instant::now();
    client.sync("/").unwrap();
    servers.silence(0);
    let left = await_state(&states, SessionState::Disconnected) - start;
    assert!((millis..millis + 200).contains(&left.as_millis()), "{left:?}");
    servers.routes[0].heal();
}

#[test]
fn only_a_holder_with_another_server_leaves_early() {
    in_virtual_time(|sim| {
        let servers = Servers::start(sim);
        let holder = servers.client(&[0, 1, 2]);
        let guard = lock(&holder).acquire().unwrap();
        assert_leaves_after(&servers, &holder, 5_500);

        let waiter = servers.client(&[0, 1, 2]);
        let _cache = Cache::open(&waiter, "/lock").unwrap();
        drop(Lock::new(&waiter, "/earlier").unwrap().acquire().unwrap());
        thread::scope(|scope| {
            scope.spawn(|| drop(lock(&waiter).acquire().unwrap()));
            thread::sleep(2 * SECOND);
            assert_leaves_after(&servers, &waiter, 6_666);
            assert!(guard.is_held());
            drop(guard);
        });

        let alone = servers.client(&[0]);
        let _guard = lock(&alone).acquire().unwrap();
        assert_leaves_after(&servers, &alone, 6_666);
    });
}

#[test]
fn stall_of_four_seconds_fails_no_call_of_a_holder() {
    in_virtual_time(|sim| {
        let servers = Servers::start(sim);
        let client = servers.client(&[0, 1, 2]);
        let guard = lock(&client).acquire().unwrap();
        // The stalls begin at all phases of the heartbeat.
        for _ in 0..25 {
            thread::sleep(Duration::from_millis(2_300));
            servers.silence(0);
            thread::scope(|scope| {
                scope.spawn(|| client.get_data("/lock").unwrap());
                thread::sleep(4 * SECOND);
                servers.routes[0].heal();
            });
        }
        assert!(guard.is_held());
        assert_eq!(client.stats().disconnects, 0);
    });
}

#[test]
fn clients_are_back_within_two_seconds_after_a_frozen_leader_is_replaced() {
    in_virtual_time(|sim| {
        let servers = Servers::start(sim);
        let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
        let clients = orders.map(|order| servers.client(&order));
        servers.silence(2);
        servers.zk.members()[2].isolate().unwrap();
        ends_by(12 * SECOND, || {
            thread::scope(|scope| {
                for client in &clients {
                    scope.spawn(|| while client.set_data("/", "", Version::Any).is_err() {});
                }
            });
        });
        assert!(clients.iter().all(|client| client.stats().expiries == 0));
    });
}

#[test]
fn follower_accepts_a_holder_after_an_election_without_a_write() {
    in_virtual_time(|sim| {
        let servers = Servers::start(sim);
        let client = servers.client(&[2, 0, 1]);
        let guard = lock(&client).acquire().unwrap();
        servers.zk.members()[2].elect().unwrap();
        thread::sleep(3 * SECOND);
        assert_eq!(client.last_zxid() as u32, 0, "the start of an epoch");
        servers.silence(2);
        assert_eq!(guard.wait_lost(30 * SECOND), None);
    });
}

#[test]
fn client_that_has_seen_a_new_epoch_reads_nothing_from_a_server_of_the_old_one() {
    in_virtual_time(|sim| {
        let zk = sim.ensemble(Ensemble::builder().members(3).read_only(true).local_sessions(true));
        let [stale, _, leader] = zk.members() else { unreachable!() };
        leader.elect().unwrap();
        let route = zk.proxy().unwrap();
        let hosts = format!("{},{}", route.addresses()[2], stale.address());
        let client = Client::builder(&hosts).shuffle(false).read_only(true).connect().unwrap();
        client.sync("/").unwrap();
        stale.isolate().unwrap();
        let writer = Client::connect(&leader.connect_string()).unwrap();
        writer.create("/new", "", CreateMode::Persistent).unwrap();
        leader.elect().unwrap();
        thread::sleep(15 * SECOND);
        assert!(client.exists("/new").unwrap().is_some());
        assert_eq!(client.last_zxid() as u32, 0, "the start of an epoch");
        route.partition();
        for _ in 0..4 {
            let read = client.exists("/new");
            assert!(read.is_err(), "{read:?}");
        }
    });
}

#[test]
fn holder_keeps_its_lock_while_it_reads_for_longer_than_its_lease() {
    in_virtual_time(|sim| {
        let server = sim.ensemble(Ensemble::builder());
        let process = sim.process("reader", || {});
        process.limit_bandwidth(Direction::ToClient, 100_000);
        let client = process.inspect(|| Client::builder(&server.connect_string()).start().unwrap());
        let paths = Vec::from_iter((0..200).map(|number| format!("/{number}")));
        for path in &paths {
            client.create(path, vec![0; 6_000], CreateMode::Persistent).unwrap();
        }
        let guard = lock(&client).acquire().unwrap();
        let start = Instant::now();
        assert!(client.get_many(&paths).unwrap().iter().all(Result::is_ok));
        assert!((12..14).contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
        assert!(guard.is_held());
    });
}
