//! Elections, leases and membership.

mod election;
mod kept_nodes;
mod lease;
mod partitioner;
mod shards;
mod sick;
mod terms;

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::Change;
use zookeeper_blocking::{Acl, Permissions};
use zookeeper_sim::Scenario;

use crate::world::{World, millis, secs};

pub const ALL: &[Scenario<'static>] = &[
    ("election", &election::run),
    ("lease", &lease::run),
    ("kept-nodes", &kept_nodes::run),
    ("partitioner", &partitioner::run),
    ("shards", &shards::run),
    ("sick-members", &sick::run),
];

/// The time to recover. A process may have to finish a call (60 s) and a nap (40 s). A dead session
/// lasts 30 s, a recipe pauses up to 30 s after a refusal, and it reads again after 20 s. The
/// remainder is for reconnects, and for processes that wait for each other.
const RECOVERY: Duration = secs(600);

/// Returns how long the faults last. With turn faults, the turns are short, so less time yields
/// enough turns.
fn chaos_time(world: World) -> Duration {
    if world.has_turn_faults() { secs(30) } else { secs(60) }
}

fn timeout(world: World) -> Duration {
    // A turn fault needs a caller that still waits for its turn.
    let least = if world.has_turn_faults() { secs(1) } else { millis(1) };
    world.duration(least..=secs(60))
}

/// Shortens a time for which a process holds or rests, if turn faults need many turns.
fn paced(world: World, time: Duration) -> Duration {
    if world.has_turn_faults() { time / 8 } else { time }
}

/// Returns a time up to 40 s. Half of them are long.
fn lifetime(world: World) -> Duration {
    let times = [world.duration(millis(1)..=secs(40)), millis(world.random(0..=40_000))];
    paced(world, world.choose(&times))
}

/// Keeps the caller's handles and its session alive until the end.
fn stay() -> ! {
    loop {
        thread::park();
    }
}

/// Returns an ACL that allows everything, and differs between the processes.
fn acl_of(number: usize) -> [Acl; 2] {
    [Acl::open(), Acl::digest(&number.to_string(), "password", Permissions::READ)]
}

/// Checks that a directory that a recipe has replaced with a copy got an ACL that it had before.
fn check_acls(world: World) {
    let mut acls = BTreeMap::<_, Vec<_>>::new();
    for transaction in world.zk.history() {
        let mut deleted = BTreeMap::new();
        for change in transaction.changes {
            match change {
                Change::Delete { path } => deleted.extend(acls.remove_entry(&path)),
                Change::SetAcl { path, acl } => acls.entry(path).or_default().push(acl),
                Change::Create { path, acl, .. } => {
                    // Each holder of a lease creates a record of its own.
                    if let Some(had) = deleted.get(&path).filter(|_| !path.ends_with("_holder")) {
                        world.sometimes("a directory is replaced", true);
                        let is_kept = had.contains(&acl);
                        ensure!(world, "a recipe changes no ACL", is_kept, "{path} has {acl:?}");
                    }
                    acls.insert(path, vec![acl]);
                }
                _ => {}
            }
        }
    }
}

/// Returns the ephemeral nodes, each with its session.
fn ephemerals(world: World) -> Vec<(String, i64)> {
    let sessions = world.zk.sessions().into_iter();
    sessions.flat_map(|it| it.ephemerals.into_iter().map(move |path| (path, it.id))).collect()
}

/// Returns `Err(complaint)` unless the condition is true.
fn require(condition: bool, complaint: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(complaint()) }
}
