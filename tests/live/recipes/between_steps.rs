//! Another client acts between two steps of a recipe, for example after a read and before the write
//! that relies on it. Or a reply is lost there.

use std::ops::ControlFlow;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use zookeeper_blocking::recipes::{
    Barrier, Counter, DataWatch, DelayedLock, DoubleBarrier, Election, Glob, Lease, Lock,
    LockingQueue, Modeled, MultiLease, MultiLock, Partitioner, PersistentNode, Semaphore,
    ShallowParty, WriteLock, election::CloseMode, queue::HeldItem, queue::QueueKind, value::Codec,
};
use zookeeper_blocking::{
    Acl, Applied, Client, Code, CreateMode, Permissions, RecipeError, RetryPolicy, Transaction,
    Version,
};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::locks::{
    TestEnv, assert_code, assert_recipe_error, await_contenders, cancelled, lock, ms,
};
use crate::fixtures::nodes::{await_children, children, in_callback};
use crate::support::proxy::{Act, Kind, Pick, Way};
use crate::support::raw;
use crate::support::server::Node;
use crate::support::wait::{eventually, scaled};
use crate::support::wire::{code, op};

const LONG: Duration = Duration::from_secs(600);

fn lease(client: &Client, holder: &str) -> Lease {
    Lease::new(client, "/lock", LONG).expect("legal").identifier(holder)
}

/// Deletes all that is below the node.
fn wipe(server: &Node, path: &str) {
    let mut raw = server.raw();
    for name in raw.children(path).expect("there") {
        let _ = raw.delete(&format!("{path}/{name}"), -1);
    }
    raw.close();
}

// ---- leases ----

/// A process that was stalled while it renewed: its turn was taken away, and another has the lease.
#[test]
fn stalled_holder_does_not_write_over_the_next_ones_lease() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let own = lease(&env.through(&proxy).connect().expect("serves"), "stalled");
    assert!(own.try_acquire().expect("answered").is_some());
    let (next, server, path) = (lease(&env.client(), "next"), env.chroot.server(), env.path());
    let taking = next.clone();
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 1, move || {
        wipe(server, &path);
        assert!(taking.try_acquire().expect("answered").is_some());
    });
    assert!(own.try_acquire().expect("answered").is_none(), "two have it");
    assert_eq!(next.holder().expect("answered").expect("one").identifier, "next");
}

#[test]
fn late_release_does_not_end_the_next_ones_lease() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let own = lease(&env.through(&proxy).connect().expect("serves"), "late");
    let held = own.try_acquire().expect("answered").expect("free");
    let (next, server, path) = (lease(&env.client(), "next"), env.chroot.server(), env.path());
    let taking = next.clone();
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 1, move || {
        wipe(server, &path);
        assert!(taking.try_acquire().expect("answered").is_some());
    });
    assert_recipe_error(held.release(), RecipeError::NotHeld);
    assert_eq!(next.holder().expect("answered").expect("one").identifier, "next");
}

/// A client that counted from the reply would hold the lease one round trip too long.
#[test]
#[ignore = "takes long; use scripts/test"]
fn lease_over_a_slow_line_ends_no_later_than_the_leader_says() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let own = lease(&env.through(&proxy).connect().expect("serves"), "far");
    proxy.delay(Way::ToClient, ms(400));
    let held = own.try_acquire().expect("answered").expect("free");
    // In this order, a delay only makes `end` earlier.
    let clock = SystemTime::now();
    let now = Instant::now();
    let end = clock + held.end().saturating_duration_since(now);
    let end = end.duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    proxy.heal();
    let wanted = own.holder().expect("answered").expect("we").end_s;
    let wanted = Duration::from_secs(wanted.try_into().expect("after 1970"));
    assert!(end <= wanted + ms(100), "{end:?} is later than {wanted:?}");
}

/// Its watch would report nothing that happened before it was set, and those of the other slots do
/// not either.
#[test]
fn slot_whose_record_is_deleted_before_it_is_watched_is_taken_at_once() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let slots = |client: &Client, holder: &str| {
        MultiLease::new(client, "/slots", 2, LONG).expect("legal").identifier(holder)
    };
    for holder in ["one", "two"] {
        assert!(slots(&other, holder).try_acquire().expect("answered").is_some());
    }
    // Two reads look for an own slot, the third finds the first slot taken, the fourth watches it.
    proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 4, move || {
        other.delete("/slots/0/lease_holder", Version::Any).expect("there");
    });
    assert!(slots(&client, "own").acquire_timeout(patience()).expect("free").is_held());
}

