//! What a thread does with its guard, and the checks on that guard.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::lock::{Hold, LockGuard, Sequencer};
use zookeeper_blocking::testing::{Change, NodeKind};
use zookeeper_blocking::{Error, Loss, RecipeError, Result, Version};

use super::contest::{Contest, RECOVERY, Turn};
use super::history;
use crate::counter;
use crate::holders::{self, Holders};
use crate::operator::{Act, Action};
use crate::world::{Shared, millis, secs};

/// More readers than there ever are. A writer counts as so many.
const READERS: usize = 100;

#[derive(Clone, Copy, PartialEq)]
pub enum Access {
    Exclusive,
    Shared,
}

/// What is known about the holders of one lock.
#[derive(Clone, Copy)]
pub struct Record {
    contest: Contest,
    pub path: &'static str,
    holders: Holders,
    fences: Shared<Vec<(Access, i64)>>,
}

impl Record {
    pub fn new(contest: Contest, path: &'static str) -> Self {
        let holders = Holders::new(contest.world, READERS);
        Self { contest, path, holders, fences: Shared::default() }
    }

    /// Checks a new guard against the earlier ones.
    pub fn admit<G>(self, guard: G, access: Access) -> Arc<G>
    where
        G: Deref<Target = Hold> + Send + Sync + 'static,
    {
        let weight = if access == Access::Exclusive { READERS } else { 1 };
        let guard = self.holders.admit_as(guard, weight);
        self.check_order(&guard, access);
        guard
    }

    pub fn check_order(self, hold: &Hold, access: Access) {
        let (world, zk) = (self.contest.world, self.contest.world.zk);
        let is_rival = |other| access == Access::Exclusive || other == Access::Exclusive;
        let is_rival_node = |path: &str| {
            let is_reader = path.contains("__rlock__") || path.contains("__READ__");
            history::parent(path) == self.path
                && is_rival(if is_reader { Access::Shared } else { Access::Exclusive })
        };
        let Some(own) = zk.node(hold.path()) else {
            return self.check_was_first(hold, is_rival_node);
        };
        let (fence, earlier) = (hold.fence(), self.fences.lock().clone());
        let tree = zk.tree();
        if self.contest.is_restored() || !tree.contains_key(hold.path()) {
            return;
        }
        let before = tree.iter().find(|(path, node)| {
            is_rival_node(path)
                && matches!(node.kind, NodeKind::Ephemeral(_))
                && node.stat.czxid < own.stat.czxid
        });
        let before = before.map(|(path, _)| path);
        ensure!(world, "first come, first served", before.is_none(), "{hold:?} passed {before:?}");
        let last = earlier.iter().filter(|it| is_rival(it.0)).map(|it| it.1).max();
        ensure!(world, "fences grow", last < Some(fence), "{hold:?} came after {last:x?}");
        self.fences.lock().push((access, fence));
    }

    /// Checks a new guard whose node is gone already.
    fn check_was_first(self, hold: &Hold, is_rival: impl Fn(&str) -> bool) {
        let (world, mut before) = (self.contest.world, None);
        // `Hold`: the delete of a node that an ACL hides can look like one after the hand-over.
        let is_hidden = |act: &Act| act.action == Action::Acl && act.path == hold.path();
        if self.contest.is_restored() || world.acts.lock().iter().any(is_hidden) {
            return;
        }
        history::replay(world, |change, entry, tree| {
            // The end of its session deletes several nodes at once.
            let is_broken = entry.changes.len() == 1 && entry.session != hold.session().id();
            if is_broken && matches!(change, Change::Delete { path } if path == hold.path()) {
                let mut earlier = tree.iter().filter(|(_, node)| node.czxid < hold.fence());
                let found = earlier.find(|(path, node)| node.owner.is_some() && is_rival(path));
                before = found.map(|(path, _)| path.clone());
            }
        });
        let is_true = before.is_none() || self.contest.is_restored();
        ensure!(world, "a guard's node was first", is_true, "{hold:?} was behind {before:?}");
    }

    pub fn has_granted(self, fence: i64) -> bool {
        self.fences.lock().iter().any(|it| it.1 == fence)
    }

