//! A guard is lost in an outage that its session survives.

use std::sync::Mutex;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::{
    DelayedLock, Election, Lock, LockingQueue, Modeled, MultiLock, Partitioner, ReadLock,
    Semaphore, WriteLock, value::Codec,
};
use zookeeper_blocking::{Client, Loss, Result, Version};

use super::env::{HOUR, LIMIT, TestEnv, assert_late, lock, ms, patience, promptly, wait_for};
use crate::in_virtual_time;
use crate::support::log_lines::log_to;
use crate::support::process::{alone, test_name};
use crate::support::proxy::{Proxy, Way};
use crate::support::wait::eventually;

/// Withholds the replies until the client counts its locks as lost. The server still gets the
/// client's requests, so the session survives.
fn survive_outage(proxy: &Proxy, client: &Client) {
    let session = client.session().expect("connected");
    proxy.hold(Way::ToClient);
    assert_eq!(session.wait_lost(HOUR), Some(Loss::Silence));
    proxy.heal();
    eventually("the client is back", patience(), || client.sync("/").is_ok());
    assert_eq!(client.session_id(), session.id());
}

#[test]
fn lost_guard_blocks_others_until_it_is_dropped_and_the_log_says_so() {
    // Each seed runs in a process of its own.
    static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let warnings = || {
        let lines = std::mem::take(&mut *LINES.lock().unwrap());
        let advice = |line: &String| Some(line.split_once("considered lost")?.1.to_owned());
        lines.iter().filter_map(advice).collect::<Vec<_>>()
    };
    let scenario = |sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        survive_outage(&proxy, &client);
        assert_eq!(warnings(), [""], "there is no guard yet");

        let guard = lock(&client).acquire().expect("free");
        survive_outage(&proxy, &client);
        let advice = "; if the session survives, a guard that the program keeps can block others";
        assert_eq!(warnings(), [advice]);
        assert!(!guard.is_held());
        let rival = wait_for(&env.lock());
        thread::sleep(patience());
        assert!(!rival.is_finished());

        drop(guard);
        let next = promptly("the hand-over", || rival.join().expect("no panic"));
        assert!(next.is_held());
    };
    // Other tests install another logger.
    let name = test_name!("lost_guard_blocks_others_until_it_is_dropped_and_the_log_says_so");
    alone(name, || {
        log_to(|line| LINES.lock().unwrap().push(line.to_owned()));
        in_virtual_time(scenario);
    });
}

/// Loses a guard, and replaces it as `guard = acquire()?` does.
#[track_caller]
fn replace<G>(lose: impl Fn(), acquire: impl Fn() -> Result<G>, is_held: impl Fn(&G) -> bool) {
    let mut guard = acquire().expect("free");
    lose();
    assert!(!is_held(&guard));
    guard = promptly("the next acquisition", &acquire).expect("the old guard is released");
    thread::sleep(LIMIT);
    assert!(is_held(&guard), "the drop of the old guard spares the new one");
}