#[test]
fn renewing_one_of_several_leases_does_not_take_another() {
    let env = TestEnv::new();
    let (one, two) = (env.client(), env.client());
    let multi = |client: &Client, holder: &str| {
        MultiLease::new(client, "/slots", 2, LONG).expect("legal").identifier(holder)
    };
    let first = multi(&one, "one").try_acquire().expect("answered").expect("free");
    let second = multi(&two, "two").try_acquire().expect("answered").expect("free");
    first.release().expect("held");
    let renewed = multi(&two, "two").try_acquire().expect("answered").expect("its own");
    assert!(renewed.fence() > second.fence());
    let third = multi(&one, "three").try_acquire().expect("answered");
    assert!(third.is_some(), "both slots are taken");
}

// ---- semaphores, locks ----

/// Between its first look and its turn, another took the last lease.
#[test]
fn semaphore_that_is_tried_counts_again_when_its_turn_comes() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let own = Semaphore::new(&client, "/sem", 1).expect("legal");
    own.acquire().expect("free").release().expect("held");
    await_children(&env, "/sem-__lock__", 0);
    let other = Semaphore::new(&env.client(), "/sem", 1).expect("legal");
    let door = format!("{}/sem-__lock__", env.chroot.path());
    let (server, (keep, kept)) = (env.chroot.server(), channel());
    proxy.before(Way::ToServer, Pick::Op(op::CREATE2), 1, move || {
        keep.send(other.acquire().expect("free")).expect("the test goes on");
        let mut raw = server.raw();
        eventually("its turn is over", patience(), || raw.children(&door) == Ok(Vec::new()));
        raw.close();
    });
    assert!(own.try_acquire().expect("answered").is_none(), "two leases of one");
    assert!(kept.recv().expect("taken").is_held());
}

/// Its own session ends just before the write: what was tried is tried in the next one.
#[test]
#[ignore = "takes long; use scripts/test"]
fn what_is_tried_goes_on_in_the_next_session() {
    type Try = fn(&Client) -> zookeeper_blocking::Result<bool>;
    let tries: [(&str, Try); 6] = [
        ("lock", |client| Ok(lock(client).try_acquire()?.is_some_and(|held| held.is_held()))),
        ("semaphore", |client| {
            let lease = Semaphore::new(client, "/sem", 1)?.try_acquire()?;
            Ok(lease.is_some_and(|held| held.is_held()))
        }),
        ("delayed lock", |client| {
            let held = DelayedLock::new(lock(client), ms(10)).try_acquire()?;
            Ok(held.is_some_and(|held| held.is_held()))
        }),
        ("multi-lock", |client| {
            let held = MultiLock::new().lock(lock(client)).try_acquire()?;
            Ok(held.is_some_and(|held| held.is_held()))
        }),
        ("double barrier", |client| {
            Ok(DoubleBarrier::new(client, "/round", 1)?.try_enter()?.is_some())
        }),
        ("lease", |client| Ok(lease(client, "we").try_acquire()?.is_some())),
    ];
    for (name, try_it) in tries {
        let env = TestEnv::new();
        env.client().ensure_path("/lock").expect("made");
        let proxy = env.proxy();
        let (client, session) = doomed(|| env.through(&proxy));
        let address = env.chroot.server().address();
        proxy.before(Way::ToServer, Pick::Op(op::CREATE2), 1, move || {
            raw::expire(address, session.id(), session.password());
        });
        let got = try_it(&client);
        assert!(matches!(got, Ok(true)), "{name}: {got:?}");
        proxy.wait_caught(1);
    }
}

/// While it waited for the last of several locks, the first went with its session.
#[test]
fn several_locks_are_all_held_when_they_are_given() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let at = |client: &Client, path| Lock::new(client, path).expect("legal");
    let other = env.client();
    let last = at(&other, "/z").acquire().expect("free");
    let both = MultiLock::new().lock(at(&client, "/a")).lock(at(&client, "/z"));
    let waiting = thread::spawn(move || both.acquire_timeout(patience()));
    await_contenders(&at(&other, "/z"), 2);
    expire(&proxy, env.chroot.server(), &session);
    await_contenders(&at(&other, "/a"), 0);
    await_contenders(&at(&other, "/z"), 2);
    last.release().expect("held");
    let held = waiting.join().expect("no panic").expect("both are free");
    assert!(held.is_held());
    assert_eq!(at(&other, "/a").contenders().expect("answered").len(), 1);
}

