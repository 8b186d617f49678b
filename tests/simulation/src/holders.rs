//! The guards of one lock, and the checks on them.

use std::ops::Deref;
use std::sync::{Arc, Weak};

use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_sim::Process;

use crate::operator::Action;
use crate::world::{Shared, World};

type Guard = dyn Deref<Target = Hold> + Send + Sync;

struct Entry {
    process: Process,
    start: u32,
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
        let (world, guard) = (self.world, Arc::new(guard));
        let process = world.current_process().unwrap();
        let weak = Arc::downgrade(&guard);
        self.entries.lock().push(Entry { process, start: process.starts(), guard: weak });
        world.atomically(|| {
            let holding = self.holding();
            // `Hold`: it does not report in time if its node is deleted, or lost in a restore.
            let is_excused = world.has_begun(Action::Restore);
            let is_within = holding.len() <= self.limit || is_excused;
            ensure!(world, "at most N guards hold", is_within, "these hold: {holding:?}");
        });
        guard
    }

    /// Returns the guards of live processes that say that they hold, unless the operator may have
    /// deleted their nodes.
    pub fn holding(self) -> Vec<(Process, String)> {
        let mut entries = self.entries.lock();
        entries.retain(|it| {
            it.guard.strong_count() > 0
                && !it.process.is_killed()
                && it.process.starts() == it.start
        });
        let guards = entries.iter().filter_map(|it| Some((it.process, it.guard.upgrade()?)));
        let guards: Vec<_> = guards.collect();
        drop(entries);
        let held =
            guards.into_iter().filter(|(process, guard)| process.inspect(|| guard.is_held()));
        let held = held.map(|(process, guard)| (process, guard.path().to_owned()));
        held.filter(|(_, path)| !self.world.may_be_deleted(path)).collect()
    }
}
