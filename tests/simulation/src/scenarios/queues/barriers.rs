//! Barriers: nobody passes or leaves early, and after the healing everybody does.

use std::time::Duration;

use zookeeper_blocking::Permissions;
use zookeeper_blocking::recipes::{Barrier, DoubleBarrier};
use zookeeper_sim::{Fault, Sim};

use super::history::{self, Actor, Call, Calls, Node, Outcome, unexplained};
use super::{pace, timeout};
use crate::operator::Action;
use crate::world::{Shared, World, secs};

const PATH: &str = "/app/barrier";
const ACTIONS: &[Action] = &[Action::Acl, Action::Delete, Action::DeleteTree, Action::CreateRoot];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Create,
    /// With whether it was closed.
    Remove(bool),
    /// With whether it is open.
    Wait(bool),
}

pub fn single(sim: Sim) {
    let (world, (duration, pace)) = (World::new(sim), pace(sim));
    let calls = &*Box::leak(Box::new(Calls::new(world)));
    let run = move |barrier: &Barrier, step| {
        let call = calls.begin(step);
        let done = match step {
            Step::Create => barrier.create().map(|()| step),
            Step::Remove(_) => barrier.remove().map(Step::Remove),
            Step::Wait(false) => barrier.try_wait().map(Step::Wait),
            Step::Wait(true) => barrier.wait_timeout(timeout(sim, pace)).map(|()| step),
        };
        println!("{step:?}: {done:?}");
        calls.end(call, Outcome::of(&done), |it| *it = done.unwrap_or(step));
    };
    let processes = world.processes(sim.random(2..=4), move |_| {
        let barrier = Barrier::new(&world.client(), PATH).unwrap();
        while !world.is_healed() {
            let (open, close) = (Step::Remove(true), Step::Create);
            run(
                &barrier,
                sim.choose(&[close, close, open, open, Step::Wait(true), Step::Wait(false)]),
            );
            world.nap(pace);
        }
    });
    world.chaos(duration, Fault::USUAL, "/app", ACTIONS);
    // A call of 30 s may close it again. Then a wait looks within 20 s, and a nap follows.
    let mut opener = None;
    sim.eventually("each wait ends once the barrier is open", secs(200), || {
        if world.zk.node(PATH).is_some() {
            let new = || Barrier::new(&world.client(), PATH).unwrap();
            run(opener.get_or_insert_with(new), Step::Remove(true));
        }
        processes.iter().all(|process| process.has_ended())
    });

    let (nodes, calls) = sim.atomically(|| (history::nodes(world), calls.all.lock().clone()));
    let nodes: Vec<_> = nodes.iter().filter(|node| node.path == PATH).collect();
    for (call, step) in calls.iter().filter(|(call, _)| call.is_done()) {
        let was_open = !nodes.iter().any(|node| node.exists_throughout(call));
        let was_closed = nodes.iter().any(|node| node.exists_during(call));
        let is_true = match step {
            Step::Create | Step::Wait(false) => was_closed,
            Step::Remove(true) => was_closed && was_open,
            Step::Remove(false) | Step::Wait(true) => was_open,
        };
        ensure!(sim, "a barrier was as its call says", is_true, "{step:?}: {call:x?}");
    }
    let of = |wanted| calls.iter().filter(|(_, step)| *step == wanted).map(|it| it.0).collect();
    let opened = nodes.iter().filter(|node| node.deleter == Actor::Recipe);
    let extra = unexplained(nodes.iter().map(|node| node.created).collect(), of(Step::Create))
        .or(unexplained(opened.map(|node| node.deleted).collect(), of(Step::Remove(true))));
    ensure!(sim, "a call changes a barrier once, and says so", extra.is_none(), "{extra:x?}");
}

/// One attempt to enter a double barrier. Its index is the data of its nodes.
#[derive(Clone, Copy, Debug, Default)]
struct Visit {
    /// The node with which it has entered, by its czxid.
    node: Option<i64>,
    /// Whether it has begun to leave.
    is_leaving: bool,
}