/// Another joins while the first takes its items: a share by the party of before is no good.
#[test]
fn partition_is_of_the_party_as_it_is_when_it_is_given() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    for item in ["1", "2"] {
        client.ensure_path(&format!("/set/locks/{item}")).expect("made");
    }
    let partitioner = Partitioner::new(&client, "/set", "a", ["1", "2"]).expect("legal");
    let member = partitioner.settle(scaled(ms(40))).join().expect("joined");
    let party = ShallowParty::new(&env.client(), "/set/party", "b").expect("legal");
    let (keep, kept) = channel();
    // While the last answer is awaited: of the party, and of the line at each of the two items.
    proxy.before(Way::ToServer, Pick::Op(op::GET_CHILDREN), 3, move || {
        keep.send(party.join().expect("joined")).expect("the test goes on");
    });
    let partition = member.acquire_timeout(patience()).expect("its share is free");
    assert_eq!(partition.items().count(), 1, "{partition:?}");
    kept.recv().expect("joined").leave().expect("was there");
}

#[test]
fn leader_that_resigns_while_it_is_asked_for_is_no_error() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let outside = env.through(&proxy).connect().expect("serves");
    let outside = Election::new(&outside, "/office").expect("legal");
    let office = Election::new(&env.client(), "/office").expect("legal");
    let leads = office.campaign().expect("free");
    proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 1, move || {
        leads.resign().expect("held");
    });
    assert_eq!(outside.leader().expect("no error"), None);
}

// ---- double barriers ----

/// The last one comes, and counts one that only tries and is about to leave.
#[test]
fn one_that_tries_a_double_barrier_is_inside_with_whoever_counted_it() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let own = DoubleBarrier::new(&client, "/round", 2).expect("legal");
    let other = DoubleBarrier::new(&env.client(), "/round", 2).expect("legal");
    let (keep, kept) = channel();
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 1, move || {
        keep.send(other.enter().expect("two are there")).expect("the test goes on");
    });
    let inside = own.try_enter().expect("answered");
    let other = kept.recv().expect("inside");
    let inside = inside.expect("the other is inside alone");
    let leaving = thread::spawn(move || other.leave());
    inside.leave().expect("both leave");
    leaving.join().expect("no panic").expect("both leave");
}

/// A member that was counted gives up before the last one reports that all have arrived.
#[test]
fn member_that_left_meanwhile_does_not_count() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let own = DoubleBarrier::new(&client, "/round", 2).expect("legal");
    let stranger = env.client();
    let other = DoubleBarrier::new(&stranger, "/round", 2).expect("legal");
    let waits = other.clone();
    let waiting = thread::spawn(move || waits.enter().map(drop));
    // It has looked, and waits: for `ready`, and beside its own node.
    eventually("it waits", patience(), || stranger.watch_count() == 2);
    let (server, path) = (env.chroot.server(), format!("{}/round", env.chroot.path()));
    proxy.before(Way::ToServer, Pick::Op(op::MULTI), 1, move || {
        other.cancel();
        let mut raw = server.raw();
        eventually("it has left", patience(), || {
            raw.children(&path).is_ok_and(|names| names.len() == 1)
        });
        raw.close();
    });
    assert!(own.try_enter().expect("answered").is_none(), "inside alone");
    let cancelled = waiting.join().expect("no panic");
    assert_recipe_error(cancelled, RecipeError::Cancelled);
    assert_eq!(children(&env, "/round"), Vec::<String>::new());
}

// ---- others ----

/// A server that is behind shows the value of before: counted twice.
#[test]
fn counter_has_the_server_catch_up_before_it_looks_what_became_of_a_write() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let counter = Counter::<i64>::new(&client, "/count").expect("legal");
    counter.add(1).expect("counted");
    proxy.once(Way::ToClient, Pick::Op(op::SET_DATA), 1, Act::LoseAndCut);
    assert_eq!(counter.add(1).expect_err("not known").applied(), Applied::Unknown);
    let seen = proxy.seen();
    let lost = proxy.caught()[0].at;
    let after: Vec<_> = seen
        .iter()
        .filter(|frame| frame.at > lost && frame.way == Way::ToServer)
        .filter_map(|frame| if let Kind::Op(op) = frame.kind { Some(op) } else { None })
        .collect();
    assert_eq!(after.first(), Some(&op::SYNC), "{after:?}");
}

