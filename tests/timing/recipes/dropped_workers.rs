//! The drop of a latch or a consumer waits for the program's closures, and for no server.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::{CloseMode, Latch};
use zookeeper_blocking::recipes::{Election, LockingQueue, Queue};
use zookeeper_blocking::{Client, Result};

use super::env::{HOUR, PROMPTLY, TestEnv, await_children, ms, promptly};
use crate::in_virtual_time;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

type Step = Box<dyn Fn() + Send + Sync>;
type Start = fn(&Client, Step) -> Result<Box<dyn Send>>;

/// Each recipe that runs the program's code. It runs `step` once, or once on each thread.
const RECIPES: [Start; 3] = [
    |zk, step| {
        Ok(Box::new(Election::new(zk, "/leader")?.latch(move |it| it.iter().for_each(|_| step()))?))
    },
    |zk, step| {
        let queue = Queue::new(zk, "/queue")?;
        queue.put("job")?;
        let handler = move |_: &_| -> Result<()> {
            step();
            Ok(())
        };
        Ok(Box::new(queue.consumer(handler).start()?))
    },
    |zk, step| {
        let queue = LockingQueue::new(zk, "/jobs")?;
        queue.put_many(["job"; 3])?;
        let handler = move |_: &_| -> Result<()> {
            step();
            Ok(())
        };
        Ok(Box::new(queue.consumer_pool(3, handler).start()?))
    },
];

#[test]
fn drop_returns_after_the_step_and_the_drop_of_the_closure() {
    for start in RECIPES {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let zk = env.client();
            let is_done = Arc::new(AtomicBool::new(false));
            let (flag, captured) = (is_done.clone(), zk.clone());
            let step = move || {
                sleep(ms(1_500));
                flag.store(captured.state().is_connected(), Ordering::SeqCst);
            };
            let worker = start(&zk, Box::new(step)).expect("starts");
            sleep(ms(500));
            drop(worker);
            assert!(is_done.load(Ordering::SeqCst) && Arc::strong_count(&is_done) == 1);
            drop(zk);
            assert_eq!(env.zk.sessions().len(), 0);
        });
    }
}

#[test]
fn drop_waits_one_close_timeout_for_a_long_step() {
    for start in RECIPES {
        in_virtual_time(|sim| {
            let zk = TestEnv::new(sim).client();
            let worker = start(&zk, Box::new(|| sleep(3 * CLOSE_TIMEOUT))).expect("starts");
            sleep(PROMPTLY);
            let since = Instant::now();
            drop(worker);
            assert!((CLOSE_TIMEOUT..CLOSE_TIMEOUT + ms(100)).contains(&since.elapsed()));
        });
    }
}

#[test]
fn drop_of_an_idle_recipe_waits_for_no_server() {
    for start in RECIPES {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let proxy = env.proxy();
            let zk = env.through(&proxy).connect().expect("serves");
            let worker = start(&zk, Box::new(|| {})).expect("starts");
            sleep(PROMPTLY);
            proxy.hold_both();
            promptly("the drop", || drop(worker));
        });
    }
}

#[test]
fn running_listener_keeps_the_leadership_after_the_drop_of_its_client() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let election = || Election::new(&env.client(), "/leader").expect("legal");
        let (sender, has_returned) = channel();
        let latch = election().latch(move |_| {
            sleep(3 * CLOSE_TIMEOUT);
            let _ = sender.send(());
        });
        await_children(&env, "/leader", 1);
        let next = election();
        let next =
            thread::spawn(move || next.campaign_timeout(HOUR).map(|_| has_returned.try_recv()));
        await_children(&env, "/leader", 2);
        let close = || latch.expect("starts").close_timeout(CloseMode::Silent, Duration::ZERO);
        promptly("the close", close).expect_err("the listener is running");
        assert_eq!(next.join().expect("no panic").expect("elected"), Ok(()));
    });
}

struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        self.0();
    }
}

/// Each way to end a latch, and whether it calls the listener.
const ENDS: [(fn(Latch), bool); 3] = [
    (drop, true),
    (|latch| latch.close(CloseMode::NotifyLeader).expect("resigns"), true),
    (|latch| latch.close(CloseMode::Silent).expect("resigns"), false),
];

#[test]
fn only_a_silent_close_leaves_the_flag_of_the_listener_set() {
    for (end, notifies) in ENDS {
        in_virtual_time(|sim| {
            let zk = TestEnv::new(sim).client();
            let leads = Arc::new(AtomicBool::new(false));
            let flag = leads.clone();
            let election = Election::new(&zk, "/leader").expect("legal");
            let latch = election.latch(move |it| flag.store(it.is_some(), Ordering::SeqCst));
            sleep(PROMPTLY);
            assert!(leads.load(Ordering::SeqCst));
            end(latch.expect("starts"));
            assert_eq!(leads.load(Ordering::SeqCst), !notifies);
        });
    }
}

#[test]
fn latch_resigns_after_the_drop_of_its_listener() {
    for (end, _) in ENDS {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let election = || Election::new(&env.client(), "/leader").expect("legal");
            let (sender, has_job_ended) = channel();
            let job = OnDrop(move || {
                sleep(ms(700));
                let _ = sender.send(());
            });
            let latch = election().latch(move |_| _ = &job).expect("starts");
            latch.wait_elected(HOUR).expect("alone");
            let next = election();
            let next = thread::spawn(move || {
                next.campaign_timeout(HOUR).map(|_| has_job_ended.try_recv())
            });
            await_children(&env, "/leader", 2);
            end(latch);
            assert_eq!(next.join().expect("no panic").expect("elected"), Ok(()));
        });
    }
}

#[test]
fn drop_of_a_latch_under_a_mutex_that_its_listener_needs_ends() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let mutex = Arc::new(Mutex::new(()));
        let shared = mutex.clone();
        let value = OnDrop(move || drop(shared.lock()));
        let election = Election::new(&env.client(), "/leader").expect("legal");
        let latch = election.latch(move |_| _ = &value).expect("starts");
        latch.wait_elected(HOUR).expect("alone");
        let locked = mutex.lock();
        let since = Instant::now();
        drop(latch);
        assert!((CLOSE_TIMEOUT..CLOSE_TIMEOUT + ms(100)).contains(&since.elapsed()));
        drop(locked);
        await_children(&env, "/leader", 0);
    });
}
