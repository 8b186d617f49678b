//! An orderly stop: releases during an outage, and holders that are asked to stop.

use std::ops::ControlFlow;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::election::{CloseMode, Leadership};
use zookeeper_blocking::recipes::{
    DelayedLock, Election, Latch, Lease, Lock, MultiLock, ReentrantLock, Semaphore,
};
use zookeeper_blocking::{Client, Loss, RecipeError, Result, Version};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::await_connected;
use crate::fixtures::locks::{TestEnv, lock, ms};
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

const HOUR: Duration = Duration::from_secs(3_600);

fn election(client: &Client) -> Election {
    Election::new(client, "/lock").expect("legal")
}

fn lease(client: &Client) -> Lease {
    Lease::new(client, "/lease", HOUR).expect("legal")
}

type Release = (&'static str, Box<dyn FnOnce() -> Result<()>>);

/// Acquires one of each kind, and returns their releases.
fn hold_all(client: &Client) -> Vec<Release> {
    let at = |path| Lock::new(client, path).expect("legal");
    let plain = at("/plain").acquire().expect("free");
    let delayed = DelayedLock::new(at("/delayed"), HOUR).acquire().expect("free");
    let multi = MultiLock::new().lock(at("/one")).lock(at("/two")).acquire().expect("free");
    let reentrant = ReentrantLock::new(at("/reentrant")).acquire().expect("free");
    let permit = Semaphore::new(client, "/sem", 1).expect("legal").acquire().expect("free");
    let leadership = Election::new(client, "/office").expect("legal").campaign().expect("alone");
    let leased = lease(client).acquire().expect("free");
    let leading = election(client).latch(|_| {}).expect("a thread");
    leading.wait_elected(patience()).expect("alone");
    let waiting = election(client).latch(|_| {}).expect("a thread");
    // Its watch and that of the leader: it knows its node.
    eventually("the second latch waits", patience(), || client.watch_count() >= 2);
    vec![
        ("lock", Box::new(|| plain.release())),
        ("delayed lock", Box::new(|| delayed.release())),
        ("multi-lock", Box::new(|| multi.release())),
        ("reentrant lock", Box::new(|| reentrant.release())),
        ("semaphore", Box::new(|| permit.release())),
        ("leadership", Box::new(|| leadership.resign())),
        ("lease", Box::new(|| leased.release())),
        ("waiting latch", Box::new(|| waiting.close(CloseMode::Silent))),
        ("leading latch", Box::new(|| leading.close(CloseMode::NotifyLeader))),
    ]
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn releases_wait_for_a_brief_reconnect() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    for (kind, release) in hold_all(&client) {
        proxy.refuse();
        proxy.cut();
        thread::scope(|scope| {
            scope.spawn(|| {
                thread::sleep(ms(30));
                proxy.accept();
            });
            release().expect(kind);
        });
    }
    env.await_nodes(0);
}

/// Returns a latch that leads. Its listener works until it should stop, reports the loss, and
/// returns when the returned function is called or dropped.
fn working_latch(client: &Client) -> (Latch, Receiver<(Option<Loss>, bool)>, impl Fn() + use<>) {
    let ((begin, begun), (stop, stopped), (finish, finished)) = (channel(), channel(), channel());
    let listener = move |leadership: Option<&Leadership>| {
        let Some(leadership) = leadership else { return };
        begin.send(()).expect("the test waits");
        assert!(leadership.wait_stop(2 * patience()));
        let is_held = leadership.is_held() || leadership.deadline().is_some();
        let _ = stop.send((leadership.wait_lost(HOUR), is_held));
        let _ = finished.recv();
    };
    let latch = election(client).latch(listener).expect("a thread");
    begun.recv_timeout(patience()).expect("elected");
    (latch, stopped, move || finish.send(()).expect("the listener waits"))
}

#[test]
fn listener_learns_of_a_close_or_a_drop_and_the_latch_resigns_when_it_returns() {
    let env = TestEnv::new();
    let client = env.client();
    for is_dropped in [false, true] {
        let (latch, stopped, finish) = working_latch(&client);
        let closing = thread::spawn(move || match is_dropped {
            true => drop(latch),
            false => latch.close(CloseMode::NotifyLeader).expect("resigned"),
        });
        assert_eq!(stopped.recv_timeout(patience()), Ok((Some(Loss::LatchClosed), false)));
        client.sync("/").expect("served");
        assert_eq!(env.nodes().len(), 1, "nobody else may lead while the listener runs");
        finish();
        closing.join().expect("no panic");
        env.await_nodes(0);
    }
}

#[test]
fn close_timeout_ends_although_the_listener_goes_on() {
    let env = TestEnv::new();
    let client = env.client();
    let (latch, _stopped, finish) = working_latch(&client);
    let error = latch.close_timeout(CloseMode::Silent, ms(50)).expect_err("it goes on");
    assert!(error.to_string().ends_with("timed out waiting for the listener"), "{error}");
    finish();
    env.await_nodes(0);
}

#[test]
fn cancel_asks_a_running_leader_to_stop_and_leaves_it_the_leadership() {
    let env = TestEnv::new();
    let client = env.client();
    let election = election(&client);
    let lead = |leadership: &Leadership| {
        assert!(!leadership.should_stop() && !leadership.wait_stop(ms(1)), "an earlier cancel");
        thread::scope(|scope| {
            scope.spawn(|| election.clone().cancel());
            assert!(leadership.wait_stop(patience()));
        });
        assert!(leadership.should_stop() && leadership.is_held());
        leadership
            .transaction()
            .set_data("/lock", "last step", Version::Any)
            .commit()
            .expect("held");
    };
    election.run(lead).expect("elected");
    let again = election.run_again(|leadership| {
        lead(leadership);
        ControlFlow::<(), _>::Continue(())
    });
    assert_eq!(again.expect_err("cancelled").recipe(), Some(&RecipeError::Cancelled));
    let own = election.campaign().expect("alone");
    election.cancel();
    assert!(!own.should_stop(), "the program decides about it");
}

#[test]
fn revoke_asks_a_holder_that_listens_to_stop() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), env.lock());
    let client = env.through(&proxy).connect().expect("serves");
    let guard = lock(&client).acquire().expect("free");
    let revocation = guard.revocation().expect("held");
    drop(revocation);
    proxy.drop_reply_to(ops::GET_DATA);
    env.client().set_data(guard.path(), "other", Version::Any).expect("there");
    assert!(!guard.should_stop());
    proxy.wait_caught(1);
    await_connected(&client);
    assert!(!guard.wait_stop(ms(100)));
    thread::scope(|scope| {
        scope.spawn(|| other.revoke(&other.contenders().expect("served")[0]).expect("there"));
        assert!(guard.wait_stop(patience()));
    });
    assert!(guard.is_held());
}

#[test]
fn holder_should_stop_when_its_node_is_deleted() {
    let env = TestEnv::new();
    let client = env.client();
    let guard = lock(&client).acquire().expect("free");
    assert!(!guard.wait_stop(Duration::ZERO));
    client.delete(guard.path(), Version::Any).expect("there");
    assert!(guard.wait_stop(patience()) && guard.should_stop());
}
