//! Elections, leases and membership.

mod election;
mod kept_nodes;
mod lease;
mod partitioner;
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
];

const CHAOS: Duration = secs(60);

/// The time to recover. A process may have to finish a call (60 s) and a nap (40 s). A dead session
/// lasts 30 s, a recipe pauses up to 30 s after a refusal, and it reads again after 20 s. The
/// remainder is for reconnects, and for processes that wait for each other.
const RECOVERY: Duration = secs(600);

fn timeout(world: World) -> Duration {
    world.duration(millis(1)..=secs(60))
}

/// Returns a time up to 40 s. Half of them are long.
fn lifetime(world: World) -> Duration {
    world.choose(&[world.duration(millis(1)..=secs(40)), millis(world.random(0..=40_000))])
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
