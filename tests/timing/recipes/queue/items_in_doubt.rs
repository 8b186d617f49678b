//! A take that loses its reply hands its items back with the error.

use std::sync::mpsc::channel;
use std::thread;

use zookeeper_blocking::recipes::Queue;
use zookeeper_blocking::recipes::queue::{ConsumerError, QueueKind};
use zookeeper_blocking::testing::{Fault, Operation, Proxy, Trigger};
use zookeeper_blocking::{Applied, CreateMode, Error, Result};

use super::env::{TestEnv, patience};
use crate::in_virtual_time;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wire::op::MULTI;

fn texts(error: &Error) -> Vec<String> {
    assert_eq!(error.applied(), Applied::Unknown);
    assert!(!format!("{error} {error:?}").contains("secret"));
    error.items_in_doubt().iter().map(|it| String::from_utf8_lossy(&it.data).into()).collect()
}

/// Puts three items and takes the first. The delete of the second will meet `fault`.
fn prepare(network: &Proxy, fault: Fault) -> Queue {
    let queue = Queue::new(&network.client().expect("serves"), "/queue").expect("legal");
    let names = queue.put_many(["secret 1", "secret 2", "secret 3"]).expect("put");
    queue.take().expect("there");
    network.once(Trigger::new(Operation::Delete, &format!("/queue/{}", names[1])), fault);
    queue
}

fn error_of_consumer(queue: &Queue) -> Error {
    let (sender, errors) = channel();
    let report = move |error: &ConsumerError| {
        if let ConsumerError::Queue { source, .. } = error {
            let _ = sender.send(source.clone());
        }
    };
    let _consumer = queue.consumer(|_| -> Result<()> { Ok(()) }).on_error(report).start();
    errors.recv_timeout(patience()).expect("an error")
}

#[test]
fn each_way_to_take_gets_exactly_the_items_in_doubt() {
    let takes: [fn(&Queue) -> Error; 4] = [
        |it| it.take().expect_err("no reply"),
        |it| it.try_take().expect_err("no reply"),
        error_of_consumer,
        |it| it.take_many(5).expect_err("no reply"),
    ];
    for (take, count) in takes.into_iter().zip([1, 1, 1, 2]) {
        in_virtual_time(|sim| {
            let network = TestEnv::new(sim).zk.proxy().expect("a port");
            let error = take(&prepare(&network, Fault::LoseReply));
            assert_eq!(texts(&error), ["secret 2", "secret 3"][..count]);
        });
    }
}

#[test]
fn items_come_back_after_an_expiry_too() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let (zk, session) = env.doomed(&proxy);
        let queue = Queue::new(&zk, "/queue").expect("legal");
        queue.put("secret").expect("put");
        proxy.once(Way::ToClient, Pick::Op(MULTI), 1, Act::Hold);
        let taker = thread::spawn(move || queue.take());
        proxy.wait_caught(1);
        env.expire(&proxy, session);
        proxy.cut();
        proxy.heal();
        assert_eq!(texts(&taker.join().expect("no panic").expect_err("no reply")), ["secret"]);
    });
}

#[test]
fn lost_request_is_no_error() {
    in_virtual_time(|sim| {
        let network = TestEnv::new(sim).zk.proxy().expect("a port");
        assert_eq!(prepare(&network, Fault::LoseRequest).take().expect("taken").data, b"secret 2");
    });
}

#[test]
fn rest_of_a_packed_node_is_not_in_doubt() {
    in_virtual_time(|sim| {
        let network = TestEnv::new(sim).zk.proxy().expect("a port");
        let zk = network.client().expect("serves");
        let queue = Queue::new(&zk, "/queue").expect("legal").kind(QueueKind::CuratorPriority);
        // Curator's format: its version, each item with its length, and the end.
        let packed = b"\0\x01\0\x01\x01\0\0\0\x01a\x01\0\0\0\x01b\x02";
        zk.ensure_path("/queue").expect("created");
        let node = zk.create("/queue/queue-", &packed[..], CreateMode::PersistentSequential);
        network.once(Trigger::new(Operation::SetData, &node.expect("new")), Fault::LoseReply);
        assert_eq!(texts(&queue.take().expect_err("no reply")), ["a"]);
        assert_eq!(queue.take().expect("there").data, b"b");
    });
}
