//! One process keeps a handle, and uses it in each round. Items, members and values pass meanwhile,
//! but the amount of data stays the same.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::value::from_text;
use zookeeper_blocking::recipes::{
    Cache, ChildrenWatch, Configuration, Counter, DataWatch, Lock, LockingQueue, Party, Queue,
};
use zookeeper_blocking::{Client, CreateMode, Stats, Version};

use super::Cluster;
use crate::world::{Shared, millis, secs};

/// The number of rounds that are compared with other rounds.
const WINDOW: usize = 30;

/// Enough for the client's own queues and tables to reach their full size.
const MAX_ROUNDS: usize = 3_000;

/// More than those queues and tables of a process can hold.
const MAX_GROWTH: usize = 1_500_000;

/// What a process does in each round.
type Use = Box<dyn FnMut()>;

/// Opens a handle. It gets a path whose node is either busy, or never changes.
type Open = fn(&Client, &str) -> Use;

const USES: &[(&str, Open)] = &[
    ("count a queue", |zk, path| {
        let queue = Queue::new(zk, &format!("{path}/queue/entries")).unwrap();
        Box::new(move || _ = queue.count().unwrap())
    }),
    ("look at a queue's first item", |zk, path| {
        let queue = LockingQueue::new(zk, &format!("{path}/queue")).unwrap();
        Box::new(move || _ = queue.first_due().unwrap())
    }),
    ("find a queue full", |zk, path| {
        let queue = Queue::new(zk, &format!("{path}/queue/entries")).unwrap().max_items(1);
        Box::new(move || _ = queue.try_put("job").unwrap())
    }),
    ("hold an item and return it", |zk, path| {
        let queue = LockingQueue::new(zk, &format!("{path}/queue")).unwrap();
        Box::new(move || _ = queue.try_get().unwrap().map(|held| held.release()))
    }),
    ("subscribe to a cache", |zk, path| {
        let cache = Cache::open(zk, &format!("{path}/party")).unwrap();
        Box::new(move || _ = cache.subscribe().try_recv().unwrap())
    }),
    ("subscribe to members", |zk, path| {
        let cache = Party::new(zk, &format!("{path}/party")).unwrap().open_cache().unwrap();
        Box::new(move || _ = cache.subscribe().try_recv().unwrap())
    }),
    ("open a cache", |zk, path| {
        let zk = zk.clone();
        let path = format!("{path}/party");
        Box::new(move || _ = Cache::open(&zk, &path).unwrap())
    }),
    ("subscribe to a configuration", |zk, path| {
        let path = format!("{path}/value");
        let value = Configuration::<i64>::open_with_default(zk, &path, 0, from_text).unwrap();
        Box::new(move || _ = value.on_change(|_| {}))
    }),
    ("follow a node briefly", |zk, path| {
        let zk = zk.clone();
        let path = format!("{path}/value");
        Box::new(move || _ = DataWatch::new(&zk, &path).unwrap().recv().unwrap())
    }),
    ("poll the children", |zk, path| {
        let watch = ChildrenWatch::new(zk, &format!("{path}/party")).unwrap();
        Box::new(move || _ = watch.try_recv().unwrap())
    }),
    ("subscribe to the client", |zk, _| {
        let zk = zk.clone();
        Box::new(move || _ = zk.subscribe())
    }),
    ("lock and count at new paths", |zk, path| {
        let zk = zk.clone();
        let mut paths = (0..).map({
            let path = path.to_owned();
            move |number: u32| format!("{path}/new/{number}")
        });
        Box::new(move || {
            let _guard = Lock::new(&zk, &paths.next().unwrap()).unwrap().acquire().unwrap();
            Counter::<i64>::new(&zk, &paths.next().unwrap()).unwrap().add(1).unwrap();
        })
    }),
];

/// What a process keeps between two rounds.
#[derive(Clone, Copy, Debug)]
struct Size {
    heap_bytes: usize,
    watches: usize,
    in_flight: usize,
}

