//! What happens to an item whose consumer stops while the handler runs.

use std::error::Error;
use std::sync::mpsc::channel;
use std::time::Duration;
use std::{panic, thread};

use zookeeper_blocking::recipes::queue::{ErrorMode, HeldItem};
use zookeeper_blocking::recipes::{
    Counter, Lease, Lock, LockingQueue, MultiLock, Partitioner, Semaphore,
};
use zookeeper_blocking::{CancellationToken, Client, Result, Transaction};

use super::env::{HOUR, TestEnv, children, items, ms, patience, promptly};
use crate::in_virtual_time;

/// What a handler can use. `zk` has the token.
#[derive(Clone)]
struct Service {
    token: CancellationToken,
    zk: Client,
    jobs: LockingQueue,
}

#[derive(Clone, Copy)]
enum Stop {
    Close,
    Token,
}

type Handler = fn(&HeldItem, &Service) -> Result<(), Box<dyn Error + Send + Sync>>;

/// Stops a consumer during the first of the items "1" and "2". Checks which items are `left`, and
/// how many errors were reported.
#[track_caller]
fn check(stop: Stop, left: &[&str], error_count: usize, handler: Handler) {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let _busy = Lock::new(&env.client(), "/busy").unwrap().acquire().expect("free");
        let token = CancellationToken::new();
        let zk = env.client().with_cancellation(&token);
        let jobs = LockingQueue::new(&zk, "/jobs").expect("legal");
        jobs.put_many(["1", "2"]).expect("put");
        let service = Service { token: token.clone(), zk, jobs: jobs.clone() };
        let (report, reports) = channel();
        let consumer = jobs.consumer(move |item| handler(item, &service));
        let consumer = consumer.error_mode(ErrorMode::Delete);
        let consumer = consumer.on_error(move |_| report.send(()).unwrap()).start().unwrap();
        thread::sleep(ms(5_000));
        if let Stop::Token = stop {
            token.cancel();
            thread::sleep(patience());
            assert!(!consumer.is_running());
        }
        consumer.close().expect("the handler ends");
        assert_eq!(items(&env, "/jobs"), left);
        assert_eq!(reports.try_iter().count(), error_count);
        assert!(children(&env, "/jobs/taken").is_empty());
        assert!(env.zk.node("/done").is_none());
    });
}

#[test]
fn item_keeps_its_place_whatever_a_stopped_handler_returns() {
    for stop in [Stop::Close, Stop::Token] {
        check(stop, &["1", "2"], 0, |item, _| {
            item.wait_stop(HOUR);
            Ok(())
        });
        check(stop, &["1", "2"], 0, |item, _| {
            while !item.should_stop() {
                thread::sleep(ms(500));
            }
            Err("interrupted".into())
        });
        check(stop, &["1", "2"], 1, |item, _| {
            item.wait_stop(HOUR);
            panic::resume_unwind(Box::new(()))
        });
    }
}

#[test]
fn handler_is_also_told_by_the_token_a_guard_a_call_or_its_own_threads() {
    check(Stop::Token, &["1", "2"], 0, |_, service| {
        service.token.wait_cancelled(HOUR);
        Ok(())
    });
    check(Stop::Token, &["1", "2"], 0, |_, service| {
        Lock::new(&service.zk, "/free")?.acquire()?.wait_stop(HOUR);
        Ok(())
    });
    check(Stop::Token, &["1", "2"], 0, |_, service| {
        Ok(Lock::new(&service.zk, "/busy")?.acquire()?.release()?)
    });
    check(Stop::Close, &["1", "2"], 0, |item, _| {
        thread::scope(|scope| scope.spawn(|| item.wait_stop(HOUR)).join().unwrap());
        Ok(())
    });
}

#[test]
fn handler_is_told_by_a_guard_of_several_locks() {
    check(Stop::Token, &["1", "2"], 0, |_, service| {
        MultiLock::new().lock(Lock::new(&service.zk, "/free")?).acquire()?.wait_stop(HOUR);
        Ok(())
    });
    check(Stop::Token, &["1", "2"], 0, |_, service| {
        let shards = Partitioner::new(&service.zk, "/shards", "a", 0..2)?.settle(Duration::ZERO);
        shards.join()?.acquire()?.wait_stop(HOUR);
        Ok(())
    });
    // In a deployment, the members change too.
    check(Stop::Token, &["1", "2"], 0, |_, service| {
        let join = |name| {
            Partitioner::new(&service.zk, "/shards", name, 0..2)?.settle(Duration::ZERO).join()
        };
        let member = join("a")?;
        let share = member.acquire()?;
        let _other = join("b")?;
        thread::sleep(ms(10_000));
        assert!(share.should_stop());
        Ok(())
    });
}

#[test]
fn handler_that_is_not_told_finishes_its_item() {
    check(Stop::Token, &["2", "next"], 0, |_, service| {
        // Another thread's view of the token says nothing about this handler.
        let token = service.token.clone();
        thread::spawn(move || token.wait_cancelled(HOUR));
        thread::sleep(ms(10_000));
        Ok(service.jobs.put("next").map(drop)?)
    });
    check(Stop::Token, &["2"], 1, |_, _| {
        thread::sleep(ms(10_000));
        Err("bad".into())
    });
}

#[test]
fn token_that_does_not_stop_the_queue_interrupts_no_item() {
    check(Stop::Close, &[], 0, |_, _| {
        let own = CancellationToken::new();
        own.cancel();
        assert!(own.is_cancelled());
        Ok(())
    });
}

