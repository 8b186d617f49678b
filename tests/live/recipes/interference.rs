//! Other clients delete, overwrite or protect the nodes of a recipe.
//!
//! Servers since 3.8.4 and 3.9.2, and Debian's 3.8.0, send no events for a node that the client has
//! no permission to read (CVE-2024-23944).

use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::value::{ConfigurationProblem, from_text};
use zookeeper_blocking::recipes::{
    Barrier, Cache, Configuration, DataWatch, Discovery, DoubleBarrier, Election, GroupMember,
    Lease, Lock, LockingQueue, Party, PersistentNode, Queue, Semaphore, discovery::ServiceInstance,
    queue::QueueKind,
};
use zookeeper_blocking::{
    Acl, Client, Code, CreateMode, Error, Permissions, RecipeError, Version, op,
};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::locks::{TestEnv, assert_code, lock, ms};
use crate::fixtures::nodes::{await_children, await_watchers, await_watching, children, we, whole};
use crate::support::proxy::{Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::{code, op as ops};

const HOUR: Duration = Duration::from_secs(3600);

fn semaphore(client: &Client) -> Semaphore {
    Semaphore::new(client, "/workers", 1).expect("legal")
}

fn barrier(client: &Client) -> DoubleBarrier {
    DoubleBarrier::new(client, "/round", 2).expect("legal")
}

/// The fence that `client` can see of a private node. Since 3.8.4 and 3.9.2 it gets no stat.
fn visible_fence(client: &Client, hold: &Hold) -> i64 {
    match client.exists(hold.path()) {
        Err(error) if error.code() == Some(Code::NoAuth) => 0,
        _ => hold.fence(),
    }
}

/// Comes to the barrier in a thread, and waits there.
fn come(env: &TestEnv, client: &Client) -> thread::JoinHandle<zookeeper_blocking::Result<()>> {
    let barrier = barrier(client);
    let waiting = thread::spawn(move || barrier.enter().map(drop));
    await_watchers(env, "/round/ready", 1);
    waiting
}

#[test]
fn semaphore_lets_nobody_in_who_lost_its_node_at_the_door() {
    let env = TestEnv::new();
    let held = semaphore(&env.client()).acquire().expect("free");
    let (sender, receiver) = channel();
    for is_first in [true, false] {
        let client = env.client();
        let (semaphore, sender) = (semaphore(&client), sender.clone());
        thread::spawn(move || sender.send(semaphore.acquire()));
        await_children(&env, "/workers-__lock__", 1);
        if is_first {
            // It waits for a lease, and does not see that the door is open behind it.
            await_watching(&client, 1);
            let door = children(&env, "/workers-__lock__").remove(0);
            let mut raw = env.raw();
            raw.delete(&whole(&env, &format!("/workers-__lock__/{door}")), -1).expect("there");
            raw.close();
        }
    }
    held.release().expect("held");
    let first = receiver.recv_timeout(patience()).expect("one comes in").expect("a lease");
    assert!(receiver.recv_timeout(ms(300)).is_err(), "two have the only lease");
    first.release().expect("held");
    let second = receiver.recv_timeout(patience()).expect("then the other").expect("a lease");
    second.release().expect("held");
}

#[test]
fn double_barrier_that_somebody_writes_to_lets_all_in() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let waiting = come(&env, &env.client());
    let (mut raw, path) = (env.raw(), whole(&env, "/round"));
    // After the last has counted, before it says so.
    proxy.before(Way::ToServer, Pick::Op(ops::MULTI), 1, move || {
        raw.set(&path, b"a note", -1).expect("there");
        raw.close();
    });
    let last = barrier(&env.through(&proxy).connect().expect("serves"));
    let _inside = last.enter().expect("two are there");
    waiting.join().expect("no panic").expect("it waits though two are there");
}

