//! A holder that listens learns of a revoke, however rarely it asks.

use std::thread;

use zookeeper_blocking::Version;

use super::env::{LIMIT, PROMPTLY, TestEnv, lock, patience};
use crate::in_virtual_time;
use crate::support::wait::eventually;
use crate::support::wire::op;

#[test]
fn first_question_after_a_revoke_is_answered_with_yes() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let other = env.lock();
        for has_asked_before in [false, true] {
            let guard = env.lock().acquire().expect("free");
            drop(guard.revocation().expect("held"));
            if has_asked_before {
                assert!(!guard.should_stop());
            }
            thread::sleep(LIMIT);
            other.revoke(&other.contenders().expect("served")[0]).expect("there");
            thread::sleep(PROMPTLY);
            assert!(guard.should_stop() && guard.is_held());
            guard.release().expect("held");
        }
    });
}

#[test]
fn holder_listens_through_other_writes_and_a_lost_reply() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(patience()).connect().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        drop(guard.revocation().expect("held"));
        thread::sleep(LIMIT);

        proxy.drop_reply_to(op::GET_DATA);
        env.client().set_data(guard.path(), "other", Version::Any).expect("there");
        proxy.wait_caught(1);
        thread::sleep(LIMIT);
        assert!(!guard.should_stop());

        let other = env.lock();
        other.revoke(&other.contenders().expect("served")[0]).expect("there");
        thread::sleep(PROMPTLY);
        assert!(guard.should_stop() && guard.is_held());
    });
}

#[test]
fn listening_ends_with_the_guard() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        drop(guard.revocation().expect("held"));
        thread::sleep(LIMIT);
        assert_eq!(client.watch_count(), 2, "for a revocation and for the deletion");

        guard.release().expect("held");
        eventually("no watch is left", PROMPTLY, || client.watch_count() == 0);
        thread::sleep(LIMIT);
        proxy.reset_counts();
        thread::sleep(patience());
        assert_eq!(proxy.counts().to_server.ops.get(&op::GET_DATA), None);
    });
}
