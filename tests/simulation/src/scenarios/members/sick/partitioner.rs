//! A sick member of a `Partitioner`. Its share never moves, and each of its joins stops all items.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::Partitioner;
use zookeeper_blocking::recipes::membership::{PartitionMember, PartitionState};

use super::{Budget, Fleet, HANDOFF, SICK};
use crate::world::secs;

/// The default of `Partitioner::settle`.
const SETTLE: Duration = secs(1);

/// How long the program waits before it tries again.
const RETRY: Duration = secs(5);

pub fn run(fleet: Fleet) {
    let world = fleet.world;
    let count = world.random(2..=6);
    let sick = fleet.start(move |client, name| {
        let partitioner = Partitioner::new(client, "/app", name, 0..count).unwrap();
        loop {
            // A panic drops the member, which leaves the party.
            let _ = catch_unwind(AssertUnwindSafe(|| work(fleet, &partitioner.start().unwrap())));
            thread::sleep(RETRY);
            fleet.note_change();
        }
    });
    let budget =
        Budget { requests_per_minute: 15 + 4 * count, requests_per_change: 20 + 8 * count };
    let mut last_party = Vec::<String>::new();
    fleet.observe(sick, budget, |_| {
        let party = world.zk.children("/app/party").unwrap_or_default();
        let has_changed = party != last_party;
        let names = BTreeSet::from_iter(
            party.iter().filter_map(|node| node.split_once('-')).map(|it| it.1),
        );
        // `Partitioner`: a new name shifts the shares onto items that a dead session holds.
        let may_be_blocked = fleet.crash_loop().is_some_and(|it| it.has_new_names)
            && (0..count).any(|item| is_locked_by_sick(fleet, item));
        for (item, name) in (0..count).map(|item| item.to_string()).zip(names.iter().cycle()) {
            let is_due = !name.starts_with(SICK) && !has_changed && !may_be_blocked;
            fleet.check_wait(&item, is_due && !fleet.is_at_work(&item), SETTLE + HANDOFF);
        }
        last_party = party;
    });
    fleet.check_recovery(count as usize, fleet.expiry() + SETTLE + HANDOFF);
}

fn work(fleet: Fleet, member: &PartitionMember<u64>) {
    loop {
        let Ok(partition) = member.acquire_timeout(Duration::MAX) else {
            thread::sleep(SETTLE / 10);
            continue;
        };
        if fleet.can_work() {
            let begin = |(item, hold): (&u64, _)| fleet.begin(&item.to_string(), hold);
            let _working = Vec::from_iter(partition.iter().map(begin));
            partition.wait_change(&PartitionState::Acquired, Duration::MAX);
            continue;
        }
        // Work that fails keeps the partition until its retry, and work that returns releases it.
        let result = partition.iter().try_for_each(|(it, hold)| fleet.work(&it.to_string(), hold));
        if result.is_err() || partition.is_empty() {
            partition.wait_change(&PartitionState::Acquired, RETRY);
        } else {
            drop(partition);
            thread::sleep(RETRY);
        }
        fleet.note_change();
    }
}

fn is_locked_by_sick(fleet: Fleet, item: u64) -> bool {
    let zk = fleet.world.zk;
    let lock = format!("/app/locks/{item}");
    let nodes = zk.children(&lock).unwrap_or_default();
    let mut owners = nodes.iter().filter_map(|node| zk.node(&format!("{lock}/{node}"))?.data);
    owners.any(|owner| owner.starts_with(SICK.as_bytes()))
}
