//! Candidates that campaign, latches, and an observer, in one election.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::election::{CloseMode, Leadership};
use zookeeper_blocking::recipes::lock::Contender;
use zookeeper_blocking::recipes::watch::TryRecv;
use zookeeper_blocking::recipes::{Election, Latch, NameStyle};
use zookeeper_blocking::{Client, Loss, Session};
use zookeeper_sim::{Fault, Process, Sim};

use super::terms::Terms;
use super::{
    RECOVERY, acl_of, chaos_time, check_acls, ephemerals, lifetime, paced, require, timeout,
};
use crate::counter::{self, Increment};
use crate::holders;
use crate::operator::Action::*;
use crate::world::{Shared, World, millis, secs};

const PATH: &str = "/app/leader";

/// The candidates that will do nothing more, with their latches.
type Settled = BTreeMap<Process, (Client, Option<Arc<Latch>>)>;

pub fn run(sim: Sim) {
    let world = World::for_turns(sim);
    counter::create(&world.zk.client().unwrap(), PATH);
    let (terms, settled) = (Terms::new(world), Shared::<Settled>::default());
    let (count, latches) = (sim.random(2..=3), sim.choose(&[0.3, 0.7, 1.0]));
    let style = sim.choose(&[NameStyle::Kazoo, NameStyle::Curator]);
    world.processes(count, move |number| {
        let client = world.client();
        let election = Election::new(&client, PATH).unwrap().name_style(style);
        let election = election.identifier(number.to_string()).acl(acl_of(number));
        let mut kept = None;
        while kept.is_none() && !world.is_healed() {
            world.nap(paced(world, secs(10)));
            if sim.chance(latches) {
                kept = run_latch(world, terms, &election);
            } else if sim.chance(0.2) {
                lead_until_cancelled(world, &election);
            } else {
                campaign(world, terms, &election);
            }
        }
        if kept.is_none() && number == 0 {
            kept = run_latch(world, terms, &election);
        }
        settled.lock().insert(sim.current_process().unwrap(), (client, kept));
    });
    let (observed, is_fresh) = (Shared::default(), Shared::new(false));
    sim.process("observer", move || observe(world, style, observed, is_fresh));
    let actions = [Acl, Delete, DeleteTree, CreateRoot, Grow, Exhaust];
    world.chaos(chaos_time(world), Fault::USUAL, "/app", &actions);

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
    *is_fresh.lock() = false;
    sim.eventually("the observer is fresh", RECOVERY, || *is_fresh.lock());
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
    let increment = Increment::begin(world, &leadership);
    if world.chance(0.3) {
        let _ = leadership.proclaim(format!("{:?}", world.now()));
    }
    if world.chance(0.5) {
        leadership.wait_lost(lifetime(world));
    } else {
        world.nap(paced(world, secs(20)));
    }
    world.sometimes("a leadership is lost", !leadership.is_held());
    increment.into_iter().for_each(Increment::commit);
    let has_node = || world.zk.node(leadership.path()).is_some();
    holders::check_polls(world, || !leadership.should_stop(), has_node);
    if world.chance(0.5) {
        let _ = Arc::into_inner(leadership).map(Leadership::resign);
    }
}

fn lead_until_cancelled(world: World, election: &Election) {
    let _ = election.run(|leadership| {
        let is_unasked = leadership.should_stop() && leadership.is_held();
        world.assert("an earlier cancel does not stop a leader", !is_unasked);
        thread::scope(|scope| {
            scope.spawn(|| (world.nap(paced(world, secs(10))), election.cancel()));
            world.assert("a cancel stops a leader", leadership.wait_stop(RECOVERY));
        });
        world.sometimes("a leader that is asked to stop still leads", leadership.is_held());
    });
}

