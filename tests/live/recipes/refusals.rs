//! Temporary refusals: a server that is overloaded, or has lost its quorum or the session, refuses
//! what it would accept a little later. This includes the requests that recipes send in the
//! background.

use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{
    Cache, DataWatch, DelayedLock, Discovery, DoubleBarrier, Election, GroupMember, Lock,
    LockingQueue, Party, PersistentNode, Semaphore, WriteLock, discovery::ServiceInstance,
    discovery::ServiceKind, watch::NodeData,
};
use zookeeper_blocking::{Client, CreateMode, Error, RetryPolicy, SessionState, Version};

use crate::fixtures::clients::{await_state, doomed, patience};
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::nodes::{children, in_callback};
use crate::support::proxy::{Act, Kind, Pick, Proxy, Way};
use crate::support::raw;
use crate::support::wait::eventually;
use crate::support::wire::{code, op};

/// The codes of temporary refusals.
const FOR_NOW: [i32; 3] = [code::THROTTLED_OP, code::SESSION_MOVED, code::NOT_READ_ONLY];

/// Has the next `count` requests of this operation refused.
fn refuse(proxy: &Proxy, op: i32, code: i32, count: usize) {
    for _ in 0..count {
        proxy.once(Way::ToServer, Pick::Op(op), 1, Act::Refuse(code));
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lock_given_up_while_the_servers_refuse_for_now_is_free_soon_after() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let others = env.client();
    for code in FOR_NOW {
        for is_dropped in [true, false] {
            let path = format!("/lock{code}-{is_dropped}");
            let guard = Lock::new(&client, &path).expect("legal").acquire().expect("free");
            refuse(&proxy, op::DELETE, code, 3);
            if is_dropped {
                drop(guard);
            } else {
                guard.release().expect("the refusals pass in time");
            }
            let lock = Lock::new(&others, &path).expect("legal");
            let free = lock.acquire_timeout(patience());
            drop(free.expect("free when the servers take requests again"));
        }
    }
}

#[test]
fn wait_for_a_lock_goes_on_through_refusals_that_pass() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    for code in FOR_NOW {
        refuse(&proxy, op::CREATE2, code, 2);
        refuse(&proxy, op::GET_CHILDREN, code, 2);
        let lock = Lock::new(&client, &format!("/lock{code}")).expect("legal");
        lock.acquire().expect("the refusals pass in time").release().expect("held");
    }
}

#[test]
fn watches_and_caches_go_on_through_refusals_that_pass() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let writer = env.client();
    writer.create("/a", "0", CreateMode::Persistent).expect("new");
    let (sender, receiver) = channel();
    let callback = move |seen: Result<Option<NodeData>, Error>| {
        let seen = seen.expect("no refusal is final").expect("there");
        // The test may have stopped receiving.
        let _ = sender.send(String::from_utf8(seen.data).expect("text"));
    };
    let following =
        DataWatch::new(&client, "/a").expect("legal").on_change(callback).expect("asked");
    assert_eq!(receiver.recv_timeout(patience()).as_deref(), Ok("0"));
    let cache = Cache::open(&client, "/a").expect("read");
    for code in FOR_NOW {
        refuse(&proxy, op::GET_DATA, code, 5);
        let text = code.to_string();
        writer.set_data("/a", text.as_str(), Version::Any).expect("there");
        assert_eq!(receiver.recv_timeout(patience()), Ok(text.clone()));
        eventually("cached", patience(), || {
            cache.get("/a").is_some_and(|node| node.data == text.as_bytes())
        });
    }
    drop(following);
}

/// A server that refuses answers at once: without a pause the next request would follow at once
/// too.
#[test]
fn background_asks_again_after_pauses_that_grow() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let guard = Lock::new(&client, "/lock").expect("legal").acquire().expect("free");
    proxy.reset_counts();
    refuse(&proxy, op::DELETE, code::THROTTLED_OP, 5);
    drop(guard);
    env.await_nodes(0);
    let deletes: Vec<Instant> = proxy
        .seen()
        .iter()
        .filter(|seen| seen.way == Way::ToServer && seen.kind == Kind::Op(op::DELETE))
        .map(|seen| seen.at)
        .collect();
    assert_eq!(deletes.len(), 6, "once for each refusal, and once more");
    // 10, 20, 40, 80 and 160 ms, of which half may be left to chance.
    assert!(deletes[5] - deletes[0] >= ms(155), "{deletes:?}");
    assert!(deletes[5] - deletes[4] >= ms(80), "{deletes:?}");
}

