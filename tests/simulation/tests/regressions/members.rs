//! Faults that the simulation has found, each caused by hand.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::membership::PartitionState;
use zookeeper_blocking::recipes::{Lease, MultiLease, Partitioner, PersistentNode};
use zookeeper_blocking::testing::{Change, Ensemble, Fault, Operation, Proxy, Trigger};
use zookeeper_blocking::{Acl, Applied, Client, Code, CreateMode, Permissions, Version};
use zookeeper_sim::Sim;

const NODE: &str = "/app/node";
const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

/// A server with the node `/app`, and two clients.
struct Setup {
    sim: Sim,
    zk: &'static Ensemble,
    proxy: Proxy,
    /// Connected through the proxy.
    client: Client,
    other: Client,
}

fn check(test: fn(&Setup)) {
    zookeeper_sim::check(3, move |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let (proxy, other) = (zk.proxy().unwrap(), zk.client().unwrap());
        other.create("/app", "", CreateMode::Persistent).unwrap();
        test(&Setup { sim, zk, client: proxy.client().unwrap(), proxy, other });
    });
}

fn forbid(client: &Client, path: &str, forbidden: Permissions) {
    let allowed = Permissions::from_bits(Permissions::ALL.bits() & !forbidden.bits());
    client.set_acl(path, [Acl::world(allowed)], Version::Any).unwrap();
}

impl Setup {
    fn allow(&self, path: &str) {
        self.other.set_acl(path, [Acl::open()], Version::Any).unwrap();
    }

    /// Loses the reply to the next such request, and runs `action` before its repetition.
    fn after_lost_reply(&self, trigger: Trigger, action: impl FnOnce(&Client) + Send + 'static) {
        self.proxy.once(trigger.clone(), Fault::LoseReply);
        self.before(trigger, action);
    }

    fn before(&self, trigger: Trigger, action: impl FnOnce(&Client) + Send + 'static) {
        let other = self.other.clone();
        self.proxy.before(trigger, move || action(&other)).unwrap();
    }

    fn node(&self) -> PersistentNode {
        PersistentNode::new(&self.client, NODE).unwrap()
    }

    fn await_gone(&self) {
        self.sim.eventually("the node is deleted", 3 * MINUTE, || self.zk.node(NODE).is_none());
    }

    fn locks_taken(&self) -> usize {
        let changes = self.zk.history().into_iter().flat_map(|it| it.changes);
        changes
            .filter(|it| matches!(it, Change::Create { path, .. } if path.contains("__lock__")))
            .count()
    }
}

#[test]
fn partition_notices_a_member_that_joined_while_the_party_was_unreadable() {
    check(|it| {
        let join = |client, name| Partitioner::new(client, "/app", name, 0..2).unwrap().join();
        let first = join(&it.client, "first").unwrap();
        let partition = first.acquire().unwrap();
        forbid(&it.other, "/app/party", Permissions::READ);
        let _second = join(&it.other, "second").unwrap();
        it.allow("/app/party");
        let change = partition.wait_change(&PartitionState::Acquired, MINUTE);
        assert_eq!(change, Some(PartitionState::Release));
    });
}

#[test]
fn keep_leaves_no_node_if_its_create_loses_the_reply_and_is_then_refused() {
    check(|it| {
        let create = Trigger::new(Operation::Create, NODE);
        it.after_lost_reply(create, |other| forbid(other, "/app", Permissions::CREATE));
        assert_eq!(it.node().keep().unwrap_err().code(), Some(Code::NoAuth));
        it.await_gone();
    });
}

#[test]
fn persistent_node_that_is_closed_while_it_is_unreadable_is_deleted_later() {
    check(|it| {
        let kept = it.node().persistent().keep().unwrap();
        forbid(&it.other, NODE, Permissions::READ);
        assert_eq!(kept.close().unwrap_err().code(), Some(Code::NoAuth));
        it.allow(NODE);
        it.await_gone();
    });
}

#[test]
fn node_with_a_ttl_leaves_no_container_that_never_had_a_child() {
    check(|it| {
        let child = Trigger::new(Operation::Create, "/app/node/touch");
        it.proxy.once(child, Fault::Refuse(Code::NoAuth));
        it.node().ttl(SECOND).keep().unwrap_err();
        it.await_gone();
    });
}

