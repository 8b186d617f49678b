//! The program of `guide::tasks::shards`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::membership::{Partition, PartitionState::Acquired};
use zookeeper_blocking::recipes::{self, Partitioner, lock::Hold, value::Codec};
use zookeeper_blocking::testing::Ensemble;
use zookeeper_blocking::{Acl, CancellationToken, Client, Permissions, Result, Version};

use super::{LIMIT, only_writer_of, text_of};
use crate::in_virtual_time;
use crate::support::wait::eventually;

static LOGGED_LINES: AtomicUsize = AtomicUsize::new(0);

/// Counts the lines that the program logs.
macro_rules! eprintln {
    ($($words:tt)*) => {{
        let _line = format!($($words)*);
        LOGGED_LINES.fetch_add(1, Relaxed);
    }};
}

static HAS_TO_PANIC: AtomicBool = AtomicBool::new(false);

/// Stands in for the program's `Modeled`, so that a step can panic.
struct Modeled;

impl Modeled {
    #[allow(clippy::new_ret_no_self)]
    fn new(zk: &Client, path: &str, codec: Codec<String>) -> Result<recipes::Modeled<String>> {
        if HAS_TO_PANIC.swap(false, Relaxed) {
            // Unlike `panic!`, this does not fail the simulation.
            resume_unwind(Box::new("a bug"));
        }
        recipes::Modeled::new(zk, path, codec)
    }
}

include!("programs/shards.rs");

fn await_owners(servers: &Ensemble, owners: [&str; 4]) {
    let owner = |shard| text_of(servers, &format!("/app/results/{shard}"));
    eventually(&format!("{owners:?}"), LIMIT, || [0, 1, 2, 3].map(owner) == owners);
}

#[test]
fn bad_shard_is_tried_rarely_while_the_others_go_on_and_recovers() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let operator = only_writer_of(servers, "/app/results/2");
        let stop_ann = start(servers.client().expect("serves"), "ann").expect("started");
        let stop_bob = start(servers.client().expect("serves"), "bob").expect("started");
        await_owners(servers, ["ann", "bob", "", "bob"]);
        thread::sleep(Duration::from_secs(60));
        for shard in [0, 1, 3] {
            operator.set_data(&format!("/app/results/{shard}"), "", Version::Any).expect("open");
        }
        await_owners(servers, ["ann", "bob", "", "bob"]);
        let logged = LOGGED_LINES.load(Relaxed);
        assert!((2..=4).contains(&logged), "{logged} lines in a minute");

        // The backoff delays neither a stop nor the hand-over.
        let began = Instant::now();
        stop_ann().expect("stopped");
        await_owners(servers, ["bob", "bob", "", "bob"]);
        assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());

        operator.set_acl("/app/results/2", [Acl::world(Permissions::ALL)], 1).expect("its own");
        await_owners(servers, ["bob"; 4]);
        stop_bob().expect("stopped");
    });
}

/// Each reading of the clock takes virtual time. So the steps become rare if each shard's thread
/// checks all shards.
#[test]
fn each_of_many_shards_makes_its_steps_as_often_as_one_of_few() {
    // One seed, because that many threads take several seconds.
    zookeeper_sim::check(1, |sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let steps_of_each_shard = |count: u32| {
            let zk = servers.client().expect("serves");
            let stop = CancellationToken::new();
            let shards = Partitioner::new(
                &zk.with_cancellation(&stop),
                &format!("/{count}"),
                "ann",
                0..count,
            );
            let member = shards.and_then(|it| it.start()).expect("started");
            let share = member.acquire_timeout(LIMIT).expect("the only member");
            let result = |shard| servers.node(&format!("/app/results/{shard}"));
            let steps =
                || (0..count).filter_map(result).map(|it| it.stat.version as u32).sum::<u32>();
            thread::scope(|threads| {
                threads.spawn(|| work(&share, "ann"));
                thread::sleep(Duration::from_secs(1));
                let before = steps();
                thread::sleep(Duration::from_secs(1));
                stop.cancel();
                (steps() - before) / count
            })
        };
        let with_few = steps_of_each_shard(SHARDS);
        let with_many = steps_of_each_shard(256);
        assert!(2 * with_many > with_few, "{with_many} steps instead of {with_few}");
    });
}

#[test]
fn deleted_lock_of_one_shard_ends_the_work_on_the_whole_share() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let stop = start(servers.client().expect("serves"), "ann").expect("started");
        await_owners(servers, ["ann"; 4]);
        let operator = servers.client().expect("serves");
        let nodes = servers.children("/app/shards/locks/2").expect("locked");
        operator.delete(&format!("/app/shards/locks/2/{}", nodes[0]), Version::Any).expect("open");
        operator.set_data("/app/results/2", "", Version::Any).expect("open");
        // The member acquires the next share only after all threads of this one have ended.
        await_owners(servers, ["ann"; 4]);
        stop().expect("stopped");
    });
}

#[test]
fn refused_lock_of_a_shard_holds_up_only_one_member_until_the_repair() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let operator = only_writer_of(servers, "/app/shards/locks/2");
        let stop_ann = start(servers.client().expect("serves"), "ann").expect("started");
        let stop_bob = start(servers.client().expect("serves"), "bob").expect("started");
        thread::sleep(Duration::from_secs(20));
        await_owners(servers, ["", "bob", "", "bob"]);
        operator
            .set_acl("/app/shards/locks/2", [Acl::world(Permissions::ALL)], 1)
            .expect("its own");
        await_owners(servers, ["ann", "bob", "ann", "bob"]);
        stop_ann().and(stop_bob()).expect("stopped");
    });
}

#[test]
fn member_gets_its_shards_back_after_a_partition() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        let network = servers.proxy().expect("a port");
        let stop_ann = start(network.client().expect("serves"), "ann").expect("started");
        let stop_bob = start(servers.client().expect("serves"), "bob").expect("started");
        await_owners(servers, ["ann", "bob", "ann", "bob"]);
        network.partition();
        await_owners(servers, ["bob"; 4]);
        network.heal();
        await_owners(servers, ["ann", "bob", "ann", "bob"]);
        stop_ann().and(stop_bob()).expect("stopped");
    });
}

#[test]
fn member_can_be_stopped_while_it_waits_for_a_share() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        // Two members with one name get no shards.
        let members = [(); 2].map(|()| start(servers.client().expect("serves"), "ann"));
        thread::sleep(Duration::from_secs(5));
        for stop in members {
            stop.expect("started")().expect("stopped");
        }
    });
}

#[test]
fn shard_whose_step_panics_once_recovers() {
    in_virtual_time(|sim| {
        let servers = sim.ensemble(Ensemble::builder());
        HAS_TO_PANIC.store(true, Relaxed);
        let stop = start(servers.client().expect("serves"), "ann").expect("started");
        await_owners(servers, ["ann"; 4]);
        assert!(!HAS_TO_PANIC.load(Relaxed));
        stop().expect("stopped");
    });
}
