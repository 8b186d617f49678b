//! What all recipes get from the one way in which they read, wait and clean up.

use std::time::Duration;
use std::{fs, thread};

use zookeeper_blocking::recipes::{
    Cache, Counter, DelayedLock, Election, Lock, LockingQueue, Party,
};
use zookeeper_blocking::{Acl, Code, Permissions, Version};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, assert_code};
use crate::fixtures::nodes::{await_children, await_watchers};
use crate::support::proxy::{Act, Kind, Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::{code, op};

#[test]
fn clean_up_continues_after_a_refusal() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let guard = Lock::new(&client, "/lock").expect("legal").acquire().expect("free");
    let member = Party::new(&client, "/party").expect("legal").join().expect("joins");
    let refuse = || proxy.once(Way::ToServer, Pick::Op(op::DELETE), 1, Act::Refuse(code::NO_AUTH));
    (0..2).for_each(|_| refuse());
    drop(guard);
    await_children(&env, "/lock", 0);
    (0..2).for_each(|_| refuse());
    drop(member);
    await_children(&env, "/party", 0);
    assert_eq!(proxy.caught().len(), 4);
}

#[test]
fn missing_node_is_confirmed_by_a_sync() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).merge_reads(false).connect().expect("serves");
    let counter = Counter::<i64>::new(&client, "/count").expect("legal");
    counter.set(7).expect("written");
    proxy.reset_counts();
    // As a server that lags replies.
    proxy.once(Way::ToServer, Pick::Op(op::GET_DATA), 1, Act::Refuse(code::NO_NODE));
    assert_eq!(counter.get().expect("read"), 7);
    assert!(proxy.seen().iter().any(|seen| seen.kind == Kind::Op(op::SYNC)));
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn waiter_gets_the_lock_although_the_server_hides_the_release() {
    let env = TestEnv::new();
    let (holder, waiter) = (env.client(), env.client());
    let guard = Lock::new(&holder, "/lock").expect("legal").acquire().expect("free");
    let lock = Lock::new(&waiter, "/lock").expect("legal");
    let waiting = thread::spawn(move || lock.acquire_timeout(Duration::from_secs(30) + patience()));
    await_watchers(&env, guard.path(), 1);
    let unreadable = Acl::world(Permissions::ADMIN);
    holder.set_acl(guard.path(), [unreadable], Version::Any).expect("allowed");
    guard.release().expect("released");
    drop(waiting.join().expect("no panic").expect("it reads the node again"));
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes long; use scripts/test"]
fn idle_wait_does_not_poll() {
    let sleeps = || {
        let status = fs::read_to_string("/proc/thread-self/status").expect("Linux");
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        count.expect("listed").trim().parse::<u64>().expect("a number")
    };
    let env = TestEnv::new();
    let client = env.client();
    let cache = Cache::open(&client, "/idle").expect("opens");
    let (events, before) = (cache.subscribe(), sleeps());
    events.recv_timeout(Duration::from_secs(3)).expect_err("nothing changes");
    let slept = sleeps() - before;
    assert!(slept < 20, "{slept} sleeps");
}

#[test]
fn held_item_and_delayed_lock_are_released_after_a_refusal() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = LockingQueue::new(&client, "/queue").expect("legal");
    queue.put("item").expect("put");
    let item = queue.get().expect("there");
    let lock = DelayedLock::new(Lock::new(&client, "/lock").expect("legal"), Duration::MAX);
    let guard = lock.acquire().expect("free");
    let set_acl = |acl: Acl| {
        for path in ["/queue/taken", "/lock"] {
            client.set_acl(path, [acl.clone()], Version::Any).expect("allowed");
        }
    };
    set_acl(Acl::world(Permissions::READ | Permissions::ADMIN));
    assert_code(item.release(), Code::NoAuth);
    assert_code(guard.release(), Code::NoAuth);
    // Long enough for the first attempts in the background.
    thread::sleep(Duration::from_millis(300));
    set_acl(Acl::open());
    await_children(&env, "/queue/taken", 0);
    await_children(&env, "/lock", 0);
}

#[test]
fn latch_that_wakes_up_during_a_refusal_is_elected_afterwards() {
    let env = TestEnv::new();
    let client = env.client();
    let election = Election::new(&client, "/election").expect("legal");
    let leadership = election.campaign().expect("free");
    let latch = election.latch(|_| {}).expect("a thread");
    await_watchers(&env, leadership.path(), 1);
    let set_acl = |acl| client.set_acl("/election", [acl], Version::Any).expect("allowed");
    set_acl(Acl::world(Permissions::ADMIN));
    leadership.proclaim("wake up").expect("held");
    eventually("it is refused", patience(), || latch.failure().is_some());
    set_acl(Acl::open());
    leadership.resign().expect("held");
    eventually("it leads", patience(), || latch.has_leadership());
}
