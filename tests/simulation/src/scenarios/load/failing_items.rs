//! Consumers work on a queue in which some items always fail, or cannot be read.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::queue::{Consumer, Item, QueueKind};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Acl, Client, CreateMode, Permissions, op};

use super::{Cluster, ROOT, round_trip};
use crate::world::{Shared, millis, secs};

const ITEMS: &str = "/jobs";
const KIND: QueueKind = QueueKind::CuratorPriority;

#[derive(Default)]
struct Ledger {
    /// The good items that no handler has had yet, with the times of their puts.
    waiting: BTreeMap<Vec<u8>, Duration>,
    reported_errors: u64,
}

pub fn run(cluster: Cluster) {
    let Cluster { sim, zk, admin, .. } = cluster;
    let is_locking = sim.chance(0.8);
    let queue = Queue::new(admin, ITEMS).unwrap().kind(KIND);
    let random_item = |data: String| Item::new(data).priority(sim.random(0..=2) as i32);

    admin.ensure_path(ITEMS).unwrap();
    let bad_items = sim.choose(&[1, 3, 20]);
    for number in 0..bad_items {
        let item = random_item(format!("bad {number}"));
        match sim.random(0..=if is_locking { 5 } else { 1 }) {
            0 => _ = queue.clone().acl([Acl::world(Permissions::WRITE)]).put(item).unwrap(),
            1 => {
                let create = op::Create::new(format!("{ITEMS}/queue-")).data("another format");
                admin.call(create.mode(CreateMode::PersistentSequential)).unwrap();
            }
            _ => _ = queue.put(item).unwrap(),
        }
    }

    let ledger = Shared::<Ledger>::default();
    let delay = millis(sim.choose(&[0, 5, 20]));
    let consumers = sim.random(1..=3);
    let threads = sim.choose(&[1, 1, 4]);
    println!(
        "{consumers} consumers of {threads} threads, locking: {is_locking}, {bad_items} bad items"
    );
    for number in 0..consumers {
        sim.process(&format!("consumer {number}"), move || {
            let (client, root) = cluster.connect(delay);
            let _consumer = start_consumer(&client, root, is_locking, threads, ledger);
            loop {
                thread::sleep(secs(10));
                cluster.check_session(&client);
            }
        });
    }

    // A consumer may first try each bad item twice, and passes it only after 3 s.
    let max_wait = secs(5) + 16 * bad_items * round_trip(delay);
    let patience_after_start = secs(5) + 40 * round_trip(delay) + bad_items * round_trip(delay) * 4;
    let end = secs(70) + max_wait;
    for number in 0.. {
        let data = format!("good {number}");
        let now = sim.now();
        ledger.lock().waiting.insert(data.clone().into_bytes(), now);
        queue.put(random_item(data)).unwrap();
        let limit = if now < 2 * max_wait { max_wait } else { patience_after_start };
        sim.eventually("a good item is not held up by failing items", limit, || {
            ledger.lock().waiting.is_empty()
        });
        thread::sleep(sim.duration(secs(1)..=secs(20)));
        if sim.now() > end {
            break;
        }
    }

    let left = zk.children(&format!("{ROOT}{ITEMS}")).unwrap().len();
    ensure!(sim, "no item is lost", left == bad_items as usize, "{left} of {bad_items} are left");
    // A backoff that doubles from 0.1 s to 30 s allows a dozen attempts, and then one in 30 s.
    let max_errors = consumers * u64::from(bad_items) * (14 + sim.now().as_secs() / 15);
    let errors = ledger.lock().reported_errors;
    ensure!(
        sim,
        "failing items are reported, with a backoff",
        (u64::from(bad_items)..=max_errors).contains(&errors),
        "{errors} errors for {bad_items} items"
    );
}

fn start_consumer(
    client: &Client,
    root: &str,
    is_locking: bool,
    threads: usize,
    ledger: Shared<Ledger>,
) -> Consumer {
    let path = format!("{root}{ITEMS}");
    let handle = move |data: &[u8]| {
        if data.starts_with(b"bad") {
            return Err("cannot be done");
        }
        ledger.lock().waiting.remove(data);
        Ok(())
    };
    let count_error = move || ledger.lock().reported_errors += 1;
    if is_locking {
        let queue = LockingQueue::with_lock_path(client, &path, &format!("{root}/holds"), KIND);
        let consumer = queue.unwrap().consumer_pool(threads, move |held| handle(held.data()));
        consumer.on_error(move |_| count_error()).start().unwrap()
    } else {
        let queue = Queue::new(client, &path).unwrap().kind(KIND);
        let consumer = queue.consumer_pool(threads, move |item| handle(&item.data));
        consumer.on_error(move |_| count_error()).start().unwrap()
    }
}
