//! `HeldItem::defer`: a job waits without a thread, and without using up its deliveries.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::Counter;
use zookeeper_blocking::recipes::queue::Item;
use zookeeper_blocking::{CancellationToken, Version};
use zookeeper_sim::Sim;

use super::env::{HOUR, await_children, children, items, ms, patience, promptly};
use super::workers::{HandlerResult, JobLog, Pool, defer, queues, secs, with_jobs};
use crate::in_virtual_time;
use crate::support::wait::{eventually, within};

#[test]
fn idle_thread_gets_the_same_hold_again_and_earlier_additions_are_dropped() {
    for threads in [1, 3] {
        in_virtual_time(|sim| {
            let env = with_jobs(sim, &[("job", 1)]);
            let client = env.client();
            let counter = Counter::<i64>::new(&client, "/done").expect("legal");
            let done = counter.clone();
            let calls = Arc::new(Mutex::new(Vec::new()));
            let log = calls.clone();
            let _pool = Pool::new(threads, 1).start(&client, move |item| {
                item.add_to_counter(&done, 1)?;
                let mut calls = log.lock().unwrap();
                calls.push((item.fence(), item.delivery_count(), Instant::now()));
                if calls.len() <= 3 { defer(item, secs(5)) } else { Ok(()) }
            });
            thread::sleep(patience());
            let calls = calls.lock().unwrap().clone();
            assert_eq!(calls.len(), 4);
            for [earlier, later] in calls.array_windows() {
                assert_eq!((later.0, later.1), (earlier.0, Some(1)));
                assert!((secs(5)..secs(5) + ms(200)).contains(&(later.2 - earlier.2)));
            }
            assert_eq!(counter.get().expect("read"), 1);
        });
    }
}

/// The jobs of a busy tenant come first, and are deferred until the other tenant's jobs are done.
fn assert_other_tenant_goes_on(sim: Sim, backlog: usize, pool: Pool, delay: Duration) {
    let env = with_jobs(sim, &[("busy", backlog), ("other", 30)]);
    let client = env.client();
    let log = JobLog::default();
    let done = log.clone();
    let _pool = pool.start(&client, move |item| {
        thread::sleep(ms(if item.data() == b"busy" { 10 } else { 300 }));
        if item.data() == b"busy" && done.count("other") < 30 {
            return defer(item, delay);
        }
        done.record(item.data())
    });
    eventually("all jobs are done", HOUR, || log.jobs().len() == backlog + 30);
    assert!(items(&env, "/dead").is_empty());
}

#[test]
fn deferred_jobs_do_not_starve_the_others() {
    for (threads, batch) in [(1, 1), (1, 5), (4, 1)] {
        for delay in [Duration::ZERO, secs(1)] {
            let pool = Pool { threads, batch, max_deliveries: 1 };
            in_virtual_time(|sim| assert_other_tenant_goes_on(sim, 20, pool, delay));
        }
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn backlog_of_a_thousand_deferred_jobs_does_not_starve_the_others() {
    let pool = Pool { batch: 10, ..Pool::new(8, 1) };
    for delay in [secs(1), secs(600)] {
        in_virtual_time(|sim| assert_other_tenant_goes_on(sim, 1_050, pool, delay));
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn consumer_takes_no_further_job_while_two_thousand_wait() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("job", 2_300)]);
        let client = env.client();
        let log = JobLog::default();
        let seen = log.clone();
        let pool = Pool { batch: 100, ..Pool::new(1, 1) }.start(&client, move |item| {
            seen.record(item.data())?;
            defer(item, secs(300))
        });
        thread::sleep(secs(200));
        assert_eq!(children(&env, "/jobs/taken").len(), 2_000);
        eventually("the jobs come again", secs(300), || log.count("job") > 2_000);
        promptly("the close", || pool.close()).expect("ended");
    });
}

#[test]
fn due_job_returns_to_the_queue_if_no_thread_is_free() {
    for has_dead_letters in [false, true] {
        in_virtual_time(|sim| {
            let env = with_jobs(sim, &[("deferred", 1), ("long", 1)]);
            let [jobs, dead] = queues(&env.client());
            let (begin, begun) = channel();
            let mut consumer = jobs.consumer(move |item| -> HandlerResult {
                begin.send(Instant::now())?;
                if item.data() == b"deferred" {
                    return defer(item, secs(10));
                }
                item.wait_stop(HOUR);
                Ok(())
            });
            if has_dead_letters {
                consumer = consumer.dead_letter_queue(&dead, 1);
            }
            let _consumer = consumer.start().expect("a thread");
            let deferred_at = begun.recv_timeout(patience()).expect("the first job");
            begun.recv_timeout(patience()).expect("the second job");
            let item = queues(&env.client())[0].get().expect("returned");
            assert!((secs(10)..secs(11)).contains(&deferred_at.elapsed()));
            assert_eq!((item.data(), item.delivery_count()), (&b"deferred"[..], Some(1)));
        });
    }
}

#[derive(Clone, Copy, Debug)]
enum End {
    Close,
    Cancel,
    Expiry,
    Outage,
}

