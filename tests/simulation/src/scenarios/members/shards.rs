//! Members that join and leave a fleet of `Shards`, with lists that differ and tenants that change.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Shards;
use zookeeper_blocking::recipes::lock::Hold;
use zookeeper_blocking::recipes::membership::ShardMember;
use zookeeper_blocking::{CancellationToken, Client, CreateMode, Loss, Session, Version, op};
use zookeeper_sim::{Fault, Process, Sim};

use super::{RECOVERY, acl_of, chaos_time, check_acls, ephemerals, lifetime, paced, require, stay};
use crate::counter::{self, Increment};
use crate::operator::Action::*;
use crate::world::{Shared, World, millis, secs};

const FLEET: &str = "/app/fleet";
const TENANTS: &str = "/app/tenants";
const MAX_ITEMS: u64 = 6;

/// The number of a member's fixed items, or the tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Offer {
    Items(u64),
    Tenants,
}

#[derive(Clone)]
struct Member {
    id: u64,
    name: String,
    offer: Offer,
    handle: Weak<ShardMember>,
}

/// A call of the work that has not returned.
#[derive(Clone)]
struct Run {
    member: u64,
    process: Process,
    start: u32,
    item: String,
    path: String,
    /// It reports the same loss as the hold does.
    session: Session,
}

#[derive(Default)]
struct Log {
    /// The last member of each process, or `None` once the process has left for good.
    members: BTreeMap<Process, Option<Member>>,
    last_member_id: u64,
    runs: Vec<Run>,
    fences: BTreeMap<String, i64>,
    last_start: Duration,
}

#[derive(Clone, Copy)]
struct Fleet {
    world: World,
    log: Shared<Log>,
    /// What most members offer.
    usual_offer: Offer,
}

pub fn run(sim: Sim) {
    let world = World::for_turns(sim);
    let fleet = Fleet { world, log: Shared::default(), usual_offer: random_offer(world) };
    let admin = world.zk.client().unwrap();
    (0..MAX_ITEMS).for_each(|item| counter::create(&admin, &format!("{FLEET}/claims/{item}")));
    drop(admin);
    world.processes(sim.random(2..=4), move |number| fleet.run_process(number));
    thread::scope(|scope| {
        let end = world.now() + chaos_time(world);
        scope.spawn(move || change_tenants(world, end));
        let actions = [Acl, Delete, DeleteTree, CreateRoot, Exhaust, Grow];
        world.chaos(chaos_time(world), Fault::USUAL, "/app", &actions);
    });

    sim.eventually("each item has an owner at work, and no other work runs", RECOVERY, || {
        fleet.check_owners()
    });
    sim.eventually("each ephemeral node belongs to a member or to its work", RECOVERY, || {
        let (nodes, wanted) = (ephemerals(world), fleet.members().len() + fleet.items().len());
        // Members that disagree on the assignment both keep their claims.
        let is_tidy = nodes.len() == wanted || world.has_begun(Grow);
        require(is_tidy, || format!("there are {nodes:x?}"))
    });
    sim.eventually("the fleet comes to rest", RECOVERY, || {
        let rest = world.now() - fleet.log.lock().last_start;
        require(rest > secs(45), || format!("work began {rest:?} ago"))?;
        fleet.check_owners()
    });
    sim.eventually("the shares are bounded", RECOVERY, || fleet.check_shares());
    check_acls(world);
}

fn random_offer(world: World) -> Offer {
    if world.chance(0.5) { Offer::Tenants } else { Offer::Items(world.random(1..=MAX_ITEMS)) }
}

/// Creates and deletes tenants until the time `end`. Any of these writes may fail.
fn change_tenants(world: World, end: Duration) {
    let zk = Client::builder(&world.zk.connect_string()).call_timeout(secs(2)).start().unwrap();
    let gap = world.choose(&[secs(1), secs(8)]);
    while world.now() < end {
        let path = format!("{TENANTS}/{}", world.random(0..=MAX_ITEMS - 1));
        if world.chance(0.6) {
            let _ = zk.create_with_parents(op::Create::new(path).mode(CreateMode::Persistent));
        } else {
            let _ = zk.delete(&path, Version::Any);
        }
        thread::sleep(millis(world.random(0..=gap.as_millis() as u64)));
    }
}

impl Fleet {
    fn run_process(self, number: usize) {
        let Self { world, log, .. } = self;
        let (client, process) = (world.client(), world.current_process().unwrap());
        while number == 0 || !world.is_healed() {
            let token = CancellationToken::new();
            let (id, member) = self.start_member(&client.with_cancellation(&token), number);
            thread::sleep(2 * lifetime(world));
            if world.is_healed() {
                stay();
            }
            self.leave(id, member, &token);
            thread::sleep(lifetime(world) / 2);
        }
        log.lock().members.insert(process, None);
        stay()
    }

    fn start_member(self, client: &Client, number: usize) -> (u64, Arc<ShardMember>) {
        let Self { world, log, usual_offer } = self;
        let process = world.current_process().unwrap();
        let id = {
            let mut log = log.lock();
            log.last_member_id += 1;
            log.last_member_id
        };
        let own = process.to_string();
        let name = world.choose(&[own.clone(), own.clone(), format!("{own}@{id}"), "a".to_owned()]);
        let offer = if world.chance(0.8) { usual_offer } else { random_offer(world) };
        let shards = Shards::new(client, FLEET, &name).unwrap().acl(acl_of(number));
        let mut builder = match offer {
            Offer::Items(count) => shards.items(0..count),
            Offer::Tenants => shards.children_of(TENANTS),
        };
        if world.chance(0.4) {
            builder = builder.settle(paced(world, world.choose(&[Duration::ZERO, secs(5)])));
        }
        let member = Arc::new(builder.start(move |item, hold| self.work(id, item, hold)).unwrap());
        let handle = Arc::downgrade(&member);
        log.lock().members.insert(process, Some(Member { id, name, offer, handle }));
        (id, member)
    }

