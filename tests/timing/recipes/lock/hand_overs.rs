//! A new holder sees all that the former holder wrote, even if it loses its server at the moment of
//! its turn, and the next server lags.

use std::thread;

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::{Election, Lease, Semaphore};
use zookeeper_blocking::testing::{Ensemble, Lag, Member, Release};
use zookeeper_blocking::{Client, CreateMode, RecipeError, Version};
use zookeeper_sim::Sim;

use super::env::{HOUR, PROMPTLY, assert_late, lock, ms, patience, wait_for};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::wire::op;

/// Declares two tests for each case: with events that have a zxid, and with events that have none.
macro_rules! on_both_releases {
    ($($case:ident),*) => {$(
        mod $case {
            use super::{Fixture, Release, in_virtual_time};

            #[test]
            fn on_3_9() {
                in_virtual_time(|sim| super::$case(&Fixture::start(sim, Release::V3_9)));
            }

            #[test]
            fn on_3_8() {
                in_virtual_time(|sim| super::$case(&Fixture::start(sim, Release::V3_8_0)));
            }
        }
    )*};
}

on_both_releases!(
    lock_loses_no_update,
    election_loses_no_update,
    semaphore_keeps_its_maximum,
    late_release_spares_the_next_lease,
    holder_that_has_waited_notices_the_deletion_of_its_node
);

fn lock_loses_no_update(fixture: &Fixture) {
    let guard = lock(&fixture.former).acquire().expect("free");
    fixture.hand_over_before_a_failover(
        || add_one(&fixture.waiter, &lock(&fixture.waiter).acquire().expect("granted")),
        || {
            add_one(&fixture.former, &guard);
            guard.release().expect("held");
        },
    );
    assert_eq!(fixture.ensemble.node("/count").expect("exists").data, Some(vec![2]));
}

fn election_loses_no_update(fixture: &Fixture) {
    let campaign = |client| Election::new(client, "/lock").expect("legal").campaign();
    let leadership = campaign(&fixture.former).expect("elected");
    fixture.hand_over_before_a_failover(
        || add_one(&fixture.waiter, &campaign(&fixture.waiter).expect("elected")),
        || {
            add_one(&fixture.former, &leadership);
            drop(leadership);
        },
    );
    assert_eq!(fixture.ensemble.node("/count").expect("exists").data, Some(vec![2]));
}

/// The former holder of the semaphore's inner lock has taken the only lease.
fn semaphore_keeps_its_maximum(fixture: &Fixture) {
    let semaphore = |client| Semaphore::new(client, "/semaphore", 1).expect("legal");
    let former = semaphore(&fixture.former);
    former.acquire().expect("free").release().expect("held");
    let taking = fixture.pause_former_at_transaction(1, move || former.acquire().expect("free"));
    let mut first = None;
    let second = fixture.hand_over_before_a_failover(
        || semaphore(&fixture.waiter).acquire_timeout(patience()),
        || first = Some(fixture.resume_former(taking)),
    );
    assert!(first.expect("handed over").is_held());
    assert_late(second);
}

/// The former holder of the lease's inner lock has replaced the waiter's record.
fn late_release_spares_the_next_lease(fixture: &Fixture) {
    let lease =
        |client, name, time| Lease::new(client, "/lease", time).expect("legal").identifier(name);
    let ended = lease(&fixture.waiter, "waiter", ms(2_000)).acquire().expect("free");
    thread::sleep(ms(3_000));
    let former = lease(&fixture.former, "former", HOUR);
    // The first transaction reads the servers' clock, and the second replaces the record.
    let taking = fixture.pause_former_at_transaction(2, move || former.acquire().expect("free"));
    let mut held = None;
    let released = fixture.hand_over_before_a_failover(
        || ended.release(),
        || held = Some(fixture.resume_former(taking)),
    );
    assert!(held.expect("handed over").is_held());
    let second = lease(&fixture.waiter, "waiter", HOUR).try_acquire().expect("answered");
    assert!(second.is_none(), "the lease has two holders");
    assert_eq!(released.expect_err("ended").recipe(), Some(&RecipeError::NotHeld));
}

/// From the second round on, the waiter knows whether events have a zxid.
fn holder_that_has_waited_notices_the_deletion_of_its_node(fixture: &Fixture) {
    for round in 0..3 {
        let first = lock(&fixture.former).acquire().expect("free");
        let waiting = wait_for(&lock(&fixture.waiter));
        thread::sleep(PROMPTLY);
        first.release().expect("held");
        let second = waiting.join().expect("no panic");
        fixture.former.delete(second.path(), Version::Any).expect("exists");
        thread::sleep(PROMPTLY);
        assert!(!second.is_held(), "round {round}");
    }
}

