//! A job that crashes its process takes no other job to the dead letters.

use std::{process, thread};

use zookeeper_blocking::recipes::queue::HeldItem;

use super::env::{HOUR, items, ms};
use super::workers::{JobLog, Pool, queues, secs, supervise, with_jobs};
use crate::in_virtual_time;

#[track_caller]
fn assert_only_the_crashing_job_dies(process_count: usize, pool_count: usize, pool: Pool) {
    in_virtual_time(|sim| {
        let env = with_jobs(sim, &[("good", 2), ("crash", 1), ("good", 15)]);
        let zk = env.zk;
        supervise(sim, &env, process_count, move || {
            let handler = |item: &HeldItem| {
                if item.data() == b"crash" {
                    thread::sleep(secs(1));
                    process::exit(9);
                }
                thread::sleep(secs(3));
                Ok(())
            };
            let client = zk.client().expect("serves");
            let _pools = Vec::from_iter((0..pool_count).map(|_| pool.start(&client, handler)));
            thread::sleep(HOUR);
        });
        assert_eq!(items(&env, "/dead"), ["crash"]);
    });
}

#[test]
fn jobs_that_run_beside_a_crashing_job_survive() {
    assert_only_the_crashing_job_dies(1, 1, Pool::new(8, 2));
    assert_only_the_crashing_job_dies(1, 2, Pool::new(3, 3));
    assert_only_the_crashing_job_dies(3, 1, Pool::new(4, 2));
}

#[test]
fn jobs_in_the_batch_of_a_crashing_job_survive() {
    assert_only_the_crashing_job_dies(1, 1, Pool { batch: 10, ..Pool::new(1, 3) });
}

#[test]
fn only_last_deliveries_run_one_at_a_time_and_fresh_jobs_pass_them() {
    for (earlier, max_deliveries, finished) in [(2, 3, 1), (1, 3, 4), (0, 1, 4)] {
        in_virtual_time(|sim| {
            let env = with_jobs(sim, &[("old", 4), ("fresh", 10)]);
            let client = env.client();
            for _ in 0..earlier {
                for item in queues(&client)[0].get_many(4).expect("free") {
                    item.release().expect("held");
                }
            }
            let log = JobLog::default();
            let done = log.clone();
            let _pool = Pool::new(4, max_deliveries).start(&client, move |item| {
                thread::sleep(if item.data() == b"old" { secs(20) } else { ms(100) });
                done.record(item.data())
            });
            thread::sleep(secs(30));
            assert_eq!([log.count("old"), log.count("fresh")], [finished, 10]);
            thread::sleep(secs(60));
            assert_eq!(log.count("old"), 4);
        });
    }
}