pub fn run(cluster: Cluster) {
    let sim = cluster.sim;
    let (name, open) = sim.choose(USES);
    let path = sim.choose(&["/busy", "/quiet"]);
    println!("{name} at {path}");
    let mut traffic = Traffic::new(cluster.admin, path);

    let begun_rounds: &AtomicUsize = Box::leak(Box::default());
    let sizes = Shared::new(Vec::with_capacity(MAX_ROUNDS));
    sim.process("user", move || {
        let (client, root) = cluster.connect(Duration::ZERO);
        fill_pool_of_io_thread(&client, root);
        let mut use_handle = open(&client, &format!("{root}{path}"));
        for round in 0..=usize::MAX {
            while begun_rounds.load(SeqCst) == round {
                thread::sleep(millis(100));
            }
            use_handle();
            use_handle();
            thread::sleep(millis(300));
            cluster.check_session(&client);
            let Stats { watches, in_flight, .. } = client.stats();
            let heap_bytes = sim.current_process().unwrap().heap_bytes();
            sizes.lock().push(Size { heap_bytes, watches, in_flight });
        }
    });
    // The threads' pools of buffers fill slowly, so the rounds continue until the growth ends.
    for round in 1.. {
        if path == "/busy" {
            traffic.pass();
        }
        begun_rounds.store(round, SeqCst);
        sim.eventually("a round ends", secs(60), || sizes.lock().len() == round);
        let sizes = sizes.lock();
        if round % WINDOW == 0 && is_level(&sizes) {
            return;
        }
        let (first, last) = (sizes[0], sizes[round - 1]);
        ensure!(
            sim,
            "a process does not grow with the work that has passed",
            round < MAX_ROUNDS && last.heap_bytes < first.heap_bytes + MAX_GROWTH,
            "{name}: from {first:?} to {last:?} in {round} rounds"
        );
    }
}

/// Small requests would take thousands of rounds to fill this pool. The thread keeps the buffer of
/// each request, and takes no buffer from its pool for a large reply.
fn fill_pool_of_io_thread(client: &Client, root: &str) {
    let path = format!("{root}/{}", "long".repeat(450));
    client.create(&path, [0; 3_000], CreateMode::Persistent).unwrap();
    for _ in 0..200 {
        client.get_data(&path).unwrap();
    }
}

/// Whether the last three windows of `sizes` show no growth. Sizes vary, so the minimum of the last
/// window is compared with the maximum of the first.
fn is_level(sizes: &[Size]) -> bool {
    let mut windows = sizes.rchunks_exact(WINDOW);
    let (Some(late), Some(early)) = (windows.next(), windows.nth(1)) else { return false };
    let growth = |of: fn(&Size) -> usize| {
        let before = early.iter().map(of).max().unwrap_or(0);
        late.iter().map(of).min().unwrap_or(0).saturating_sub(before)
    };
    growth(|it| it.heap_bytes) <= 2_000
        && growth(|it| it.watches) == 0
        && growth(|it| it.in_flight) == 0
}

/// Replaces items and members, and changes a value.
struct Traffic {
    client: &'static Client,
    path: &'static str,
    queue: Queue,
    members: VecDeque<String>,
    passes: u32,
}

impl Traffic {
    fn new(client: &'static Client, path: &'static str) -> Self {
        let queue = Queue::new(client, &format!("{path}/queue/entries")).unwrap();
        queue.put_many(["job"; 200]).unwrap();
        client.ensure_path(&format!("{path}/value")).unwrap();
        let mut traffic = Self { client, path, queue, members: VecDeque::new(), passes: 0 };
        traffic.pass();
        traffic
    }

    fn pass(&mut self) {
        let Self { client, path, .. } = *self;
        self.passes += 1;
        self.queue.put_many(["job"; 8]).unwrap();
        self.queue.take_many(8).unwrap();
        client.set_data(&format!("{path}/value"), self.passes.to_string(), Version::Any).unwrap();
        let member = format!("{path}/party/{:032x}__party__", self.passes);
        client.ensure_path(&member).unwrap();
        self.members.push_back(member);
        if self.members.len() > 3 {
            client.delete(&self.members.pop_front().unwrap(), Version::Any).unwrap();
        }
    }
}