#[test]
fn event_alone_hands_over_only_if_it_has_a_zxid() {
    for (release, listings) in [(Release::V3_9, 0), (Release::V3_8_0, 1), (Release::V3_4, 1)] {
        in_virtual_time(|sim| {
            let fixture = Fixture::start(sim, release);
            for round in 0..2 {
                let first = lock(&fixture.former).acquire().expect("free");
                let waiting = wait_for(&lock(&fixture.waiter));
                thread::sleep(PROMPTLY);
                fixture.waiter_proxy.reset_counts();
                first.release().expect("held");
                let second = waiting.join().expect("no panic");
                let sent = fixture.waiter_proxy.counts().to_server;
                let listed = sent.ops.get(&op::GET_CHILDREN).copied().unwrap_or(0);
                assert_eq!([listed, sent.requests()], [listings; 2], "{release:?}, round {round}");
                second.release().expect("held");
            }
        });
    }
}

/// Reads the count, and writes it back with the holder's transaction.
fn add_one(client: &Client, hold: &Hold) {
    let read = || client.get_data("/count");
    let (count, _) = read().or_else(|_| read()).expect("one connection is lost at most");
    let write = hold.transaction().set_data("/count", vec![count[0] + 1], Version::Any);
    write.commit().expect("held");
}

/// Three members. The former holder is on the leader, and the waiter is on a follower.
struct Fixture {
    former: Client,
    waiter: Client,
    former_proxy: Proxy,
    waiter_proxy: Proxy,
    /// The other follower.
    next_member: &'static Member,
    ensemble: &'static Ensemble,
}

impl Fixture {
    fn start(sim: Sim, release: Release) -> Self {
        let ensemble = sim.ensemble(Ensemble::builder().members(3).release(release));
        let leader = ensemble.leader().expect("elected");
        let followers: Vec<_> =
            ensemble.members().iter().filter(|member| member.id() != leader.id()).collect();
        let former_proxy = Proxy::start(leader.address());
        let waiter_proxy = Proxy::start(followers[0].address());
        let connect = |proxy: &Proxy| {
            let builder = Client::builder(&proxy.connect_string()).session_timeout(ms(30_000));
            builder.connect().expect("serves")
        };
        let former = connect(&former_proxy);
        former.create("/count", [0], CreateMode::Persistent).expect("new");
        let waiter = connect(&waiter_proxy);
        Self { former, waiter, former_proxy, waiter_proxy, next_member: followers[1], ensemble }
    }

    /// Lets `wait` line up, and then runs `hand_over`. The waiter gets its event, but no further
    /// reply. It then finds only a member that lacks all writes of `hand_over`, for three seconds.
    fn hand_over_before_a_failover<T: Send>(
        &self,
        wait: impl FnOnce() -> T + Send,
        hand_over: impl FnOnce(),
    ) -> T {
        thread::scope(|scope| {
            let waiting = scope.spawn(wait);
            thread::sleep(PROMPTLY);
            assert!(!waiting.is_finished(), "it has not waited");
            self.waiter_proxy.lose(Way::ToServer);
            self.waiter_proxy.reset_counts();
            self.next_member.lag(Lag::UntilNeeded).expect("runs");
            hand_over();
            thread::sleep(PROMPTLY);
            assert_eq!(self.waiter_proxy.counts().to_client.notifications, 1);

            self.waiter_proxy.retarget(self.next_member.address());
            self.waiter_proxy.heal();
            thread::sleep(ms(3_000));
            self.next_member.catch_up().expect("runs");
            waiting.join().expect("no panic")
        })
    }

    /// Starts `work`, and holds it up before the former holder's `nth` transaction from now on.
    fn pause_former_at_transaction<T: Send + 'static>(
        &self,
        nth: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> thread::JoinHandle<T> {
        self.former_proxy.once(Way::ToServer, Pick::Op(op::MULTI), nth, Act::Hold);
        let working = thread::spawn(work);
        self.former_proxy.wait_caught(1);
        working
    }

    fn resume_former<T>(&self, working: thread::JoinHandle<T>) -> T {
        self.former_proxy.release(Way::ToServer);
        working.join().expect("no panic")
    }
}