/// The data are set anew while those of before are being written.
#[test]
fn kept_node_gets_data_that_were_set_while_it_was_written() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let kept =
        PersistentNode::new(&client, "/kept").expect("legal").data("0").keep().expect("made");
    thread::scope(|scope| {
        let (begin, begun) = channel();
        let (go, gone) = channel();
        proxy.before(Way::ToClient, Pick::Op(op::SET_DATA), 1, move || {
            begin.send(()).expect("the test goes on");
            gone.recv().expect("the test goes on");
        });
        let first = scope.spawn(|| kept.set_data("1"));
        begun.recv().expect("written");
        let second = scope.spawn(|| kept.set_data("2"));
        // Time enough to say so; if it is not, this test sees less.
        thread::sleep(ms(100));
        go.send(()).expect("waits");
        first.join().expect("no panic").expect("written");
        second.join().expect("no panic").expect("written");
    });
    assert_eq!(client.get_data("/kept").expect("there").0, b"2");
}

/// The session ends while the first item of a batch is in work.
#[test]
fn items_of_a_batch_that_were_lost_meanwhile_are_not_begun() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let queue = LockingQueue::new(&client, "/jobs").expect("legal");
    for item in ["0", "1", "2"] {
        queue.put(item).expect("put");
    }
    let ((sender, receiver), (go, gone)) = (channel(), channel::<()>());
    let mut is_first = true;
    let work = move |item: &HeldItem| {
        sender.send((item.data().to_vec(), item.is_held())).expect("the test listens");
        if std::mem::take(&mut is_first) {
            let _ = gone.recv();
        }
        Ok::<_, std::convert::Infallible>(())
    };
    let consumer = queue.consumer(work).batch(3).start().expect("a thread");
    assert_eq!(receiver.recv_timeout(patience()), Ok((b"0".to_vec(), true)));
    expire(&proxy, env.chroot.server(), &session);
    // Another works on them now.
    let other = LockingQueue::new(&env.client(), "/jobs").expect("legal");
    let taken: Vec<_> =
        (0..3).map(|_| other.get_timeout(patience()).expect("free again")).collect();
    eventually("the next session", patience(), || client.session_id() != session.id());
    drop(go);
    queue.put("3").expect("put");
    assert_eq!(receiver.recv_timeout(patience()), Ok((b"3".to_vec(), true)), "the next it has");
    drop((taken, consumer));
}

// ---- names that are used again ----

/// Gets a name, and returns how it is given up.
type Take = fn(&Client) -> Box<dyn FnOnce() + Send>;

/// A deletion that was done, and is repeated because nobody said so, would delete the next node.
#[test]
fn name_that_was_given_up_is_the_next_owners_though_the_answer_is_lost() {
    let takes: [(&str, Take); 3] = [
        ("/queue/taken/entry-100-0000000000", |client| {
            let queue = LockingQueue::new(client, "/queue").expect("legal");
            queue.put("item").expect("put");
            let held = queue.get().expect("an item");
            Box::new(move || drop(held))
        }),
        ("/dropped", |client| {
            let kept = PersistentNode::new(client, "/dropped").expect("legal").keep();
            Box::new(move || drop(kept.expect("made")))
        }),
        ("/closed", |client| {
            let kept = PersistentNode::new(client, "/closed").expect("legal").keep();
            Box::new(move || kept.expect("made").close().expect("deleted"))
        }),
    ];
    let env = TestEnv::new();
    let next = env.client();
    for (name, take) in takes {
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let give_up = take(&client);
        proxy.refuse();
        proxy.drop_reply_to(if name.starts_with("/queue") { op::MULTI } else { op::DELETE });
        let giving_up = thread::spawn(give_up);
        proxy.wait_caught(1);
        next.create(name, "next", CreateMode::Ephemeral).expect("free");
        proxy.accept();
        giving_up.join().expect("no panic");
        // What is left to do in the background takes three steps at most.
        for _ in 0..4 {
            eventually("connected again", patience(), || client.sync("/").is_ok());
        }
        let (data, _) = next.get_data(name).unwrap_or_else(|error| panic!("it was free: {error}"));
        assert_eq!(data, b"next", "{name}");
    }
}

#[test]
fn removed_barrier_was_there_though_the_answer_is_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let barrier = Barrier::new(&client, "/barrier").expect("legal");
    barrier.create().expect("made");
    proxy.drop_reply_to(op::DELETE);
    assert!(barrier.remove().expect("repeated"));
    assert_eq!(proxy.caught().len(), 1);
    assert!(!barrier.remove().expect("answered"));
}

