//! A suspension of the machine stops `Instant`, but not the servers' clocks.

use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use zookeeper_blocking::recipes::lease::HeldLease;
use zookeeper_blocking::recipes::lock::LockGuard;
use zookeeper_blocking::recipes::{Lease, Lock};
use zookeeper_blocking::testing::{Direction, Ensemble};
use zookeeper_blocking::{Client, Loss};
use zookeeper_sim::{Process, Sim};

use super::{SECOND, SESSION, builder_at, servers};
use crate::in_virtual_time;

/// A process with a lock and a lease, which waits for the loss of its lock.
#[derive(Default)]
struct Holder {
    held: OnceLock<(Client, LockGuard, HeldLease)>,
    loss: OnceLock<Option<Loss>>,
}

impl Holder {
    fn start(sim: Sim, server: &'static Ensemble) -> (Process, Arc<Self>) {
        let holder = Arc::new(Self::default());
        let own = holder.clone();
        let process = sim.process("holder", move || {
            let zk = builder_at(&server.connect_string()).connect().unwrap();
            let guard = Lock::new(&zk, "/lock").unwrap().acquire().unwrap();
            let lease = Lease::new(&zk, "/lease", 2 * SESSION).unwrap().acquire().unwrap();
            let (_, guard, _) = own.held.get_or_init(|| (zk, guard, lease));
            own.loss.get_or_init(|| guard.wait_lost(Duration::MAX));
        });
        thread::sleep(2 * SECOND);
        (process, holder)
    }

    /// Whether the lock and the lease count as held.
    fn holds(&self, process: Process) -> (bool, bool) {
        let (_, guard, lease) = self.held.get().unwrap();
        process.inspect(|| (guard.is_held(), lease.is_held()))
    }
}

#[test]
fn guards_are_lost_before_the_client_has_run_again() {
    in_virtual_time(|sim| {
        let (process, holder) = Holder::start(sim, sim.ensemble(servers()));
        process.suspend(3 * SESSION);
        thread::sleep(3 * SESSION - SECOND);
        assert_eq!(holder.holds(process), (false, false));
    });
}

#[test]
fn waiter_learns_of_the_loss_within_a_heartbeat_even_after_an_old_reply() {
    in_virtual_time(|sim| {
        let (process, holder) = Holder::start(sim, sim.ensemble(servers()));
        // The reply to a heartbeat arrives during the suspension, and nothing after it.
        process.delay(Direction::ToClient, SESSION / 4, SESSION);
        thread::sleep(SESSION / 8);
        process.suspend(3 * SESSION);
        thread::sleep(SESSION / 2);
        process.partition(10 * SESSION);
        thread::sleep(3 * SESSION - SESSION / 2 + SESSION / 8 + SECOND / 10);
        assert_eq!(holder.loss.get(), Some(&Some(Loss::Silence)));
        assert!(process.inspect(|| holder.held.get().unwrap().0.health().sure_for.is_zero()));
    });
}

#[test]
fn short_suspensions_and_steps_of_the_wall_clock_cost_nothing() {
    in_virtual_time(|sim| {
        let (process, holder) = Holder::start(sim, sim.ensemble(servers()));
        process.step_wall_clock(3_600_000);
        for _ in 0..3 {
            process.suspend(SESSION / 3);
            thread::sleep(SESSION / 2);
        }
        assert_eq!(holder.holds(process), (true, true));
        assert_eq!(holder.loss.get(), None);
    });
}

#[test]
fn simulated_suspension_stops_only_the_monotonic_clock_and_its_timers() {
    for is_healed in [false, true] {
        in_virtual_time(|sim| {
            let slept = Arc::new(OnceLock::new());
            let own = slept.clone();
            let process = sim.process("sleeper", move || {
                let start = Instant::now();
                let wall_start = SystemTime::now();
                thread::sleep(10 * SECOND);
                let wall = wall_start.elapsed().unwrap() + SECOND / 2;
                own.get_or_init(|| (start.elapsed().as_secs(), wall.as_secs()));
            });
            thread::sleep(SECOND);
            process.suspend(60 * SECOND);
            thread::sleep(20 * SECOND);
            if is_healed {
                sim.heal();
            }
            thread::sleep(60 * SECOND);
            assert_eq!(slept.get(), Some(&(10, if is_healed { 30 } else { 70 })));
        });
    }
}