pub fn double(sim: Sim) {
    let (world, (duration, pace)) = (World::new(sim), pace(sim));
    let count = sim.choose(&[1, 2, 2, 2, 3, 3]);
    let visits = &*Box::leak(Box::new(Calls::<Visit>::new(world)));
    // The time at which a `leave` returned, and the node of a member that was inside throughout.
    let leaves = Shared::<Vec<(i64, i64)>>::default();
    let visit = move |barrier: &DoubleBarrier, time: &dyn Fn() -> Duration, is_calm: bool| {
        let index = visits.begin(Visit::default());
        let barrier = barrier.clone().identifier(index.to_string());
        let entered = match !is_calm && sim.chance(0.25) {
            true => barrier.try_enter(),
            false => barrier.enter_timeout(time()).map(Some),
        };
        let outcome = Outcome::of(&entered);
        let inside = entered.ok().flatten();
        let node = inside.as_ref().map(|inside| inside.fence());
        println!("enters: {outcome:?}, with {node:x?}");
        visits.end(index, outcome, |visit| visit.node = node);
        let Some(inside) = inside else { return false };
        world.nap(pace);
        let company: Vec<_> = {
            let mut all = visits.all.lock();
            all[index].1.is_leaving = true;
            (0..all.len()).filter(|at| all[*at].1.node.is_some()).collect()
        };
        if !is_calm && sim.chance(0.15) {
            return false;
        }
        let left = inside.leave_timeout(time());
        println!("leaves: {left:?}");
        if left.is_ok() {
            sim.atomically(|| {
                let (now, all) = (history::last_zxid(world), visits.all.lock());
                let stay = company.iter().map(|at| all[*at].1).filter(|it| !it.is_leaving);
                leaves.lock().extend(stay.filter_map(|it| Some((now, it.node?))));
            });
        }
        left.is_ok()
    };
    let members = count + sim.choose(&[0, 0, 1, 1, 2]);
    let passed = Shared::new(vec![false; members]);
    world.processes(members as u64, move |number| {
        let barrier = DoubleBarrier::new(&world.client(), PATH, count).unwrap();
        loop {
            let is_calm = world.is_healed();
            let time = || if is_calm { secs(3_000) } else { timeout(sim, pace).min(secs(50)) };
            if visit(&barrier, &time, is_calm) && is_calm {
                passed.lock()[number] = true;
            }
            world.nap(pace);
        }
    });
    world.chaos(duration, Fault::USUAL, "/app", ACTIONS);
    // The last calls of the chaos take two waits of 50 s. A round takes a few naps and 20 s timers.
    sim.eventually("each member enters and leaves", secs(600), || {
        passed.lock().iter().all(|has_passed| *has_passed)
    });

    let (nodes, visits, leaves) = sim
        .atomically(|| (history::nodes(world), visits.all.lock().clone(), leaves.lock().clone()));
    let (ready, members): (Vec<_>, Vec<&Node>) =
        nodes.iter().filter(|node| node.is_in(PATH)).partition(|node| node.name() == "ready");
    // `DoubleBarrier::acl`: members need to read and write the barrier's node.
    let needed = Permissions::READ | Permissions::WRITE;
    let acls = nodes.iter().filter(|node| node.path == PATH).flat_map(|node| &node.acls);
    let lacks_rights =
        acls.flat_map(|(_, acl)| acl.iter()).any(|it| !it.permissions.contains(needed));
    // `DoubleBarrier`: it cannot tell who is inside if somebody deletes `ready`.
    let is_excused = lacks_rights || ready.iter().any(|node| node.deleter == Actor::Operator);
    for (index, (call, visit)) in visits.iter().enumerate().filter(|(_, it)| it.0.is_done()) {
        let own = members.iter().rfind(|node| *node.data == *index.to_string().as_bytes());
        if let Some(node) = visit.node {
            let there = Call { from: node, ..*call }.most_at_once(&members);
            sim.sometimes("more than N members are there", there > count);
            // `DoubleBarrier`: it does not promise that all are still alive. It cannot check those
            // that it may not read.
            let hidden = members.iter().filter(|it| !it.acls.is_empty() && it.deleted <= call.to);
            let is_complete = there + hidden.count() >= count;
            ensure!(sim, "nobody enters early", is_complete, "{there} during {call:x?}");
        }
        if let Some(own) = own.filter(|own| own.deleter == Actor::Recipe && visit.node.is_none()) {
            let is_counted = ready.iter().any(|ready| own.exists_at(ready.created));
            let check = !is_counted || is_excused;
            ensure!(sim, "who tries in vain does not count", check, "{own:x?}");
        }
    }
    for (left, node) in leaves.into_iter().filter(|_| !is_excused) {
        let stays = members.iter().find(|it| it.created == node && it.exists_at(left));
        ensure!(sim, "nobody leaves early", stays.is_none(), "at {left:#x}: {stays:x?}");
    }
}