#[test]
fn acquisition_releases_the_lost_guard_of_its_thread() {
    in_virtual_time(|sim| {
        sim.set_time_limit(HOUR);
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = &env.through(&proxy).connect().expect("serves");
        let lose = || survive_outage(&proxy, zk);
        let at = |path| Lock::new(zk, path).expect("legal");
        replace(lose, || at("/lock").acquire(), |it| it.is_held());
        replace(
            lose,
            || Ok(at("/try").try_acquire()?.expect("free")),
            |it| it.deadline().is_some(),
        );
        replace(lose, || WriteLock::new(zk, "/write")?.acquire(), |it| !it.should_stop());
        replace(lose, || DelayedLock::new(at("/delayed"), HOUR).acquire(), |it| it.is_held());
        replace(lose, || Election::new(zk, "/leader")?.campaign(), |it| it.is_held());
        replace(lose, || Semaphore::new(zk, "/one", 1)?.acquire(), |it| it.is_held());
        let both = MultiLock::new().lock(at("/a")).lock(at("/b"));
        replace(lose, || both.acquire(), |it| it.is_held());
        for (path, len) in [("/small", 1), ("/large", 100_000)] {
            let jobs = LockingQueue::new(zk, path).expect("legal");
            jobs.put(vec![0; len]).expect("put");
            replace(lose, || jobs.get(), |it| it.is_held());
        }
        let shards = Partitioner::new(zk, "/shards", "ann", 0..3).expect("legal");
        let member = shards.settle(Duration::ZERO).join().expect("joins");
        replace(lose, || member.acquire(), |it| it.is_held());

        let reader = ReadLock::new(zk, "/table").and_then(|it| it.acquire()).expect("free");
        lose();
        assert!(!reader.is_held());
        let _writer = WriteLock::new(zk, "/table").and_then(|it| it.acquire()).expect("released");
        assert!(reader.transaction().create("/late", "").commit().expect_err("gone").is_lost());
    });
}

#[test]
fn multi_lock_with_one_broken_lock_releases_the_others() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        let at = |path| Lock::new(&zk, path).expect("legal");
        let both = MultiLock::new().lock(at("/a")).lock(at("/lock"));
        let lose = || {
            zk.delete(&format!("/lock/{}", env.nodes()[0]), Version::Any).expect("there");
            thread::sleep(LIMIT);
        };
        replace(lose, || both.acquire(), |it| it.is_held());
    });
}

#[test]
fn acquisition_spares_a_guard_that_may_still_be_in_use() {
    let poll_elsewhere = |guard: &Hold| thread::scope(|it| _ = it.spawn(|| guard.is_held()));
    // Nobody knows of the loss, another thread does, or another thread has polled before.
    let polls: [fn(&Hold); 3] = [
        |_| {},
        poll_elsewhere,
        |guard| {
            thread::scope(|it| _ = it.spawn(|| guard.is_held()));
            assert!(!guard.is_held());
        },
    ];
    for poll in polls {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let proxy = env.proxy();
            let client = env.through(&proxy).connect().expect("serves");
            let guard = lock(&client).acquire().expect("free");
            survive_outage(&proxy, &client);
            poll(&guard);
            assert_late(lock(&client).acquire_timeout(LIMIT));
            drop(guard);
            assert!(lock(&client).acquire_timeout(LIMIT).is_ok());
        });
    }
}

#[test]
fn listener_of_a_latch_cannot_release_its_own_node() {
    in_virtual_time(|sim| {
        let election = Election::new(&TestEnv::new(sim).client(), "/leader").expect("legal");
        let (inner, (sender, results)) = (election.clone(), channel());
        let latch = election.latch(move |leadership| {
            let Some(leadership) = leadership else { return };
            leadership.step_down("the work has failed");
            let _ = sender.send(inner.campaign_timeout(LIMIT).map(drop));
        });
        assert_late(results.recv_timeout(HOUR).expect("it leads"));
        drop(latch);
    });
}

#[test]
fn loop_of_the_guide_recovers() {
    let page = include_str!("../../../../src/guide/tasks/lock.md");
    assert!(page.contains("`loop { let guard = lock.acquire_timeout(Duration::MAX)?; … }`"));
    assert!(page.contains("`while !guard.wait_stop(pause)`"));
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let lock = lock(&client);
        let (step, steps) = channel();
        let worker = thread::spawn(move || -> Result<()> {
            loop {
                let guard = lock.acquire_timeout(Duration::MAX)?;
                while !guard.wait_stop(ms(100)) {
                    if step.send(guard.fence()).is_err() {
                        return Ok(());
                    }
                }
            }
        });
        let mut fence = steps.recv_timeout(LIMIT).expect("it works");
        for _ in 0..3 {
            survive_outage(&proxy, &client);
            while steps.recv_timeout(LIMIT).expect("it works again") == fence {}
            let next = steps.recv_timeout(LIMIT).expect("it works on");
            assert!(next > fence);
            fence = next;
            assert_eq!(env.nodes().len(), 1);
        }
        drop(steps);
        worker.join().expect("no panic").expect("no failure");
    });
}

