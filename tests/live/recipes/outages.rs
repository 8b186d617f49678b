//! The only server is killed while clients hold or wait, and is restarted.
//!
//! Covers the behaviour of these tests: Curator `TestInterProcessMutexBase`
//! (`testWaitingProcessKilledServer`), `TestInterProcessSemaphore` (`testAcquireAfterLostServer`),
//! `TestInterProcessSemaphoreCluster`, `TestLeaderSelectorCluster` (`testRestart`,
//! `testLostRestart`), `TestLeaderSelector` (`testServerDying`).

use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{
    Barrier, DataWatch, DoubleBarrier, Election, Lease, Lock, Queue, Semaphore, election::CloseMode,
};
use zookeeper_blocking::{Client, Error};

use crate::fixtures::clients;
use crate::fixtures::clients::patience;
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, ms};
use crate::support::server::Server;
use crate::support::time_limits::{in_time, measure_stalls};
use crate::support::wait::{eventually, scaled};

fn connect(server: &Server, timeout: Duration) -> Client {
    let builder = clients::builder(&server.connect_string()).session_timeout(timeout);
    builder.call_timeout(scaled(Duration::from_secs(30))).connect().expect("serves")
}

/// What each waits for does not come: first a server says so all the while, then none is there.
#[test]
fn waiting_for_other_clients_and_for_a_server_end_with_different_errors() {
    let env = TestEnv::new();
    let other = env.client();
    let _held = Lock::new(&other, "/lock").expect("legal").acquire().expect("free");
    let _taken = Semaphore::new(&other, "/sem", 1).expect("legal").acquire().expect("free");
    let _lead = Election::new(&other, "/office").expect("legal").campaign().expect("free");
    let lease = |client: &Client, name| {
        Lease::new(client, "/lease", Duration::from_secs(3_600)).expect("legal").identifier(name)
    };
    let _leased = lease(&other, "other").acquire().expect("free");
    Barrier::new(&other, "/barrier").expect("legal").create().expect("closed");

    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let watch = DataWatch::new(&client, "/lock").expect("legal");
    watch.recv().expect("there");
    let short = scaled(ms(500));
    let errors = || -> [(&'static str, Error); 8] {
        let lock = Lock::new(&client, "/lock").expect("legal");
        let semaphore = Semaphore::new(&client, "/sem", 1).expect("legal");
        let queue = Queue::new(&client, "/queue").expect("legal");
        let barrier = Barrier::new(&client, "/barrier").expect("legal");
        let double = DoubleBarrier::new(&client, "/round", 2).expect("legal");
        let election = Election::new(&client, "/office").expect("legal");
        [
            ("the lock", lock.acquire_timeout(short).expect_err("held")),
            ("a lease", semaphore.acquire_timeout(short).expect_err("taken")),
            ("leadership", election.campaign_timeout(short).expect_err("led")),
            ("the lease", lease(&client, "own").acquire_timeout(short).expect_err("leased")),
            ("an item", queue.take_timeout(short).expect_err("empty")),
            ("the barrier to open", barrier.wait_timeout(short).expect_err("closed")),
            ("enough members", double.enter_timeout(short).expect_err("alone")),
            ("a change", watch.recv_timeout(short).expect_err("nothing new")),
        ]
    };
    for (wanted, error) in errors() {
        assert!(error.to_string().ends_with(&format!("timed out waiting for {wanted}")), "{error}");
        assert!(!error.is_connection(), "{error:?}");
    }
    proxy.refuse();
    proxy.cut();
    for (wanted, error) in errors() {
        assert!(error.is_connection(), "{wanted}: {error:?}");
    }
    // Lost while it waits.
    proxy.accept();
    client.sync("/").or_else(|_| client.sync("/")).expect("connected again");
    let waiting = Lock::new(&client, "/lock").expect("legal");
    let waiting = thread::spawn(move || waiting.acquire_timeout(scaled(ms(1_000))));
    env.await_nodes(2);
    proxy.refuse();
    proxy.cut();
    let error = waiting.join().expect("no panic").expect_err("held");
    assert!(error.is_connection(), "{error:?}");
}

/// Everybody waits for something that another has, while the server is away.
#[test]
fn holders_hold_and_waiters_wait_over_a_server_that_is_killed_and_comes_back() {
    let server = Server::start();
    let long = Duration::from_secs(10);
    let (has, wants) = (connect(&server, long), connect(&server, long));
    let lock = |client: &Client| Lock::new(client, "/lock").expect("legal");
    let semaphore = |client: &Client| Semaphore::new(client, "/sem", 1).expect("legal");
    let office = |client: &Client| Election::new(client, "/office").expect("legal");
    let lease = |client: &Client, name: &str| {
        Lease::new(client, "/lease", scaled(ms(4_000))).expect("legal").identifier(name)
    };
    let held = lock(&has).acquire().expect("free");
    let taken = semaphore(&has).acquire().expect("free");
    let leadership = office(&has).campaign().expect("free");
    let leased = lease(&has, "has").acquire().expect("free");
    thread::scope(|scope| {
        let (wants, most) = (&wants, 3 * patience());
        let locked = scope.spawn(move || lock(wants).acquire_timeout(most));
        let shared = scope.spawn(move || semaphore(wants).acquire_timeout(most));
        let leads = scope.spawn(move || office(wants).campaign_timeout(most));
        let later = scope.spawn(move || lease(wants, "wants").acquire_timeout(most));
        let item = scope.spawn(move || {
            let queue = Queue::new(wants, "/queue").expect("legal");
            queue.take_timeout(most)
        });
        for (path, count) in [("/lock", 2), ("/sem-__lock__", 1), ("/office", 2), ("/queue", 0)] {
            eventually(&format!("{count} at {path}"), patience(), || {
                has.get_children(path).is_ok_and(|names| names.len() == count)
            });
        }
        server.kill();
        thread::sleep(ms(300));
        assert!(held.is_held() && taken.is_held() && leadership.is_held(), "for all we know");
        let start = Instant::now();
        server.launch();
        server.wait_ready();
        has.sync("/").or_else(|_| has.sync("/")).expect("connected again");
        figure("outage: served again after", start.elapsed());
        for waiting in [locked.is_finished(), shared.is_finished(), leads.is_finished()] {
            assert!(!waiting, "two holders");
        }
        let fences = [held.fence(), taken.fence(), leadership.fence(), leased.fence()];
        held.release().expect("held");
        taken.release().expect("held");
        leadership.resign().expect("held");
        Queue::new(&has, "/queue").expect("legal").put("item").expect("put");
        assert_eq!(item.join().expect("no panic").expect("put").data, b"item");
        let next = [
            locked.join().expect("no panic").expect("granted").fence(),
            shared.join().expect("no panic").expect("granted").fence(),
            leads.join().expect("no panic").expect("granted").fence(),
            later.join().expect("no panic").expect("granted").fence(),
        ];
        for (next, fence) in next.iter().zip(fences) {
            assert!(*next > fence);
        }
    });
}

/// The server is down for longer than the session timeout. The leader notices in time, and
/// continues afterwards.
#[test]
fn leader_of_a_server_that_is_gone_for_long_stops_and_leads_again_when_it_is_back() {
    measure_stalls();
    let server = Server::start();
    let client = connect(&server, ms(1_000));
    let (sender, receiver) = channel();
    let office = Election::new(&client, "/office").expect("legal");
    let latch = office.latch(move |leadership| {
        // The test may have stopped receiving.
        let _ = sender.send((leadership.map(|it| it.fence()), Instant::now()));
    });
    let latch = latch.expect("a thread");
    let hear = || receiver.recv_timeout(patience()).expect("told in time");
    let (fence, _) = hear();
    let timeout = client.session_timeout();
    let killed = Instant::now();
    server.kill();
    let (none, stopped) = hear();
    assert_eq!(none, None);
    // By our own clock; the rest is for a busy machine.
    in_time(stopped - killed, timeout + scaled(ms(500)));
    assert!(!latch.has_leadership());
    server.launch();
    server.wait_ready();
    let (again, _) = hear();
    assert!(again > fence && again.is_some());
    latch.close(CloseMode::NotifyLeader).expect("led");
    assert_eq!(hear().0, None);
}
