//! `DelayedLock`, with another delay in each process.

use std::collections::BTreeMap;
use std::sync::Arc;

use zookeeper_blocking::recipes::lock::DelayedGuard;
use zookeeper_blocking::recipes::{DelayedLock, Lock};
use zookeeper_blocking::testing::Change;
use zookeeper_sim::Sim;

use super::contest::{Contest, Handles, Turn};
use super::history;
use super::holding::{Access, Record};
use crate::operator::Action;
use crate::world::{World, millis, secs};

const PATH: &str = "/app/lock";
pub const MARKER: &str = "/app/lock/lock-delay";

pub fn run(sim: Sim) {
    let contest = Contest::new(sim);
    let record = Record::new(contest, PATH);
    contest.run(&[PATH], move |client| {
        let lock = Lock::new(client, PATH).unwrap().name_style(contest.style());
        Delayed { record, lock: DelayedLock::new(lock, sim.duration(millis(100)..=secs(25))) }
    });
    if !contest.is_restored() {
        check_history(contest.world, record);
    }
}

struct Delayed {
    record: Record,
    lock: DelayedLock,
}

impl Handles for Delayed {
    fn take_turn(&self, turn: &Turn<'_>) {
        let world = turn.contest.world;
        let Some(guard) = acquire!(turn, self.lock) else { return };
        let guard = self.record.admit(guard, Access::Exclusive);
        let marker = world.zk.node(MARKER).and_then(|node| node.data).map(|data| read(&data));
        // `DelayedLock`: somebody may delete the marker by hand.
        let is_marked = marker.is_some_and(|(fence, _)| fence == guard.fence())
            || !turn.exists(guard.path())
            || world.may_be_deleted(MARKER)
            || turn.contest.is_restored();
        ensure!(world, "a holder has its marker", is_marked, "{guard:?}: {marker:x?}");
        turn.increment(&guard);
        turn.keep(&guard);
        turn.finish(Arc::into_inner(guard), DelayedGuard::release);
    }

    fn cancel(&self) {
        self.lock.cancel();
    }
}

/// Returns the fence and the delay in milliseconds.
fn read(marker: &[u8]) -> (i64, i64) {
    let (fence, delay) = std::str::from_utf8(marker).unwrap().split_once(' ').unwrap();
    (i64::from_str_radix(fence, 16).unwrap(), delay.parse().unwrap())
}

/// A marker goes with its holder's release, or is replaced once the delay is over.
fn check_history(world: World, record: Record) {
    let may_be_hidden =
        world.acts.lock().iter().any(|it| it.action == Action::Acl && it.path == MARKER);
    // The time at which the session of each failed holder ended, by its fence.
    let mut failures = BTreeMap::new();
    history::replay(world, |change, entry, tree| {
        let Some((fence, delay)) = tree.get(MARKER).map(|marker| read(&marker.data)) else {
            return;
        };
        match change {
            Change::Delete { path } if tree[path].czxid == fence => {
                if matches!(entry.changes.last(), Some(Change::CloseSession { .. })) {
                    failures.insert(fence, entry.time_ms);
                } else {
                    let is_released = tree[path].owner == Some(entry.session);
                    // `DelayedLock`: a failed `acquire` leaves a marker that it may not read.
                    let is_excused = may_be_hidden && !record.has_granted(fence);
                    ensure!(
                        world,
                        "a release leaves no delay",
                        !is_released || is_excused,
                        "{entry:?}"
                    );
                }
            }
            // The first finder replaces the fence by 0, and does not hold the lock by that.
            Change::SetData { path, data: Some(data), .. }
                if path == MARKER && read(data).0 == 0 =>
            {
                match failures.get(&fence) {
                    Some(&end) => failures.insert(0, end),
                    None => failures.remove(&0),
                };
            }
            Change::SetData { path, .. } if path == MARKER => {
                let Some(waited) = failures.get(&fence).map(|end| entry.time_ms - end) else {
                    return;
                };
                world.sometimes("a delay is waited for", true);
                // The waiter's clock may be 2 % fast.
                let is_over = waited * 103 >= delay * 100 - 103;
                ensure!(world, "the delay is kept", is_over, "{waited} ms of {delay} ms");
            }
            _ => {}
        }
    });
}