#[test]
fn double_barrier_is_left_without_those_who_came_for_the_next_round() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let first = barrier(&client);
    let first = thread::spawn(move || first.enter().expect("two come"));
    // On `ready`, and on its own node: then it looks no more before the barrier opens.
    await_watching(&client, 2);
    let (mut raw, path) = (env.raw(), whole(&env, &format!("/round/{}", "0".repeat(32))));
    let (sender, receiver) = channel();
    // After the barrier has opened, before the first sees it.
    proxy.before(Way::ToServer, Pick::Op(ops::GET_DATA), 1, move || {
        raw.create(&path, b"", 1).expect("new");
        let _ = sender.send(raw);
    });
    let second = barrier(&env.client()).enter().expect("two are there");
    let first = first.join().expect("no panic");
    let mut next = receiver.recv_timeout(patience()).expect("it came");
    drop(second);
    first.leave().expect("alone, but for the next round");
    let waiting = whole(&env, &format!("/round/{}", "0".repeat(32)));
    next.exists(&waiting).expect("the first did not wait until this session ended");
    next.close();
}

#[test]
fn double_barrier_opens_and_ends_with_a_member_that_keeps_its_node_to_itself() {
    let env = TestEnv::new();
    let (ours, other) = (we(&env), env.client());
    ours.create("/round", "", CreateMode::Persistent).expect("new");
    let private = barrier(&ours).acl([Acl::creator_all()]);
    let (sender, receiver) = channel();
    thread::spawn(move || {
        let _ = sender.send(private.enter());
    });
    await_watchers(&env, "/round/ready", 1);
    let inside = barrier(&other).enter().expect("two are there");
    let private = receiver.recv_timeout(patience()).expect("in time").expect("two are there");
    let leaving = thread::spawn(move || inside.leave());
    private.leave().expect("both leave");
    leaving.join().expect("no panic").expect("both leave");
}

#[test]
fn items_before_one_that_cannot_be_read_are_served_together_too() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = Queue::new(&client, "/queue").expect("legal").kind(QueueKind::CuratorPriority);
    let holding =
        LockingQueue::with_lock_path(&client, "/held", "/holds", QueueKind::CuratorPriority)
            .expect("legal");
    queue.put_many(["one", "two"]).expect("put");
    holding.put_many(["one", "two"]).expect("put");
    for path in ["/queue/queue-", "/held/queue-"] {
        client.create(path, "junk", CreateMode::PersistentSequential).expect("new");
    }
    let data: Vec<_> = queue.take_many(10).expect("two").into_iter().map(|it| it.data).collect();
    assert_eq!(data, [b"one", b"two"]);
    let held = holding.get_many(10).expect("two");
    assert_eq!(held.iter().map(|item| item.data()).collect::<Vec<_>>(), [b"one", b"two"]);
    for result in [queue.take_many(10).map(drop), holding.get_many(10).map(drop)] {
        let unreadable = matches!(result, Err(Error::Recipe { why: RecipeError::Unreadable, .. }));
        assert!(unreadable, "{result:?}");
    }
}

#[test]
fn lease_whose_record_cannot_be_replaced_says_why_at_once() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let lease = Lease::new(&client, "/lease", HOUR).expect("legal").identifier("worker 7");
    let held = lease.try_acquire().expect("answered").expect("free");
    client.create("/lease/lease_holder/child", "", CreateMode::Persistent).expect("new");
    proxy.reset_counts();
    assert_code(lease.try_acquire(), Code::NotEmpty);
    assert_code(held.release(), Code::NotEmpty);
    let requests = proxy.counts().to_server.requests();
    assert!(requests < 50, "asked again and again: {requests} requests");
}

#[test]
fn lock_is_waited_for_though_its_holder_keeps_its_node_to_itself() {
    let env = TestEnv::new();
    let (ours, client) = (we(&env), env.client());
    let other = lock(&client);
    ours.create("/lock", "", CreateMode::Persistent).expect("new");
    let private = Lock::new(&ours, "/lock").expect("legal").acl([Acl::creator_all()]);
    let held = private.identifier("secret").acquire().expect("free");
    let contenders = other.contenders().expect("listed");
    assert_eq!((contenders.len(), &*contenders[0].identifier), (1, &b""[..]));
    assert_eq!(contenders[0].fence, visible_fence(&client, &held));
    let waiting = thread::spawn(move || other.acquire());
    await_watching(&client, 1);
    held.release().expect("held");
    let guard = waiting.join().expect("no panic").expect("it waits for its turn");
    guard.release().expect("held");
}

