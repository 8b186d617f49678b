//! The reply to a write is lost, and no server is reachable until the deadline. The error must
//! report that the write may have been applied, although the last request of the call was never
//! sent.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use zookeeper_blocking::recipes::{Barrier, Election, Lease, Semaphore};
use zookeeper_blocking::{Applied, Client, Result, op as ops};

use super::{SECOND, builder, proxied_server};
use crate::in_virtual_time;
use crate::support::proxy::{Pick, Way};
use crate::support::wire::op;

const HOUR: Duration = Duration::from_secs(3600);

/// Loses the reply to the next request of `op` that `run` makes, and refuses all connections from
/// then on.
#[track_caller]
fn assert_unknown<S, T: Debug>(
    op: i32,
    prepare: impl Fn(&Client) -> Result<S> + Sync,
    run: impl Fn(S) -> Result<T> + Sync,
) {
    in_virtual_time(|sim| {
        let proxy = Arc::new(proxied_server(sim).1);
        let client = builder(&proxy).call_timeout(5 * SECOND).connect().expect("serves");
        let prepared = prepare(&client).expect("answered");
        let own = Arc::downgrade(&proxy);
        proxy.before(Way::ToClient, Pick::Op(op), 1, move || {
            let proxy = own.upgrade().expect("the test is not over");
            proxy.refuse();
            proxy.cut();
        });
        let error = run(prepared).expect_err("nobody answers");
        assert_eq!(error.applied(), Applied::Unknown, "it was done: {error}");
        proxy.accept();
    });
}

#[test]
fn protected_create() {
    assert_unknown(
        op::CREATE,
        |zk| Ok(zk.clone()),
        |zk| zk.create_protected(ops::Create::new("/node")),
    );
}

#[test]
fn lease_that_is_taken() {
    assert_unknown(
        op::MULTI,
        |zk| Ok(Lease::new(zk, "/lease", HOUR)?.identifier("worker 7")),
        |lease| lease.try_acquire(),
    );
}

#[test]
fn lease_that_is_released() {
    assert_unknown(
        op::MULTI,
        |zk| Lease::new(zk, "/lease", HOUR)?.identifier("worker 7").acquire(),
        |lease| lease.release(),
    );
}

#[test]
fn barrier_that_is_closed() {
    assert_unknown(op::CREATE, |zk| Barrier::new(zk, "/barrier"), |barrier| barrier.create());
}

#[test]
fn barrier_that_is_removed() {
    let closed = |zk: &Client| {
        let barrier = Barrier::new(zk, "/barrier")?;
        barrier.create().map(|()| barrier)
    };
    assert_unknown(op::DELETE, closed, |barrier| barrier.remove());
}

#[test]
fn maximum_of_a_semaphore() {
    let semaphore = |zk: &Client| {
        let semaphore = Semaphore::new(zk, "/workers", 3)?.follow_max();
        semaphore.set_max(3).map(|()| semaphore)
    };
    assert_unknown(op::SET_DATA, semaphore, |semaphore| semaphore.set_max(5));
}

#[test]
fn value_that_a_leader_proclaims() {
    assert_unknown(
        op::SET_DATA,
        |zk| Election::new(zk, "/leader")?.campaign(),
        |leadership| leadership.proclaim("here"),
    );
}