/// The first attempt to close it succeeds, and its answer is lost; somebody opens it, and the
/// second attempt must not close it again.
#[test]
fn barrier_that_was_opened_meanwhile_is_not_closed_again() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let other = Barrier::new(&env.client(), "/barrier").expect("legal");
    proxy.drop_reply_to(op::CREATE);
    proxy.before(Way::ToServer, Pick::Handshake, 1, move || {
        assert!(other.remove().expect("answered"), "it was closed");
    });
    let closed = Barrier::new(&client, "/barrier").expect("legal").create();
    assert_eq!(children(&env, "/"), Vec::<String>::new(), "{closed:?}");
}

#[test]
fn member_that_looks_when_the_others_have_left_again_passes_too() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let double = |client: &Client| DoubleBarrier::new(client, "/double", 2).expect("legal");
    let first = double(&client);
    let waiting = thread::spawn(move || first.enter_timeout(patience()));
    eventually("it waits", patience(), || client.watch_count() == 2);
    let own = children(&env, "/double");
    // Others were inside, and the first of them to leave has deleted `ready`, as Kazoo does.
    let leaving = other.clone();
    proxy.before(Way::ToServer, Pick::Op(op::EXISTS), 1, move || {
        for name in leaving.get_children("/double").expect("there") {
            if !own.contains(&name) {
                leaving.delete(&format!("/double/{name}"), Version::Any).expect("there");
            }
        }
    });
    let second = double(&other).enter().expect("complete");
    let first = waiting.join().expect("no panic").expect("all had come");
    drop((first, second));
}

#[test]
fn downgraded_lock_is_of_its_session() {
    let env = TestEnv::new();
    let client = env.client();
    let write = WriteLock::new(&client, "/lock").expect("legal");
    let read = write.downgrade(write.acquire().expect("free")).expect("held");
    let stat = client.exists(read.path()).expect("answered").expect("there");
    assert_eq!(stat.ephemeral_owner, client.session_id());
}

#[test]
fn path_that_is_there_is_ensured_without_permission_to_make_it() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/a/b").expect("missing");
    client.set_acl("/a", [Acl::world(Permissions::READ)], Version::Any).expect("open");
    client.ensure_path("/a/b").expect("there");
    assert_code(client.ensure_path("/a/c"), Code::NoAuth);
}

/// The data that a callback on "/node" has received.
fn follow(client: &Client) -> (impl Drop, Receiver<Option<Vec<u8>>>) {
    let (sender, receiver) = channel();
    let following = DataWatch::new(client, "/node").expect("legal").on_change(move |seen| {
        let _ = sender.send(seen.ok().flatten().map(|node| node.data));
    });
    (following.expect("open"), receiver)
}

#[test]
fn node_made_between_two_looks_is_reported() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    proxy.before(Way::ToServer, Pick::Op(op::EXISTS), 1, move || {
        other.create("/node", "new", CreateMode::Persistent).expect("new");
    });
    let (_following, states) = follow(&client);
    assert_eq!(states.recv_timeout(patience()).expect("told"), Some(b"new".to_vec()));
}

#[test]
fn callback_that_drops_its_own_handle_is_called_no_more() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/node", "0", CreateMode::Persistent).expect("new");
    let own = Arc::new(Mutex::new(None));
    let (calls, counted) = channel();
    let handle = own.clone();
    let following = DataWatch::new(&client, "/node").expect("legal").on_change(move |_| {
        let _ = calls.send(());
        // The first call may come before the handle is there.
        drop(handle.lock().expect("no panic").take());
    });
    *own.lock().expect("no panic") = Some(following.expect("open"));
    let (_other, states) = follow(&client);
    for data in 1..=3 {
        client.set_data("/node", data.to_string(), Version::Any).expect("there");
        while states.recv_timeout(patience()).expect("told") != Some(data.to_string().into()) {}
    }
    in_callback(&client, || ());
    assert!(own.lock().expect("no panic").is_none());
    let calls = counted.try_iter().count();
    assert!(calls <= 2, "{calls} calls");
}