/// Runs a latch for some time. Returns it if the world is healed by then.
fn run_latch(world: World, terms: Terms, election: &Election) -> Option<Arc<Latch>> {
    let (own, leads) = (Shared::<Weak<Latch>>::default(), Shared::new(false));
    let (has_started, works) = (Shared::new(false), world.chance(0.5));
    let (is_closing, nodes) = (Shared::new(false), Shared::<Vec<(Session, String)>>::default());
    let increment = Shared::new(None);
    let listener = move |leadership: Option<&Leadership>| {
        let led = std::mem::replace(&mut *leads.lock(), leadership.is_some());
        world.assert("the listener hears of each term once", led != leadership.is_some());
        let Some(leadership) = leadership else { return };
        nodes.lock().push((leadership.session().clone(), leadership.path().to_owned()));
        while !*has_started.lock() {
            thread::sleep(millis(1));
        }
        let (latch, fence) = (own.lock().clone(), leadership.fence());
        let says_so = move || latch.upgrade().is_some_and(|it| it.fence() == Some(fence));
        terms.begin(fence, leadership.path(), says_so);
        let begun = Increment::begin(world, leadership);
        *increment.lock() = begun;
        if world.chance(0.3) {
            let _ = leadership.proclaim(format!("{:?}", world.now()));
        }
        if !works {
            return;
        }
        // Only the library ends these. A listener that stays keeps a node without a handle.
        if world.chance(0.5) {
            leadership.wait_stop(Duration::MAX);
        }
        while leadership.is_held() {
            thread::sleep(secs(2));
        }
        let is_closed = leadership.lost() == Some(Loss::LatchClosed);
        world.sometimes("a working listener loses", !is_closed);
        world.sometimes("a working listener learns of a close", is_closed);
        world.assert("only a close is reported as one", !is_closed || *is_closing.lock());
    };
    let latch = Arc::new(election.latch(listener).unwrap());
    *own.lock() = Arc::downgrade(&latch);
    *has_started.lock() = true;
    thread::sleep(lifetime(world));
    world.sometimes("a latch is refused", latch.failure().is_some());
    if world.is_healed() {
        return Some(latch);
    }
    let increment = increment.lock().take();
    increment.into_iter().for_each(Increment::commit);
    *is_closing.lock() = true;
    let mode = world.choose(&[None, Some(CloseMode::Silent), Some(CloseMode::NotifyLeader)]);
    let (latch, mode) = Arc::into_inner(latch).zip(mode)?;
    let closed = match world.chance(0.5) {
        true => latch.close(mode),
        false => latch.close_timeout(mode, timeout(world)),
    };
    if closed.is_ok() && mode == CloseMode::NotifyLeader {
        world.assert("the listener hears of each term once", !*leads.lock());
    }
    let nodes = std::mem::take(&mut *nodes.lock());
    for (session, path) in nodes.iter().filter(|_| closed.is_ok()) {
        let stays = world.zk.node(path).is_some() && session.is_alive();
        ensure!(world, "a closed latch has no node of any term", !stays, "{path} stays");
    }
    None
}

fn observe(
    world: World,
    style: NameStyle,
    last: Shared<Option<Option<Contender>>>,
    is_fresh: Shared<bool>,
) {
    *last.lock() = None;
    let observer = Election::new(&world.client(), PATH).unwrap().name_style(style).observe();
    loop {
        let change = match world.random(0..=3) {
            0 => observer.try_recv().ok().and_then(|change| match change {
                TryRecv::Present(leader) => Some(Some(leader)),
                TryRecv::Absent => Some(None),
                TryRecv::Unchanged => None,
            }),
            1 => observer.recv_timeout(secs(30)).ok(),
            _ => observer.recv_timeout(timeout(world)).ok(),
        };
        if change.is_some() {
            let before = std::mem::replace(&mut *last.lock(), change.clone());
            world.assert("an observer reports only changes", before != change);
        }
        let is_fresh_now = observer.is_fresh();
        *is_fresh.lock() |= is_fresh_now;
        world.nap(secs(5));
    }
}
