//! What all scenarios of locks share: threads that take turns, the checks on each call that
//! acquires, and those after the healing.

use std::cell::Cell;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::NameStyle;
use zookeeper_blocking::testing::{NodeKind, Release};
use zookeeper_blocking::{Acl, Client, Code, Error, Permissions, RecipeError, Result, op};
use zookeeper_sim::{Fault, Sim};

use super::history;
use crate::counter;
use crate::operator::Action;
use crate::world::{Shared, World, millis, secs};

/// The time in which a client of a healed world reconnects, and repeats a read that is due. That
/// takes at most a session timeout and 20 s.
pub const RECOVERY: Duration = secs(120);

/// What a call may take beyond its end: a second for a reply, and the time without the CPU.
const SLACK: Duration = secs(3);

/// The handles of one process. All its threads use them.
pub trait Handles: Send + Sync + 'static {
    /// Tries once to acquire something, uses it and releases it.
    fn take_turn(&self, turn: &Turn<'_>);
    fn cancel(&self);
}

#[derive(Clone, Copy)]
pub struct Contest {
    pub world: World,
    /// The sequencers of all guards so far, as text.
    pub sequencers: Shared<Vec<String>>,
    /// Whether the directories have an ACL that the clients cannot read in full.
    hides_acl: bool,
    /// Whether many threads come at once and hold briefly, so that they pass locks to each other.
    pub is_busy: bool,
}

impl Contest {
    pub fn new(sim: Sim) -> Self {
        let (hides_acl, is_busy) = (sim.chance(0.1), sim.chance(0.35));
        Self { world: World::for_turns(sim), sequencers: Shared::default(), hides_acl, is_busy }
    }

    pub fn style(self) -> NameStyle {
        self.world.choose(&[NameStyle::Kazoo, NameStyle::Curator])
    }

    /// Whether the servers have gone back to a copy, which voids most promises: see "After a
    /// restore" in `recipes`.
    pub fn is_restored(self) -> bool {
        self.world.has_begun(Action::Restore)
    }

    /// Runs the scenario. The contenders queue in the `directories`, which are below `/app`.
    pub fn run<H: Handles>(
        self,
        directories: &[&str],
        handles: impl Fn(&Client) -> H + Send + Sync + 'static,
    ) {
        let (world, zk) = (self.world, self.world.zk);
        self.prepare(directories);
        let handles = &*Box::leak(Box::new(handles));
        // In a crowd of single threads, each waiter looks ahead to a rival of another process.
        let is_crowd = world.chance(0.3);
        let count = if is_crowd { world.random(4..=6) } else { world.random(2..=3) };
        let processes = world.processes(count, move |_| {
            // The session outlives this function, so that it hides no node that was left behind.
            let client = Box::leak(Box::new(world.client()));
            let (handles, cancels) = (handles(client), Shared::default());
            thread::scope(|scope| {
                let threads = if self.is_busy { [1, 3, 4, 5] } else { [1, 1, 2, 3] };
                for _ in 1..if is_crowd { 1 } else { world.choose(&threads) } {
                    scope.spawn(|| self.contend(client, &handles, cancels));
                }
                self.contend(client, &handles, cancels);
            });
        });
        let of_servers: &[_] = &[Fault::Lag, Fault::IsolateMember];
        let faults = if world.chance(0.15) { of_servers } else { Fault::USUAL };
        use Action::*;
        let mut actions = vec![Acl, Delete, DeleteTree, CreateRoot, Exhaust];
        actions.extend(world.chance(0.15).then_some(Restore));
        let time = if self.is_busy { secs(12) } else { world.choose(&[10, 25, 60].map(secs)) };
        world.chaos(time, faults, "/app", &actions);

        if self.is_restored() {
            // Guards find out by themselves, but a revived node stays until its session ends.
            thread::sleep(world.choose(&[secs(0), secs(0), RECOVERY + SLACK]));
            processes.iter().for_each(|process| process.restart());
        }
        // Each of 15 threads ends its turn within a minute, and then has a short one.
        world.eventually("each waiter gets its turn", secs(1500), || {
            processes.iter().all(|process| process.has_ended())
        });
        world.eventually("no node is left behind", RECOVERY, || {
            let mut tree = zk.tree();
            tree.retain(|_, node| matches!(node.kind, NodeKind::Ephemeral(_)));
            if tree.is_empty() { Ok(()) } else { Err(format!("{:?}", tree.keys())) }
        });
        // `recipes`: servers before 3.5 cannot remove a watch.
        world.eventually("no watch is left behind", RECOVERY, || match zk.watches() {
            left if left.is_empty() || world.release == Release::V3_4 => Ok(()),
            left => Err(format!("{left:?}")),
        });
        let newcomer = world.process("new", move || {
            let client = world.client();
            Turn::new(self, &client, Wait::No, Shared::default()).repeat(&handles(&client));
        });
        world.eventually("a free lock is had without waiting", RECOVERY, || newcomer.has_ended());
        if !self.is_restored() {
            history::check(world);
        }
    }

