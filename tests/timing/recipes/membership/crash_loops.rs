//! What a process that keeps crashing costs a fleet, where no recipe can prevent that. The recipes'
//! pages and `guide::failure` state these figures.

use std::sync::{Arc, Mutex};
use std::thread::{self, park, sleep};
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::CloseMode;
use zookeeper_blocking::recipes::membership::PartitionState;
use zookeeper_blocking::recipes::{Election, Partitioner};
use zookeeper_blocking::{Client, Monitor, RecipeChange, RecipeEvent};
use zookeeper_sim::{Process, Sim};

use super::env::{HOUR, TestEnv, ms};
use crate::in_virtual_time;
use crate::shards_ledger::Ledger;

const SECOND: Duration = Duration::from_secs(1);

/// The number of guards that a client holds, by the events behind `zookeeper_recipe_changes_total`.
#[derive(Default)]
struct HeldCount(Mutex<usize>);

impl Monitor for HeldCount {
    fn recipe(&self, event: &RecipeEvent<'_>) {
        match event.change {
            RecipeChange::Acquired => *self.0.lock().unwrap() += 1,
            RecipeChange::Released | RecipeChange::Lost(_) => *self.0.lock().unwrap() -= 1,
            _ => {}
        }
    }
}

/// A process, and the count of its latest start.
struct Member {
    process: Process,
    held: Arc<Mutex<Arc<HeldCount>>>,
}

impl Member {
    /// `join` gets the member's name, in which `#` stands for the number of the start.
    fn start<T: 'static>(
        sim: Sim,
        env: &TestEnv,
        name: &str,
        join: fn(&Client, &str) -> T,
    ) -> Self {
        let held = Arc::<Mutex<Arc<HeldCount>>>::default();
        let (latest, servers) = (held.clone(), env.zk);
        let process = sim.process(name, move || {
            let count = Arc::<HeldCount>::default();
            *latest.lock().unwrap() = count.clone();
            let zk = Client::builder(&servers.connect_string()).monitor(count).connect();
            let zk = zk.expect("serves");
            let own = sim.current_process().expect("a process");
            let _handle = join(&zk, &own.to_string().replace('#', &own.starts().to_string()));
            loop {
                park();
            }
        });
        Self { process, held }
    }

    fn held(&self) -> usize {
        *self.held.lock().unwrap().0.lock().unwrap()
    }

    /// Restarts the process `count` times, `period` apart. Calls `sample` ten times a second.
    fn crash<T>(&self, count: usize, period: Duration, sample: impl Fn() -> T) -> Vec<T> {
        let mut samples = Vec::new();
        for _ in 0..count {
            self.process.restart();
            for _ in 0..period.as_millis() / 100 {
                sleep(ms(100));
                samples.push(sample());
            }
        }
        samples
    }
}

/// Starts Ann, Bob and the `sick` member, and returns when they are at work.
fn start_fleet<T: 'static>(
    sim: Sim,
    env: &TestEnv,
    sick: &str,
    join: fn(&Client, &str) -> T,
) -> [Member; 3] {
    let fleet = ["ann", "bob", sick].map(|name| Member::start(sim, env, name, join));
    sleep(5 * SECOND);
    fleet
}

fn total_held(fleet: &[Member]) -> usize {
    fleet.iter().map(Member::held).sum()
}

fn mean(samples: &[usize]) -> f64 {
    samples.iter().sum::<usize>() as f64 / samples.len() as f64
}

#[test]
fn shards_pause_a_share_for_about_20_s_at_each_crash_of_a_slow_loop() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let fleet = start_fleet(sim, &env, "eve", |zk, name| Ledger::default().join(zk, name, 16));
        for _ in 0..3 {
            let owned = fleet[2].crash(1, 30 * SECOND, || total_held(&fleet));
            assert!(owned[..170].iter().all(|count| *count == 16 - 6), "{owned:?}");
            assert!(owned[220..].iter().all(|count| *count == 16), "{owned:?}");
        }
    });
}

#[test]
fn shards_run_about_half_of_the_items_while_a_member_restarts_under_new_names_every_5_s() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let fleet = start_fleet(sim, &env, "eve#", |zk, name| Ledger::default().join(zk, name, 16));
        let owned = fleet[2].crash(24, 5 * SECOND, || total_held(&fleet));
        let share = mean(&owned[200..]) / 16.0;
        assert!((0.3..0.6).contains(&share), "{share}");
    });
}

fn partitioner(zk: &Client, name: &str) -> Partitioner<u32> {
    Partitioner::new(zk, "/set", name, 0..6).expect("legal")
}

fn work_on_partitions(zk: &Client, name: &str) {
    let member = partitioner(zk, name).join().expect("joined");
    loop {
        let partition = member.acquire_timeout(Duration::MAX).expect("the client is open");
        partition.wait_change(&PartitionState::Acquired, HOUR);
    }
}

#[test]
fn partitioner_never_runs_the_share_of_a_crash_loop_and_pauses_all_items_at_each_restart() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let fleet = start_fleet(sim, &env, "eve", work_on_partitions);
        assert_eq!(total_held(&fleet), 6);
        for _ in 0..12 {
            let held = fleet[2].crash(1, 5 * SECOND, || total_held(&fleet));
            assert_eq!(held.iter().max(), Some(&4));
            // The expiry of an earlier start is a second change.
            let pause = ms(100) * held.iter().filter(|count| **count == 0).count() as u32;
            assert!((SECOND..=3 * SECOND).contains(&pause), "{held:?}");
        }
        let members = partitioner(&env.client(), "observer").members().expect("listed");
        assert!(members.iter().filter(|name| *name == "eve").count() >= 4, "{members:?}");
    });
}

#[test]
fn partitioner_runs_no_item_while_a_member_restarts_every_second() {
    for name in ["eve", "eve#"] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let fleet = start_fleet(sim, &env, name, work_on_partitions);
            let held = fleet[2].crash(25, SECOND, || total_held(&fleet));
            assert!(mean(&held[10..]) < 0.1, "{held:?}");
        });
    }
}

#[test]
fn latch_in_a_crash_loop_costs_about_20_s_at_each_change_of_the_leader_and_deposes_nobody() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let latch = |zk: &Client, name: &str| {
            let election = Election::new(zk, "/leader").expect("legal").identifier(name);
            election.latch(|_| {}).expect("a thread")
        };
        let sick = Member::start(sim, &env, "eve", latch);
        sleep(SECOND);
        assert_eq!(sick.held(), 1);
        let zk = env.client();
        let mut healthy = latch(&zk, "ann");
        sleep(SECOND);
        thread::scope(|scope| {
            scope.spawn(|| sick.crash(26, 5 * SECOND, || ()));
            // The first wait is for the dead leader, and the second for the dead candidates, of which
            // the last crashes up to 5 s later.
            for limit in [21 * SECOND, 26 * SECOND] {
                let began = Instant::now();
                healthy.wait_elected(limit).expect("elected");
                assert!(began.elapsed() > 12 * SECOND, "{:?}", began.elapsed());
                let fence = healthy.fence();
                sleep(40 * SECOND);
                assert_eq!(healthy.fence(), fence);
                let election = Election::new(&zk, "/leader").expect("legal");
                assert!(election.contenders().expect("listed").len() >= 4);
                healthy.close(CloseMode::NotifyLeader).expect("resigned");
                healthy = latch(&zk, "ann");
            }
        });
    });
}