#[test]
fn only_add_to_consume_after_the_stop_consumes_the_item() {
    check(Stop::Token, &["2", "rest"], 0, |item, service| {
        item.wait_stop(HOUR);
        item.add_to_consume(Transaction::new().op(service.jobs.put_op("rest")?));
        Ok(())
    });
    check(Stop::Token, &["1", "2"], 0, |item, service| {
        item.add_to_consume(Transaction::new().create("/done", ""));
        item.wait_stop(HOUR);
        Ok(item.add_to_counter(&Counter::<i64>::new(&service.zk, "/done")?, 1)?)
    });
}

#[test]
fn item_stays_if_its_handler_breaks_off_at_a_silence_that_the_session_survives() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let zk = Client::builder(&network.connect_string()).session_timeout(HOUR);
        let zk = zk.connect().expect("serves");
        let session = zk.session_id();
        let jobs = LockingQueue::new(&zk, "/jobs").expect("legal");
        jobs.put("1").expect("put");
        let (report, reports) = channel();
        let consumer = jobs.consumer(move |item| {
            report.send(item.delivery_count())?;
            if item.delivery_count() == Some(1) {
                item.wait_lost(2 * HOUR);
                report.send(None)?;
                thread::sleep(HOUR / 5);
            }
            Ok::<_, Box<dyn Error + Send + Sync>>(())
        });
        let consumer = consumer.start().expect("a thread");
        assert_eq!(reports.recv(), Ok(Some(1)));
        network.partition();
        assert_eq!(reports.recv(), Ok(None));
        network.heal();
        network.cut();
        assert_eq!(reports.recv_timeout(HOUR), Ok(Some(2)));
        assert_eq!(zk.session_id(), session);
        promptly("the close", || consumer.close()).expect("ended");
    });
}

/// Runs a job of 30 s. After 2 s the server is down for 17 s, which the session survives but its
/// guards do not. `work` returns whether it has finished the job, and that must happen exactly once.
#[track_caller]
fn assert_finished_once_in_an_outage(work: fn(&Client, &HeldItem) -> Result<bool>) {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        let jobs = LockingQueue::new(&zk, "/jobs").expect("legal");
        jobs.put("1").expect("put");
        let (report, reports) = channel();
        let handler = move |item: &HeldItem| work(&zk, item).map(|it| report.send(it).unwrap());
        let _consumer = jobs.consumer(handler).start().expect("a thread");
        thread::sleep(ms(2_000));
        env.zk.members()[0].stop().expect("runs");
        thread::sleep(ms(17_000));
        env.zk.members()[0].restart().expect("stopped");
        thread::sleep(2 * patience());
        assert_eq!(reports.try_iter().filter(|is_finished| *is_finished).count(), 1);
        assert!(items(&env, "/jobs").is_empty());
    });
}

const JOB_TIME: Duration = ms(30_000);

#[test]
fn job_runs_again_if_its_handler_stops_because_a_guard_or_the_session_is_lost() {
    assert_finished_once_in_an_outage(|zk, _| {
        Ok(!Lock::new(zk, "/lock")?.acquire()?.wait_stop(JOB_TIME))
    });
    assert_finished_once_in_an_outage(|zk, _| {
        Ok(Semaphore::new(zk, "/slots", 2)?.acquire()?.wait_lost(JOB_TIME).is_none())
    });
    assert_finished_once_in_an_outage(|zk, _| {
        Ok(!MultiLock::new().lock(Lock::new(zk, "/lock")?).acquire()?.wait_stop(JOB_TIME))
    });
    assert_finished_once_in_an_outage(|zk, _| {
        let member = Partitioner::new(zk, "/shards", "a", 0..2)?.settle(Duration::ZERO).join()?;
        Ok(!member.acquire()?.wait_stop(JOB_TIME))
    });
    assert_finished_once_in_an_outage(|zk, _| Ok(zk.session()?.wait_lost(JOB_TIME).is_none()));
    assert_finished_once_in_an_outage(|zk, _| {
        let session = zk.session()?;
        Ok((0..30).all(|_| {
            thread::sleep(JOB_TIME / 30);
            session.is_sure()
        }))
    });
    assert_finished_once_in_an_outage(|zk, item| {
        // The first lease runs out near the end of the outage.
        let time = if item.delivery_count() == Some(1) { ms(17_500) } else { HOUR };
        let held =
            Lease::new(zk, "/lease", time)?.identifier("worker").try_acquire()?.expect("free");
        Ok((0..30).all(|_| {
            thread::sleep(JOB_TIME / 30);
            held.is_held()
        }))
    });
}

#[test]
fn job_runs_once_if_its_handler_never_asks_its_guard_or_finishes_anyway() {
    assert_finished_once_in_an_outage(|zk, _| {
        let guard = Lock::new(zk, "/lock")?.acquire()?;
        thread::sleep(JOB_TIME);
        let _ = guard.release();
        Lock::new(zk, "/lock")?.acquire()?.release()?;
        Ok(true)
    });
    assert_finished_once_in_an_outage(|zk, item| {
        let guard = Lock::new(zk, "/lock")?.acquire()?;
        thread::sleep(JOB_TIME);
        assert!(!guard.is_held());
        item.add_to_consume(Transaction::new());
        Ok(true)
    });
}
