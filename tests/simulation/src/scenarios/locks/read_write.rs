//! `ReadLock` and `WriteLock` on two paths, alone and in a `MultiLock`.

use std::ops::Deref;
use std::sync::Arc;

use zookeeper_blocking::recipes::lock::{Hold, LockGuard, MultiLockGuard};
use zookeeper_blocking::recipes::{MultiLock, ReadLock, WriteLock};
use zookeeper_sim::Sim;

use super::contest::{Contest, Handles, Turn};
use super::holding::{Access, Record};

const PATHS: [&str; 2] = ["/app/a", "/app/b"];

pub fn run(sim: Sim) {
    let contest = Contest::new(sim);
    let records = PATHS.map(|path| Record::new(contest, path));
    contest.run(&PATHS, move |client| {
        let read = PATHS.map(|it| ReadLock::new(client, it).unwrap().name_style(contest.style()));
        let write = PATHS.map(|it| WriteLock::new(client, it).unwrap().name_style(contest.style()));
        let access = PATHS.map(|_| sim.choose(&[Access::Shared, Access::Exclusive]));
        let add = |both: MultiLock, index: usize| match access[index] {
            Access::Shared => both.read_lock(&read[index]),
            Access::Exclusive => both.write_lock(&write[index]),
        };
        let both = sim.choose(&[[0, 1], [1, 0]]).into_iter().fold(MultiLock::new(), add);
        Locks { records, read, write, both, access }
    });
}

struct Locks {
    records: [Record; 2],
    read: [ReadLock; 2],
    write: [WriteLock; 2],
    both: MultiLock,
    /// What `both` asks for on each path.
    access: [Access; 2],
}

impl Handles for Locks {
    fn take_turn(&self, turn: &Turn<'_>) {
        let world = turn.contest.world;
        let index = world.choose(&[0, 0, 0, 1]);
        match world.random(0..=4) {
            0 => self.take_both(turn),
            1 | 2 => self.read(turn, index),
            _ => self.write(turn, index),
        };
    }

    fn cancel(&self) {
        self.read.iter().for_each(ReadLock::cancel);
        self.write.iter().for_each(WriteLock::cancel);
        self.both.cancel();
    }
}

impl Locks {
    fn read(&self, turn: &Turn<'_>, index: usize) -> Option<()> {
        let record = self.records[index];
        let guard = record.admit(acquire!(turn, self.read[index])?, Access::Shared);
        turn.keep(&guard);
        // An upgrade succeeds only after the read lock is lost.
        if let Some(Ok(Some(writer))) =
            turn.contest.world.chance(0.1).then(|| self.write[index].try_acquire())
        {
            record.admit(writer, Access::Exclusive);
        }
        turn.finish(Arc::into_inner(guard), LockGuard::release);
        Some(())
    }

    fn write(&self, turn: &Turn<'_>, index: usize) -> Option<()> {
        let (world, record) = (turn.contest.world, self.records[index]);
        let mut guard = record.admit(acquire!(turn, self.write[index])?, Access::Exclusive);
        turn.increment(&guard);
        if world.chance(0.5) {
            let fence = guard.fence();
            let reader = self.write[index].downgrade(Arc::into_inner(guard)?).ok()?;
            guard = record.admit_downgraded(reader);
            ensure!(world, "a downgrade keeps the fence", guard.fence() == fence, "{guard:?}");
        }
        turn.keep(&guard);
        turn.finish(Arc::into_inner(guard), LockGuard::release);
        Some(())
    }

    fn take_both(&self, turn: &Turn<'_>) -> Option<()> {
        let guard = Arc::new(acquire!(turn, self.both)?);
        let parts = guard.holds().iter().enumerate().map(|(index, hold)| {
            let at = PATHS.iter().position(|path| hold.path().starts_with(path)).unwrap();
            self.records[at].admit(Part(guard.clone(), index), self.access[at])
        });
        let parts: Vec<_> = parts.collect();
        turn.keep(&parts[turn.contest.world.choose(&[0, 1])]);
        drop(parts);
        let _ = Arc::into_inner(guard)?.release();
        Some(())
    }
}

/// One lock of a `MultiLock`.
struct Part(Arc<MultiLockGuard>, usize);

impl Deref for Part {
    type Target = Hold;

    fn deref(&self) -> &Hold {
        &self.0.holds()[self.1]
    }
}