#[test]
fn dropped_node_that_another_session_has_made_anew_stays() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let kept = PersistentNode::new(&client, "/node").expect("legal").keep().expect("made");
    // After a reconnect, the node's watch proves nothing.
    let connects = client.stats().connects;
    proxy.cut();
    eventually("connected again", patience(), || client.stats().connects > connects);
    client.exists("/").expect("connected");
    let (anew, made) = channel();
    let theirs = other.clone();
    proxy.before(Way::ToServer, Pick::Op(op::SYNC), 1, move || {
        theirs.delete("/node", Version::Any).expect("there");
        theirs.create("/node", "theirs", CreateMode::Ephemeral).expect("gone");
        anew.send(()).expect("the test waits");
    });
    proxy.reset_counts();
    drop(kept);
    made.recv_timeout(patience()).expect("it looks before it deletes");
    let looks = || proxy.counts().to_client.ops.get(&op::EXISTS).copied().unwrap_or(0);
    eventually("it has looked", patience(), || looks() > 0);
    // What it sends then comes before this.
    in_callback(&client, || ());
    client.sync("/").expect("connected");
    assert_eq!(other.get_data("/node").expect("there").0, b"theirs");
}

#[test]
fn data_given_while_older_is_written_is_there_when_it_is_confirmed() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let kept = PersistentNode::new(&client, "/node").expect("legal").keep().expect("made");
    let kept = Arc::new(kept);
    let (given, giving) = channel();
    let newer = kept.clone();
    proxy.before(Way::ToServer, Pick::Op(op::SET_DATA), 1, move || {
        let setting = thread::spawn(move || {
            newer.set_data("2").expect("written");
            other.get_data("/node").expect("there").0
        });
        // Long enough to give it; it cannot be written before this returns.
        thread::sleep(scaled(ms(100)));
        given.send(setting).expect("the test waits");
    });
    kept.set_data("1").expect("written");
    let setting = giving.recv_timeout(patience()).expect("written while the other was");
    assert_eq!(setting.join().expect("no panic"), b"2");
}

#[test]
fn latch_has_leadership_when_its_listener_is_called() {
    let env = TestEnv::new();
    let (sender, receiver) = channel();
    let (go_on, going_on) = channel();
    let election = Election::new(&env.client(), "/election").expect("legal");
    let latch = election.latch(move |leadership| {
        let _ = sender.send(leadership.is_some());
        let _ = going_on.recv_timeout(patience());
    });
    let latch = latch.expect("started");
    assert!(receiver.recv_timeout(patience()).expect("elected"));
    assert!(latch.has_leadership());
    go_on.send(()).expect("it waits");
    drop(go_on);
    latch.close(CloseMode::Silent).expect("resigned");
}

#[test]
fn candidate_whose_number_is_used_up_is_no_leader() {
    let env = TestEnv::new();
    let client = env.client();
    client.ensure_path("/election").expect("missing");
    let name = format!("/election/{:032x}__lock__{}", 7, i32::MAX);
    client.create(&name, "", CreateMode::Ephemeral).expect("new");
    let election = Election::new(&client, "/election").expect("legal");
    assert_eq!(election.leader().expect("answered"), None);
}

#[test]
fn cancel_ends_an_update_that_waits_for_its_lock() {
    let env = TestEnv::new();
    let client = env.client();
    let holder = Lock::new(&client, "/lock").expect("legal").acquire().expect("free");
    let counter = Counter::<i64>::new(&client, "/count").expect("legal");
    let counter = counter.promote_to_lock("/lock", 1).expect("legal");
    let other = Counter::<i64>::new(&env.client(), "/count").expect("legal");
    let ended = cancelled(
        || {
            // Only once it waits for the lock.
            if env.nodes().len() == 2 {
                counter.cancel();
            }
        },
        || {
            counter.update(|number| {
                other.add(1).expect("written");
                Some(number + 1)
            })
        },
    );
    // Without the cancel it times out.
    assert_recipe_error(ended, RecipeError::Cancelled);
    drop(holder);
}

#[test]
fn cancel_ends_an_update_that_is_about_to_wait_for_its_lock() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let holder = env.lock().acquire().expect("free");
    let counter = Counter::<i64>::new(&client, "/count").expect("legal");
    let counter = counter.promote_to_lock("/lock", 1).expect("legal");
    counter.set(1).expect("written");
    let (other, cancelled) = (env.client(), counter.clone());
    // The write is on its way, and comes too late.
    proxy.before(Way::ToServer, Pick::Op(op::SET_DATA), 1, move || {
        other.set_data("/count", "2", Version::Any).expect("there");
        cancelled.cancel();
    });
    // Without the cancel it times out.
    assert_recipe_error(counter.add(1), RecipeError::Cancelled);
    drop(holder);
}