/// A node that only its maker may read.
fn make_private(ours: &Client, path: &str) {
    let node = op::Create::new(path).data("secret").mode(CreateMode::Persistent);
    ours.call(node.acl([Acl::creator_all()])).expect("new");
}

#[test]
fn barrier_that_others_keep_to_themselves_opens() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    let closed = Barrier::new(&ours, "/barrier").expect("legal").acl([Acl::creator_all()]);
    closed.create().expect("closed");
    let barrier = Barrier::new(&client, "/barrier").expect("legal");
    let waiting = thread::spawn(move || barrier.wait_timeout(patience()));
    await_watching(&client, 1);
    closed.remove().expect("ours");
    waiting.join().expect("no panic").expect("it is open");
}

#[test]
fn name_that_others_keep_to_themselves_becomes_free() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    client.ensure_path("/names").expect("made");
    let name = |client| PersistentNode::new(client, "/names/one").expect("legal");
    let theirs = name(&ours).acl([Acl::creator_all()]).keep().expect("free");
    let next = name(&client);
    let waiting = thread::spawn(move || next.keep_timeout(patience()).map(drop));
    await_watching(&client, 1);
    theirs.close().expect("ours");
    waiting.join().expect("no panic").expect("it is free");
}

/// The server does not report its deletion.
#[test]
fn node_that_its_own_client_may_not_read_comes_back() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    let node = PersistentNode::new(&client, "/node").expect("legal");
    let node = node.acl([Acl::digest("we", "secret", Permissions::ALL)]);
    let _kept = node.keep().expect("made");
    ours.delete("/node", Version::Any).expect("there");
    let long = scaled(Duration::from_secs(60));
    eventually("made again", long, || ours.exists("/node").expect("answered").is_some());
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn double_barrier_opens_though_the_last_member_keeps_its_nodes_to_itself() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    let barrier = |client| DoubleBarrier::new(client, "/round", 2).expect("legal");
    let first = barrier(&client);
    let first = thread::spawn(move || first.enter_timeout(patience())?.leave());
    await_children(&env, "/round", 1);
    await_watching(&client, 2);
    let last = barrier(&ours).acl([Acl::creator_all()]).enter().expect("two are there");
    last.leave().expect("both leave");
    first.join().expect("no panic").expect("two are there");
}

#[test]
fn member_that_keeps_its_node_to_itself_does_not_hide_the_others() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    let party = Party::new(&client, "/party").expect("legal").identifier("one");
    let _one = party.join().expect("joined");
    make_private(&ours, "/party/0__party__");
    let members = party.members().expect("listed").into_iter();
    let mut members: Vec<_> = members.map(|member| member.identifier_text()).collect();
    members.sort();
    assert_eq!(members, ["", "one"]);

    let group = GroupMember::new(&client, "/group", "one").expect("legal").data("1");
    let _one = group.join().expect("joined");
    make_private(&ours, "/group/two");
    let members = group.members().expect("listed").into_iter();
    let members: Vec<_> = members.map(|member| (member.identifier_text(), member.data)).collect();
    assert_eq!(members, [("one".to_owned(), b"1".to_vec()), ("two".to_owned(), Vec::new())]);

    let services = Discovery::new(&client, "/services").expect("legal");
    let _one = services.register(&ServiceInstance::new("mail").id("one")).expect("registered");
    make_private(&ours, "/services/mail/two");
    let found = services.instances("mail").expect("listed").into_iter();
    assert_eq!(found.map(|instance| instance.id).collect::<Vec<_>>(), ["one"]);
}

