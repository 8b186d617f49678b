//! Locks and semaphores.

use zookeeper_blocking::recipes::Lock;
use zookeeper_sim::{Fault, Scenario, Sim};

use crate::holders::Holders;
use crate::operator::Action;
use crate::world::{World, millis, secs};

pub const ALL: &[Scenario<'static>] = &[("lock", &lock)];

fn lock(sim: Sim) {
    let world = World::new(sim);
    let holders = Holders::new(world, 1);
    let processes = world.processes(sim.random(2..=4), move |_| {
        let client = world.client();
        let lock = Lock::new(&client, "/app/lock").unwrap();
        while !world.is_healed() {
            if let Ok(guard) = lock.acquire_timeout(sim.duration(millis(1)..=secs(60))) {
                let guard = holders.admit(guard);
                world.nap(secs(10));
                sim.sometimes("a guard is lost", !guard.is_held());
            }
            world.nap(secs(10));
        }
        while lock.acquire().is_err() {
            world.nap(secs(1));
        }
    });
    use Action::*;
    world.chaos(secs(60), Fault::USUAL, "/app", &[Acl, Delete, DeleteTree, CreateRoot, Exhaust]);
    sim.eventually("each process gets the lock", secs(200), || {
        processes.iter().all(|process| process.has_ended())
    });
}
