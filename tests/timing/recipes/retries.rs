//! A request that fails once counts as one retry, whichever thread repeats it.

use std::sync::mpsc::channel;
use std::thread;

use zookeeper_blocking::recipes::{AtomicValue, Barrier, Cache, DataWatch, Lock, Party};
use zookeeper_blocking::testing::{Fault, Operation, Trigger};
use zookeeper_blocking::{Client, Code, Result};

use super::env::{LIMIT, TestEnv, patience};
use crate::in_virtual_time;

/// A name, the request that fails, and the work that sends it.
type Case = (&'static str, Operation, &'static str, fn(&Client) -> Result<()>);

const CASES: [Case; 8] = [
    ("read of a call", Operation::GetData, "/a", |zk| AtomicValue::new(zk, "/a")?.get().map(drop)),
    ("create of a lock", Operation::Create, "/a/*", |zk| Lock::new(zk, "/a")?.acquire()?.release()),
    ("create of a barrier", Operation::Create, "/a/*", |zk| Barrier::new(zk, "/a/b")?.create()),
    ("create of a task", Operation::Create, "/a/*", |zk| Party::new(zk, "/a")?.join()?.leave()),
    ("parent of a task", Operation::Create, "/a/b", |zk| Party::new(zk, "/a/b")?.join()?.leave()),
    ("batch of a task", Operation::GetData, "/a", |zk| Cache::open(zk, "/a").map(drop)),
    ("drop of a guard", Operation::Delete, "/a/*", |zk| Lock::new(zk, "/a")?.acquire().map(drop)),
    ("read of a callback", Operation::GetData, "/a", |zk| {
        let (sender, nodes) = channel();
        let _subscription = DataWatch::new(zk, "/a")?.on_change(move |node| {
            // The test may have ended.
            let _ = sender.send(node);
        })?;
        nodes.recv_timeout(patience()).expect("called").map(drop)
    }),
];

#[test]
fn request_that_fails_once_counts_as_one_retry() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let operator = env.client();
        for fault in [Fault::Refuse(Code::ThrottledOp), Fault::LoseRequest] {
            for (name, operation, path, work) in CASES {
                operator.ensure_path("/a").expect("created");
                let proxy = env.zk.proxy().expect("a port");
                let client = proxy.client().expect("serves");
                let armed = proxy.once(Trigger::new(operation, path), fault);
                work(&client).expect(name);
                // The background may still be at work.
                thread::sleep(LIMIT);
                assert!(armed.has_happened(), "{name}, {fault:?}");
                assert_eq!(client.stats().retries, 1, "{name}, {fault:?}");
                client.close().expect("closed");
                operator.delete_recursive("/a").expect("deleted");
            }
        }
    });
}
