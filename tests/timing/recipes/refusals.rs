//! A failure that no further attempt can mend is returned at once.

use zookeeper_blocking::recipes::queue::QueueKind;
use zookeeper_blocking::recipes::{
    Counter, Election, Lease, Lock, Party, PersistentNode, Queue, Semaphore, WriteLock,
};
use zookeeper_blocking::{
    Acl, Client, Code, CreateMode, Error, Permissions, RecipeError, Result, Version,
};

use super::env::{HOUR, TestEnv, lock, promptly};
use crate::in_virtual_time;

type Call = fn(&Client) -> Result<()>;

/// Checks that each call fails at once, with an error that `is_expected` accepts.
#[track_caller]
fn assert_fail(client: &Client, calls: &[(&str, Call)], is_expected: fn(&Error) -> bool) {
    for (name, call) in calls {
        let error = promptly(name, || call(client)).expect_err(name);
        assert!(is_expected(&error), "{name}: {error:?}");
    }
}

#[test]
fn missing_permission_is_reported_at_once() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        client.ensure_path("/a").expect("created");
        client.set_acl("/a", [Acl::world(Permissions::ADMIN)], Version::Any).expect("allowed");
        let calls: [(&str, Call); 4] = [
            ("lock", |zk| Lock::new(zk, "/a/b/lock")?.acquire().map(drop)),
            ("persistent node", |zk| PersistentNode::new(zk, "/a/b")?.keep().map(drop)),
            ("queue", |zk| Queue::new(zk, "/a")?.take().map(drop)),
            ("counter", |zk| Counter::<i64>::new(zk, "/a")?.add(1).map(drop)),
        ];
        assert_fail(&client, &calls, |error| error.code() == Some(Code::NoAuth));
    });
}

#[test]
fn list_above_the_reply_limit_is_reported_at_once() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        Queue::new(&env.client(), "/a").expect("legal").put_many(["x"; 1_000]).expect("put");
        let calls: [(&str, Call); 6] = [
            ("lock", |zk| Lock::new(zk, "/a")?.acquire().map(drop)),
            ("contenders", |zk| Lock::new(zk, "/a")?.contenders().map(drop)),
            ("semaphore", |zk| Semaphore::new(zk, "/a", 1)?.acquire().map(drop)),
            ("election", |zk| Election::new(zk, "/a")?.campaign().map(drop)),
            ("party", |zk| Party::new(zk, "/a")?.members().map(drop)),
            ("queue", |zk| Queue::new(zk, "/a")?.take().map(drop)),
        ];
        for call in calls {
            let small = Client::builder(&env.zk.connect_string()).max_reply(20_000).connect();
            let is_too_large = |error: &Error| matches!(error, Error::TooLarge { .. });
            assert_fail(&small.expect("serves"), &[call], is_too_large);
        }
    });
}

#[test]
fn unreadable_data_is_reported_at_once() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        client.ensure_path("/a").expect("created");
        for path in ["/a/lease_holder", "/a/queue-0000000000"] {
            client.create(path, "junk", CreateMode::Persistent).expect("new");
        }
        let calls: [(&str, Call); 3] = [
            ("counter", |zk| Counter::<i64>::new(zk, "/a/lease_holder")?.add(1).map(drop)),
            ("lease", |zk| Lease::new(zk, "/a", HOUR)?.acquire().map(drop)),
            ("queue", |zk| Queue::new(zk, "/a")?.kind(QueueKind::CuratorPriority).take().map(drop)),
        ];
        assert_fail(&client, &calls, |error| error.recipe() == Some(&RecipeError::Unreadable));
    });
}

#[test]
fn deleted_node_of_a_guard_is_reported_at_once() {
    in_virtual_time(|sim| {
        let calls: [(&str, Call); 3] = [
            ("release", |zk| {
                let guard = lock(zk).acquire()?;
                zk.delete(guard.path(), Version::Any)?;
                guard.release()
            }),
            ("proclaim", |zk| {
                let leadership = Election::new(zk, "/lock")?.campaign()?;
                zk.delete(leadership.path(), Version::Any)?;
                leadership.proclaim("late")
            }),
            ("downgrade", |zk| {
                let writer = WriteLock::new(zk, "/lock")?;
                let guard = writer.acquire()?;
                zk.delete(guard.path(), Version::Any)?;
                writer.downgrade(guard).map(drop)
            }),
        ];
        let client = TestEnv::new(sim).client();
        assert_fail(&client, &calls, |error| error.recipe() == Some(&RecipeError::NotHeld));
    });
}

#[test]
fn sequence_numbers_that_cannot_be_renewed_are_reported_at_once() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        client.ensure_path("/lock/foreign").expect("created");
        env.zk.set_sequence("/lock", i32::MAX).expect("there");
        assert_fail(&client, &[("lock", |zk| lock(zk).acquire().map(drop))], |error| {
            error.recipe() == Some(&RecipeError::SequenceExhausted)
        });
    });
}
