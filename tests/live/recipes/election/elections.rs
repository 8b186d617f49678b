//! Elections: leaders are elected first come, first served, are visible to all, and learn of their
//! loss in time. There are never two.
//!
//! Covers the behaviour of Kazoo's `test_election.py` and of Curator's `TestLeaderLatch`
//! (`testResetRace`, `testWatchedNodeDeletedOnReconnect`, `testUncreatedPathGetLeader`,
//! `testCallbackNotifyLeader`, `testSessionInterruptionDoNotCauseBrainSplit`) and
//! `TestLeaderSelector` (`testAutoRequeue`, `testKillSessionThenCloseShouldElectNewLeader`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{
    Election, NameStyle, election::Leadership, election::Observer, watch::TryRecv,
};
use zookeeper_blocking::{Client, Error, RecipeError, Version};

use crate::ensemble::fault_injection::churn_time;
use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_recipe_error, cancelled, ms, wait_for};
use crate::support::proxy::{Proxy, Way};
use crate::support::wait::{OverWhenDropped, eventually, scaled};
use crate::support::wire::op;

fn election(client: &Client) -> Election {
    Election::new(client, "/lock").expect("a legal path")
}

fn candidate(env: &TestEnv, name: &str) -> Election {
    election(&env.client()).identifier(name)
}

fn campaign(election: &Election) -> thread::JoinHandle<Leadership> {
    let election = election.clone();
    thread::spawn(move || election.campaign().expect("elected in time"))
}

fn names(election: &Election) -> Vec<String> {
    let contenders = election.contenders().expect("answered");
    contenders.iter().map(|contender| contender.identifier_text()).collect()
}

fn next_leader(observer: &Observer) -> Option<String> {
    let leader = observer.recv_timeout(patience()).expect("a change");
    leader.map(|leader| leader.identifier_text())
}

#[test]
fn candidates_lead_in_the_order_of_their_asking_and_may_stand_again() {
    // Kazoo's `test_election`: three candidates, the second is cancelled, the first stands again.
    let env = TestEnv::new();
    let elections: Vec<_> = (0..3).map(|n| candidate(&env, &n.to_string())).collect();
    let (sender, events) = channel();
    let go_on: Vec<_> = (0..3).map(|_| Arc::new(AtomicBool::new(false))).collect();
    let mut threads = Vec::new();
    for (number, election) in elections.iter().enumerate() {
        let (own, sender, go_on) = (election.clone(), sender.clone(), go_on[number].clone());
        threads.push(thread::spawn(move || {
            own.run(|leadership| {
                sender.send((number, leadership.fence())).expect("the test waits");
                while leadership.is_held() && !go_on.load(Ordering::SeqCst) {
                    thread::sleep(ms(1));
                }
                number
            })
        }));
        env.await_nodes(number + 1);
    }
    let first = events.recv_timeout(patience()).expect("elected");
    assert_eq!(first.0, 0);
    assert_eq!(names(&elections[2]), ["0", "1", "2"]);
    elections[1].cancel();
    let cancelled = threads.remove(1).join().expect("no panic");
    assert_recipe_error(cancelled, RecipeError::Cancelled);
    env.await_nodes(2);
    go_on[0].store(true, Ordering::SeqCst);
    assert_eq!(threads.remove(0).join().expect("no panic").expect("led"), 0);
    let third = events.recv_timeout(patience()).expect("elected");
    assert!(third.0 == 2 && third.1 > first.1, "{third:?}");
    let again = campaign(&elections[0]);
    env.await_nodes(2);
    assert_eq!(names(&elections[1]), ["2", "0"]);
    go_on[2].store(true, Ordering::SeqCst);
    assert_eq!(threads.remove(0).join().expect("no panic").expect("led"), 2);
    let leadership = again.join().expect("no panic");
    assert!(leadership.fence() > third.1);
    leadership.resign().expect("held");
    env.await_nodes(0);
}

#[test]
fn leader_that_panics_has_resigned() {
    let env = TestEnv::new();
    let (first, second) = (candidate(&env, "first"), candidate(&env, "second"));
    let leading = thread::spawn(move || first.run(|_| -> () { panic!("in the lead") }));
    assert!(leading.join().is_err(), "the panic comes through");
    second.campaign().expect("elected").resign().expect("held");
    env.await_nodes(0);
}

