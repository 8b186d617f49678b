//! A sick member of `Shards`.

use std::collections::BTreeSet;
use std::time::Duration;

use zookeeper_blocking::recipes::Shards;
use zookeeper_sim::Process;

use super::{Budget, Fleet, HANDOFF, SICK};
use crate::scenarios::members::stay;
use crate::world::secs;

/// How long each member in an item's line has to claim it.
const ADOPTION: Duration = secs(2);

pub fn run(fleet: Fleet) {
    let world = fleet.world;
    let count = world.random(2..=8);
    let items = Vec::from_iter((0..count).map(|item| item.to_string()));
    let sick = fleet.start(move |client, name| {
        let shards = Shards::new(client, "/app", name).unwrap().items(0..count);
        let _member = shards.start(move |item, hold| fleet.work(item, hold)).unwrap();
        stay()
    });
    let budget =
        Budget { requests_per_minute: 15 + 4 * count, requests_per_change: 20 + 4 * count };
    let mut first_failures = None;
    fleet.observe(sick, budget, |time| match fleet.crash_loop() {
        None => {
            let failures = failure_count(fleet, sick);
            let new_failures = failures - *first_failures.get_or_insert(failures);
            check_failing_member(fleet, &items, time, new_failures);
        }
        Some(it) if !it.has_new_names && it.up + it.down <= world.session_timeout * 3 / 4 => {
            check_fast_loop(fleet, &items, time);
        }
        Some(_) => check_other_loop(fleet, &items),
    });
    fleet.check_recovery(items.len(), fleet.expiry() + ADOPTION + HANDOFF);
}

/// The member keeps its share, and counts the failures. No other item stops.
fn check_failing_member(fleet: Fleet, items: &[String], time: Duration, failures: u64) {
    let world = fleet.world;
    let share = claimed_by_sick(fleet);
    world.sometimes("a failing member keeps an item", !share.is_empty());
    let bound = (5 * items.len()).div_ceil(4 * (fleet.healthy_count as usize + 1));
    ensure!(world, "a failing member keeps only its share", share.len() <= bound, "{share:?}");
    for item in items {
        fleet.check_wait(item, !fleet.is_at_work(item) && !share.contains(item), Duration::ZERO);
    }
    let is_counted = failures >= share.len() as u64 * (time.as_secs() / 31);
    ensure!(world, "the failures are counted", is_counted, "{failures} in {time:?} for {share:?}");
}

/// The share waits once, and then stays with the healthy members.
fn check_fast_loop(fleet: Fleet, items: &[String], time: Duration) {
    let world = fleet.world;
    world.sometimes("a crashed member has an item", !claimed_by_sick(fleet).is_empty());
    if time > fleet.expiry() + ADOPTION + HANDOFF {
        let runs = fleet.runs();
        let running = runs.iter().filter(|run| run.process.to_string() != SICK).count();
        let is_adopted = running == items.len();
        ensure!(world, "the others adopt a crash loop's share", is_adopted, "{running} items run");
    }
}

/// Each start takes a share, which waits for the expiry. An item that no start has claimed waits
/// only for the dead members that are before a healthy one in its line.
fn check_other_loop(fleet: Fleet, items: &[String]) {
    let claimed = claimed_by_sick(fleet);
    let crash_loop = fleet.crash_loop().unwrap();
    let period = crash_loop.up + crash_loop.down;
    let starts = fleet.expiry().div_duration_f64(period).ceil() as u32 + 1;
    let dead_names = if crash_loop.has_new_names { starts } else { 1 };
    for item in items {
        let is_waiting = !fleet.is_at_work(item) && !claimed.contains(item);
        fleet.check_wait(item, is_waiting, dead_names * ADOPTION + HANDOFF);
    }
}

fn claimed_by_sick(fleet: Fleet) -> BTreeSet<String> {
    let zk = fleet.world.zk;
    let item_of = |claim: &String| {
        let owner = zk.node(&format!("/app/claims/{claim}"))?.data?;
        let (item, _) = claim.rsplit_once('@')?;
        if owner.starts_with(SICK.as_bytes()) { Some(item.to_owned()) } else { None }
    };
    zk.children("/app/claims").unwrap_or_default().iter().filter_map(item_of).collect()
}

fn failure_count(fleet: Fleet, sick: Process) -> u64 {
    let (_, client) = fleet.log.lock().clients.iter().rfind(|it| it.0 == sick).unwrap().clone();
    sick.inspect(|| client.stats()).shards.failures
}
