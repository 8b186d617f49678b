//! Members that join and leave a `Partitioner`, and work on their shares.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Partitioner;
use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::membership::{Partition, PartitionMember, PartitionState};
use zookeeper_sim::{Fault, Process, Sim};

use super::{
    RECOVERY, acl_of, chaos_time, check_acls, ephemerals, lifetime, paced, require, stay, timeout,
};
use crate::counter::{self, Increment};
use crate::holders::{self, Holders};
use crate::operator::Action::*;
use crate::world::{Shared, World, millis, secs};

/// An item of a partition, as a guard.
struct Item(Arc<Partition<usize>>, usize);

impl Deref for Item {
    type Target = Hold;

    fn deref(&self) -> &Hold {
        self.0.hold(&self.1).unwrap()
    }
}

/// The last partition of each process, or `None` once the process has left for good.
type Shares = BTreeMap<Process, Option<Weak<Partition<usize>>>>;

pub fn run(sim: Sim) {
    let (world, shares) = (World::for_turns(sim), Shared::<Shares>::default());
    let (count, items) = (sim.random(2..=3), sim.random(1..=3) as usize);
    let holders = &*Vec::from_iter((0..items).map(|_| Holders::new(world, 1))).leak();
    let admin = world.zk.client().unwrap();
    (0..items).for_each(|item| counter::create(&admin, &format!("/app/locks/{item}")));
    drop(admin);
    world.processes(count, move |number| {
        let (client, process) = (world.client(), sim.current_process().unwrap());
        shares.lock().insert(process, Some(Weak::new()));
        let partitioner =
            Partitioner::new(&client, "/app", &process.to_string(), 0..items).unwrap();
        let settle = sim.choose(&[Duration::ZERO, millis(50), secs(1), secs(1), secs(25)]);
        let partitioner = partitioner.settle(paced(world, settle)).acl(acl_of(number));
        while number == 0 || !world.is_healed() {
            if let Ok(member) = partitioner.join() {
                work(world, &member, holders, shares);
                if sim.chance(0.5) {
                    let _ = member.leave();
                }
            }
            thread::sleep(lifetime(world));
        }
        shares.lock().insert(process, None);
        stay()
    });
    let actions = [Acl, Delete, DeleteTree, CreateRoot, Exhaust];
    world.chaos(chaos_time(world), Fault::USUAL, "/app", &actions);

    let members = || {
        let shares = shares.lock().clone().into_iter();
        Vec::from_iter(shares.filter_map(|(process, share)| Some((process, share?.upgrade()))))
    };
    sim.eventually("each member has its share, and each item an owner", RECOVERY, || {
        let members = members();
        members.iter().enumerate().try_for_each(|(nth, (process, share))| {
            let share = share.as_ref().ok_or_else(|| format!("{process} has no share"))?;
            let is_dealt = share.items().copied().eq((nth..items).step_by(members.len()));
            let exists = |(_, hold): (_, &Hold)| world.zk.node(hold.path()).is_some();
            let is_held = process.inspect(|| share.is_held()) && share.iter().all(exists);
            require(is_dealt && is_held, || {
                format!("{process} has {:?}", Vec::from_iter(share.items()))
            })
        })
    });
    sim.eventually("each ephemeral node belongs to a live handle", RECOVERY, || {
        let nodes = ephemerals(world);
        require(nodes.len() == members().len() + items, || format!("there are {nodes:x?}"))
    });
    check_acls(world);
}

/// Works on one share after the other, for some time. Goes on if the world is healed by then.
fn work(
    world: World,
    member: &PartitionMember<usize>,
    holders: &[Holders],
    shares: Shared<Shares>,
) {
    let end = world.now() + 2 * lifetime(world);
    let goes_on = || world.now() < end || world.is_healed();
    while goes_on() {
        let acquired = match world.random(0..=4) {
            0 => member.try_acquire(),
            1 => member.acquire_timeout(Duration::MAX).map(Some),
            _ => member.acquire_timeout(timeout(world)).map(Some),
        };
        let Ok(Some(partition)) = acquired else {
            thread::sleep(world.duration(millis(100)..=paced(world, secs(5))));
            continue;
        };
        let partition = Arc::new(partition);
        let admit = |item: &usize| holders[*item].admit(Item(partition.clone(), *item));
        let items = Vec::from_iter(partition.items().map(admit));
        shares.lock().insert(world.current_process().unwrap(), Some(Arc::downgrade(&partition)));
        let begin = |(_, hold)| Increment::begin(world, hold);
        let increments = Vec::from_iter(partition.iter().filter_map(begin));
        let mut change = None;
        let only_polls = world.chance(0.3);
        while only_polls && change.is_none() && goes_on() {
            thread::sleep(millis(200));
            change = Some(partition.state()).filter(|state| *state != PartitionState::Acquired);
        }
        while change.is_none() && goes_on() {
            let left =
                if world.is_healed() { Duration::MAX } else { end.saturating_sub(world.now()) };
            change = partition.wait_change(&PartitionState::Acquired, left);
        }
        world.sometimes("a partition is lost", change == Some(PartitionState::Failure));
        if world.has_turn_faults() {
            // Meanwhile the next owner of an item begins to wait for it.
            thread::sleep(millis(500));
        } else {
            world.nap(secs(3));
        }
        increments.into_iter().for_each(Increment::commit);
        let is_back = change.is_some() && partition.state() == PartitionState::Acquired;
        world.assert("the state of a partition does not go back", !is_back);
        let has_nodes = || partition.iter().all(|(_, hold)| world.zk.node(hold.path()).is_some());
        holders::check_polls(world, || partition.is_held(), has_nodes);
        drop(items);
        if world.chance(0.5) {
            let _ = Arc::into_inner(partition).map(Partition::release);
        }
    }
}
