//! The simulator finds a demotion that waits behind the leader's own calls. These tests run
//! `examples/failover` in its scenario, and replace only its file `demotion.rs`.

#[path = "../../../../examples/failover/database.rs"]
mod database;
#[path = "../../../../examples/failover/router.rs"]
mod router;
#[path = "../../../../examples/failover/state.rs"]
mod state;
#[path = "../../../../examples/failover/supervisor.rs"]
mod supervisor;
#[path = "../../../../examples/failover/wire.rs"]
mod wire;

#[path = "../../src/scenarios/database/cluster.rs"]
mod cluster;

use zookeeper_sim::{Fault, Report, Runner, Sim};

use demotion::Demotion;

/// Two demotions for a database that cannot take a time limit.
mod demotion {
    use std::sync::OnceLock;
    use std::thread;
    use std::time::{Duration, Instant};

    use zookeeper_blocking::recipes::lock::Hold;

    use super::database::Database;

    #[derive(Clone, Copy, Debug)]
    pub enum Demotion {
        AfterTheCalls,
        OnItsOwnThread,
    }

    /// Each seed has its own process, and sets this first.
    pub static CHOSEN: OnceLock<Demotion> = OnceLock::new();

    pub fn accept_writes_during<T: Send>(
        leadership: &Hold,
        database: &Database,
        work: impl FnOnce() -> T + Send,
    ) -> T {
        database.accept_writes_until(Instant::now() + Duration::from_secs(3_600));
        match CHOSEN.get().unwrap() {
            Demotion::AfterTheCalls => {
                let result = work();
                database.reject_writes();
                result
            }
            Demotion::OnItsOwnThread => thread::scope(|threads| {
                let work = threads.spawn(work);
                while !work.is_finished() && !leadership.wait_stop(Duration::from_secs(1)) {}
                database.reject_writes();
                work.join().unwrap()
            }),
        }
    }
}

/// Stops at the first seed that fails. It leaves out pauses, which defeat any demotion without a
/// time limit, so that only the thread can be the cause.
fn run(demotion: Demotion, seeds: u64) -> Report {
    let faults = Vec::from_iter(Fault::USUAL.iter().copied().filter(|it| *it != Fault::Pause));
    let scenario = |sim: Sim| {
        demotion::CHOSEN.set(demotion).unwrap();
        cluster::run(sim, &faults);
    };
    Runner::new(0..seeds).run(&[("database", &scenario)]).unwrap()
}

#[test]
fn demotion_on_the_thread_that_makes_calls_leaves_two_primaries_within_200_seeds() {
    let report = run(Demotion::AfterTheCalls, 200);
    let failure = report.failures.first().unwrap_or_else(|| panic!("nothing fails: {report}"));
    println!("{failure}");
    assert_eq!(failure.check, cluster::ONE_PRIMARY);
}

#[test]
fn demotion_on_its_own_thread_outlasts_the_same_faults() {
    let report = run(Demotion::OnItsOwnThread, 20);
    assert!(report.failures.is_empty(), "{}", report.failures[0]);
}
