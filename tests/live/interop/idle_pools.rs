//! Idle consumers that wait in their line share a queue with Kazoo, Curator and the last release,
//! which ignore the line. Each job starts once.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;
use std::{iter, thread};

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::{LockingQueue, queue::QueueKind};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::TestEnv;
use crate::interop::curator::Curator;
use crate::interop::driven::Driven;
use crate::interop::kazoo::Kazoo;
use crate::support::wait::eventually;

/// Starts another library's consumer of `/jobs`. Each call of the result returns its latest jobs.
type Other = fn(&str) -> Box<dyn Fn() -> Vec<String>>;

/// Puts one job after the other, until the `line` has been used and each side has done some jobs.
fn share(open: fn(&Client) -> LockingQueue, line: &str, others: &[Other]) {
    let env = TestEnv::new();
    let (zk, connect) = (env.client(), env.chroot.connect_string());
    let (note_start, own_jobs) = channel();
    let start = |_| {
        let note_start = note_start.clone();
        let note = move |data: &[u8]| note_start.send(String::from_utf8_lossy(data).into_owned());
        open(&env.client()).consumer(move |item| note(item.data())).start().expect("a thread")
    };
    let _consumers = Vec::from_iter((0..4).map(start));

    // The jobs of each side. This crate's side is the last.
    let started = Vec::from_iter((0..=others.len()).map(|_| Mutex::new(Vec::new())));
    let all_started = || {
        started[others.len()].lock().unwrap().extend(own_jobs.try_iter());
        Vec::from_iter(started.iter().map(|jobs| jobs.lock().unwrap().clone()))
    };
    let is_done = AtomicBool::new(false);
    let mut put = BTreeSet::new();
    thread::scope(|scope| {
        let _done = std::mem::DropGuard::new((), |()| is_done.store(true, Ordering::Relaxed));
        for (other, jobs) in iter::zip(others, &started) {
            scope.spawn(|| {
                let latest_jobs = other(&connect);
                while !is_done.load(Ordering::Relaxed) {
                    let latest = latest_jobs();
                    jobs.lock().unwrap().extend(latest);
                    thread::sleep(Duration::from_millis(2));
                }
            });
        }
        let queue = open(&zk);
        let mut has_line = false;
        eventually("each side has done five jobs", 5 * patience(), || {
            // A burst leaves jobs for the slower libraries too.
            let burst = if put.len() % 10 == 0 { 10 } else { 1 };
            let jobs = Vec::from_iter((0..burst).map(|more| format!("job {}", put.len() + more)));
            queue.put_many(jobs.clone()).expect("put");
            put.extend(jobs);
            eventually("the queue is empty", patience(), || queue.count().expect("answered") == 0);
            has_line |= zk.get_children(line).is_ok_and(|names| names.len() > 1);
            has_line && put.len() >= 100 && all_started().iter().all(|jobs| jobs.len() >= 5)
        });
        eventually("each start is known", patience(), || all_started().concat().len() >= put.len());
    });
    let mut started = all_started().concat();
    started.sort();
    assert_eq!(started, Vec::from_iter(put));
}

fn split(jobs: &str) -> Vec<String> {
    jobs.split_terminator(',').map(str::to_owned).collect()
}

fn kazoo(connect: &str) -> Box<dyn Fn() -> Vec<String>> {
    let python = Kazoo::start(connect);
    python.make("queue", "locking", &["/jobs"]);
    Box::new(move || split(&python.ask(&["work", "queue", "0.1"])))
}

fn last_release(connect: &str) -> Box<dyn Fn() -> Vec<String>> {
    let mut command = Command::new(std::env::var("ZK_TEST_CONTENDER").expect("it is set"));
    command.args([connect, "LockingQueue", "Kazoo"]);
    let program = Driven::start(command, patience());
    Box::new(move || split(&program.ask(&["/jobs"])))
}

fn curator(connect: &str) -> Box<dyn Fn() -> Vec<String>> {
    let java = Curator::start(connect);
    java.make("queue", "queue", &["/jobs", "take", "/held"]);
    Box::new(move || {
        let next = || Some(java.ask("queue", &["taken", "0"])).filter(|it| it != "null");
        iter::from_fn(next).collect()
    })
}

#[test]
#[ignore = "needs the last release; use tests/releases/run"]
fn idle_consumers_share_jobs_with_kazoo_and_with_the_last_release() {
    let open = |zk: &Client| LockingQueue::new(zk, "/jobs").expect("legal");
    share(open, "/jobs/idle", &[kazoo, last_release]);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn idle_consumers_share_jobs_with_curator() {
    let open = |zk: &Client| {
        LockingQueue::with_lock_path(zk, "/jobs", "/held", QueueKind::CuratorPriority)
            .expect("legal")
    };
    share(open, "/held/__idle__", &[curator]);
}