#[test]
fn leader_is_seen_from_outside_with_what_it_proclaims() {
    let env = TestEnv::new();
    let outside = election(&env.client());
    assert_eq!(outside.leader().expect("answered"), None, "the path does not even exist");
    let observer = outside.observe();
    assert_eq!(next_leader(&observer), None);
    let quiet = observer.recv_timeout(ms(30));
    assert!(is_late(&quiet), "{quiet:?}");
    let first = candidate(&env, "first").campaign().expect("free");
    assert_eq!(next_leader(&observer).as_deref(), Some("first"));
    let leader = outside.leader().expect("answered").expect("one");
    assert_eq!((leader.fence, leader.session_id), (first.fence(), first.session().id()));
    first.proclaim("first at host:1").expect("held");
    assert_eq!(next_leader(&observer).as_deref(), Some("first at host:1"));
    let second = campaign(&candidate(&env, "second"));
    env.await_nodes(2);
    let quiet = observer.recv_timeout(ms(30));
    assert!(is_late(&quiet), "a candidate is no leader: {quiet:?}");
    first.resign().expect("held");
    assert_eq!(next_leader(&observer).as_deref(), Some("second"));
    second.join().expect("no panic").resign().expect("held");
    assert_eq!(next_leader(&observer), None);
    // The election's node goes, and comes back.
    env.client().delete("/lock", Version::Any).expect("empty");
    let third = candidate(&env, "third").campaign().expect("made again");
    assert_eq!(next_leader(&observer).as_deref(), Some("third"));
    assert_eq!(observer.try_recv().expect("answered"), TryRecv::Unchanged);
    drop(third);
    eventually("nobody leads", patience(), || {
        observer.try_recv().expect("answered") == TryRecv::Absent
    });
}

#[test]
fn cancel_ends_an_observation_and_its_drop_takes_the_watch_back() {
    let env = TestEnv::new();
    let client = env.client();
    let outside = election(&client);
    let observer = outside.observe();
    assert_eq!(next_leader(&observer), None);
    let result = cancelled(|| outside.cancel(), || observer.recv());
    assert_recipe_error(result, RecipeError::Cancelled);
    assert_eq!(client.watch_count(), 1);
    drop(observer);
    eventually("no watch is left", patience(), || client.watch_count() == 0);
}

#[test]
fn observer_goes_on_in_the_next_session() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let observer = election(&client).observe();
    let first = candidate(&env, "first").campaign().expect("free");
    assert_eq!(next_leader(&observer).as_deref(), Some("first"));
    expire(&proxy, env.chroot.server(), &session);
    let quiet = observer.recv_timeout(ms(100));
    assert!(is_late(&quiet), "nothing changed: {quiet:?}");
    proxy.refuse();
    proxy.cut();
    first.proclaim("while away").expect("held");
    proxy.accept();
    assert_eq!(next_leader(&observer).as_deref(), Some("while away"));
    first.resign().expect("held");
    assert_eq!(next_leader(&observer), None);
}

#[test]
fn proclaiming_without_the_node_fails_as_not_held() {
    let env = TestEnv::new();
    let client = env.client();
    let leadership = election(&client).campaign().expect("free");
    client.delete(leadership.path(), Version::Any).expect("there");
    assert_recipe_error(leadership.proclaim("x"), RecipeError::NotHeld);
    assert_recipe_error(leadership.resign(), RecipeError::NotHeld);
}

#[test]
fn candidate_whose_predecessor_went_while_it_was_away_leads_on_its_return() {
    // Curator's `testWatchedNodeDeletedOnReconnect`.
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let first = candidate(&env, "first").campaign().expect("free");
    let second = campaign(&election(&client));
    env.await_nodes(2);
    proxy.refuse();
    proxy.cut();
    first.resign().expect("held");
    thread::sleep(ms(20));
    assert!(!second.is_finished());
    proxy.accept();
    second.join().expect("no panic").resign().expect("held");
}

#[test]
fn candidate_whose_node_was_deleted_stands_again() {
    // Curator calls this a reset.
    let env = TestEnv::new();
    let client = env.client();
    let first = candidate(&env, "first").campaign().expect("free");
    let election = candidate(&env, "second");
    let second = campaign(&election);
    env.await_nodes(2);
    let lost = election.contenders().expect("answered").pop().expect("two").node;
    client.delete(&format!("/lock/{lost}"), Version::Any).expect("there");
    // It finds out when it looks: when the one before it goes.
    first.resign().expect("held");
    let leadership = second.join().expect("no panic");
    assert!(!leadership.path().ends_with(&lost));
    leadership.resign().expect("held");
    env.await_nodes(0);
}