#[test]
fn refusal_of_data_that_an_earlier_attempt_has_written_says_unknown() {
    check(|it| {
        let kept = it.node().persistent().keep().unwrap();
        let (zk, session) = (it.zk, it.client.session_id());
        it.after_lost_reply(Trigger::new(Operation::SetData, NODE), move |other| {
            forbid(other, NODE, Permissions::WRITE);
            zk.expire(session).unwrap();
        });
        assert_eq!(kept.set_data("new").unwrap_err().applied(), Applied::Unknown);
        assert_eq!(it.other.get_data(NODE).unwrap().0, b"new");
    });
}

#[test]
fn set_data_does_not_report_the_refusal_of_earlier_data() {
    check(|it| {
        let kept = it.node().keep().unwrap();
        forbid(&it.other, "/app", Permissions::CREATE);
        let create = Trigger::new(Operation::Create, NODE);
        it.before(create.clone(), |_| thread::sleep(2 * SECOND));
        it.before(create, |other| forbid(other, "/app", Permissions::from_bits(0)));
        it.other.delete(NODE, Version::Any).unwrap();
        thread::sleep(SECOND);
        kept.set_data("new").unwrap();
    });
}

#[test]
fn late_write_of_a_keeper_does_not_replace_newer_data() {
    check(|it| {
        let kept = it.node().keep().unwrap();
        kept.set_data("first").unwrap();
        it.before(Trigger::new(Operation::SetData, NODE), |other| {
            other.delete(NODE, Version::Any).unwrap();
            other.create(NODE, "newer", CreateMode::Ephemeral).unwrap();
        });
        kept.set_data("late").unwrap_err();
        assert_eq!(it.other.get_data(NODE).unwrap().0, b"newer");
    });
}

#[test]
fn client_whose_clock_is_ahead_does_not_take_the_lock_of_a_running_lease() {
    check(|it| {
        let _held = Lease::new(&it.other, "/app", MINUTE).unwrap().acquire().unwrap();
        let (sim, zk) = (it.sim, it.zk);
        let bystander = sim.process("bystander", move || {
            sim.current_process().unwrap().step_wall_clock(3_600_000);
            let lease = Lease::new(&zk.client().unwrap(), "/app", MINUTE).unwrap();
            assert!(lease.try_acquire().unwrap().is_none());
        });
        sim.eventually("the attempt ends", MINUTE, || bystander.has_ended());
        assert_eq!(it.locks_taken(), 1);
    });
}

#[test]
fn former_holder_does_not_take_the_lock_of_a_running_lease() {
    check(|it| {
        let former = Lease::new(&it.client, "/app", SECOND).unwrap().acquire().unwrap();
        let _held = Lease::new(&it.other, "/app", HOUR).unwrap().acquire().unwrap();
        let before = it.locks_taken();
        assert!(former.renew().unwrap().is_none());
        former.release().unwrap_err();
        assert_eq!(it.locks_taken(), before);
    });
}

#[test]
fn renewal_that_loses_its_reply_and_its_lock_finds_its_record() {
    check(|it| {
        let held = Lease::new(&it.client, "/app", HOUR).unwrap().acquire().unwrap();
        thread::sleep(2 * SECOND);
        it.proxy.once(Trigger::new(Operation::Create, "/app/lease_holder"), Fault::LoseReply);
        let zk = it.zk;
        it.before(Trigger::new(Operation::SetData, "/app/*").skip(1), move |other| {
            let lock = zk.sessions().into_iter().flat_map(|session| session.ephemerals).next();
            other.delete(&lock.unwrap(), Version::Any).unwrap();
        });
        assert!(held.renew().unwrap().is_some_and(|renewed| renewed.fence() > held.fence()));
    });
}

#[test]
fn release_of_one_slot_does_not_end_the_guard_of_another() {
    check(|it| {
        let slot = |name| Lease::new(&it.other, "/app/0", HOUR).unwrap().identifier(name);
        let slots = MultiLease::new(&it.client, "/app", 2, HOUR).unwrap().identifier("own");
        let blocker = slot("blocker").acquire().unwrap();
        let second = slots.acquire().unwrap();
        blocker.release().unwrap();
        // As another thread may, which has not seen the second slot yet.
        let _first = slot("own").acquire().unwrap();
        slots.acquire().unwrap().release().unwrap();
        assert!(second.is_held());
    });
}
