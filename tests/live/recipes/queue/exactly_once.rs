//! The producer of `guide::failure`, under each fault that leaves the outcome of a put unknown.

use zookeeper_blocking::recipes::queue::{Item, QueueKind};
use zookeeper_blocking::recipes::{Counter, Lock, LockingQueue, Modeled, value::Codec};
use zookeeper_blocking::testing::{Ensemble, Lag};
use zookeeper_blocking::{Applied, Client, Code, Error, Result, op};

use crate::fixtures::clients::{doomed, patience};
use crate::fixtures::locks::TestEnv;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::raw;
use crate::support::wait::eventually;
use crate::support::wire::op::MULTI;

/// Puts the job, unless the node at `path` shows that this `number` was put before.
fn put_once(zk: &Client, path: &str, number: u64, job: op::Create<'_>) -> Result<()> {
    let last = Modeled::<u64>::new(zk, path, Codec::text())?;
    loop {
        let record = match last.find()? {
            Some((last, _)) if last >= number => return Ok(()),
            Some((_, stat)) => zk.transaction().set_data(path, number.to_string(), stat.version),
            None => zk.transaction().create(path, number.to_string()),
        };
        match record.op(job.clone()).commit() {
            // The read was stale, or an earlier attempt has arrived.
            Err(Error::Transaction {
                index: 0, code: Code::BadVersion | Code::NodeExists, ..
            }) => {}
            done => return done.map(drop),
        }
    }
}

const LAST: &str = "/last-job";

fn queue(zk: &Client, kind: QueueKind) -> LockingQueue {
    LockingQueue::with_lock_path(zk, "/jobs", "/holds", kind).expect("legal")
}

fn attempt_in(zk: &Client, kind: QueueKind, number: u64) -> Result<()> {
    let item = Item::new(number.to_string());
    let item = if kind == QueueKind::Id { item.id("job") } else { item };
    put_once(zk, LAST, number, queue(zk, kind).put_op(item)?)
}

fn attempt(zk: &Client, number: u64) -> Result<()> {
    attempt_in(zk, QueueKind::Priority, number)
}

/// Repeats the attempt through an outage or an expiry.
fn produce(zk: &Client, number: u64) {
    eventually("the job is put", patience(), || match attempt(zk, number) {
        Err(error) if error.is_transient() || matches!(error, Error::SessionExpired { .. }) => {
            false
        }
        put => put.map(|()| true).expect("put"),
    });
}

/// Finishes all jobs, and returns their numbers.
fn work_in(zk: &Client, kind: QueueKind) -> Vec<u64> {
    let jobs = queue(zk, kind);
    // In a delay queue, a job can be due a millisecond after its put. So this waits for each job.
    let finish = |_| {
        let job = jobs.get().expect("a job");
        let number = String::from_utf8_lossy(job.data()).parse().expect("a number");
        job.consume().expect("held");
        number
    };
    zk.sync("/").expect("answered");
    (0..jobs.count().expect("answered")).map(finish).collect()
}

fn work(zk: &Client) -> Vec<u64> {
    work_in(zk, QueueKind::Priority)
}

#[test]
fn reference_has_the_counter_of_these_tests() {
    let own = include_str!("exactly_once.rs");
    let (function, _) =
        own[own.rfind("fn add_once").expect("there")..].split_once("\n\n").expect("there");
    let reference =
        include_str!("../../../../src/recipes/value/counter.rs").replace("    /// ", "");
    assert!(reference.contains(function));
}

#[test]
fn guide_and_example_have_the_function_of_these_tests() {
    let own = include_str!("exactly_once.rs");
    let function = &own[own.find("/// Puts the job").expect("there")..];
    let (function, _) = function.split_once("const LAST").expect("there");
    assert!(include_str!("../../../../src/guide/failure.md").contains(function));
    assert!(include_str!("../../../../examples/unknown_outcome.rs").contains(function));
}

/// The first job creates the producer's node, and the second writes it.
#[test]
#[ignore = "takes long; use scripts/test"]
fn job_is_put_once_after_a_lost_request_or_reply_although_a_worker_is_faster() {
    use QueueKind::{CuratorPriority, Delay, Id, Priority, Simple};
    for kind in [Priority, CuratorPriority, Delay, Id, Simple] {
        for lost in [Way::ToServer, Way::ToClient] {
            let env = TestEnv::new();
            let proxy = env.proxy();
            let worker = env.client();
            let zk = env.through(&proxy).connect().expect("serves");
            for number in [1, 5] {
                proxy.once(lost, Pick::Op(MULTI), 1, Act::LoseAndCut);
                let error = attempt_in(&zk, kind, number).expect_err("no reply");
                assert_eq!(error.applied(), Applied::Unknown);
                let first = work_in(&worker, kind);
                assert_eq!(first.len(), usize::from(lost == Way::ToClient));
                attempt_in(&zk, kind, number).expect("put");
                assert_eq!([first, work_in(&worker, kind)].concat(), [number], "{kind:?}");
            }
        }
    }
}

