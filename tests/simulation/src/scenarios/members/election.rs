//! Candidates that campaign, latches, and an observer, in one election.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::thread;

use zookeeper_blocking::Client;
use zookeeper_blocking::recipes::election::{CloseMode, Leadership};
use zookeeper_blocking::recipes::lock::Contender;
use zookeeper_blocking::recipes::watch::TryRecv;
use zookeeper_blocking::recipes::{Election, Latch, NameStyle};
use zookeeper_sim::{Fault, Process, Sim};

use super::terms::Terms;
use super::{CHAOS, RECOVERY, acl_of, check_acls, ephemerals, lifetime, require, timeout};
use crate::operator::Action::*;
use crate::world::{Shared, World, millis, secs};

const PATH: &str = "/app/leader";

/// The candidates that will do nothing more, with their latches.
type Settled = BTreeMap<Process, (Client, Option<Arc<Latch>>)>;

pub fn run(sim: Sim) {
    let world = World::new(sim);
    let (terms, settled) = (Terms::new(world), Shared::<Settled>::default());
    let (count, latches) = (sim.random(2..=3), sim.choose(&[0.3, 0.7, 1.0]));
    let style = sim.choose(&[NameStyle::Kazoo, NameStyle::Curator]);
    world.processes(count, move |number| {
        let client = world.client();
        let election = Election::new(&client, PATH).unwrap().name_style(style);
        let election = election.identifier(number.to_string()).acl(acl_of(number));
        let mut kept = None;
        while kept.is_none() && !world.is_healed() {
            world.nap(secs(10));
            if sim.chance(latches) {
                kept = run_latch(world, terms, &election);
            } else {
                campaign(world, terms, &election);
            }
        }
        if kept.is_none() && number == 0 {
            kept = run_latch(world, terms, &election);
        }
        settled.lock().insert(sim.current_process().unwrap(), (client, kept));
    });
    let observed = Shared::default();
    sim.process("observer", move || observe(world, style, observed));
    world.chaos(CHAOS, Fault::USUAL, "/app", &[Acl, Delete, DeleteTree, CreateRoot, Grow, Exhaust]);

    sim.eventually("each call ends", RECOVERY, || settled.lock().len() == count as usize);
    let settled = settled.lock().clone();
    let latches = || settled.iter().filter_map(|(it, (zk, latch))| Some((it, zk, latch.as_ref()?)));
    sim.eventually("each ephemeral node belongs to a live handle", RECOVERY, || {
        let nodes = ephemerals(world);
        let has_node = |id| nodes.iter().any(|(_, session)| *session == id);
        let owners = latches().filter(|(_, client, _)| has_node(client.session_id())).count();
        require(owners == nodes.len(), || format!("{owners} latches have {nodes:x?}"))
    });
    let leader = || {
        let fences = latches().filter_map(|(process, _, latch)| process.inspect(|| latch.fence()));
        let nodes = ephemerals(world).into_iter().filter_map(|(path, _)| world.zk.node(&path));
        match (&fences.collect::<Vec<_>>()[..], nodes.min_by_key(|node| node.stat.czxid)) {
            ([fence], Some(first)) if *fence == first.stat.czxid => Ok(first),
            (fences, _) => Err(format!("the leaders have the fences {fences:x?}")),
        }
    };
    sim.eventually("only the first candidate leads", RECOVERY, || leader().map(drop));
    sim.eventually("the observer sees the leader", RECOVERY, || {
        let (node, seen) = (leader()?, observed.lock().clone().flatten());
        let (fence, data) = seen.map(|seen| (seen.fence, seen.identifier)).unzip();
        require((fence, data) == (Some(node.stat.czxid), node.data), || format!("sees {fence:x?}"))
    });
    check_acls(world);
}

fn campaign(world: World, terms: Terms, election: &Election) {
    let elected = match world.random(0..=4) {
        0 => election.try_campaign(),
        1 => election.campaign().map(Some),
        _ => election.campaign_timeout(timeout(world)).map(Some),
    };
    let Ok(Some(leadership)) = elected else { return };
    let leadership = Arc::new(leadership);
    let weak = Arc::downgrade(&leadership);
    let says_so = move || weak.upgrade().is_some_and(|it| it.is_held());
    terms.begin(leadership.fence(), leadership.path(), says_so);
    if world.chance(0.3) {
        let _ = leadership.proclaim(format!("{:?}", world.now()));
    }
    if world.chance(0.5) {
        leadership.wait_lost(lifetime(world));
    } else {
        world.nap(secs(20));
    }
    world.sometimes("a leadership is lost", !leadership.is_held());
    if world.chance(0.5) {
        let _ = Arc::into_inner(leadership).map(Leadership::resign);
    }
}

/// Runs a latch for some time. Returns it if the world is healed by then.
fn run_latch(world: World, terms: Terms, election: &Election) -> Option<Arc<Latch>> {
    let (own, leads) = (Shared::<Weak<Latch>>::default(), Shared::new(false));
    let (has_started, works) = (Shared::new(false), Shared::new(world.chance(0.5)));
    let listener = move |leadership: Option<&Leadership>| {
        let led = std::mem::replace(&mut *leads.lock(), leadership.is_some());
        world.assert("the listener hears of each term once", led != leadership.is_some());
        let Some(leadership) = leadership else { return };
        while !*has_started.lock() {
            thread::sleep(millis(1));
        }
        let (latch, fence) = (own.lock().clone(), leadership.fence());
        let says_so = move || latch.upgrade().is_some_and(|it| it.fence() == Some(fence));
        terms.begin(fence, leadership.path(), says_so);
        if world.chance(0.3) {
            let _ = leadership.proclaim(format!("{:?}", world.now()));
        }
        while leadership.is_held() && *works.lock() {
            thread::sleep(secs(2));
        }
        world.sometimes("a working listener loses", *works.lock());
    };
    let latch = Arc::new(election.latch(listener).unwrap());
    *own.lock() = Arc::downgrade(&latch);
    *has_started.lock() = true;
    thread::sleep(lifetime(world));
    world.sometimes("a latch is refused", latch.failure().is_some());
    if world.is_healed() {
        return Some(latch);
    }
    *works.lock() = false;
    let mode = world.choose(&[None, Some(CloseMode::Silent), Some(CloseMode::NotifyLeader)]);
    let (latch, mode) = Arc::into_inner(latch).zip(mode)?;
    if latch.close(mode).is_ok() && mode == CloseMode::NotifyLeader {
        world.assert("the listener hears of each term once", !*leads.lock());
    }
    None
}

fn observe(world: World, style: NameStyle, last: Shared<Option<Option<Contender>>>) {
    *last.lock() = None;
    let observer = Election::new(&world.client(), PATH).unwrap().name_style(style).observe();
    loop {
        let change = match world.random(0..=3) {
            0 => observer.try_recv().ok().and_then(|change| match change {
                TryRecv::Present(leader) => Some(Some(leader)),
                TryRecv::Absent => Some(None),
                TryRecv::Unchanged => None,
            }),
            1 => observer.recv().ok(),
            _ => observer.recv_timeout(timeout(world)).ok(),
        };
        if change.is_some() {
            let before = std::mem::replace(&mut *last.lock(), change.clone());
            world.assert("an observer reports only changes", before != change);
        }
        world.nap(secs(5));
    }
}
