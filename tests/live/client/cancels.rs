//! The reply to a write is lost, and no server is reachable until the deadline. The error must
//! report that the write may have been applied, although the last request of the call was never
//! sent.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{AtomicValue, Barrier, Election, Lease, Queue, Semaphore};
use zookeeper_blocking::{Applied, Client, Error, RecipeError, Result, op as ops};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, ms};
use crate::support::proxy::{Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

const HOUR: Duration = Duration::from_secs(3600);

/// Loses the answer to the next request of `op` that `run` makes, and has no server be there from
/// then on.
#[track_caller]
fn assert_unknown<S, T: Debug>(
    op: i32,
    prepare: impl FnOnce(&Client) -> Result<S>,
    run: impl FnOnce(S) -> Result<T>,
) {
    let env = TestEnv::new();
    let proxy = Arc::new(env.proxy());
    let client = env.through(&proxy).call_timeout(scaled(ms(1_500))).connect().expect("serves");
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

#[test]
fn cancel_takes_back_a_write_that_waits_for_a_server() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves").with_timeout(None);
    let queue = Queue::new(&client, "/queue").expect("legal");
    let value = AtomicValue::new(&client, "/value").expect("legal");
    proxy.refuse();
    proxy.cut();
    eventually("cut off", patience(), || !client.state().is_connected());
    let (sender, receiver) = channel();
    for is_put in [true, false] {
        let (queue, value, sender) = (queue.clone(), value.clone(), sender.clone());
        thread::spawn(move || {
            let done = if is_put { queue.put("job").map(drop) } else { value.set("x") };
            let _ = sender.send(done);
        });
    }
    for _ in 0..2 {
        let mut ended = None;
        eventually("the wait ends", patience(), || {
            // A cancel is of the waits that have begun.
            queue.cancel();
            value.cancel();
            ended = receiver.recv_timeout(ms(20)).ok();
            ended.is_some()
        });
        let cancelled =
            matches!(ended, Some(Err(Error::Recipe { why: RecipeError::Cancelled, .. })));
        assert!(cancelled, "{ended:?}");
    }
    proxy.accept();
    assert_eq!(queue.count().expect("answered"), 0, "it was put all the same");
}