#[test]
fn leader_that_keeps_its_node_to_itself_is_seen() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    client.ensure_path("/office").expect("made");
    let office = Election::new(&ours, "/office").expect("legal").acl([Acl::creator_all()]);
    let leads = office.campaign().expect("free");
    let outside = Election::new(&client, "/office").expect("legal");
    let seen = outside.leader().expect("answered").expect("one leads");
    assert_eq!(
        (seen.fence, seen.identifier.as_slice()),
        (visible_fence(&client, &leads), &b""[..])
    );
    let observer = outside.observe();
    assert_eq!(observer.recv().expect("answered"), Some(seen));
    leads.resign().expect("held");
    assert_eq!(observer.recv_timeout(patience()).expect("reported"), None);
}

fn keep_private(ours: &Client, is_private: bool) {
    set_private(ours, "/limit", is_private);
}

fn set_private(ours: &Client, path: &str, is_private: bool) {
    let acl = if is_private { Acl::creator_all() } else { Acl::open() };
    ours.set_acl(path, [acl], Version::Any).expect("ours");
}

/// The server reports nothing, and has forgotten the watch.
#[test]
#[ignore = "takes long; use scripts/test"]
fn what_was_written_in_private_is_seen_when_the_node_may_be_read_again() {
    let long = scaled(Duration::from_secs(60));
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    ours.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = Configuration::<i32>::open(&client, "/limit", from_text).expect("read");
    let watch = DataWatch::new(&client, "/limit").expect("legal");
    watch.recv().expect("read");
    let (sender, states) = channel();
    let subscription = watch.on_change(move |node| {
        let node = node.expect("it may be read when it is read").expect("there");
        sender.send(node.data).expect("the test listens");
    });
    assert_eq!(states.recv_timeout(patience()).as_deref(), Ok(&b"1"[..]));
    keep_private(&ours, true);
    ours.set_data("/limit", "2", Version::Any).expect("ours");
    keep_private(&ours, false);
    let waiting = thread::spawn(move || watch.recv_timeout(long));
    eventually("seen", long, || *limit.get() == 2);
    assert_eq!(states.recv_timeout(long).as_deref(), Ok(&b"2"[..]));
    drop(subscription);
    let seen = waiting.join().expect("no panic").expect("seen").expect("there");
    assert_eq!(seen.data, b"2");
}

/// Somebody waits for children of each of these nodes.
#[test]
#[ignore = "takes long; use scripts/test"]
fn child_that_came_in_private_ends_a_wait_when_its_parent_may_be_read_again() {
    let long = scaled(Duration::from_secs(60));
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    let held = Semaphore::new(&ours, "/semaphore", 1).expect("legal").acquire().expect("free");
    let (queue, locking, semaphore, observer) = (
        Queue::new(&client, "/queue").expect("legal"),
        LockingQueue::new(&client, "/locking").expect("legal"),
        Semaphore::new(&client, "/semaphore", 1).expect("legal"),
        Election::new(&client, "/election").expect("legal").observe(),
    );
    client.ensure_path("/election").expect("made");
    assert_eq!(observer.recv().expect("answered"), None);
    let waiting = [
        thread::spawn(move || queue.take_timeout(long).map(drop)),
        thread::spawn(move || locking.get_timeout(long).map(drop)),
        thread::spawn(move || semaphore.acquire_timeout(long).map(drop)),
        thread::spawn(move || observer.recv_timeout(long).map(drop)),
    ];
    await_watching(&client, 5);
    let parents = ["/queue", "/locking/entries", "/semaphore", "/election"];
    parents.iter().for_each(|path| set_private(&ours, path, true));
    // The items must not inherit the private ACL.
    Queue::new(&ours, "/queue").expect("legal").acl([Acl::open()]).put("item").expect("ours");
    LockingQueue::new(&ours, "/locking")
        .expect("legal")
        .acl([Acl::open()])
        .put("item")
        .expect("ours");
    held.release().expect("held");
    let leads = Election::new(&ours, "/election").expect("legal").campaign().expect("free");
    parents.iter().for_each(|path| set_private(&ours, path, false));
    for (waiting, path) in waiting.into_iter().zip(parents) {
        waiting.join().expect("no panic").unwrap_or_else(|error| panic!("{path}: {error}"));
    }
    drop(leads);
}

