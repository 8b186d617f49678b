//! Plain calls and transactions; protected creates and guaranteed deletes.

use std::collections::BTreeSet;

use zookeeper_blocking::{Applied, CreateMode, Error, Result, SessionState, Stat, Version, op};
use zookeeper_sim::Sim;

use super::caller::{Caller, Found};
use super::log::number;
use super::{judge, run, servers};
use crate::operator::Action;
use crate::world::World;

/// In the order of a walk.
pub const PATHS: [&str; 5] = ["/app", "/app/a", "/app/a/a", "/app/a/b", "/app/b"];

pub fn plain(sim: Sim) {
    let world = servers::often_read_only(sim);
    let step = move |caller: &Caller| if sim.chance(0.5) { write(caller) } else { read(caller) };
    judge(world, run(world, &[Action::Acl, Action::Delete], step));
}

/// Returns what a read of data has found, unless it has failed.
pub fn found(read: &Result<(Vec<u8>, Stat)>) -> Option<Found> {
    match read {
        Ok((data, _)) => Some(Found::Data(number(data))),
        Err(error) => error.is_no_node().then_some(Found::Nothing),
    }
}

pub fn write(caller: &Caller) {
    let world = caller.world;
    let (path, other, number) = (world.choose(&PATHS), world.choose(&PATHS), caller.number());
    let (kind, data) = (world.random(0..=7), number.to_string());
    let version = world.choose(&[Version::Any, Version::Any, Version::Exactly(0)]);
    if kind == 0 {
        let (deleted, call) = caller.call(format!("delete {path}"), |zk| zk.delete(path, version));
        return deleted.iter().for_each(|()| caller.decided(&call, path, Found::Nothing));
    }
    let is_ephemeral = path.ends_with('b') && world.chance(0.3);
    let mode = if is_ephemeral { CreateMode::Ephemeral } else { CreateMode::Persistent };
    let create = op::Create::new(path).data(data.as_str()).mode(mode);
    let (result, call) = caller.call(format!("write {number} to {path}"), |zk| match kind {
        1 => zk.call(create).map(drop),
        2 => zk.create_with_parents(create).map(drop),
        3 => zk.transaction().delete(other, version).op(create).commit().map(drop),
        4 => zk
            .transaction()
            .check(other, version)
            .set_data(path, data.as_str(), version)
            .commit()
            .map(drop),
        _ => zk.set_data(path, &data, version).map(drop),
    });
    caller.wrote(&call, number, result.as_ref().err());
}

fn read(caller: &Caller) {
    let (world, path) = (caller.world, caller.world.choose(&PATHS));
    match world.random(0..=3) {
        0 => {
            let (read, call) = caller.calls(format!("sync and get {path}"), 2, |zk| {
                zk.sync(path).map(|()| found(&zk.get_data(path)))
            });
            read.into_iter().flatten().for_each(|found| caller.decided(&call, path, found));
        }
        1 => {
            let (names, call) = caller.call(format!("list {path}"), |zk| zk.get_children(path));
            let Ok(names) = names else { return };
            for child in PATHS.into_iter().filter(|it| it.rsplit_once('/').unwrap().0 == path) {
                let is_listed = names.iter().any(|name| child == format!("{path}/{name}"));
                caller.read(&call, child, if is_listed { Found::Node } else { Found::Nothing });
            }
        }
        _ => {
            let (read, call) = caller.call(format!("get {path}"), |zk| found(&zk.get_data(path)));
            let is_read_only = read.is_some() && caller.zk.state() == SessionState::ReadOnly;
            world.sometimes("a read-only server answers", is_read_only);
            read.into_iter().for_each(|found| caller.read(&call, path, found));
        }
    }
}

pub fn protected(sim: Sim) {
    let world = World::new(sim);
    // `create_protected` is not for nodes that others delete.
    let actions = sim.choose(&[&[][..], &[Action::Acl]]);
    let step = move |caller: &Caller| create_and_delete(caller, !actions.is_empty());
    judge(world, run(world, actions, step));
}

fn create_and_delete(caller: &Caller, may_be_refused: bool) {
    let (world, number) = (caller.world, caller.number());
    let (mode, is_ephemeral) = world.choose(&[
        (CreateMode::Persistent, false),
        (CreateMode::PersistentSequential, false),
        (CreateMode::EphemeralSequential, true),
    ]);
    let mark = format!("-n{number}-");
    let create = op::Create::new(format!("/app/n{number}-")).data(number.to_string()).mode(mode);
    let (created, call) = caller.call(format!("create_protected {number}, {mode:?}"), |zk| {
        zk.create_protected(create).map(|created| created.path)
    });
    if is_ephemeral {
        // Its page: the node of an earlier session does not count.
        let (name, path) = (call.name, created.clone().ok());
        caller.claim(move |log| {
            let writes = log.writes(number);
            let sessions: BTreeSet<_> = writes.iter().map(|write| write.session).collect();
            let is_right = sessions.len() == writes.len()
                && path.is_none_or(|path| writes.iter().any(|write| write.path == path));
            ensure!(world, "a session creates its node once", is_right, "{name}: {writes:x?}");
        });
    } else {
        caller.wrote(&call.never_repeated(), number, created.as_ref().err());
    }
    let Ok(path) = created else {
        return caller.cleans_up("a failed create leaves no node", mark);
    };

    let (deleted, call) = caller.call(format!("delete_guaranteed {number}"), |zk| {
        zk.delete_guaranteed(&path, Version::Any)
    });
    match deleted.as_ref().map_err(Error::applied) {
        Err(Applied::No) if is_ephemeral => {}
        Err(Applied::No) => caller.claim(move |log| {
            ensure!(world, "No means never", log.deletions(&path) == 0, "{}", call.name);
        }),
        // Its page: the background ends with a bound session, and at a refusal.
        Err(_) if call.session.is_some() || may_be_refused => {}
        _ => {
            world.sometimes("a delete goes on in the background", deleted.is_err());
            caller.cleans_up("a guaranteed delete happens", mark);
        }
    }
}
