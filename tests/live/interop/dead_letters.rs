//! A pool with dead letters shares its queue with Kazoo, with Curator and with the last release.
//! Each job is done once, and the other side can take the dead letters, whether the queue is open or
//! protected.

use std::process::Command;
use std::sync::mpsc::channel;

use zookeeper_blocking::recipes::{Counter, LockingQueue, queue::QueueKind};
use zookeeper_blocking::{Acl, Client, Permissions, op};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::interop::curator::Curator;
use crate::interop::driven::Driven;
use crate::interop::kazoo::Kazoo;
use crate::support::wait::eventually;

/// Returns an environment in which `/jobs` is open, and one in which it is protected. The ACL admits
/// the tests' address, because the other side has no credentials.
fn open_and_protected() -> [TestEnv; 2] {
    let protected = TestEnv::new();
    for path in ["/jobs", "/jobs-locks"] {
        let create = op::Create::new(path).acl([Acl::ip("127.0.0.1", Permissions::ALL)]);
        protected.client().call(create).expect("new");
    }
    [TestEnv::new(), protected]
}

/// `open` opens the queue at a path. `drain` lets the other side consume the items of that queue
/// until only the given number is left, which the pool holds. It returns the consumed items.
fn share(
    env: &TestEnv,
    open: fn(&Client, &str) -> LockingQueue,
    drain: impl Fn(&str, usize) -> Vec<String>,
) {
    let zk = env.client();
    let jobs = open(&zk, "/jobs");
    let dead = open(&zk, "/dead");
    let counter = Counter::<i64>::new(&zk, "/count").expect("legal");
    let own_counter = counter.clone();
    let (sender, own_jobs) = channel();
    let (proceed, gate) = crossbeam_channel::unbounded::<()>();
    let pool = jobs.consumer_pool(2, move |item| {
        let job = String::from_utf8_lossy(item.data()).trim_end().to_owned();
        if job.starts_with("bad") {
            return Err("on purpose");
        }
        sender.send(job).expect("the test lives");
        let _ = gate.recv();
        item.add_to_counter(&own_counter, 1).map_err(|_| "another chroot")
    });
    let pool = pool.dead_letter_queue(&dead, 2).start().expect("threads");

    jobs.put_many(["bad 1", "bad 2"]).expect("put");
    eventually("two dead letters", patience(), || dead.count().expect("answered") == 2);
    let acl_of = |path: &str| zk.get_acl(path).expect("readable").0;
    for node in zk.subtree("/dead").expect("readable") {
        assert_eq!(acl_of(&node), acl_of("/jobs"), "{node}");
    }
    assert_eq!(sorted(drain("/dead", 0)), ["bad 1", "bad 2"]);

    // The pool holds two jobs while the other side takes the rest. Then both compete. Those two
    // are large, so each hold has a second node.
    let names = |range: std::ops::Range<u8>| range.map(|number| format!("job {number:02}"));
    jobs.put_many(names(0..2).map(|job| job + &" ".repeat(100_000))).expect("put");
    jobs.put_many(names(2..10)).expect("put");
    let mut own = Vec::from_iter((0..2).map(|_| own_jobs.recv_timeout(patience()).expect("a job")));
    let mut others = drain("/jobs", 2);
    assert_eq!(others.len(), 8);
    jobs.put_many(names(10..50)).expect("put");
    drop(proceed);
    others.extend(drain("/jobs", 0));
    eventually("each job is done", patience(), || jobs.count().expect("answered") == 0);
    pool.close().expect("idle");
    own.extend(own_jobs.try_iter());
    assert_eq!(counter.get().expect("answered"), own.len() as i64);
    assert_eq!(sorted([own, others].concat()), Vec::from_iter(names(0..50)));
}

fn sorted(mut items: Vec<String>) -> Vec<String> {
    items.sort();
    items
}

fn split(items: &str) -> Vec<String> {
    items.split_terminator(',').map(str::to_owned).collect()
}

fn default_queue(zk: &Client, path: &str) -> LockingQueue {
    LockingQueue::new(zk, path).expect("legal")
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn pool_shares_jobs_and_dead_letters_with_kazoo() {
    for env in open_and_protected() {
        let python = Kazoo::start(&env.chroot.connect_string());
        share(&env, default_queue, |path, _| {
            python.make("queue", "locking", &[path]);
            split(&python.ask(&["work", "queue", "0.5"]))
        });
    }
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn pool_shares_jobs_and_dead_letters_with_curator() {
    for env in open_and_protected() {
        let java = Curator::start(&env.chroot.connect_string());
        let open = |zk: &Client, path: &str| {
            let kind = QueueKind::CuratorPriority;
            LockingQueue::with_lock_path(zk, path, &format!("{path}-locks"), kind).expect("legal")
        };
        let zk = env.client();
        share(&env, open, |path, left| {
            let locks = format!("{path}-locks");
            java.make("queue", "queue", &[path, "take", &locks]);
            // A close could interrupt the consumer in the middle of an item.
            let queue = open(&zk, path);
            eventually("no item is free", patience(), || queue.count().expect("answered") == left);
            java.ask("queue", &["close"]);
            let next = || Some(java.ask("queue", &["taken", "0"])).filter(|it| it != "null");
            std::iter::from_fn(next).collect()
        });
    }
}

#[test]
#[ignore = "needs the last release; use tests/releases/run"]
fn pool_shares_jobs_and_dead_letters_with_the_last_release() {
    for env in open_and_protected() {
        let mut command = Command::new(std::env::var("ZK_TEST_CONTENDER").expect("it is set"));
        command.args([&env.chroot.connect_string(), "LockingQueue", "Kazoo"]);
        let program = Driven::start(command, patience());
        share(&env, default_queue, |path, _| split(&program.ask(&[path])));
    }
}
