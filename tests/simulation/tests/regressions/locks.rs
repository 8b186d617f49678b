//! Faults that the simulation has found, each caused by hand.

use std::sync::mpsc;
use std::thread::sleep;
use std::time::Duration;

use zookeeper_blocking::recipes::{DelayedLock, Lock, WriteLock};
use zookeeper_blocking::testing::{Ensemble, Fault, Operation, Trigger};
use zookeeper_blocking::{Acl, Client, Permissions, Version};
use zookeeper_sim::check;

const MARKER: &str = "/lock/lock-delay";
const DELAY: Duration = Duration::from_secs(5);

fn delayed(client: &Client, delay: Duration) -> DelayedLock {
    DelayedLock::new(Lock::new(client, "/lock").unwrap(), delay)
}

fn unreadable() -> [Acl; 1] {
    [Acl::world(Permissions::ADMIN)]
}

#[test]
fn dropped_guard_leaves_no_delay_if_it_may_not_read_its_marker() {
    check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let client = zk.client().unwrap();
        let guard = delayed(&client, DELAY).acquire().unwrap();
        client.set_acl(MARKER, unreadable(), Version::Any).unwrap();
        drop(guard);
        sim.eventually("the lock is open", DELAY, || zk.children("/lock") == Some(Vec::new()));
    });
}

#[test]
fn waiter_whose_node_was_deleted_waits_for_the_whole_delay_of_a_later_holder() {
    check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let fail = move |client: Client, delay| {
            let _guard = delayed(&client, delay).acquire().unwrap();
            let failed = sim.now();
            zk.expire(client.session_id()).unwrap();
            failed
        };
        fail(zk.client().unwrap(), Duration::ZERO);
        let (proxy, (report, failed)) = (zk.proxy().unwrap(), mpsc::channel());
        let overtake = move || {
            sleep(Duration::from_secs(2));
            let client = zk.client().unwrap();
            let waiter = Lock::new(&client, "/lock").unwrap().contenders().unwrap().remove(0);
            client.delete(&format!("/lock/{}", waiter.node), Version::Any).unwrap();
            report.send(fail(client, DELAY)).unwrap();
        };
        proxy.before(Trigger::new(Operation::GetData, MARKER), overtake).unwrap();
        let _guard = delayed(&proxy.client().unwrap(), DELAY).acquire().unwrap();
        let waited = sim.now() - failed.try_recv().unwrap();
        assert!(waited >= DELAY, "{waited:?}");
    });
}

#[test]
fn sequencer_is_true_if_the_node_was_hidden_during_the_downgrade() {
    check(3, |sim| {
        let proxy = sim.ensemble(Ensemble::builder()).proxy().unwrap();
        let client = proxy.client().unwrap();
        client.ensure_path("/lock").unwrap();
        let lock = WriteLock::new(&client, "/lock").unwrap().acl(unreadable());
        let writer = lock.acquire().unwrap();
        let lost = proxy.once(Trigger::new(Operation::Transaction, "*"), Fault::LoseReply);
        let reader = lock.downgrade(writer).unwrap();
        assert!(lost.has_happened());
        client.set_acl(reader.path(), [Acl::open()], Version::Any).unwrap();
        assert!(reader.sequencer().check(&client).unwrap());
        assert!(reader.is_held());
    });
}
