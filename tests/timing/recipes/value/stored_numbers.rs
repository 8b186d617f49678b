//! First values, maxima and proclaimed values, beside empty parents, new nodes and late writes.

use std::thread::sleep;

use zookeeper_blocking::recipes::{
    AtomicValue, Counter, Election, Lock, NameStyle, Semaphore, SharedCount,
};
use zookeeper_blocking::testing::{Operation, Trigger};
use zookeeper_blocking::{Acl, Client, Permissions, RecipeError, Version, op};

use super::env::{LIMIT, PROMPTLY, TestEnv, assert_late};
use crate::in_virtual_time;
use crate::support::proxy::{Pick, Way};
use crate::support::wire::op::SET_DATA;

fn create_as_parent(zk: &Client, path: &str) {
    Lock::new(zk, &format!("{path}/lock")).and_then(|it| it.acquire()?.release()).expect("free");
}

#[test]
fn empty_parent_gets_a_first_value_once() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        ["/ids", "/count", "/leases", "/value"].iter().for_each(|it| create_as_parent(&zk, it));
        let ids = Counter::<i64>::new(&zk, "/ids").expect("legal");
        assert_eq!([1_000, 5].map(|first| ids.initialize(first).expect("answered")), [true, false]);
        assert_eq!(ids.get().expect("answered"), 1_000);

        let count = |seed| SharedCount::new(&zk, "/count", seed).expect("legal");
        assert_eq!(count(3).recv().expect("answered"), 3);
        assert_eq!([7, 8].map(|seed| count(seed).get().expect("answered").value), [7, 7]);

        let acquire = |max| Semaphore::new(&zk, "/leases", max)?.acquire();
        let _only = acquire(1).expect("free");
        let error = acquire(3).expect_err("another maximum");
        assert!(matches!(error.recipe(), Some(RecipeError::LimitMismatch { stored: 1, .. })));

        let value = AtomicValue::new(&zk, "/value").expect("legal");
        assert!(!value.initialize("first").expect("answered"), "an empty value is a value");
    });
}

#[test]
fn empty_parent_that_nobody_may_write_stays_empty() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let rights = Permissions::READ | Permissions::CREATE | Permissions::DELETE;
        zk.call(op::Create::new("/node").acl([Acl::world(rights)])).expect("new");
        assert!(!Counter::<i64>::new(&zk, "/node").unwrap().initialize(1).expect("answered"));
        assert!(Semaphore::new(&zk, "/node", 2).unwrap().acquire().expect("free").is_held());
    });
}

#[test]
fn try_set_spares_a_node_that_was_created_again() {
    in_virtual_time(|sim| {
        let zk = TestEnv::new(sim).client();
        let count = SharedCount::new(&zk, "/count", 10).expect("legal");
        let old = count.get().expect("answered");
        zk.delete("/count", Version::Any).and_then(|()| count.set(500)).expect("answered");
        assert!(!count.try_set(&old, 11).expect("answered"));
        assert!(count.try_set(&count.get().expect("answered"), 501).expect("answered"));
    });
}

#[test]
fn lease_that_is_under_way_follows_a_lowered_maximum() {
    type Follow = fn(Semaphore) -> Semaphore;
    let layouts: [(Follow, &str); 2] = [
        (|it| it.follow_max(), "/leases/*"),
        (|it| it.name_style(NameStyle::Curator).shared_count("/max").unwrap(), "/leases/leases/*"),
    ];
    for ((follow, lease), max) in layouts.into_iter().flat_map(|it| [(it, 0), (it, 2)]) {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let network = env.zk.proxy().expect("a port");
            let at = |zk: &Client| follow(Semaphore::new(zk, "/leases", 3).expect("legal"));
            let operator = at(&env.client());
            operator.acquire().and_then(|it| it.release()).expect("free");
            let lower = move || operator.set_max(max).expect("answered");
            network.before(Trigger::new(Operation::Create, lease), lower).expect("a thread");
            let acquired = at(&network.client().expect("serves")).acquire_timeout(LIMIT);
            if max == 0 { assert_late(acquired) } else { assert!(acquired.is_ok()) }
        });
    }
}

/// The servers refuse a late copy of a write, because its version is over by then.
#[test]
fn proclaim_and_set_max_name_a_version_and_survive_other_writes() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        let leadership = Election::new(&zk, "/leader").unwrap().campaign().expect("alone");
        let leases = Semaphore::new(&zk, "/leases", 3).expect("legal").follow_max();
        leases.set_max(3).expect("answered");
        let writes: [(&str, &dyn Fn(u32)); 2] = [
            (leadership.path(), &|n| leadership.proclaim(n.to_string()).expect("held")),
            ("/leases", &|n| leases.set_max(n).expect("answered")),
        ];
        for (path, write) in writes {
            let (other, node) = (env.client(), path.to_owned());
            let overtake = move || _ = other.set_data(&node, "1", Version::Any).expect("there");
            proxy.before(Way::ToServer, Pick::Op(SET_DATA), 1, overtake);
            proxy.reset_counts();
            write(7);
            assert_eq!(proxy.counts().to_server.ops[&SET_DATA], 2, "{path}: one is refused");
            proxy.drop_reply_to(SET_DATA);
            write(8);
            sleep(PROMPTLY);
            assert_eq!(zk.get_data(path).expect("there").0, b"8");
        }
    });
}
