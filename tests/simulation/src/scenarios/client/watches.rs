//! Watches of all kinds, which come and go on the same nodes.
//!
//! A server sends an event before any reply that shows the change. So a thread reads a node, waits,
//! and reads it again. If the node has changed, its watch must have said so by then.

use zookeeper_blocking::testing::Release;
use zookeeper_blocking::{Client, EventKind, Result, Stat, Watch, WatchMode, WatcherType};
use zookeeper_sim::Sim;

use super::caller::Caller;
use super::calls::{self, PATHS};
use super::{judge, run, servers};
use crate::operator::{Action, is_within};
use crate::world::secs;

pub fn scenario(sim: Sim) {
    let world = servers::often_read_only(sim);
    let step = move |caller: &Caller| match sim.random(0..=9) {
        0..=3 => watch(caller),
        _ => calls::write(caller),
    };
    // The crate's page: there are no events for a node that the client may not read.
    let book = run(world, &[Action::Delete], step);
    // `op::RemoveWatches` requires 3.5.
    if world.release != Release::V3_4 {
        sim.eventually("no watch stays on a server", secs(120), || match &world.zk.watches()[..] {
            [] => Ok(()),
            watches => Err(format!("{watches:x?}")),
        });
    }
    judge(world, book);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Data,
    Exists,
    Children,
    Persistent,
    Recursive(&'static str),
}

/// What a read has shown of a node that exists.
#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Stat(Stat),
    Children(Vec<String>),
}

fn children(mut names: Vec<String>) -> Option<State> {
    names.sort();
    Some(State::Children(names))
}

fn set(zk: &Client, kind: Kind, path: &str) -> Result<(Option<State>, Watch)> {
    let watch = match kind {
        Kind::Data => return zk.watch_data(path).map(|it| (Some(State::Stat(it.1)), it.2)),
        Kind::Exists => return zk.watch_exists(path).map(|it| (it.0.map(State::Stat), it.1)),
        Kind::Children => return zk.watch_children(path).map(|it| (children(it.0), it.1)),
        Kind::Persistent => zk.add_watch(path, WatchMode::Persistent)?,
        Kind::Recursive(root) => zk.add_watch(root, WatchMode::Recursive)?,
    };
    Ok((read(zk, kind, path)?, watch))
}

fn read(zk: &Client, kind: Kind, path: &str) -> Result<Option<State>> {
    if kind != Kind::Children {
        return Ok(zk.exists(path)?.map(State::Stat));
    }
    match zk.get_children(path) {
        Err(error) if error.is_no_node() => Ok(None),
        names => names.map(children),
    }
}

/// Returns the fewest events that report the way from one state to another.
fn least_events(kind: Kind, before: &Option<State>, after: &Option<State>) -> usize {
    let least = match (before, after) {
        (Some(State::Stat(old)), Some(State::Stat(new))) if old.czxid == new.czxid => {
            let children = if kind == Kind::Persistent { new.cversion - old.cversion } else { 0 };
            usize::try_from(new.version - old.version + children).unwrap()
        }
        (Some(State::Stat(_)), Some(State::Stat(_))) => 2,
        _ => usize::from(before != after),
    };
    if matches!(kind, Kind::Persistent | Kind::Recursive(_)) { least } else { least.min(1) }
}

fn watch(caller: &Caller) {
    let world = caller.world;
    let mut watches = Vec::new();
    for _ in 0..world.random(1..=4) {
        let (path, root) = (world.choose(&PATHS[..3]), world.choose(&PATHS[..2]));
        let recursive = Kind::Recursive(if is_within(path, root) { root } else { path });
        let kind =
            world.choose(&[Kind::Data, Kind::Exists, Kind::Children, Kind::Persistent, recursive]);
        let (set, _) = caller.calls(format!("watch {path}, {kind:?}"), 2, |zk| set(zk, kind, path));
        watches.extend(set.map(|(before, watch)| (path, kind, before, watch)));
    }
    while !watches.is_empty() {
        match world.random(0..=11) {
            0 => remove(caller),
            1..=5 => calls::write(caller),
            _ => world.nap(secs(20)),
        }
        let (path, kind, before, watch) =
            watches.swap_remove(world.random(0..=3) as usize % watches.len());
        let (after, call) =
            caller.call(format!("read {path}, {kind:?}"), |zk| read(zk, kind, path));
        let Ok(after) = after else { continue };
        let events: Vec<_> = watch.try_iter().collect();
        let has_gap = events.iter().any(|event| event.is_end() || event.kind == EventKind::Resync);
        let reported = events.iter().filter(|event| *event.path == *path).count();
        let least = least_events(kind, &before, &after);
        world.sometimes("a watch has ended or missed changes", has_gap && least > reported);
        world.sometimes("a watch reports several changes", !has_gap && least > 1);
        ensure!(
            world,
            "a watch misses no change",
            has_gap || reported >= least,
            "{}: from {before:?} to {after:?} with {events:?}",
            call.name
        );
    }
}

fn remove(caller: &Caller) {
    let path = caller.world.choose(&PATHS[..3]);
    let kind = caller.world.choose(&[WatcherType::Data, WatcherType::Children, WatcherType::Any]);
    let _ =
        caller.call(format!("remove_watches {path}, {kind:?}"), |zk| zk.remove_watches(path, kind));
}
