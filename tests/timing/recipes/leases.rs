//! Leases end by the clock, and can be renewed until then.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::lease::HeldLease;
use zookeeper_blocking::recipes::{Lease, MultiLease};
use zookeeper_blocking::testing::{Direction, Operation, Trigger};
use zookeeper_blocking::{Applied, Client, Version};

use super::env::{LIMIT, PROMPTLY, TestEnv, ms, patience};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

const LONG: Duration = Duration::from_secs(600);

fn lease(client: &Client, holder: &str, duration: Duration) -> Lease {
    Lease::new(client, "/lock", duration).expect("legal").identifier(holder)
}

fn take(lease: &Lease) -> Option<HeldLease> {
    lease.try_acquire().expect("answered")
}

/// Tries twice a second until `is_taken` succeeds.
#[track_caller]
fn poll(is_taken: impl Fn() -> bool) {
    eventually("the lease ends", patience(), || {
        thread::sleep(ms(500));
        is_taken()
    });
}

/// Waits until only the record is left, and its writer has left the queue.
#[track_caller]
fn await_record_alone(env: &TestEnv) {
    eventually("only the record", patience(), || env.nodes() == ["lease_holder"]);
}

#[test]
fn lease_is_refused_to_others_renewed_by_its_holder_and_taken_over_at_its_end() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (one, two) = (env.client(), env.client());
        let (short, other) = (lease(&one, "one", ms(10_000)), lease(&two, "two", LONG));
        assert_eq!(other.holder().expect("answered"), None);
        let first = take(&short).expect("free");
        assert!(first.is_held() && take(&other).is_none());
        let holder = other.holder().expect("answered").expect("one");
        assert_eq!((&*holder.identifier, holder.fence), ("one", first.fence()));
        // Renewed before its end: the end moves.
        thread::sleep(ms(5_000));
        let again = take(&short).expect("ours");
        assert!(again.fence() > first.fence() && again.end() > first.end());
        assert!(take(&other).is_none());
        poll(|| take(&other).is_some());
        assert!(!again.is_held(), "taken over before its end");
        let second = other.holder().expect("answered").expect("one");
        assert!(second.identifier == "two" && second.fence > again.fence());
        // The one that was overtaken is refused, the one that overtook renews.
        assert!(take(&short).is_none());
        assert!(take(&other).expect("its own").fence() > second.fence);
        await_record_alone(&env);
    });
}

#[test]
fn slots_are_taken_from_the_first_on() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let clients: Vec<_> = (0..3).map(|_| env.client()).collect();
        let multi = |number: usize, duration| {
            let name = format!("{number}");
            MultiLease::new(&clients[number], "/slots", 2, duration)
                .expect("legal")
                .identifier(&name)
        };
        let taken = |lease: &MultiLease| lease.try_acquire().expect("answered");
        let first = taken(&multi(0, LONG)).expect("free");
        let second = taken(&multi(1, ms(10_000))).expect("free");
        assert!(taken(&multi(2, LONG)).is_none());
        assert!(taken(&multi(0, LONG)).expect("its own").fence() > first.fence());
        assert_eq!(clients[0].get_children("/slots").expect("there").len(), 2);
        poll(|| taken(&multi(2, LONG)).is_some());
        assert!(!second.is_held());
        assert!(taken(&multi(1, LONG)).is_none());
    });
}

#[test]
fn release_whose_reply_is_late_may_have_been_applied() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves").with_timeout(LIMIT);
        let held = Lease::new(&client, "/lease", LONG).expect("legal").acquire().expect("free");
        proxy.before(Way::ToClient, Pick::Op(op::MULTI), 1, || thread::sleep(2 * LIMIT));
        let error = held.release().expect_err("late");
        assert!(env.client().exists("/lease/lease_holder").expect("answered").is_none());
        assert_eq!(error.applied(), Applied::Unknown, "{error:?}");
    });
}

#[test]
fn client_that_asks_for_a_held_lease_and_falls_silent_does_not_block_the_renewal() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let lease = |client: &Client| Lease::new(client, "/lease", Duration::from_secs(3600));
        let holder = lease(&env.client().with_timeout(LIMIT));
        let mut held = holder.expect("legal").try_acquire().expect("answered").expect("free");
        // It falls silent before each of its first requests in turn.
        for nth in 1..=3 {
            let proxy = env.proxy();
            let client = env.through(&proxy).connect().expect("serves");
            let bystander = lease(&client).expect("legal");
            proxy.once(Way::ToServer, Pick::AnyOp, nth, Act::Hold);
            let asking = thread::spawn(move || bystander.try_acquire());
            proxy.wait_caught(1);
            held = held.renew().expect("nobody is in the way").expect("still held");
            proxy.heal();
            assert!(asking.join().expect("no panic").expect("answered").is_none());
        }
    });
}

