//! A forked child has copies of its parent's recipes, and no thread that updates them. The copies
//! must not claim to be fresh, and no wait may hang.

use std::time::Duration;

use zookeeper_blocking::recipes::election::CloseMode;
use zookeeper_blocking::recipes::value::{ConfigurationProblem, from_text};
use zookeeper_blocking::recipes::{
    Cache, Configuration, DataWatch, Election, Glob, Lock, Party, ReentrantLock,
};
use zookeeper_blocking::{CreateMode, Error, Result, SessionState, WatchWait};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::support::fork::check_in_child;
use crate::support::wait::eventually;

fn is_forked<T>(result: Result<T>) -> bool {
    matches!(result, Err(Error::Forked { .. }))
}

#[test]
fn copies_in_a_forked_child_are_not_fresh_and_report_the_fork() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = Configuration::<u32>::open(&client, "/limit", from_text).expect("read");
    let cache = Cache::open(&client, "/limit").expect("read");
    let cache_events = cache.subscribe();
    let glob = Glob::open(&client, "/limit").expect("read");
    let watch = DataWatch::new(&client, "/limit").expect("legal");
    watch.recv().expect("read");
    let subscription = watch.on_change(|_| {}).expect("open");
    let observer = Election::new(&client, "/leader").expect("legal").observe();
    observer.recv().expect("read");
    let party = Party::new(&client, "/party").expect("legal");
    let membership = party.join().expect("joined");
    let members = party.open_cache().expect("read");
    let member_events = members.subscribe();
    let (_, _, plain_watch) = client.watch_data("/limit").expect("there");
    let freshness = || {
        [
            limit.is_fresh(),
            cache.is_fresh(),
            glob.is_fresh(),
            watch.is_fresh(),
            subscription.is_fresh(),
            observer.is_fresh(),
            membership.is_fresh(),
            members.is_fresh(),
        ]
    };
    eventually("all are fresh", patience(), || freshness() == [true; 8]);

    check_in_child(|| {
        [
            freshness() == [false; 8],
            client.state() == SessionState::Closed,
            client.connected_host().is_none(),
            matches!(limit.problem(), Some(ConfigurationProblem::Ended(Error::Forked { .. }))),
            matches!(membership.failure(), Some(Error::Forked { .. })),
            is_forked(cache.wait_fresh(Duration::MAX)),
            is_forked(cache_events.try_recv()),
            is_forked(member_events.try_recv()),
            is_forked(glob.try_wait(0)),
            is_forked(watch.try_recv()),
            is_forked(observer.try_recv()),
            plain_watch.try_recv() == Err(WatchWait::Over),
        ]
    });
    assert_eq!(freshness(), [true; 8]);
}

#[test]
fn waits_without_a_request_end_at_once_in_a_forked_child() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = Configuration::<u32>::open(&client, "/limit", from_text).expect("read");
    let value = limit.get();
    let membership = Party::new(&client, "/party").expect("legal").join().expect("joined");
    let presence = membership.presence();
    let election = Election::new(&client, "/leader").expect("legal");
    let mut latch = Some(election.latch(|_| {}).expect("a thread"));
    latch.as_ref().expect("open").wait_elected(patience()).expect("alone");

    check_in_child(|| {
        let latch = latch.take().expect("open");
        [
            limit.wait_change(&value, Duration::MAX).is_none(),
            membership.wait_change(&presence, Duration::MAX).is_none(),
            matches!(latch.failure(), Some(Error::Forked { .. })),
            is_forked(latch.close_timeout(CloseMode::Silent, Duration::MAX)),
        ]
    });
    assert!(latch.expect("open").has_leadership());
}

#[test]
fn held_lock_in_a_forked_child_reports_the_fork_and_not_a_loss() {
    let env = TestEnv::new();
    let client = env.client();
    let lock = ReentrantLock::new(Lock::new(&client, "/lock").expect("legal"));
    let guard = lock.acquire().expect("free");
    let revocable = Lock::new(&client, "/other").expect("legal").acquire().expect("free");
    let mut revocation = revocable.revocation().expect("held");
    check_in_child(|| {
        [
            is_forked(lock.acquire()),
            is_forked(lock.try_acquire()),
            is_forked(revocation.is_requested()),
            is_forked(revocation.wait_requested(Duration::MAX)),
        ]
    });
    assert!(guard.is_held());
}
