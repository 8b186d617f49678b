//! The requests that the workers of a long locking queue send for each job.

use zookeeper_blocking::recipes::LockingQueue;
use zookeeper_sim::Sim;

use super::env::{HOUR, TestEnv};
use crate::in_virtual_time;
use crate::support::proxy::Proxy;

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
