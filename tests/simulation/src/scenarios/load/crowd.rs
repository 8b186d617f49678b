//! What a crowd of equal callers gets as a whole.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::Version;
use zookeeper_blocking::recipes::Queue;

use super::work::{Form, NODE, Work};
use super::{Cluster, ROOT};
use crate::world::{Shared, millis, secs};

fn queue_len(cluster: Cluster) -> usize {
    cluster.zk.node(&format!("{ROOT}{NODE}")).map_or(0, |node| node.stat.num_children as usize)
}

/// Each thread repeats a `try_` call until it returns `None`. The queue only shrinks or only grows,
/// so what was true at some moment of that call is still true afterwards.
pub fn try_until_none(cluster: Cluster) {
    const ITEMS: usize = 100;
    let Cluster { sim, admin, .. } = cluster;
    let work = sim.choose(&[Work::Take, Work::Get, Work::Put(ITEMS)]);
    let (processes, threads) = sim.choose(&[(1, 24), (3, 8), (12, 1)]);
    let delay = millis(sim.choose(&[1, 5, 20]));
    println!("{work:?} by {processes} processes of {threads} threads");
    if work != Work::Put(ITEMS) {
        Queue::new(admin, NODE).unwrap().put_many(["job"; ITEMS]).unwrap();
    }
    let repeat = move || {
        let (client, root) = cluster.connect(delay);
        let handle = work.open(&client, root);
        let until_none = || {
            while (handle.call)(Form::Try).unwrap_or(true) {}
            let len = queue_len(cluster);
            let is_true = match work {
                Work::Take => len == 0,
                // Each other thread may hold an item.
                Work::Get => len < processes * threads,
                _ => len == ITEMS,
            };
            ensure!(sim, "None was true at some moment of the call", is_true, "{len} items");
        };
        thread::scope(|scope| (0..threads).for_each(|_| _ = scope.spawn(until_none)));
    };
    let all = Vec::from_iter((0..processes).map(|it| sim.process(&it.to_string(), repeat)));
    sim.eventually("the loops end", secs(120), || all.iter().all(|it| it.has_ended()));
}

/// One burst comes on top of a steady load, which is a third of an item per round trip.
pub fn burst(cluster: Cluster) {
    const CONSUMERS: usize = 40;
    let Cluster { sim, admin, .. } = cluster;
    let delay = millis(sim.choose(&[10, 20]));
    let round_trips = Shared::<Vec<Duration>>::default();
    for number in 0..CONSUMERS {
        sim.process(&number.to_string(), move || {
            let (client, root) = cluster.connect(delay);
            let started = sim.now();
            _ = client.delete("/missing", Version::Any);
            let round_trip = sim.now() - started;
            round_trips.lock().push(round_trip);
            let handle = Work::Take.open(&client, root);
            loop {
                _ = (handle.call)(Form::Waiting);
                thread::sleep(millis(200));
            }
        });
    }
    sim.eventually("all connect", secs(30), || round_trips.lock().len() == CONSUMERS);
    let interval = 3 * round_trips.lock().iter().sum::<Duration>() / CONSUMERS as u32;
    let queue = Queue::new(admin, NODE).unwrap();
    queue.put_many(["job"; 150]).unwrap();
    let started = sim.now();
    for number in 1.. {
        queue.put("job").unwrap();
        thread::sleep((started + number * interval).saturating_sub(sim.now()));
        let len = queue_len(cluster);
        ensure!(sim, "a backlog drains after a burst", number < 600, "{len} items are left");
        if len < 10 {
            return;
        }
    }
}