#[test]
fn job_is_put_once_if_the_session_expires_during_the_put() {
    for lost in [Way::ToServer, Way::ToClient] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let worker = env.client();
        let (zk, session) = doomed(|| env.through(&proxy));
        produce(&zk, 1);
        proxy.refuse();
        proxy.once(lost, Pick::Op(MULTI), 1, Act::LoseAndCut);
        assert_eq!(attempt(&zk, 2).expect_err("no reply").applied(), Applied::Unknown);
        raw::expire(env.chroot.server().address(), session.id(), session.password());
        let first = work(&worker);
        assert_eq!(first.len(), if lost == Way::ToClient { 2 } else { 1 });
        proxy.accept();
        produce(&zk, 2);
        assert_ne!(zk.session_id(), session.id());
        assert_eq!([first, work(&worker)].concat(), [1, 2]);
    }
}

/// The node belongs to the sequence of numbers. With its own node, a successor doubles the job.
#[test]
fn next_holder_of_a_lock_puts_the_job_once_only_with_the_same_node() {
    for (lost, node, expected) in [
        (Way::ToServer, LAST, &[1, 2, 3][..]),
        (Way::ToClient, LAST, &[1, 2, 3]),
        (Way::ToClient, "/own-last-job", &[1, 2, 2, 3]),
    ] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let lead = |zk| Lock::new(zk, "/scheduler").expect("legal").acquire().expect("granted");
        let first = env.through(&proxy).connect().expect("serves");
        let next = env.client();
        let guard = lead(&first);
        produce(&first, 1);
        proxy.once(lost, Pick::Op(MULTI), 1, Act::LoseAndCut);
        assert_eq!(attempt(&first, 2).expect_err("no reply").applied(), Applied::Unknown);
        drop(guard);

        let _guard = lead(&next);
        let finished = work(&next);
        for number in [2, 3] {
            let job = queue(&next, QueueKind::Priority).put_op(number.to_string()).expect("legal");
            put_once(&next, node, number, job).expect("put");
        }
        assert_eq!([finished, work(&next)].concat(), expected);
    }
}

/// A restarted producer puts the job, and a worker finishes it, before the old attempt arrives.
#[test]
fn attempt_that_arrives_late_puts_nothing() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let zk = env.through(&proxy).connect().expect("serves");
    for number in [1, 2] {
        let other = env.client();
        proxy.before(Way::ToServer, Pick::Op(MULTI), 1, move || {
            produce(&other, number);
            assert_eq!(work(&other), [number]);
        });
        attempt(&zk, number).expect("it counts as put");
        assert!(work(&zk).is_empty());
    }
}

/// Only the embedded server can be made to lag.
#[test]
fn stale_number_neither_doubles_a_job_nor_drops_one() {
    for numbers in [[3, 4], [4, 3]] {
        let servers = Ensemble::start(3).expect("ports");
        let [lagging, other, _] = servers.members() else { panic!("three members") };
        let old = Client::connect(&other.connect_string()).expect("serves");
        produce(&old, 1);
        let new = Client::connect(&lagging.connect_string()).expect("serves");
        lagging.lag(Lag::UntilNeeded).expect("a follower");
        (2..=3).for_each(|number| produce(&old, number));
        assert_eq!(new.get_data(LAST).expect("there").0, b"1");
        numbers.into_iter().for_each(|number| produce(&new, number));
        lagging.catch_up().expect("it runs");
        assert_eq!(work(&new), [1, 2, 3, 4]);
    }
}

/// Adds 1 to "/count", as the reference of `Counter::add` does.
fn add_once(zk: &Client, number: u64) -> Result<()> {
    let last = Modeled::<u64>::new(zk, LAST, Codec::text())?;
    let counter = Modeled::<i64>::new(zk, "/count", Codec::text())?;
    loop {
        let record = match last.find()? {
            Some((last, _)) if last >= number => return Ok(()),
            Some((_, stat)) => zk.transaction().set_data(LAST, number.to_string(), stat.version),
            None => zk.transaction().create(LAST, number.to_string()),
        };
        let (count, stat) = counter.get()?;
        match record.set_data("/count", (count + 1).to_string(), stat.version).commit() {
            Err(Error::Transaction { code: Code::BadVersion | Code::NodeExists, .. }) => {}
            done => return done.map(drop),
        }
    }
}

/// A rival adds 10 after each lost attempt, and between the read and the write of the next.
#[test]
fn counter_is_exact_after_lost_requests_and_replies() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let zk = env.through(&proxy).connect().expect("serves");
    let rival: Counter = Counter::new(&env.client(), "/count").expect("legal");
    rival.initialize(0).expect("created");
    for (number, lost) in (1..).zip([Way::ToServer, Way::ToClient, Way::ToServer]) {
        proxy.once(lost, Pick::Op(MULTI), 1, Act::LoseAndCut);
        assert_eq!(add_once(&zk, number).expect_err("no reply").applied(), Applied::Unknown);
        rival.add(10).expect("added");
        if lost == Way::ToServer {
            let rival = rival.clone();
            proxy.before(lost, Pick::Op(MULTI), 1, move || _ = rival.add(10).expect("added"));
        }
        add_once(&zk, number).expect("added");
    }
    assert_eq!(rival.add(0).expect("read").after, 53);
}
