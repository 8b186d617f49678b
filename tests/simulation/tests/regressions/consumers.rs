//! When a consumer retries an item, and what its handler writes.

use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::thread::sleep;
use std::time::Duration;

use zookeeper_blocking::Transaction;
use zookeeper_blocking::recipes::LockingQueue;
use zookeeper_blocking::recipes::queue::{ErrorMode, Item, QueueKind};
use zookeeper_blocking::testing::{Ensemble, Fault, Operation, Trigger};
use zookeeper_sim::{Sim, check};

const SECOND: Duration = Duration::from_secs(1);

fn queue(sim: Sim, kind: QueueKind) -> LockingQueue {
    let client = sim.ensemble(Ensemble::builder().keep_history(false)).client().unwrap();
    LockingQueue::with_lock_path(&client, "/jobs", "/holds", kind).unwrap()
}

#[test]
fn pool_retries_a_due_item_although_others_keep_failing() {
    check(2, |sim| {
        let queue = queue(sim, QueueKind::Priority);
        let attempts = Mutex::new(BTreeMap::new());
        let pool = queue.consumer_pool(16, move |item| {
            let number = item.data()[0];
            let attempt =
                *attempts.lock().unwrap().entry(number).and_modify(|it| *it += 1).or_insert(1);
            if number % 5 != 0 || attempt == 3 {
                return Ok(());
            }
            sleep(3 * SECOND);
            Err("timeout")
        });
        let _pool = pool.on_error(|_| {}).start().unwrap();
        for number in 0..120 {
            queue.put(vec![number]).unwrap();
            sleep(SECOND / 2);
        }
        assert!(queue.count().unwrap() <= 4, "{:?}", queue.count());
    });
}

#[test]
fn retries_slow_down_while_nothing_succeeds_and_resume_afterwards() {
    for (kind, threads, batch) in
        [(QueueKind::Priority, 1, 1), (QueueKind::Delay, 1, 1), (QueueKind::Simple, 4, 50)]
    {
        check(2, move |sim| {
            let queue = queue(sim, kind);
            queue.put_many((0..120).map(|number| vec![number])).unwrap();
            let (sender, attempts) = channel();
            // The handler fails as long as the receiver exists.
            let pool = queue.consumer_pool(threads, move |_| match sender.send(()) {
                Ok(()) => Err("the database is down"),
                Err(_) => Ok(()),
            });
            let _pool = pool.batch(batch).on_error(|_| {}).start().unwrap();
            sleep(180 * SECOND);
            assert!(attempts.try_iter().count() >= 120);
            sleep(120 * SECOND);
            let count = attempts.try_iter().count();
            assert!((3..=5 * threads).contains(&count), "{count} attempts in {kind:?}");
            drop(attempts);
            sleep(50 * SECOND);
            assert_eq!(queue.count().unwrap(), 0);
        });
    }
}

#[test]
fn brief_failures_keep_the_order_of_priorities() {
    check(4, |sim| {
        let queue = queue(sim, QueueKind::Priority);
        queue.put_many((0..3).map(|it| Item::new([it]).priority(it.into()))).unwrap();
        let (sender, done) = channel();
        let mut failures = 0..4;
        let consumer = queue.consumer(move |item| match failures.next() {
            Some(_) => Err("not yet"),
            None => sender.send(item.data()[0]).map_err(|_| "the test has ended"),
        });
        let _consumer = consumer.on_error(|_| {}).start().unwrap();
        assert_eq!([(); 3].map(|()| done.recv_timeout(5 * SECOND).unwrap()), [0, 1, 2]);
    });
}

#[test]
fn result_of_a_handler_is_put_once_whatever_is_lost() {
    check(12, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let proxy = zk.proxy().unwrap();
        let client = proxy.client().unwrap();
        let jobs = LockingQueue::new(&client, "/jobs").unwrap();
        let results =
            LockingQueue::with_lock_path(&client, "/results", "/held", QueueKind::Id).unwrap();
        jobs.put("job").unwrap();
        let fault = if sim.chance(0.5) { Fault::LoseReply } else { Fault::LoseRequest };
        let fault = proxy.once(Trigger::new(Operation::Create, "/results/*"), fault);
        let output = results.clone();
        let mut attempt = 0;
        let consumer = jobs.consumer(move |item| {
            attempt += 1;
            let put = output.put_op(Item::new([attempt]).id("a")).unwrap();
            item.add_to_consume(Transaction::new().op(put));
            match attempt {
                1 => Err(io::Error::other("too late")),
                2 => zk.expire(client.session_id()),
                _ => Ok(()),
            }
        });
        let _consumer = consumer.on_error(|_| {}).start().unwrap();
        sleep(30 * SECOND);
        assert!(fault.has_happened());
        assert_eq!((jobs.count().unwrap(), results.count().unwrap()), (0, 1));
        assert_eq!(results.get().unwrap().data(), [3]);
    });
}

#[test]
fn failed_handler_writes_nothing_although_its_item_is_deleted() {
    check(1, |sim| {
        let queue = queue(sim, QueueKind::Priority);
        assert!(queue.clone().max_items(5).put_op("job").is_err());
        let put = queue.put_op("result").unwrap();
        queue.put("job").unwrap();
        let consumer = queue.consumer(move |item| {
            item.add_to_consume(Transaction::new().op(put.clone()));
            Err("on purpose")
        });
        let _consumer = consumer.error_mode(ErrorMode::Delete).on_error(|_| {}).start().unwrap();
        sleep(SECOND);
        assert_eq!(queue.count().unwrap(), 0);
    });
}
