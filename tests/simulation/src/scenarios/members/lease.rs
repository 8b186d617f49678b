//! Processes with wrong wall clocks that acquire, renew and release a `Lease` or a `MultiLease`.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use zookeeper_blocking::recipes::lease::HeldLease;
use zookeeper_blocking::recipes::{Lease, MultiLease};
use zookeeper_blocking::testing::Change;
use zookeeper_blocking::{Client, Error, RecipeError, Result};
use zookeeper_sim::{Fault, Sim};

use super::terms::Terms;
use super::{RECOVERY, acl_of, chaos_time, check_acls, ephemerals, paced, require, stay, timeout};
use crate::operator::Action::*;
use crate::world::{Shared, World, millis, secs};

const PATH: &str = "/app/lease";

pub fn run(sim: Sim) {
    let world = World::for_turns(sim);
    let paths = match sim.choose(&[0, 0, 1, 2]) {
        0 => vec![PATH.to_owned()],
        slots => (0..slots).map(|slot| format!("{PATH}/{slot}")).collect(),
    };
    let slot = |path| Slot { record: format!("{path}/lease_holder"), terms: Terms::new(world) };
    let (is_multi, slots) = (paths[0] != PATH, &*Vec::from_iter(paths.iter().map(slot)).leak());
    // A late release gets its turn right after the next holder only if no third process waits.
    let count = if world.has_turn_faults() { slots.len() as u64 + 1 } else { sim.random(2..=3) };
    let late_share = if world.has_turn_faults() { 0.8 } else { 0.1 };
    let served = Shared::new(0);
    let idle = Shared::default();
    world.processes(count, move |number| {
        let hours = sim.choose(&[-2, 0, 0, 2]);
        sim.current_process().unwrap().step_wall_clock(hours * 3_600_000);
        let client = world.client();
        let duration = sim.duration(secs(1)..=paced(world, secs(40)));
        let (name, acl) = (sim.choose(&[String::new(), number.to_string()]), acl_of(number));
        let acquire: Box<Acquire> = if is_multi {
            let lease = MultiLease::new(&client, PATH, slots.len() as u32, duration).unwrap();
            let lease = lease.identifier(name).acl(acl);
            Box::new(move |it| {
                it.map_or_else(|| lease.try_acquire(), |it| lease.acquire_timeout(it).map(Some))
            })
        } else {
            let lease = Lease::new(&client, PATH, duration).unwrap().identifier(name).acl(acl);
            Box::new(move |it| {
                it.map_or_else(|| lease.try_acquire(), |it| lease.acquire_timeout(it).map(Some))
            })
        };
        let mut holder = Holder {
            world,
            slots,
            client,
            acquire,
            idle,
            guard: None,
            is_sure: false,
            releases_until: Instant::now(),
        };
        let longest = paced(world, sim.choose(&[secs(8), secs(20)]));
        while !world.is_healed() {
            holder.step(sim.choose(STEPS));
            if sim.chance(late_share) {
                holder.release_late();
            }
            sim.sometimes(
                "a lease runs out",
                holder.guard.as_ref().is_some_and(|it| !it.is_held()),
            );
            std::thread::sleep(sim.duration(millis(100)..=longest));
        }
        while !matches!((holder.acquire)(Some(secs(60))), Ok(Some(_))) {
            std::thread::sleep(secs(5));
        }
        *served.lock() += 1;
        stay()
    });
    // `Lease`: the holder measures the time with its own clock, whose rate must be right.
    let faults = Vec::from_iter(Fault::USUAL.iter().copied().filter(|it| *it != Fault::ClockRate));
    let faults = [&faults[..], &[Fault::Expire]].concat();
    world.chaos(
        chaos_time(world),
        &faults,
        "/app",
        &[Acl, Delete, DeleteTree, CreateRoot, Exhaust],
    );

    sim.eventually("each process gets the lease", RECOVERY, || *served.lock() == count);
    sim.eventually("each ephemeral node belongs to a live handle", RECOVERY, || {
        require(ephemerals(world).is_empty(), || format!("{:x?} stay", ephemerals(world)))
    });
    check_bystanders(world, &idle.lock());
    check_acls(world);
}

/// Waits up to the given time. Without one, it only tries.
type Acquire = dyn Fn(Option<Duration>) -> Result<Option<HeldLease>>;

/// A session, and the time of one of its calls during which other processes held all slots.
type Idle = (i64, Range<Duration>);

/// What a process does next. Without a guard, it waits instead of releasing or renewing.
#[derive(Clone, Copy)]
enum Step {
    Release,
    Renew,
    Try,
    Wait,
}