#[test]
fn transaction_of_a_lost_guard_succeeds_only_while_its_node_exists() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        let rival = wait_for(&env.lock());
        survive_outage(&proxy, &client);
        assert_eq!(guard.lost(), Some(Loss::Silence));
        guard.transaction().create("/written", "").commit().expect("the node exists");
        let value = Modeled::new(&client, "/value", Codec::text()).expect("legal");
        assert!(value.put_fenced(&1, &guard).expect_err("it checks the session too").is_lost());
        thread::sleep(patience());
        assert!(env.zk.node("/value").is_none() && !rival.is_finished());

        env.client().delete(guard.path(), Version::Any).expect("there");
        let _next = rival.join().expect("no panic");
        let late = guard.transaction().create("/late", "").commit().expect_err("replaced");
        assert!(late.is_lost() && env.zk.node("/late").is_none(), "{late:?}");
    });
}

#[test]
fn leader_that_has_stepped_down_writes_until_it_resigns() {
    in_virtual_time(|sim| {
        let client = TestEnv::new(sim).client();
        let leadership = Election::new(&client, "/e").expect("legal").campaign().expect("alone");
        leadership.step_down("the work has failed");
        assert_eq!(leadership.lost(), Some(Loss::WorkFailed));
        let value = Modeled::new(&client, "/value", Codec::text()).expect("legal");
        value.put_fenced(&1, &leadership).expect("the node exists");
        assert_eq!(value.get().expect("written").0, 1);
    });
}

#[test]
fn acquisition_that_finds_something_free_spares_the_lost_guard() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        let jobs = LockingQueue::new(&zk, "/jobs").expect("legal");
        jobs.put_many(["first", "second", "third"]).expect("put");
        let slots = Semaphore::new(&zk, "/slots", 3).expect("legal");
        let table = ReadLock::new(&zk, "/table").expect("legal");
        let item = jobs.get().expect("free");
        let lease = slots.acquire().expect("free");
        let reader = table.acquire().expect("free");
        survive_outage(&proxy, &zk);
        assert!(!item.is_held() && !lease.is_held() && !reader.is_held());

        let items = [jobs.try_get().expect("served").expect("free"), jobs.get().expect("free")];
        assert_eq!(items.each_ref().map(|it| it.data()), [&b"second"[..], b"third"]);
        let _leases = (slots.try_acquire().expect("served").expect("free"), slots.acquire());
        let _reader = table.acquire().expect("free");
        thread::sleep(LIMIT);
        assert!(env.zk.node(lease.path()).is_some() && env.zk.node(reader.path()).is_some());

        // Now nothing is free.
        assert_eq!(jobs.try_get().expect("served").expect("released").data(), b"first");
        assert!(slots.try_acquire().expect("served").is_some());
    });
}

/// The rival waits for the lost lease, and meanwhile holds the lock under which leases are taken.
#[test]
fn acquisition_behind_a_waiting_rival_releases_the_lost_lease() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let zk = env.through(&proxy).connect().expect("serves");
        let slots = |zk: &Client| Semaphore::new(zk, "/slots", 1).expect("legal");
        let lost = slots(&zk).acquire().expect("free");
        survive_outage(&proxy, &zk);
        assert!(!lost.is_held());
        let rival = slots(&env.client());
        let rival = thread::spawn(move || rival.acquire_timeout(HOUR).map(drop));
        thread::sleep(LIMIT);
        let _lease = slots(&zk).acquire_timeout(LIMIT).expect("its turn follows the rival's");
        rival.join().expect("no panic").expect("granted");
    });
}
