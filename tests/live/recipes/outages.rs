//! The only server is killed while clients hold or wait, and is restarted.
//!
//! Covers the behaviour of these tests: Curator `TestInterProcessMutexBase`
//! (`testWaitingProcessKilledServer`), `TestInterProcessSemaphore` (`testAcquireAfterLostServer`),
//! `TestInterProcessSemaphoreCluster`, `TestLeaderSelectorCluster` (`testRestart`,
//! `testLostRestart`), `TestLeaderSelector` (`testServerDying`).

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{Election, Lease, Lock, Queue, Semaphore};

use crate::fixtures::clients;
use crate::fixtures::clients::patience;
use crate::fixtures::faults::figure;
use crate::fixtures::locks::ms;
use crate::support::server::{Options, Server};
use crate::support::wait::{eventually, eventually_some, scaled};

fn connect(server: &Server, timeout: Duration) -> Client {
    let builder = clients::builder(&server.connect_string()).session_timeout(timeout);
    builder.call_timeout(scaled(Duration::from_secs(30))).connect().expect("serves")
}

/// Everybody waits for something that another has, while the server is away.
#[test]
#[ignore = "takes long; use scripts/test"]
fn holders_hold_and_waiters_wait_over_a_server_that_is_killed_and_comes_back() {
    // The sessions outlast the start of a server, also on a busy machine.
    let server = Server::with(&Options::new().config("tickTime=6000"));
    let long = Duration::from_secs(120);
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

/// The server is down for longer than the session timeout. The leader notices, and continues
/// afterwards.
#[test]
fn leader_of_a_server_that_is_gone_for_long_stops_and_leads_again_when_it_is_back() {
    let server = Server::start();
    let client = connect(&server, ms(1_000));
    let latch = Election::new(&client, "/office").expect("legal").latch(|_| {}).expect("a thread");
    let fence = eventually_some("it leads", patience(), || latch.fence());
    server.kill();
    eventually("it stops", patience(), || !latch.has_leadership());
    server.launch();
    server.wait_ready();
    eventually("it leads again", patience(), || latch.fence() > Some(fence));
}