#[test]
fn lock_delay_counts_from_the_failure_whatever_happens_to_its_node() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let delayed = |client: &Client, delay| DelayedLock::new(lock(client), delay);
    let failed = delayed(&client, scaled(ms(600))).acquire().expect("free");
    expire(&proxy, env.chroot.server(), &session);
    failed.wait_lost(patience()).expect("told");
    let waiter = env.client();
    let waiting = thread::spawn(move || delayed(&waiter, ms(1)).acquire_timeout(patience()));
    let other = env.client();
    while !waiting.is_finished() {
        let (marker, stat) = other.get_data("/lock/lock-delay").expect("there");
        let _ = other.set_data("/lock/lock-delay", marker, stat.version);
        thread::sleep(scaled(ms(100)));
    }
    drop(waiting.join().expect("no panic").expect("granted after the delay"));
}

#[test]
fn leader_elected_between_two_looks_is_reported() {
    // Before there is any node, and where there is nobody in it.
    for (asked, nth) in [(op::EXISTS, 1), (op::GET_CHILDREN, 2)] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
        if asked == op::GET_CHILDREN {
            other.ensure_path("/election").expect("missing");
        }
        let election = |client: &Client| Election::new(client, "/election").expect("legal");
        let (elected, electing) = channel();
        let candidate = election(&other);
        proxy.before(Way::ToServer, Pick::Op(asked), nth, move || {
            elected.send(candidate.campaign().expect("free")).expect("the test waits");
        });
        let observer = election(&client).observe();
        let leader = observer.recv_timeout(patience()).expect("told").expect("there is one");
        let leadership = electing.recv_timeout(patience()).expect("asked");
        assert_eq!(leader.fence, leadership.fence());
    }
}

#[test]
fn leader_that_says_the_same_again_is_reported_once() {
    let env = TestEnv::new();
    let client = env.client();
    let election = Election::new(&client, "/election").expect("legal").identifier("a");
    let leadership = election.campaign().expect("free");
    let observer = election.observe();
    assert!(observer.recv_timeout(patience()).expect("told").is_some());
    leadership.proclaim("a").expect("held");
    assert!(is_late(&observer.recv_timeout(scaled(ms(200)))));
    leadership.proclaim("b").expect("held");
    let leader = observer.recv_timeout(patience()).expect("told").expect("there is one");
    assert_eq!(leader.identifier, b"b");
}

#[test]
fn release_that_was_done_succeeds_though_its_repetition_is_refused_for_a_while() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let guard = env.lock_through(&proxy).acquire().expect("free");
    proxy.drop_reply_to(op::DELETE);
    proxy.once(Way::ToServer, Pick::Op(op::DELETE), 2, Act::Refuse(code::THROTTLED_OP));
    guard.release().expect("it was held");
    assert_eq!(proxy.caught().len(), 2);
}

#[test]
fn item_given_back_or_consumed_is_so_though_the_answer_is_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = LockingQueue::new(&client, "/queue").expect("legal");
    queue.put("item").expect("put");
    let held = queue.get().expect("an item");
    proxy.drop_reply_to(op::MULTI);
    held.release().expect("it was held");
    let held = queue.get().expect("it is back");
    proxy.drop_reply_to(op::MULTI);
    held.consume().expect("it was held");
    assert_eq!(proxy.caught().len(), 2);
    assert_eq!(queue.count().expect("answered"), 0);
}

/// Somebody has deleted the hold, and another consumer has the item.
#[test]
fn item_that_another_holds_is_not_consumed_though_the_refusal_is_lost() {
    let env = TestEnv::without_heartbeats();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let (queue, other) = (
        LockingQueue::new(&client, "/queue").expect("legal"),
        LockingQueue::new(&env.client(), "/queue").expect("legal"),
    );
    queue.put("item").expect("put");
    let held = queue.get().expect("an item");
    let name = held.path().rsplit('/').next().expect("a name");
    client.delete(&format!("/queue/taken/{name}"), Version::Any).expect("there");
    let theirs = other.get().expect("free again");
    proxy.drop_reply_to(op::MULTI);
    let consumed = held.consume();
    let is_refused =
        matches!(&consumed, Err(error) if error.recipe() == Some(&RecipeError::NotHeld));
    assert!(is_refused, "{consumed:?}");
    theirs.consume().expect("held");
}

