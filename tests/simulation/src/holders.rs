//! The guards of one lock, and the checks on them.

use std::ops::Deref;
use std::sync::{Arc, Weak};
use std::thread;

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_sim::Process;

use crate::operator::Action;
use crate::world::{Shared, World, secs};

type Guard = dyn Deref<Target = Hold> + Send + Sync;

/// If a guard's node is gone, checks that polls alone make the guard notice it. `is_held` is such a
/// poll, and `has_node` asks the servers.
pub fn check_polls(world: World, is_held: impl Fn() -> bool, has_node: impl Fn() -> bool) {
    // A restore may bring the node back.
    let is_true = || has_node() || !is_held();
    world.sometimes("a holder polls a guard whose node is gone", !has_node());
    while !is_true() && !world.is_healed() {
        thread::sleep(secs(1));
    }
    world.eventually("a holder that polls finds its node gone", secs(120), is_true);
}

struct Entry {
    process: Process,
    start: u32,
    weight: usize,
    guard: Weak<Guard>,
}

#[derive(Clone, Copy)]
pub struct Holders {
    world: World,
    limit: usize,
    entries: Shared<Vec<Entry>>,
}

impl Holders {
    pub fn new(world: World, limit: usize) -> Self {
        Self { world, limit, entries: Shared::default() }
    }

    /// Adds a guard that the calling process has just got, and checks it against the others. Only
    /// a new guard can raise their number, because a lost one stays lost.
    pub fn admit<G: Deref<Target = Hold> + Send + Sync + 'static>(self, guard: G) -> Arc<G> {
        self.admit_as(guard, 1)
    }

    /// The same for a guard that counts as `weight` guards, such as a writer among readers.
    pub fn admit_as<G>(self, guard: G, weight: usize) -> Arc<G>
    where
        G: Deref<Target = Hold> + Send + Sync + 'static,
    {
        let (world, guard) = (self.world, Arc::new(guard));
        let process = world.current_process().unwrap();
        let weak = Arc::downgrade(&guard);
        self.entries.lock().push(Entry { process, start: process.starts(), weight, guard: weak });
        world.atomically(|| {
            let holding = self.holding();
            let count: usize = holding.iter().map(|(_, _, weight)| weight).sum();
            // `Hold`: it does not report in time if its node is lost in a restore.
            let is_within = count <= self.limit || world.has_begun(Action::Restore);
            ensure!(world, "at most N guards hold", is_within, "these hold: {holding:?}");
        });
        guard
    }

    /// Returns the process, node and weight of each guard of a live process that says that it holds.
    fn holding(self) -> Vec<(Process, String, usize)> {
        let mut entries = self.entries.lock();
        entries.retain(|it| {
            it.guard.strong_count() > 0
                && !it.process.is_killed()
                && it.process.starts() == it.start
        });
        let guards =
            entries.iter().filter_map(|it| Some((it.process, it.guard.upgrade()?, it.weight)));
        let guards: Vec<_> = guards.collect();
        drop(entries);
        let held = guards.into_iter().filter(|(process, it, _)| process.inspect(|| it.is_held()));
        let held = held.map(|(process, guard, weight)| (process, guard.path().to_owned(), weight));
        // `Hold`: it does not report in time if somebody deletes its node.
        let world = self.world;
        held.filter(|(_, path, _)| !world.may_be_deleted(path) || world.zk.node(path).is_some())
            .collect()
    }
}
