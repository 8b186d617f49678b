//! Many operations at once: submitted ones, pipelines, and the bulk calls.

use std::sync::mpsc;

use zookeeper_blocking::{Applied, Client, Error, Pending, Result, TransactionOp, op};
use zookeeper_sim::Sim;

use super::caller::{Caller, Found};
use super::calls::{self, PATHS};
use super::log::number;
use super::{judge, run};
use crate::operator::Action;
use crate::world::{World, millis};

pub fn scenario(sim: Sim) {
    let world = World::new(sim);
    let step = move |caller: &Caller| match sim.random(0..=9) {
        0..=3 => write_series(caller),
        4 | 5 => calls::write(caller),
        6 => get_many(caller),
        7 => walk(caller),
        8 => delete_shared_tree(caller),
        _ => delete_own_tree(caller),
    };
    judge(world, run(world, &[Action::Acl, Action::Delete], step));
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Submit,
    SubmitWith,
    SubmitAll,
    WriteMany,
}

/// The result of one write of a series. The outer error says that it was not accepted.
type Outcome = Result<Result<()>>;

fn send(world: World, zk: &Client, way: Way, writes: &[(&'static str, i64)]) -> Vec<Outcome> {
    // The program may take time to produce each operation.
    let is_slow = world.chance(0.4);
    let produce = |_: &op::SetData<'_>| _ = is_slow.then(|| world.nap(millis(20)));
    let sets = writes.iter().map(|(path, number)| op::SetData::new(*path, number.to_string()));
    let sets = sets.inspect(produce);
    match way {
        Way::Submit => {
            let pending: Vec<_> = sets.map(|set| zk.submit(set)).collect();
            let wait = |pending: Pending<_>| pending.wait().map(drop);
            pending.into_iter().map(|pending| pending.map(wait)).collect()
        }
        Way::SubmitWith => {
            let submit = |set| {
                let (sender, result) = mpsc::channel();
                zk.submit_with(set, move |set| sender.send(set.map(drop)).unwrap()).map(|()| result)
            };
            let pending: Vec<_> = sets.map(submit).collect();
            pending.into_iter().map(|pending| pending.map(|it| it.recv().unwrap())).collect()
        }
        Way::SubmitAll => match zk.submit_all(sets) {
            Ok(pending) => pending.map(|set| Ok(set.map(drop))).collect(),
            Err(error) => vec![Err(error); writes.len()],
        },
        Way::WriteMany => {
            let ops = sets.zip(writes).map(|(set, (path, number))| match number % 3 {
                0 => TransactionOp::from(op::Create::new(*path).data(number.to_string())),
                _ => set.into(),
            });
            zk.write_many(ops).into_iter().map(|result| Ok(result.map(drop))).collect()
        }
    }
}

fn write_series(caller: &Caller) {
    use Way::*;
    let world = caller.world;
    let way = world.choose(&[Submit, SubmitWith, SubmitAll, WriteMany, WriteMany]);
    let (is_pipeline, count) = (world.chance(0.6), world.random(2..=9) as u32);
    let path = || if world.chance(0.02) { "invalid" } else { world.choose(&PATHS) };
    let writes: Vec<_> = (0..count).map(|_| (path(), caller.number())).collect();
    // Each may wait for a place until its own deadline.
    let timeouts = if matches!(way, Submit | SubmitWith) { count } else { 1 };
    let name = format!("{way:?} of {writes:?}, pipeline {is_pipeline}");
    // These may fill the client for a moment.
    let reads = (0..world.choose(&[0, 2])).map(|_| caller.zk.submit(op::Exists::new("/app")));
    let _reads = Vec::from_iter(reads);
    let (outcomes, call) = caller.calls(name, timeouts, |zk| {
        send(world, &if is_pipeline { zk.pipeline() } else { zk.clone() }, way, &writes)
    });
    let (call, mut accepted) = (call.never_repeated(), Vec::new());
    assert_eq!(outcomes.len(), writes.len());
    for ((_, number), outcome) in writes.into_iter().zip(outcomes) {
        let error = outcome.as_ref().map_or_else(Some, |result| result.as_ref().err());
        caller.wrote(&call, number, error);
        // `pipeline`: a request that `submit` refuses does not stop it.
        accepted.extend(outcome.ok().map(|result| (number, result)));
    }
    caller.claim(move |log| {
        for (index, (number, result)) in accepted.iter().enumerate() {
            for (later, later_result) in &accepted[index + 1..] {
                let Some(second) = log.writes(*later).first() else { continue };
                let story =
                    || format!("{}: {number} {result:?}, {later} {later_result:?}", call.name);
                // `SessionState::Expired`: a session that the client has given up may live on.
                let first = log.writes(*number).first().filter(|it| it.session == second.session);
                if let Some(first) = first {
                    // `write_many`: after a refusal, writes to unrelated nodes may change places.
                    let may_swap = way == WriteMany && !is_pipeline && first.path != second.path;
                    let is_ordered = may_swap || first.position < second.position;
                    ensure!(world, "writes keep their order", is_ordered, "{}", story());
                }
                let is_gap = match result {
                    // `pipeline`: a refusal by the server does not stop it.
                    Ok(()) | Err(Error::Refused { .. }) => false,
                    Err(error) if error.applied() == Applied::No => true,
                    // The server may have refused it. Its reply comes before the later one.
                    Err(error) => later_result.is_ok() && !matches!(error, Error::Timeout { .. }),
                };
                world.sometimes("a write is applied after a lost one", is_gap);
                ensure!(world, "a pipeline has no gap", !(is_pipeline && is_gap), "{}", story());
            }
        }
    });
}

fn get_many(caller: &Caller) {
    let paths: Vec<_> = (0..6).map(|_| caller.world.choose(&PATHS)).collect();
    let (reads, call) = caller.call(format!("get_many {paths:?}"), |zk| {
        zk.get_many(&paths).map(|reads| Vec::from_iter(reads.iter().map(calls::found)))
    });
    for (path, found) in paths.into_iter().zip(reads.unwrap_or_default()) {
        found.into_iter().for_each(|found| caller.read(&call, path, found));
    }
}

/// A walk and a recursive delete have a call timeout for each request, and repeat some.
const MANY: u32 = 1_000;

fn walk(caller: &Caller) {
    let (nodes, call) = caller.calls("walk".to_owned(), MANY, |zk| {
        let node = |node: Result<(String, Vec<u8>, _)>| node.map(|it| (it.0, number(&it.1)));
        Vec::from_iter(zk.walk("/app").into_iter().map(node))
    });
    let is_sorted = nodes.iter().flatten().is_sorted_by(|first, second| first.0 < second.0);
    ensure!(caller.world, "a walk keeps its order", is_sorted, "{nodes:?}");
    let is_whole = nodes.iter().all(|node| node.as_ref().err().is_none_or(Error::is_no_node));
    for path in PATHS {
        match nodes.iter().flatten().find(|node| node.0 == path) {
            Some((_, data)) => caller.read(&call, path, Found::Data(*data)),
            None if is_whole => caller.read(&call, path, Found::Nothing),
            None => {}
        }
    }
}

fn delete_shared_tree(caller: &Caller) {
    let root = caller.world.choose(&PATHS[1..]);
    let (deleted, call) =
        caller.calls(format!("delete_recursive {root}"), MANY, |zk| zk.delete_recursive(root));
    caller.world.sometimes("there is nothing to delete", matches!(deleted, Ok(0)));
    deleted.iter().for_each(|_| caller.decided(&call, root, Found::Nothing));
}

/// Nobody else touches this tree, so all its deletions belong to one call.
fn delete_own_tree(caller: &Caller) {
    let (world, root) = (caller.world, format!("/own/{}", caller.number()));
    let creates = PATHS.map(|path| op::Create::new(path.replace("/app", &root)));
    caller.call(format!("create {root}"), |zk| zk.write_many(creates).len());
    let (deleted, call) =
        caller.calls(format!("delete_recursive {root}"), MANY, |zk| zk.delete_recursive(&root));
    let count = match deleted {
        Ok(count) => count,
        Err(error) if error.applied() == Applied::No => 0,
        Err(_) => return,
    };
    caller.claim(move |log| {
        let (name, logged) = (call.name, log.deletions(&root));
        ensure!(world, "deletions are counted", count == logged, "{name}: {count}, but {logged}");
    });
}