#[test]
fn one_item_of_a_shared_node_is_consumed_once_though_the_answer_is_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    client.ensure_path("/queue").expect("missing");
    // As Curator's putMulti writes two items.
    let both = b"\0\x01\0\x01\x01\0\0\0\x01a\x01\0\0\0\x01b\x02";
    client.create("/queue/queue-|id|", both, CreateMode::PersistentSequential).expect("new");
    let queue =
        LockingQueue::with_lock_path(&client, "/queue", "/holds", QueueKind::Id).expect("legal");
    for item in [b"a", b"b"] {
        let held = queue.get().expect("an item");
        assert_eq!(held.data(), item);
        proxy.drop_reply_to(op::MULTI);
        held.consume().expect("it was held");
    }
    assert_eq!(proxy.caught().len(), 2);
    assert!(queue.try_get().expect("answered").is_none());
}

/// A server may not yet have the writes of other clients, or those that this client sent to another
/// server.
#[test]
fn looks_that_must_not_be_old_begin_with_a_sync() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let syncs = |what: &str, look: &dyn Fn()| {
        proxy.reset_counts();
        look();
        let count = || proxy.counts().to_server.ops.get(&op::SYNC).copied().unwrap_or(0);
        eventually(what, patience(), || count() == 1);
    };
    let guard = env.lock().acquire().expect("free");
    let sequencer = guard.sequencer();
    syncs("a sequencer", &|| assert!(sequencer.check(&client).expect("answered")));
    syncs("a glob", &|| drop(Glob::open(&client, "/lock/*").expect("legal")));
    syncs("the clean-up of a place that was given up", &|| {
        proxy.hold(Way::ToClient);
        let lock = lock(&client);
        let cancel = || {
            if env.nodes().len() == 2 {
                lock.cancel();
            }
        };
        assert_recipe_error(cancelled(cancel, || lock.acquire()), RecipeError::Cancelled);
        proxy.release(Way::ToClient);
        env.await_nodes(1);
    });
}

#[test]
fn what_is_written_together_with_a_consumed_item_is_there() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/result", "", CreateMode::Persistent).expect("new");
    let queue = LockingQueue::new(&client, "/queue").expect("legal");
    queue.put("item").expect("put");
    let result = Transaction::new().set_data("/result", "done", Version::Any);
    queue.get().expect("an item").consume_with(result).expect("held");
    assert_eq!(client.get_data("/result").expect("there").0, b"done");
}

#[test]
fn read_whose_answer_is_lost_is_repeated_and_a_write_is_made_once() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let builder = env.through(&proxy).retry(RetryPolicy::default().base_delay(ms(1)));
    let client = builder.connect().expect("serves");
    proxy.drop_reply(1);
    let made = client.create("/node-", "", CreateMode::PersistentSequential);
    assert!(made.is_err_and(|error| error.applied() == Applied::Unknown));
    proxy.drop_reply(1);
    assert_eq!(client.get_children("/").expect("repeated"), ["node-0000000000"]);
    assert_eq!(proxy.caught().len(), 2);
}

#[test]
fn closed_node_that_another_session_has_created_again_stays_and_is_reported() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let kept = PersistentNode::new(&client, "/node").expect("legal").keep().expect("made");
    let theirs = other.clone();
    proxy.before(Way::ToServer, Pick::Op(op::SYNC), 1, move || {
        theirs.delete("/node", Version::Any).expect("there");
        theirs.create("/node", "theirs", CreateMode::Ephemeral).expect("gone");
    });
    assert_recipe_error(kept.close(), RecipeError::NotHeld);
    assert_eq!(other.get_data("/node").expect("there").0, b"theirs");
}

#[test]
fn value_is_put_though_another_makes_its_node_just_then() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, other) = (env.through(&proxy).connect().expect("serves"), env.client());
    let value = Modeled::<u32>::new(&client, "/value", Codec::text()).expect("legal");
    // There was none to write to, so it makes one.
    proxy.before(Way::ToServer, Pick::AnyOp, 2, move || {
        other.create("/value", "1", CreateMode::Persistent).expect("new");
    });
    value.put(&2).expect("written");
    assert_eq!(value.get().expect("there").0, 2);
}

#[test]
fn cancel_during_a_term_takes_effect_before_the_next() {
    let env = TestEnv::new();
    let election = Election::new(&env.client(), "/election").expect("legal");
    let mut terms = 0;
    let ended = election.run_again(|_| {
        terms += 1;
        election.cancel();
        if terms < 2 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    assert_recipe_error(ended, RecipeError::Cancelled);
    assert_eq!(terms, 1);
}
