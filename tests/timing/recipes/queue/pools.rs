//! The requests that the workers of a long locking queue send for each job.

use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{Counter, LockingQueue};
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv};
use super::waiter::Waiter;
use super::workers::{queues, secs, with_jobs};
use crate::in_virtual_time;
use crate::support::proxy::{Proxy, Way};

/// Returns the handles of `count` sessions behind a proxy, for a queue whose items are numbered.
fn workers(sim: Sim, count: usize) -> (Proxy, Vec<LockingQueue>) {
    let env = TestEnv::new(sim);
    let producer = LockingQueue::new(&env.client(), "/jobs").expect("legal");
    producer.put_many((0..400).map(|number| number.to_string())).expect("put");
    let proxy = env.proxy();
    let connect = |_| env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
    let open = |client| LockingQueue::new(&client, "/jobs").expect("legal");
    let workers = (0..count).map(connect).map(open).collect();
    (proxy, workers)
}

/// Lets the workers take jobs in turn, and returns the requests for each job. Each worker holds its
/// job until its next turn, as in a pool whose jobs take equally long.
fn requests_per_job(sim: Sim, count: usize) -> usize {
    let (proxy, workers) = workers(sim, count);
    let mut held = Vec::from_iter(workers.iter().map(|it| Some(it.get().expect("there"))));
    // The first rounds measure the replies, and show each worker how many rivals it has.
    for round in 1..=3 {
        proxy.reset_counts();
        for (index, worker) in workers.iter().enumerate() {
            held[index].take().expect("a job").consume().expect("held");
            let item = held[index].insert(worker.get().expect("there"));
            assert_eq!(item.data(), (round * count + index).to_string().as_bytes());
        }
    }
    let sent = proxy.counts().to_server;
    (sent.frames - sent.pings) / count
}

#[test]
fn lone_worker_reads_its_item_and_both_parents_in_one_request() {
    in_virtual_time(|sim| {
        // The other requests are the `sync`, the hold and the `consume`. The list of the holds may
        // leave before the other reads are submitted.
        let requests = requests_per_job(sim, 1);
        assert!(requests <= 5, "{requests}");
    });
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn worker_sends_no_request_for_each_job_of_its_rivals() {
    in_virtual_time(|sim| {
        let requests = requests_per_job(sim, 60);
        assert!(requests <= 30, "{requests}");
    });
}

#[test]
fn released_items_are_served_first_although_they_were_only_checked() {
    in_virtual_time(|sim| {
        let (_proxy, workers) = workers(sim, 2);
        let held = workers[0].get_many(10).expect("there");
        workers[1].get().expect("there").consume().expect("held");
        for (number, item) in held.into_iter().enumerate() {
            if number == 4 { item.release() } else { item.consume() }.expect("held");
        }
        assert_eq!(workers[1].get().expect("there").data(), b"4");
    });
}

#[test]
fn consumes_that_wait_for_one_counter_do_not_poll() {
    const THREADS: usize = 12;
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("job", THREADS)]);
        let proxy = env.proxy();
        let client = env.through(&proxy).session_timeout(HOUR).connect().expect("serves");
        let client = client.with_timeout(HOUR);
        let counter = Counter::<i64>::new(&client, "/count").expect("legal");
        counter.set(0).expect("set");
        let items = queues(&client)[0].get_many(THREADS).expect("free");
        // All consumes conflict at first, and then take 4 s each, one after the other.
        proxy.delay(Way::ToClient, secs(2));
        let start = Instant::now() + secs(20);
        let consumes = Vec::from_iter(items.into_iter().map(|item| {
            item.add_to_counter(&counter, 1).expect("legal");
            Waiter::start(move || {
                thread::sleep(start - Instant::now());
                item.consume().expect("held");
                thread::sleep(HOUR);
            })
        }));
        thread::sleep(start + secs(6) - Instant::now());
        let sleeps = || consumes.iter().map(Waiter::sleeps).collect::<Vec<_>>();
        let before = sleeps();
        thread::sleep(secs(10));
        // Only the next in line checks every 50 ms whether the first has stalled.
        let polling =
            sleeps().into_iter().zip(before).filter(|(after, before)| after - before > 40);
        assert!(polling.count() <= 4);
        thread::sleep(secs(60));
        assert_eq!(counter.get().expect("read"), THREADS as i64);
    });
}

/// Returns how often a pool lists the holds for 600 short jobs that add to one counter.
fn listings_of_a_counting_pool(sim: Sim, threads: usize) -> u64 {
    let env = with_jobs(sim, &[("job", 600)]);
    let client = env.client();
    let counter = Counter::<i64>::new(&client, "/done").expect("legal");
    let pool =
        queues(&client)[0].consumer_pool(threads, move |item| item.add_to_counter(&counter, 1));
    let _pool = pool.start().expect("threads");
    let done = Counter::<i64>::new(&env.client(), "/done").expect("legal");
    sim.eventually("all jobs are counted", HOUR, || done.get().expect("read") == 600);
    // Each search begins with a `sync`.
    client.stats().operations["sync"].ok
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn large_pool_fetches_for_many_threads_at_once_while_its_consumes_queue_up() {
    in_virtual_time(|sim| {
        let listings = listings_of_a_counting_pool(sim, 200);
        assert!(listings <= 40, "{listings}");
    });
}