    /// Counts a writer that has become a reader.
    pub fn admit_downgraded(self, guard: LockGuard) -> Arc<LockGuard> {
        self.holders.admit(guard)
    }
}

impl Turn<'_> {
    /// Adds one to the counter of an exclusive lock, with no other protection than the guard's.
    pub fn increment(&self, hold: &Hold) {
        let (world, sequencer) = (self.contest.world, hold.sequencer());
        let path = counter::path(sequencer.lock_path());
        let Some(value) = counter::read(world, hold) else { return };
        let next = value + 1;
        self.nap(secs(8));
        let is_delegated = world.chance(0.3);
        let fenced = match is_delegated {
            true => sequencer.transaction(self.client).unwrap(),
            false => hold.transaction(),
        };
        let Err(error) = fenced.set_data(path, next.to_string(), Version::Any).commit() else {
            return;
        };
        world.sometimes("a fenced write is refused", error.is_lost());
        let knows = !error.is_lost() || !hold.is_held();
        ensure!(world, "a guard learns from its transaction", knows, "{hold:?} got {error:?}");
    }

    /// Keeps the guard for a while, and compares what it says with the tree.
    pub fn keep(&self, hold: &Hold) {
        let (contest, world) = (self.contest, self.contest.world);
        contest.sequencers.lock().push(hold.sequencer().to_string());
        let waits = world.chance(0.5);
        let mut was_held = true;
        for _ in 0..world.random(1..=3) {
            if waits && world.chance(0.5) {
                hold.wait_lost(self.time(secs(16)));
            } else {
                self.nap(secs(16));
            }
            let (was_there, loss) = (self.exists(hold.path()), hold.lost());
            let is_sound = was_there || loss.is_some() || self.may_be_broken(hold.path());
            ensure!(world, "a guard reports its loss in time", is_sound, "{hold:?} has no node");
            let is_true = loss != Some(Loss::NodeDeleted) || self.is_gone(hold.path());
            ensure!(world, "a reported deletion is true", is_true, "{hold:?} has its node");
            ensure!(world, "a lost guard stays lost", was_held || loss.is_some(), "{hold:?}");
            world.sometimes("a guard is lost by silence", loss == Some(Loss::Silence));
            was_held = loss.is_none();
        }
        holders::check_polls(world, || hold.is_held(), || self.exists(hold.path()));
    }

    /// Keeps the guard until somebody asks for the lock, or for a while.
    pub fn listen(&self, guard: &LockGuard) {
        let world = self.contest.world;
        let Ok(mut revocation) = guard.revocation() else { return };
        let is_revoked = || {
            let data = world.zk.node(guard.path()).map(|node| node.data);
            data.map(|data| data.as_deref() == Some(b"__REVOKE__"))
        };
        if world.chance(0.5) {
            return self.wait_stop(guard, is_revoked);
        }
        match revocation.wait_requested(self.time(secs(30))) {
            Ok(true) => {
                world.sometimes("a lock is revoked", true);
                let is_true = is_revoked() != Some(false) || self.contest.is_restored();
                ensure!(world, "a reported revocation is true", is_true, "{guard:?}");
            }
            _ if is_revoked() == Some(true) => {
                self.wait_for_healing();
                let is_missed = matches!(revocation.wait_requested(RECOVERY), Ok(false));
                let is_missed = is_missed && is_revoked() == Some(true);
                ensure!(world, "a revocation arrives", !is_missed, "{guard:?}");
            }
            _ => {}
        }
    }

    /// The same with the guard's stop signal. `is_revoked` returns `None` if there is no node.
    fn wait_stop(&self, guard: &LockGuard, is_revoked: impl Fn() -> Option<bool>) {
        let world = self.contest.world;
        if guard.wait_stop(self.time(secs(30))) {
            let is_asked = guard.is_held();
            world.sometimes("a revocation asks a holder to stop", is_asked);
            let is_true = !is_asked || is_revoked() != Some(false) || self.contest.is_restored();
            ensure!(world, "a reported revocation is true", is_true, "{guard:?}");
        } else if is_revoked() == Some(true) {
            self.wait_for_healing();
            let is_missed = !guard.wait_stop(RECOVERY) && is_revoked() == Some(true);
            ensure!(world, "a revocation arrives", !is_missed, "{guard:?}");
        }
    }

    /// Drops the guard, or releases it. It is `None` if a check is looking at it, and will drop it.
    pub fn finish<G: Deref<Target = Hold>>(&self, guard: Option<G>, release: fn(G) -> Result<()>) {
        let world = self.contest.world;
        let Some(guard) = guard.filter(|_| world.chance(0.6)) else { return };
        let path = guard.path().to_owned();
        let released = self.check_wait(|| release(guard));
        let is_true = match &released {
            Ok(()) => self.is_gone(&path),
            Err(error) if error.recipe() == Some(&RecipeError::NotHeld) => {
                self.may_be_broken(&path)
            }
            Err(_) => true,
        };
        ensure!(world, "the result of release is true", is_true, "{path}: {released:?}");
    }

    /// Checks that a release waits for a server while the session is sure, and not much longer.
    fn check_wait(&self, release: impl FnOnce() -> Result<()>) -> Result<()> {
        let (world, client) = (self.contest.world, self.client);
        let (before, start) = (client.session(), Instant::now());
        let released = thread::scope(|scope| {
            let (_running, ended) = channel::<()>();
            scope.spawn(move || {
                // It counts its own steps, so a pause of the process does not count.
                let mut steps = 0;
                while ended.recv_timeout(millis(500)) == Err(RecvTimeoutError::Timeout) {
                    let loss = client.session().ok().and_then(|it| it.loss());
                    steps = if loss == Some(Loss::Silence) { steps + 1 } else { 0 };
                    world.assert("a release ends when the session is silent", steps < 6);
                }
            });
            release()
        });
        // No call timeout is as short.
        let is_early = matches!(released, Err(Error::Timeout { .. })) && start.elapsed() < secs(1);
        world.sometimes("a release does not wait for a silent session", is_early);
        let is_sure = before.is_ok_and(|it| it.is_sure());
        ensure!(world, "a release waits for a reconnect", !(is_early && is_sure), "{released:?}");
        released
    }

    /// Checks a recent sequencer of any process.
    pub fn check_sequencer(&self) {
        let (contest, world) = (self.contest, self.contest.world);
        let age = world.random(0..=2) as usize;
        let Some(text) = contest.sequencers.lock().iter().rev().nth(age).cloned() else { return };
        let sequencer: Sequencer = text.parse().unwrap();
        let was_there = self.exists(sequencer.path());
        let Ok(is_held) = sequencer.check(self.client) else { return };
        let is_true = if is_held { was_there } else { !self.exists(sequencer.path()) };
        let is_true = is_true || contest.is_restored();
        ensure!(world, "a sequencer tells the truth", is_true, "{text}: {is_held}");
    }

    pub fn exists(&self, path: &str) -> bool {
        self.contest.world.zk.node(path).is_some()
    }

    fn is_gone(&self, path: &str) -> bool {
        !self.exists(path) || self.contest.is_restored()
    }

    /// `Hold`: it does not report in time that somebody has deleted its node, or restored a copy.
    fn may_be_broken(&self, path: &str) -> bool {
        self.contest.world.may_be_deleted(path) || self.contest.is_restored()
    }

    /// A random time, which is short after the healing, and for most busy threads.
    fn time(&self, most: Duration) -> Duration {
        let world = self.contest.world;
        let is_brief = world.is_healed() || self.contest.is_busy && world.chance(0.95);
        let most = if is_brief { millis(4) } else { most };
        // Faults that outlast a session need a holder that does so too.
        let least = if world.chance(0.15) { most / 2 } else { Duration::ZERO };
        world.duration(least..=most)
    }

    fn nap(&self, most: Duration) {
        thread::sleep(self.time(most));
    }

    fn wait_for_healing(&self) {
        while !self.contest.world.is_healed() {
            thread::sleep(secs(1));
        }
    }
}