const STEPS: &[Step] = &[Step::Release, Step::Renew, Step::Renew, Step::Try, Step::Wait];

struct Slot {
    record: String,
    terms: Terms,
}

struct Holder {
    world: World,
    slots: &'static [Slot],
    client: Client,
    acquire: Box<Acquire>,
    idle: Shared<Vec<Idle>>,
    guard: Option<Arc<HeldLease>>,
    /// Whether the last call has succeeded, so that none of its requests is under way.
    is_sure: bool,
    /// `HeldLease::release`: after a timeout it goes on in the background, until the lease ends.
    releases_until: Instant,
}

impl Holder {
    fn step(&mut self, step: Step) {
        let world = self.world;
        let rivals = Vec::from_iter(self.slots.iter().map(|it| it.terms.of_another_process()));
        let (start, session) = (world.now(), self.client.session_id());
        let end = self.guard.as_ref().filter(|it| it.is_held()).map(|it| it.end());
        let is_releasing = Instant::now() < self.releases_until;
        let result = match (step, &self.guard) {
            (Step::Release, Some(_)) => self.release(),
            (Step::Renew, Some(guard)) => guard.renew().map(|renewed| self.begin(renewed)),
            (Step::Try, _) => (self.acquire)(None).map(|held| self.begin(held)),
            _ => (self.acquire)(Some(timeout(world))).map(|held| self.begin(held)),
        };
        if matches!(result, Ok(false)) && end.is_some_and(|end| Instant::now() < end) {
            // `Lease`: it is free at once if somebody deletes its node.
            let is_excused = self.slots.iter().any(|it| world.may_be_deleted(&it.record));
            world.assert("the holder can renew and release", is_excused);
        }
        // `HeldLease::renew`: after an error, the lease may have a new fence.
        if result.is_err() {
            self.guard = None;
        }
        let time = start..world.now();
        let was_taken = rivals.iter().all(|it| it.as_ref().is_some_and(|it| it.lasts(world)));
        if self.is_sure && was_taken {
            self.idle.lock().push((session, time));
        }
        self.is_sure = result.is_ok() && !is_releasing;
    }

    /// Works until just after the lease's end, so that the release meets the next holder's acquire.
    fn release_late(&mut self) {
        let Some(guard) = &self.guard else { return };
        let left = guard.end().saturating_duration_since(Instant::now());
        std::thread::sleep(left + millis(self.world.random(50..=150)));
        self.step(Step::Release);
    }

    /// Returns false if another process has the lease.
    fn release(&mut self) -> Result<bool> {
        let guard = self.guard.take().and_then(Arc::into_inner);
        let end = guard.as_ref().map_or_else(Instant::now, HeldLease::end);
        match guard.map_or(Ok(()), HeldLease::release) {
            Err(error @ Error::Timeout { .. }) => {
                self.world.sometimes("a lease is released in the background", Instant::now() < end);
                self.releases_until = self.releases_until.max(end + secs(1));
                Err(error)
            }
            Err(error) if error.recipe() == Some(&RecipeError::NotHeld) => Ok(false),
            released => released.map(|()| true),
        }
    }

    fn begin(&mut self, held: Option<HeldLease>) -> bool {
        let Some(held) = held.map(Arc::new) else { return false };
        let (world, fence) = (self.world, held.fence());
        let has_it =
            |it: &&Slot| world.zk.node(&it.record).is_some_and(|it| it.stat.czxid == fence);
        if let Some(slot) = self.slots.iter().find(has_it) {
            let weak = Arc::downgrade(&held);
            let says_so = move || weak.upgrade().is_some_and(|it| it.is_held());
            slot.terms.begin(fence, &slot.record, says_so);
        }
        self.guard = Some(held);
        true
    }
}

/// Checks that a call on a lease that another process holds creates no node of the lock, which
/// would block the holder if the caller fell silent.
fn check_bystanders(world: World, idle: &[Idle]) {
    let start = UNIX_EPOCH.elapsed().unwrap() - world.now();
    world.sometimes("a process asks for a lease that is held", !idle.is_empty());
    for transaction in world.zk.history() {
        let [Change::Create { path, .. }] = &transaction.changes[..] else { continue };
        // The time of a transaction is rounded down.
        let earliest = millis(transaction.time_ms as u64).saturating_sub(start + millis(1));
        let is_idle = idle.iter().any(|(session, time)| {
            *session == transaction.session
                && time.start < earliest
                && earliest + millis(3) < time.end
        });
        ensure!(world, "a bystander cannot delay the holder", !is_idle, "it created {path}");
    }
}