#[test]
fn deferred_jobs_return_when_the_consumer_stops_or_loses_its_holds() {
    let long = [End::Close, End::Cancel, End::Expiry, End::Outage].map(|it| (it, Duration::MAX, 1));
    // An expiry counts only for a job that would have stayed with its consumer.
    for (end, delay, count) in long.into_iter().chain([(End::Expiry, secs(20), 2)]) {
        in_virtual_time(|sim| {
            let env = with_jobs(sim, &[("job", 5), ("long", 1)]);
            let stop = CancellationToken::new();
            let client = env.client().with_cancellation(&stop);
            // The only thread stays busy, and never asks whether it should stop.
            let pool = Pool::new(1, 2).start(&client, move |item| {
                if item.data() == b"long" {
                    thread::sleep(HOUR);
                }
                defer(item, delay)
            });
            await_children(&env, "/jobs/taken", 6);
            match end {
                End::Close => _ = pool.close_timeout(ms(1)),
                End::Cancel => stop.cancel(),
                End::Expiry => env.zk.expire(client.session_id()).expect("the session lives"),
                End::Outage => {
                    env.zk.members()[0].stop().expect("runs");
                    thread::sleep(secs(17));
                    env.zk.members()[0].restart().expect("stopped");
                }
            }
            let is_returned = || (children(&env, "/jobs/taken").len() <= 1).then_some(());
            within(&format!("the jobs return after {end:?}"), secs(5), is_returned);
            let item = queues(&env.client())[0].get().expect("returned");
            assert_eq!(item.delivery_count(), Some(count), "{end:?}");
        });
    }
}

#[test]
fn error_overrides_a_deferral() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("job", 1)]);
        let client = env.client();
        let _pool = Pool::new(1, 2).start(&client, |item| {
            item.defer(HOUR);
            Err("bad".into())
        });
        eventually("the dead letter", patience(), || items(&env, "/dead") == ["job"]);
    });
}

#[test]
fn handler_that_defers_during_an_outage_of_its_database_makes_no_dead_letter() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("job", 30)]);
        let client = env.client();
        let is_down = Arc::new(AtomicBool::new(true));
        let database_is_down = is_down.clone();
        let _pool = Pool::new(4, 1).start(&client, move |item| {
            if database_is_down.load(Ordering::SeqCst) { defer(item, secs(10)) } else { Ok(()) }
        });
        thread::sleep(secs(300));
        is_down.store(false, Ordering::SeqCst);
        await_children(&env, "/jobs/entries", 0);
        assert!(items(&env, "/dead").is_empty());
    });
}

#[test]
fn deferred_job_that_was_purged_does_not_run_again() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("purged", 3), ("kept", 1)]);
        let client = env.client();
        let end = Instant::now() + secs(5);
        let log = JobLog::default();
        let done = log.clone();
        let _pool = Pool::new(4, 5).start(&client, move |item| {
            if Instant::now() < end { defer(item, secs(10)) } else { done.record(item.data()) }
        });
        eventually("the deferrals", secs(5), || client.stats().jobs.parked == 4);
        for name in &children(&env, "/jobs/entries")[..3] {
            client.delete(&format!("/jobs/entries/{name}"), Version::Any).expect("there");
        }
        await_children(&env, "/jobs/taken", 0);
        assert_eq!(log.jobs(), ["kept"]);
    });
}

#[test]
fn urgent_job_keeps_its_priority_while_slow_jobs_are_deferred_too() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("slow", 60)]);
        let client = env.client();
        let log = JobLog::default();
        let seen = log.clone();
        let _pool = Pool::new(1, 5).start(&client, move |item| {
            seen.record(item.data())?;
            if item.data() == b"slow" {
                thread::sleep(secs(1));
            }
            defer(item, ms(1_500))
        });
        thread::sleep(secs(5));
        queues(&client)[0].put(Item::new("urgent").priority(0)).expect("put");
        eventually("three calls", secs(15), || log.count("urgent") == 3);
    });
}

#[test]
fn urgent_jobs_that_are_deferred_slowly_do_not_starve_the_others() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("other", 10)]);
        let client = env.client();
        queues(&client)[0].put_many(vec![Item::new("urgent").priority(0); 10]).expect("put");
        let log = JobLog::default();
        let seen = log.clone();
        let _pool = Pool::new(1, 5).start(&client, move |item| {
            seen.record(item.data())?;
            thread::sleep(secs(1));
            defer(item, if item.data() == b"urgent" { ms(1_500) } else { HOUR })
        });
        eventually("a call for each other job", secs(90), || log.count("other") == 10);
    });
}

#[test]
fn hold_that_no_handler_has_seen_is_no_delivery_even_without_dead_letters() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("job", 6)]);
        let [jobs, _] = queues(&env.client());
        let (begin, begun) = channel();
        let consumer = jobs.consumer(move |item| {
            begin.send(())?;
            item.wait_stop(HOUR);
            HandlerResult::Ok(())
        });
        let consumer = consumer.batch(6).start().expect("a thread");
        begun.recv_timeout(patience()).expect("the first job");
        consumer.close().expect("ended");
        await_children(&env, "/jobs/taken", 0);
        let held = jobs.get_many(6).expect("returned");
        assert_eq!(
            Vec::from_iter(held.iter().map(|it| it.delivery_count())),
            [2, 1, 1, 1, 1, 1].map(Some)
        );
    });
}

#[test]
fn jobs_that_are_only_deferred_stay_on_their_first_delivery_without_dead_letters() {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("job", 60)]);
        let log = JobLog::default();
        let seen = log.clone();
        let pool = queues(&env.client())[0].consumer_pool(4, move |item| {
            seen.record(format!("{:?}", item.delivery_count()).as_bytes())?;
            thread::sleep(ms(2));
            if seen.jobs().len() <= 180 { defer(item, ms(100)) } else { Ok(()) }
        });
        let _pool = pool.start().expect("threads");
        eventually("an empty queue", HOUR, || children(&env, "/jobs/entries").is_empty());
        assert_eq!(log.count("Some(1)"), 240);
    });
}
