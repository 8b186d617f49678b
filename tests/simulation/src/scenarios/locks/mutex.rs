//! `Lock` and `ReentrantLock`, and requests to release them.

use std::sync::Arc;

use zookeeper_blocking::recipes::lock::{LockGuard, ReentrantGuard};
use zookeeper_blocking::recipes::{Lock, ReentrantLock};
use zookeeper_sim::Sim;

use super::contest::{Contest, Handles, Turn};
use super::holding::{Access, Record};
use crate::counter::Increment;

pub fn run(sim: Sim) {
    let contest = Contest::new(sim);
    let record = Record::new(contest, "/app/lock");
    contest.run(&[record.path], move |client| {
        let lock = Lock::new(client, record.path).unwrap().name_style(contest.style());
        Mutexes { record, reentrant: ReentrantLock::new(lock) }
    });
}

struct Mutexes {
    record: Record,
    reentrant: ReentrantLock,
}

impl Handles for Mutexes {
    fn take_turn(&self, turn: &Turn<'_>) {
        let (world, lock) = (turn.contest.world, self.reentrant.lock());
        if world.chance(0.2) {
            return self.reenter(turn);
        }
        if world.chance(0.2) {
            let holder = lock.contenders().ok().and_then(|all| all.into_iter().next());
            let _ = holder.map(|holder| lock.revoke(&holder));
        }
        let Some(guard) = acquire!(turn, lock) else { return };
        let guard = self.record.admit(guard, Access::Exclusive);
        let mut increment = None;
        match world.random(0..=3) {
            _ if world.has_turn_faults() => increment = Increment::begin(world, &guard),
            0 => turn.listen(&guard),
            1 => {}
            _ => turn.increment(&guard),
        }
        turn.keep(&guard);
        increment.into_iter().for_each(Increment::commit);
        turn.finish(Arc::into_inner(guard), LockGuard::release);
    }

    fn cancel(&self) {
        self.reentrant.cancel();
    }
}

impl Mutexes {
    /// Its guards cannot leave their thread, so they are compared only with the tree.
    fn reenter(&self, turn: &Turn<'_>) {
        let world = turn.contest.world;
        let Some(outer) = acquire!(turn, self.reentrant) else { return };
        self.record.check_order(&outer, Access::Exclusive);
        turn.keep(&outer);
        let was_held = outer.is_held();
        let inner = self.reentrant.try_acquire();
        let is_right = match &inner {
            Ok(inner) => was_held && inner.as_ref().is_some_and(|it| it.path() == outer.path()),
            Err(error) => error.is_lost() && !outer.is_held(),
        };
        ensure!(world, "a thread re-enters the lock that it holds", is_right, "{inner:?}");
        let mut last = outer;
        if let Ok(Some(inner)) = inner {
            last.release().unwrap();
            last = inner;
        }
        turn.increment(&last);
        turn.keep(&last);
        turn.finish(Some(last), ReentrantGuard::release);
    }
}