#[test]
fn lease_ends_less_than_two_seconds_early() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        thread::sleep(sim.duration(ms(0)..=ms(1_000)));
        let own = lease(&client, "one", LONG);
        let held = take(&own).expect("free");
        let left = held.end() - Instant::now();
        assert!(left > LONG - ms(2_000), "{left:?}");
        let written_ms = client.get_data("/lock/lease_holder").expect("there").1.ctime_ms;
        let end_s = own.holder().expect("answered").expect("one").end_s;
        let early = written_ms + 600_000 - end_s * 1_000;
        assert!((0..2_000).contains(&early), "{early} ms");
    });
}

#[test]
fn lease_that_ends_before_its_reply_is_taken_once_more() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let lease = lease(&network.client().expect("serves"), "ann", LIMIT);
        let delay_write = || {
            let record = Trigger::new(Operation::Create, "/lock/lease_holder");
            network.before(record, || thread::sleep(LIMIT + ms(200))).expect("a thread");
        };
        delay_write();
        let held = take(&lease).expect("free");
        assert!(held.is_held());
        delay_write();
        assert!(held.renew().expect("answered").expect("still ours").is_held());

        network.delay(Direction::ToClient, LIMIT);
        assert!(lease.try_acquire().expect_err("each attempt is too slow").is_timeout());
    });
}

#[test]
fn holder_notices_that_its_record_was_deleted() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (ann, operator) = (env.client(), env.client());
        let slots = MultiLease::new(&ann, "/slots", 2, LONG).expect("legal");
        let first = take(&lease(&ann, "ann", LONG)).expect("free");
        let renewed = first.renew().expect("answered").expect("ours");
        let guards = [first, renewed, slots.acquire().expect("free")];
        assert!(guards.iter().all(HeldLease::is_held));
        for record in ["/lock/lease_holder", "/slots/0/lease_holder"] {
            operator.delete(record, Version::Any).expect("there");
        }
        thread::sleep(PROMPTLY);
        assert_eq!(guards.each_ref().map(HeldLease::is_held), [false; 3]);
        assert_eq!(ann.watch_count(), 0, "a lost guard stops watching");

        let again = take(&lease(&ann, "ann", LONG)).expect("free");
        thread::sleep(patience());
        assert!(again.is_held() && !guards[1].is_held());
    });
}

#[test]
fn first_poll_after_long_work_knows_of_the_deletion() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        for is_busy in [false, true] {
            let (ann, operator) = (env.client(), env.client());
            let held = take(&lease(&ann, "ann", LONG)).expect("free");
            operator.delete("/lock/lease_holder", Version::Any).expect("there");
            for _ in 0..100 {
                thread::sleep(ms(200));
                if is_busy {
                    ann.set_data("/", "", Version::Any).expect("there");
                }
            }
            assert!(!held.is_held(), "busy: {is_busy}");
        }
    });
}

#[test]
fn holder_that_was_cut_off_notices_the_next_holder() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let ((ann, session), bob) = (env.doomed(&proxy), env.client());
        let old = take(&lease(&ann, "ann", LONG)).expect("free");
        await_record_alone(&env);
        proxy.refuse();
        proxy.cut();
        bob.delete("/lock/lease_holder", Version::Any).expect("there");
        let new = take(&lease(&bob, "bob", LONG)).expect("free");
        env.expire(&proxy, session);
        eventually("the old holder notices", patience(), || !old.is_held());
        assert!(new.is_held());
    });
}

#[test]
fn lease_stays_held_through_renewals_an_expiry_and_the_close_of_its_client() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let first = take(&lease(&client, "ann", LONG)).expect("free");
        let second = first.renew().expect("answered").expect("ours");
        assert!(first.is_held());
        env.zk.expire(client.session_id()).expect("the session lives");
        thread::sleep(patience());
        drop(take(&lease(&client, "ann", LONG)).expect("ours"));
        thread::sleep(PROMPTLY);
        client.close().expect("closed");
        thread::sleep(PROMPTLY);
        assert!(first.is_held() && second.is_held());
    });
}
