//! A backlog that stays long while all its items are replaced, and whose watch misses some items.
//!
//! A handle then serves items that it knows only from events, and never runs out of names.

use std::thread;

use zookeeper_blocking::{Acl, Permissions};

use super::count;
use super::user::{Setup, User};
use crate::operator;
use crate::world::{World, millis, secs};

/// Servers of 3.9 send no event for a node with this ACL.
fn hidden() -> Acl {
    Acl::world(Permissions::ADMIN)
}

/// Takes about one and a half times the `backlog`, and keeps the queue that long.
pub fn replace_backlog(setup: &Setup, user: &User, backlog: usize) {
    let world = setup.world;
    // A query sets the watch if it meets only a few new items.
    for _ in 0..world.random(1..=4) {
        user.count();
        user.put(1, None);
        user.take_at_once(1);
    }
    let mut taken = 0;
    // The value of `taken` at which an item that the watch has missed comes to the front.
    let mut missed_turn = None;
    while taken < backlog * 3 / 2 && !world.is_healed() {
        let is_early = taken < backlog / 4;
        if world.chance(if is_early { 0.3 } else { 0.01 }) && world.fault("HiddenPut", taken) {
            if user.is_watching() {
                missed_turn.get_or_insert(taken + backlog);
            }
            user.put_with_acl(hidden());
            world.nap(millis(500));
        }
        // A query notices a missed item, so frequent queries would hide a wrong order.
        if world.chance(0.01) {
            user.count();
        }
        let missing = backlog.saturating_sub(count(world, setup.directory));
        if missing > 0 {
            user.put(missing, None);
        }
        let batch = world.choose(&[1, 1, 5, 12]);
        user.take_at_once(batch);
        taken += batch;
    }
    let is_passed = missed_turn.is_some_and(|turn| turn < taken);
    world.sometimes("a backlog is replaced behind an item that a watch has missed", is_passed);
}

/// Makes each hidden node readable, soon or after seconds. A put may arrive late, so this never
/// returns.
pub fn reveal_hidden_nodes(world: World) {
    let client = operator::client(world);
    let period = world.choose(&[millis(200), secs(2)]);
    loop {
        thread::sleep(period);
        for (path, node) in world.zk.tree() {
            if *node.acl == [hidden()] {
                // It may fail because of another fault.
                let _ = client.set_acl(&path, [Acl::open()], node.stat.aversion);
            }
        }
    }
}
