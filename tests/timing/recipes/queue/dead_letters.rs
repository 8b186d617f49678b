//! When a consumer moves an item to its dead-letter queue.

use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::queue::{Consumer, ConsumerError, ErrorMode};
use zookeeper_blocking::{Acl, Client, Version, op};

use super::env::{HOUR, PROMPTLY, TestEnv, await_children, items, ms, patience, promptly};
use super::workers::queues;
use crate::in_virtual_time;

/// Starts a consumer that fails for each item that begins with "bad". Returns the times of those
/// failures, and the reports of the dead letters.
fn failing(
    client: &Client,
    max_deliveries: u32,
) -> (Consumer, Receiver<Instant>, Receiver<String>) {
    let [jobs, dead] = queues(client);
    let (note_failure, failures) = channel();
    let (note_move, moves) = channel();
    let consumer = jobs.consumer(move |item| {
        if !item.data().starts_with(b"bad") {
            return Ok(());
        }
        note_failure.send(Instant::now()).expect("the test reads");
        Err("no")
    });
    let consumer = consumer.dead_letter_queue(&dead, max_deliveries).on_error(move |error| {
        if let ConsumerError::DeadLetter { .. } = error {
            note_move.send(error.to_string()).expect("the test reads");
        }
    });
    (consumer.start().expect("a thread"), failures, moves)
}

#[test]
fn failures_count_across_consumers_with_one_backoff_and_one_report() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let [jobs, _] = queues(&env.client());
        jobs.put_many(["bad", "good"]).expect("put");
        let consumers = [(); 3].map(|()| failing(&env.client(), 10));
        thread::sleep(3 * patience());
        assert_eq!(items(&env, "/dead"), ["bad"]);
        assert!(items(&env, "/jobs").is_empty());
        let mut times = Vec::from_iter(consumers.iter().flat_map(|it| it.1.try_iter()));
        times.sort();
        assert_eq!(times.len(), 10);
        for (earlier_failures, pair) in times.windows(2).enumerate() {
            let backoff = ms(100 << earlier_failures);
            assert!((backoff..backoff + 2 * PROMPTLY).contains(&(pair[1] - pair[0])), "{times:?}");
        }
        assert_eq!(consumers.iter().flat_map(|it| it.2.try_iter()).count(), 1);
    });
}

#[test]
fn item_whose_holders_have_died_moves_without_a_call_of_the_handler() {
    for (deaths, calls, cause) in [(2, 1, ": its handler failed: no"), (3, 0, ": its process died")]
    {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            queues(&env.client())[0].put("bad").expect("put");
            for _ in 0..deaths {
                let worker = env.client();
                let _held = queues(&worker)[0].get().expect("free");
                env.zk.expire(worker.session_id()).expect("the session lives");
            }
            let (_consumer, failures, moves) = failing(&env.client(), 3);
            let report = moves.recv_timeout(patience()).expect("moved");
            assert!(report.starts_with("/jobs/entries/") && report.contains(cause), "{report}");
            assert_eq!(failures.try_iter().count(), calls);
            assert_eq!(items(&env, "/dead"), ["bad"]);
        });
    }
}

#[test]
fn stops_alone_make_no_dead_letter_even_of_the_rest_of_a_batch() {
    for max_deliveries in [1, 2, 5] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let [jobs, dead] = queues(&env.client());
            jobs.put_many(["1", "2"]).expect("put");
            for _ in 0..12 {
                let (begin, begun) = channel();
                let consumer = jobs.consumer(move |item| {
                    begin.send(())?;
                    item.wait_stop(HOUR);
                    begin.send(())
                });
                let consumer = consumer.batch(2).dead_letter_queue(&dead, max_deliveries);
                let consumer = consumer.start().expect("a thread");
                begun.recv_timeout(patience()).expect("an item is left");
                consumer.close().expect("ended");
                await_children(&env, "/jobs/taken", 0);
            }
            assert_eq!(items(&env, "/jobs").len(), 2);
            assert!(items(&env, "/dead").is_empty());
        });
    }
}

#[test]
fn close_ends_the_backoff_of_a_failed_item() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        queues(&client)[0].put("bad").expect("put");
        let (consumer, failures, _moves) = failing(&client, 100);
        assert!(failures.iter().nth(11).is_some());
        promptly("the close", || consumer.close()).expect("ended");
        let item = queues(&client)[0].try_get().expect("serves").expect("released");
        // The stop may have caused the last failure, so it does not count.
        assert_eq!(item.delivery_count(), Some(12));
    });
}

#[test]
fn item_stays_and_others_go_on_while_the_dead_letter_queue_refuses() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        client.call(op::Create::new("/dead").acl([Acl::read_open()])).expect("created");
        queues(&client)[0].put_many(["bad", "good"]).expect("put");
        let (_consumer, failures, moves) = failing(&client, 2);
        thread::sleep(patience());
        assert_eq!(items(&env, "/jobs"), ["bad"]);
        assert_eq!(failures.try_iter().count(), 2);
        assert!(moves.try_recv().is_err());

        client.delete("/dead", Version::Any).expect("there");
        moves.recv_timeout(patience()).expect("moved");
        assert_eq!(items(&env, "/dead"), ["bad"]);
    });
}

#[test]
fn error_mode_delete_removes_a_failed_item_instead() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let [jobs, dead] = queues(&env.client());
        jobs.put("bad").expect("put");
        let consumer = jobs.consumer(|_| Err("no")).error_mode(ErrorMode::Delete);
        let _consumer = consumer.dead_letter_queue(&dead, 1).start().expect("a thread");
        await_children(&env, "/jobs/entries", 0);
        assert!(items(&env, "/dead").is_empty());
    });
}