#[test]
fn deletion_that_a_server_refuses_for_now_is_guaranteed_too() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).retry(RetryPolicy::none()).connect().expect("serves");
    let others = env.client();
    for code in FOR_NOW {
        client.create("/a", "", CreateMode::Persistent).expect("new");
        refuse(&proxy, op::DELETE, code, 2);
        let deleted = client.delete_guaranteed("/a", Version::Any);
        assert!(deleted.expect_err("refused").is_transient());
        eventually("deleted in the background", patience(), || {
            others.exists("/a").expect("answered").is_none()
        });
    }
}

/// Uses a recipe, releases what it acquired, and uses it again.
type Work = fn(&Client);

/// What a clean-up brings about must not wait for the callback that waits for it.
#[test]
#[ignore = "takes long; use scripts/test"]
fn recipes_in_a_callback_do_not_wait_for_their_own_clean_ups() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    LockingQueue::new(&client, "/jobs").expect("legal").put("x").expect("put");
    // So that what is given up is under way still.
    proxy.delay(Way::ToClient, ms(20));
    let works: [(&str, Work); 11] = [
        ("a lock that was given up", |zk| {
            let lock = Lock::new(zk, "/lock").expect("legal");
            let _ = lock.acquire_timeout(ms(10));
            lock.acquire_timeout(patience()).map(drop).expect("free");
        }),
        ("a lock", |zk| {
            let lock = WriteLock::new(zk, "/rwlock").expect("legal");
            drop(lock.acquire().expect("free"));
            lock.acquire_timeout(patience()).map(drop).expect("free");
        }),
        ("a delayed lock", |zk| {
            let lock = Lock::new(zk, "/tape").expect("legal");
            let lock = DelayedLock::new(lock, Duration::from_secs(60));
            drop(lock.acquire().expect("free"));
            lock.acquire_timeout(patience()).map(drop).expect("open");
        }),
        ("a semaphore", |zk| {
            let semaphore = Semaphore::new(zk, "/semaphore", 1).expect("legal");
            drop(semaphore.acquire().expect("free"));
            semaphore.acquire_timeout(patience()).map(drop).expect("free");
        }),
        ("an election", |zk| {
            let election = Election::new(zk, "/leader").expect("legal");
            drop(election.campaign().expect("alone"));
            election.campaign_timeout(patience()).map(drop).expect("alone");
        }),
        ("an item", |zk| {
            let queue = LockingQueue::new(zk, "/jobs").expect("legal");
            drop(queue.get().expect("there"));
            queue.get_timeout(patience()).map(drop).expect("there again");
        }),
        ("a double barrier", |zk| {
            let barrier = DoubleBarrier::new(zk, "/barrier", 1).expect("legal");
            drop(barrier.enter().expect("alone is enough"));
            barrier.enter_timeout(patience()).map(drop).expect("alone is enough");
        }),
        ("a kept node", |zk| {
            let node = PersistentNode::new(zk, "/kept").expect("legal");
            drop(node.keep().expect("made"));
            node.keep_timeout(patience()).map(drop).expect("made");
        }),
        ("a party", |zk| {
            let party = Party::new(&zk.with_timeout(patience()), "/party").expect("legal");
            drop(party.join().expect("joined"));
            party.join().map(drop).expect("joined");
        }),
        ("a group", |zk| {
            let member = GroupMember::new(zk, "/group", "me").expect("legal");
            drop(member.join().expect("joined"));
            member.join_timeout(patience()).map(drop).expect("joined");
        }),
        ("a service", |zk| {
            let services = Discovery::new(zk, "/services").expect("legal");
            let mail = ServiceInstance::new("mail").id("1");
            drop(services.register(&mail).expect("registered"));
            services.register(&mail).map(drop).expect("registered");
        }),
    ];
    for (name, work) in works {
        eprintln!("{name}");
        let own = client.clone();
        in_callback(&client, move || work(&own));
    }
}

#[test]
fn persistent_node_dropped_in_an_outage_goes_in_the_next_session() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let services = Discovery::new(&client, "/services").expect("legal");
    let mail = ServiceInstance::new("mail").id("7").kind(ServiceKind::Permanent);
    let dropped = (
        services.register(&mail).expect("registered"),
        PersistentNode::new(&client, "/kept").expect("legal").persistent().keep().expect("made"),
    );
    let late =
        PersistentNode::new(&client, "/late").expect("legal").persistent().keep().expect("made");
    let states = client.subscribe().expect("open");
    proxy.refuse();
    proxy.cut();
    drop(dropped);
    raw::expire(env.chroot.server().address(), session.id(), session.password());
    proxy.accept();
    await_state(&states, SessionState::Expired);
    // And one that is dropped before its keeper has looked at it in the next session.
    drop(late);
    let others = env.client();
    eventually("nobody is registered, nothing is kept", patience(), || {
        children(&env, "/services/mail").is_empty()
            && others.exists("/kept").expect("answered").is_none()
            && others.exists("/late").expect("answered").is_none()
    });
}