#[test]
fn configuration_that_may_not_be_read_says_so_and_goes_on_when_it_may() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let ours = we(&env);
    ours.create("/limit", "1", CreateMode::Persistent).expect("new");
    let limit = Configuration::<i32>::open(&client, "/limit", from_text).expect("read");
    keep_private(&ours, true);
    expire(&proxy, env.chroot.server(), &session);
    eventually("told", patience(), || {
        matches!(limit.problem(), Some(ConfigurationProblem::Unreadable(_)))
    });
    assert_eq!(*limit.get(), 1);
    ours.set_data("/limit", "2", Version::Any).expect("ours");
    keep_private(&ours, false);
    eventually("read again", patience(), || *limit.get() == 2);
    assert!(limit.problem().is_none());
}

#[test]
fn callback_that_panics_when_it_is_refused_is_called_when_the_node_may_be_read_again() {
    let env = TestEnv::new();
    let (client, ours) = (env.client(), we(&env));
    ours.create("/limit", "1", CreateMode::Persistent).expect("new");
    keep_private(&ours, true);
    let (sender, receiver) = channel();
    let watch = DataWatch::new(&client, "/limit").expect("legal");
    let subscription = watch.on_change(move |node| {
        sender.send(node.is_ok()).expect("the test listens");
        node.expect("on purpose");
    });
    assert_eq!(receiver.recv_timeout(patience()), Ok(false));
    keep_private(&ours, false);
    let long = scaled(Duration::from_secs(60));
    eventually("called with the node", long, || receiver.try_iter().any(|is_read| is_read));
    drop(subscription);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn cache_whose_root_is_private_for_a_while_goes_on() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy).merge_reads(false));
    let ours = we(&env);
    ours.create("/limit", "1", CreateMode::Persistent).expect("new");
    let cache = Cache::open(&client, "/limit").expect("read");
    keep_private(&ours, true);
    expire(&proxy, env.chroot.server(), &session);
    eventually("not up to date", patience(), || !cache.is_fresh());
    eventually("refused", patience(), || proxy.seen().iter().any(|seen| seen.err == code::NO_AUTH));
    keep_private(&ours, false);
    ours.create("/limit/new", "", CreateMode::Persistent).expect("new");
    eventually("seen", patience(), || cache.get("/limit/new").is_some());
}

/// A cache of `/tree`, which learns of writes to `/tree/a` and `/tree/a/b`, and reads them when
/// `/tree/a` has become private. Then `check` gets it, and a client that may read everything.
fn with_cache_that_read_too_late(is_old: bool, check: impl FnOnce(&Cache, &Client)) {
    let env = TestEnv::new();
    let (proxy, ours) = (env.proxy(), we(&env));
    if is_old {
        proxy.forget_ops(&[ops::ADD_WATCH, ops::SET_WATCHES2]);
    }
    let client = env.through(&proxy).connect().expect("serves");
    ours.ensure_path("/tree/a/b").expect("made");
    ours.ensure_path("/tree/a/c").expect("made");
    let cache = Cache::open(&client, "/tree").expect("read");
    proxy.hold(Way::ToServer);
    for path in ["/tree", "/tree/a", "/tree/a/b"] {
        ours.set_data(path, "new", Version::Any).expect("there");
    }
    set_private(&ours, "/tree/a", true);
    proxy.release(Way::ToServer);
    eventually("left out", patience(), || cache.get("/tree/a").is_none() && cache.is_fresh());
    check(&cache, &ours);
}

#[test]
fn cache_keeps_no_deleted_node_below_a_private_one() {
    for is_old in [false, true] {
        with_cache_that_read_too_late(is_old, |cache, ours| {
            for path in ["/tree/a/b", "/tree/a/c", "/tree/a"] {
                ours.delete(path, Version::Any).expect("there");
            }
            eventually("only the root is left", patience(), || cache.len() == 1);
        });
    }
}

#[test]
fn cache_of_an_old_server_gets_the_nodes_below_one_that_is_no_longer_private() {
    with_cache_that_read_too_late(true, |cache, ours| {
        set_private(ours, "/tree/a", false);
        eventually("all are back", patience(), || cache.len() == 4);
    });
}