    /// Creates a counter for each directory, and sometimes the directory, as an administrator would.
    fn prepare(self, directories: &[&str]) {
        let (world, client) = (self.world, self.world.zk.client().unwrap());
        let others = if self.hides_acl { Permissions::from_bits(15) } else { Permissions::ALL };
        let acl = [Acl::digest("admin", "secret", Permissions::ALL), Acl::world(others)];
        for path in directories {
            counter::create(&client, path);
            if self.hides_acl || world.chance(0.4) {
                client.ensure_path(path.rsplit_once('/').unwrap().0).unwrap();
                client.call(op::Create::new(*path).data("the admin's").acl(acl.clone())).unwrap();
            }
        }
    }

    fn contend(self, client: &Client, handles: &impl Handles, cancels: Shared<Vec<Cancel>>) {
        let world = self.world;
        while !world.is_healed() {
            let wait = match world.random(0..=9) {
                0 | 1 => Wait::No,
                2 => Wait::CallTimeout,
                3..=5 => Wait::For(Duration::MAX),
                _ => Wait::For(world.duration(millis(1)..=secs(60))),
            };
            let turn = Turn::new(self, client, wait, cancels);
            handles.take_turn(&turn);
            match self.is_busy {
                true if world.chance(0.5) => {}
                // All threads come back at the same time.
                true => thread::sleep(millis(4000 - world.now().as_millis() as u64 % 4000)),
                false => world.nap(secs(16)),
            }
            if world.chance(0.1) && !world.is_healed() {
                let mut all = cancels.lock();
                let index = all.len();
                all.push((world.now(), Duration::MAX));
                drop(all);
                handles.cancel();
                cancels.lock()[index].1 = world.now();
            }
            if world.chance(0.4) {
                turn.check_sequencer();
            }
        }
        Turn::new(self, client, Wait::For(Duration::MAX), cancels).repeat(handles);
    }
}

/// When a call of `cancel` began and returned.
type Cancel = (Duration, Duration);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Wait {
    No,
    CallTimeout,
    For(Duration),
}

/// One attempt of one thread.
pub struct Turn<'a> {
    pub contest: Contest,
    pub client: &'a Client,
    wait: Wait,
    cancels: Shared<Vec<Cancel>>,
    /// Whether it got a guard, or never can.
    is_served: Cell<bool>,
}

impl<'a> Turn<'a> {
    fn new(contest: Contest, client: &'a Client, wait: Wait, cancels: Shared<Vec<Cancel>>) -> Self {
        Self { contest, client, wait, cancels, is_served: Cell::default() }
    }

    fn repeat(&self, handles: &impl Handles) {
        handles.take_turn(self);
        while !self.is_served.get() {
            thread::sleep(secs(1));
            handles.take_turn(self);
        }
    }

    /// Runs a call that acquires something, and checks when and how it ends.
    pub fn acquire<G>(&self, call: impl FnOnce(Wait) -> Result<Option<G>>) -> Option<G> {
        let (contest, world) = (self.contest, self.contest.world);
        let process = world.current_process().unwrap();
        let clocks = || world.atomically(|| (world.now(), process.time_paused()));
        let ((start, paused_before), result, (end, paused)) = (clocks(), call(self.wait), clocks());
        let (wait, took, slack) = (self.wait, end - start, SLACK + (paused - paused_before));
        // A client's call timeout is 2 s or 30 s, and its clock may be 2 % off.
        let (least, most) = if let Wait::For(it) = wait { (it, it) } else { (secs(2), secs(30)) };
        let is_in_time = took.mul_f64(0.97).saturating_sub(slack) <= most;
        ensure!(world, "a wait ends at its deadline", is_in_time, "{wait:?} took {took:?}");
        let cancels = self.cancels.lock().clone();
        let missed =
            cancels.iter().find(|it| it.0 > start + slack && it.1 < end.saturating_sub(slack));
        ensure!(world, "cancel ends a wait", missed.is_none(), "it missed {missed:?}");
        let why = result.as_ref().err().and_then(Error::recipe);
        let is_exhausted = why == Some(&RecipeError::SequenceExhausted);
        world.sometimes("a wait is cancelled", why == Some(&RecipeError::Cancelled));
        world.sometimes("a node cannot be renewed", is_exhausted);
        // `Lock::acquire`: without the whole ACL, the client cannot re-create the node.
        self.is_served.set(matches!(result, Ok(Some(_))) || is_exhausted && contest.hides_acl);
        result.unwrap_or_else(|error| {
            let is_documented = match error.recipe() {
                Some(RecipeError::Cancelled) => cancels.iter().any(|it| it.1 >= start),
                Some(RecipeError::SequenceExhausted) => world.has_begun(Action::Exhaust),
                _ if error.code() == Some(Code::NoAuth) => world.has_begun(Action::Acl),
                _ => is_timeout(&error) && took.mul_f64(1.03) >= least,
            };
            ensure!(world, "acquire fails only as documented", is_documented, "{error:?}");
            None
        })
    }
}

fn is_timeout(error: &Error) -> bool {
    matches!(error, Error::Timeout { .. } | Error::Recipe { why: RecipeError::TimedOut { .. }, .. })
}