/// `ZK_TEST_CHURN_S` says how many seconds (4 by default).
#[test]
#[ignore = "takes long; use scripts/test"]
fn cuts_bring_no_storm_of_nodes_and_a_leader_is_found_soon_after_the_last() {
    const CANDIDATES: usize = 5;
    let env = TestEnv::new();
    let proxies: Vec<Proxy> = (0..CANDIDATES).map(|_| env.proxy()).collect();
    let stop = AtomicBool::new(false);
    let (faults, elected) = (AtomicUsize::new(0), AtomicUsize::new(0));
    thread::scope(|scope| {
        let _over = OverWhenDropped(&stop);
        for proxy in &proxies {
            let client = env.through(proxy).connect().expect("serves");
            let (stop, elected) = (&stop, &elected);
            scope.spawn(move || {
                let election = election(&client);
                while !stop.load(Ordering::SeqCst) {
                    let Ok(lead) = election.campaign_timeout(scaled(ms(500))) else { continue };
                    elected.fetch_add(1, Ordering::SeqCst);
                    // Leads until it is lost, or the test is over.
                    while lead.is_held() && !stop.load(Ordering::SeqCst) {
                        thread::sleep(ms(2));
                    }
                }
            });
        }
        let created = || -> usize {
            let ops = |proxy: &Proxy| proxy.counts().to_server.ops.get(&op::CREATE2).copied();
            proxies.iter().filter_map(ops).sum()
        };
        eventually("the first leader", patience(), || elected.load(Ordering::SeqCst) == 1);
        let started = Instant::now();
        let mut rng = 7_usize;
        let time = churn_time(4);
        while started.elapsed() < time {
            rng = rng.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            proxies[(rng >> 33) % CANDIDATES].cut();
            faults.fetch_add(1, Ordering::SeqCst);
            thread::sleep(ms(20 + ((rng >> 40) % 60) as u64));
        }
        let outside = election(&env.client());
        eventually("a leader", patience(), || outside.leader().is_ok_and(|it| it.is_some()));
        let (created, faults) = (created(), faults.load(Ordering::SeqCst));
        // Those that gave up after 500 ms and stood again made nodes too.
        let turns = CANDIDATES * (started.elapsed().as_millis() as usize / 500 + 1);
        assert!(created <= 2 * faults + turns, "{created} nodes, {faults} faults");
        assert_eq!(elected.load(Ordering::SeqCst), 1, "a cut costs no leadership");
        let leaders = elected.load(Ordering::SeqCst);
        figure("cuts, nodes created, leaders", (faults, created, leaders));
    });
    env.await_nodes(0);
}

#[test]
fn nodes_have_the_names_of_each_style_and_queue_together_with_locks() {
    let env = TestEnv::new();
    let curator = candidate(&env, "curator").name_style(NameStyle::Curator);
    let first = curator.campaign().expect("free");
    assert!(first.path().contains("/_c_") && first.path().contains("-latch-"), "{first:?}");
    let second = campaign(&candidate(&env, "kazoo"));
    env.await_places(2);
    let lock = wait_for(&env.lock().identifier("lock"));
    env.await_places(3);
    let nodes = env.nodes();
    assert!(nodes.iter().all(|name| name.contains("-latch-")), "{nodes:?}");
    assert_eq!(names(&curator), ["curator", "kazoo", "lock"]);
    assert!(curator.try_campaign().expect("answered").is_none());
    first.resign().expect("held");
    second.join().expect("no panic").resign().expect("held");
    drop(lock.join().expect("no panic"));
}

#[test]
fn election_may_be_held_in_a_callback_and_timed_out_candidates_leave_nothing() {
    let env = TestEnv::new();
    let client = env.client();
    let first = candidate(&env, "first").campaign().expect("free");
    let timed_out = election(&client).campaign_timeout(scaled(ms(80)));
    assert!(is_late(&timed_out), "{timed_out:?}");
    env.await_nodes(1);
    eventually("no watch is left", patience(), || client.watch_count() == 0);
    let (sender, receiver) = channel();
    let inner = election(&client);
    client
        .submit_with(zookeeper_blocking::op::Exists::new("/"), move |_| {
            sender.send(inner.run(|leadership| leadership.fence())).expect("the test waits");
        })
        .expect("open");
    env.await_nodes(2);
    let fence = first.fence();
    first.resign().expect("held");
    let led = receiver.recv_timeout(patience()).expect("not stuck").expect("elected");
    assert!(led > fence);
    env.await_nodes(0);
    // The hold of both directions at once, for a deadline without any answer.
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    proxy.hold(Way::ToServer);
    let timed_out = election(&client).campaign_timeout(scaled(ms(100)));
    assert!(matches!(timed_out, Err(Error::Timeout { .. })), "{timed_out:?}");
    proxy.heal();
    client.sync("/").expect("served");
    env.await_nodes(0);
}
