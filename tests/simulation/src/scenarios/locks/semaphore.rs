//! `Semaphore` in both layouts, with a fixed maximum or one that changes.

use std::sync::Arc;
use std::thread;

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::lock::SemaphoreGuard;
use zookeeper_blocking::recipes::{NameStyle, Semaphore};
use zookeeper_blocking::testing::{Change, NodeKind};
use zookeeper_sim::Sim;

use super::contest::{Contest, Handles, Turn, Wait};
use super::history::{self, parent};
use crate::counter::number;
use crate::holders::Holders;
use crate::world::{Shared, World, secs};

const PATH: &str = "/app/pool";
const SHARED_COUNT: &str = "/app/max";
const HIGHEST: u32 = 3;

pub fn run(sim: Sim) {
    let contest = Contest::new(sim);
    let (world, style) = (contest.world, contest.style());
    let max = sim.random(1..=HIGHEST.into()) as u32;
    let followed = sim.choose(&[None, None, Some(PATH), Some(SHARED_COUNT)]);
    let open = move |client: &Client| {
        let semaphore = Semaphore::new(client, PATH, max).unwrap().name_style(style);
        match followed {
            None => semaphore,
            Some(PATH) => semaphore.follow_max(),
            Some(path) => semaphore.shared_count(path).unwrap(),
        }
    };
    if followed.is_some() {
        world.process("admin", move || {
            let semaphore = open(&world.client());
            loop {
                thread::sleep(secs(sim.random(1..=10)));
                if !world.is_healed() {
                    let _ = semaphore.set_max(sim.random(0..=HIGHEST.into()) as u32);
                } else if semaphore.get_max().is_ok_and(|stored| stored < max) {
                    // Only then: each write removes the watches that were left behind.
                    let _ = semaphore.set_max(max);
                }
            }
        });
    }
    let holders = Holders::new(world, followed.map_or(max, |_| HIGHEST) as usize);
    let (queue, leases) = match style {
        NameStyle::Kazoo => ("/app/pool-__lock__", PATH),
        _ => ("/app/pool/locks", "/app/pool/leases"),
    };
    let fence = Shared::default();
    contest.run(&[queue], move |client| Pool { semaphore: open(client), max, holders, fence });
    if !contest.is_restored() {
        check_history(world, (queue, leases), max, followed);
    }
}

struct Pool {
    semaphore: Semaphore,
    max: u32,
    holders: Holders,
    /// The largest so far.
    fence: Shared<i64>,
}

impl Handles for Pool {
    fn take_turn(&self, turn: &Turn<'_>) {
        let (world, semaphore) = (turn.contest.world, &self.semaphore);
        let (count, earlier) = (world.random(1..=self.max.into()) as u32, *self.fence.lock());
        let leases = match world.chance(0.6) {
            true => acquire!(turn, semaphore).map(|lease| vec![lease]),
            false => turn.acquire(|wait| match wait {
                Wait::No => semaphore.try_acquire_many(count),
                Wait::CallTimeout => semaphore.acquire_many(count).map(Some),
                Wait::For(timeout) => semaphore.acquire_many_timeout(count, timeout).map(Some),
            }),
        };
        let leases = leases.into_iter().flatten().map(|lease| self.holders.admit(lease));
        for lease in leases.collect::<Vec<_>>() {
            let grows = lease.fence() > earlier || turn.contest.is_restored();
            ensure!(world, "fences grow", grows, "{lease:?} came after {earlier:#x}");
            let mut fence = self.fence.lock();
            *fence = lease.fence().max(*fence);
            drop(fence);
            turn.keep(&lease);
            turn.finish(Arc::into_inner(lease), SemaphoreGuard::release);
        }
    }

    fn cancel(&self) {
        self.semaphore.cancel();
    }
}

/// Each lease goes to the first in the queue, and fits under a maximum that was stored while that
/// one waited. `own` applies while none is stored.
fn check_history(world: World, (queue, leases): (&str, &str), own: u32, followed: Option<&str>) {
    // Each maximum, and the last transaction before which it was in force.
    let mut maxima = Vec::new();
    history::replay(world, |change, entry, tree| {
        let stored = followed.and_then(|path| match (path, &tree.get(path)?.data[..]) {
            (SHARED_COUNT, data) => data.try_into().ok().map(u32::from_be_bytes),
            (_, data) => number(data),
        });
        maxima.push((stored.unwrap_or(own), entry.zxid));
        let Change::Create { path, kind: NodeKind::Ephemeral(session), .. } = change else {
            return;
        };
        if parent(path) != leases {
            return;
        }
        let below = |directory| {
            tree.iter()
                .filter(move |(path, node)| parent(path) == directory && node.owner.is_some())
        };
        let first = below(queue).map(|(_, node)| node).min_by_key(|node| node.czxid);
        let Some(first) = first.filter(|first| first.owner == Some(*session)) else {
            world.fail("first come, first served", format_args!("{path} passed {first:?}"));
        };
        let since = maxima.iter().rev().take_while(|(_, zxid)| *zxid > first.czxid);
        let (taken, max) = (below(leases).count(), since.map(|(max, _)| *max).max().unwrap());
        ensure!(
            world,
            "no lease beyond the maximum",
            taken < max as usize,
            "{path}: {taken} of {max}"
        );
    });
}