    fn leave(self, id: u64, member: Arc<ShardMember>, token: &CancellationToken) {
        let world = self.world;
        let member = Arc::into_inner(member).unwrap();
        let closed = match world.random(0..=3) {
            0 => return drop(member),
            1 => member.close_timeout(world.duration(Duration::ZERO..=secs(5))),
            2 => member.close(),
            _ => {
                token.cancel();
                world.nap(secs(2));
                member.close()
            }
        };
        let has_ended = closed.is_err() || self.runs().iter().all(|run| run.member != id);
        world.assert("a close that succeeds has waited for the work", has_ended);
    }

    fn work(self, member: u64, item: &str, hold: &Hold) -> Result<(), &'static str> {
        let world = self.world;
        world.atomically(|| self.admit(member, item, hold));
        let increment = Increment::begin(world, hold);
        let fails = !world.is_healed() && !world.has_turn_faults() && world.chance(0.15);
        hold.wait_stop(if fails { world.duration(millis(1)..=secs(5)) } else { Duration::MAX });
        world.sometimes("an item is handed over", hold.should_stop() && hold.is_held());
        world.sometimes("an item is lost in an outage", hold.lost() == Some(Loss::Silence));
        world.sometimes("an item's claim is deleted", hold.lost() == Some(Loss::NodeDeleted));
        if world.has_turn_faults() {
            // Meanwhile the next owner begins to wait for the item.
            thread::sleep(millis(300));
        } else {
            world.nap(secs(5));
        }
        increment.into_iter().for_each(Increment::commit);
        self.log.lock().runs.retain(|run| run.path != hold.path());
        match world.random(0..=2) {
            0 if fails => resume_unwind(Box::new("a bug")),
            1 if fails => Err("a bad item"),
            _ => Ok(()),
        }
    }

    /// Checks a call of the work against the other calls for its item, and records it.
    fn admit(self, member: u64, item: &str, hold: &Hold) {
        let Self { world, log, .. } = self;
        let process = world.current_process().unwrap();
        let (path, session) = (hold.path().to_owned(), hold.session().clone());
        let new =
            Run { member, process, start: process.starts(), item: item.into(), path, session };
        for old in self.runs().iter().filter(|old| old.item == item) {
            let is_single = old.member != member && !(self.holds(old) && self.holds(&new));
            ensure!(world, "an item has one owner", is_single, "{} beside {}", new.path, old.path);
        }
        // A process that was paused may begin to work after it has lost its claim.
        if world.zk.node(&new.path).is_some() {
            let before = log.lock().fences.insert(item.into(), hold.fence());
            let grows = before <= Some(hold.fence());
            ensure!(world, "an item's fences grow", grows, "{hold:?} after {before:x?}");
        }
        let now = world.now();
        log.lock().last_start = now;
        log.lock().runs.push(new);
    }

    fn holds(self, run: &Run) -> bool {
        // `Hold`: it does not report in time if somebody deletes its node.
        let is_broken =
            self.world.may_be_deleted(&run.path) && self.world.zk.node(&run.path).is_none();
        !is_broken && run.process.inspect(|| run.session.is_sure())
    }

    /// Returns the runs of the processes that are alive.
    fn runs(self) -> Vec<Run> {
        let mut runs = self.log.lock().runs.clone();
        runs.retain(|run| !run.process.is_killed() && run.process.starts() == run.start);
        runs
    }

    fn members(self) -> Vec<(Process, Member)> {
        let members = self.log.lock().members.clone().into_iter();
        members.filter_map(|(process, member)| Some((process, member?))).collect()
    }

    fn items_of(self, offer: Offer) -> Vec<String> {
        match offer {
            Offer::Items(count) => (0..count).map(|item| item.to_string()).collect(),
            Offer::Tenants => self.world.zk.children(TENANTS).unwrap_or_default(),
        }
    }

    fn items(self) -> BTreeSet<String> {
        self.members().iter().flat_map(|(_, member)| self.items_of(member.offer)).collect()
    }

    fn check_owners(self) -> Result<(), String> {
        let members = self.members();
        for (process, member) in &members {
            require(member.handle.strong_count() > 0, || format!("{process} is no member"))?;
            let failure = process.inspect(|| member.handle.upgrade()?.failure());
            require(failure.is_none(), || format!("{process} has {failure:?}"))?;
        }
        let runs = self.runs();
        for run in &runs {
            let offers =
                |it: &Member| it.id == run.member && self.items_of(it.offer).contains(&run.item);
            let is_due = members.iter().any(|(_, member)| offers(member));
            let is_held = self.world.zk.node(&run.path).is_some() && self.holds(run);
            require(is_due && is_held, || format!("{} is at work", run.path))?;
        }
        let mut working = Vec::from_iter(runs.iter().map(|run| &run.item));
        working.sort();
        let items = self.items();
        require(working.iter().copied().eq(&items), || format!("{working:?} of {items:?} run"))
    }

    fn check_shares(self) -> Result<(), String> {
        let members = self.members();
        // The operator may have overwritten an offer.
        if self.world.has_begun(Grow)
            || members.iter().any(|(_, it)| it.offer != members[0].1.offer)
        {
            return Ok(());
        }
        let names = BTreeSet::from_iter(members.iter().map(|(_, member)| &member.name));
        let bound = (5 * self.items().len()).div_ceil(4 * names.len());
        let runs = self.runs();
        members.iter().try_for_each(|(process, member)| {
            let share = runs.iter().filter(|run| run.member == member.id).count();
            require(share <= bound, || format!("{process} has {share} items"))
        })
    }
}
