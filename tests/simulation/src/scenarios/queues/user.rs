//! A process that uses a queue at random, and records its calls.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Weak, mpsc};
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::queue::{
    ConsumerBuilder, ConsumerError, ErrorMode, HeldItem, Item, QueueKind,
};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Acl, Applied, Client, Result};
use zookeeper_sim::Process;

use super::history::{Calls, Outcome};
use super::timeout;
use crate::holders;
use crate::world::{Shared, World, secs};

/// The parent of a locking queue's holds.
pub const HOLDS: &str = "/app/queue/taken";

/// `queue`, "Long queues": a handle keeps the names from this many items on.
pub const LONG: usize = 100;

/// A call and its result. An item is known by its number, which is its content.
#[derive(Clone, Debug)]
pub enum What {
    Put {
        items: Range<usize>,
        was_full: bool,
    },
    /// Of either queue. `clock` is the wall clock at its start, if it has promised the first items.
    Take {
        items: Vec<usize>,
        clock: Option<SystemTime>,
    },
    /// A hold was used to do something with its item.
    Finish {
        item: usize,
        name: String,
        fence: i64,
        how: How,
    },
    Remove {
        id: &'static str,
        count: usize,
    },
    Contains {
        id: &'static str,
        found: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum How {
    Consume,
    Requeue,
    Release,
}

/// The queue of a seed, and what its users share.
pub struct Setup {
    pub world: World,
    pub kind: QueueKind,
    pub is_locking: bool,
    pub limit: Option<usize>,
    /// The parent of the items.
    pub directory: &'static str,
    /// All items that somebody has tried to put.
    pub items: Shared<Vec<Item>>,
    pub calls: Calls<What>,
    /// While it is set, the items of a delay queue become due within this time.
    pub horizon: Shared<Option<Duration>>,
    pace: Duration,
    /// The users that wait for an item.
    waiting: Shared<BTreeSet<usize>>,
    /// With the process, and which of its starts.
    held: Shared<Vec<(Process, u32, Weak<HeldItem>)>>,
}

/// Returns the number in an item, or in a node that has one item in any format.
pub fn number_in(data: &[u8]) -> usize {
    let text = String::from_utf8_lossy(data);
    text.split(['<', '>']).nth(1).and_then(|number| number.parse().ok()).expect("an item")
}

impl Setup {
    pub fn new(
        world: World,
        kind: QueueKind,
        is_locking: bool,
        limit: Option<usize>,
        pace: Duration,
    ) -> &'static Self {
        println!("a queue of the kind {kind:?} with the limit {limit:?}");
        let (items, horizon, waiting, held) = Default::default();
        let (directory, calls) = ("/app/queue/entries", Calls::new(world));
        let setup = Self {
            world,
            kind,
            is_locking,
            limit,
            directory,
            items,
            calls,
            horizon,
            pace,
            waiting,
            held,
        };
        Box::leak(Box::new(setup))
    }

    pub fn is_awaited(&self) -> bool {
        !self.waiting.lock().is_empty()
    }

    fn new_item(&self) -> Item {
        let (world, item) = (self.world, Item::default());
        let mut item = match self.kind {
            QueueKind::Priority if world.chance(0.7) => item.priority(world.choose(&[0, 100, 999])),
            QueueKind::CuratorPriority if world.chance(0.7) => {
                item.priority(world.choose(&[-1, 7]))
            }
            QueueKind::Delay => {
                let (now, time) = (SystemTime::now(), world.duration(Duration::ZERO..=self.pace));
                let horizon = *self.horizon.lock();
                item.due(match horizon {
                    Some(horizon) => now + horizon.mul_f64(world.random(0..=100) as f64 / 100.0),
                    None if world.chance(0.5) => now + time,
                    None => now - 4 * time,
                })
            }
            QueueKind::Id => item.id(world.choose(&["x", "y"])),
            _ => item,
        };
        let mut items = self.items.lock();
        item.data = format!("<{}>", items.len()).into_bytes();
        items.push(item.clone());
        item
    }

    /// Checks an item that a consumer has got, and returns its number.
    fn receive(&self, item: &Item) -> usize {
        let (number, now) = (number_in(&item.data), SystemTime::now());
        let due = self.items.lock()[number].due;
        let is_due = due.is_none_or(|due| due <= now);
        ensure!(self.world, "no item comes before its time", is_due, "{item:?} at {now:?}");
        number
    }

    /// Checks a new hold against the others. A lost one stays lost, so only a new one can be second.
    fn check_alone(&self, new: &HeldItem) {
        let world = self.world;
        // `HeldItem::is_held`: it does not report in time that somebody has deleted the hold.
        if world.may_be_deleted(&format!("{HOLDS}/{}", new.item().name)) {
            return;
        }
        world.atomically(|| {
            let others = self.held.lock().clone();
            for (process, start, other) in others {
                let is_alive = !process.is_killed() && process.starts() == start;
                let other = other.upgrade().filter(|it| is_alive && it.path() == new.path());
                let holds = other.is_some_and(|it| process.inspect(|| it.is_held()));
                let is_alone = !(holds && new.is_held());
                ensure!(world, "one holder at a time", is_alone, "{process} has {}", new.path());
            }
        });
    }

    fn begin_finish(&self, held: &HeldItem, how: How) -> usize {
        let (item, name) = (number_in(held.data()), held.item().name.clone());
        self.calls.begin(What::Finish { item, name, fence: held.fence(), how })
    }
}

#[derive(Clone)]
enum Handle {
    Plain(Queue),
    Locking(LockingQueue),
}

/// Evaluates the same expression for either queue.
macro_rules! either {
    ($handle:expr, $queue:ident => $call:expr) => {
        match $handle {
            Handle::Plain($queue) => $call,
            Handle::Locking($queue) => $call,
        }
    };
}

pub struct User {
    setup: &'static Setup,
    number: usize,
    client: Client,
    /// The chance that a step is a put.
    puts: f64,
    /// The handle of all its calls, unless it makes one for each.
    kept: Option<Handle>,
    /// How many items there had been when one of its takes last listed the queue.
    listed: Cell<usize>,
}

impl User {
    pub fn new(setup: &'static Setup, number: usize) -> Self {
        setup.waiting.lock().remove(&number);
        let puts = if number == 0 { 0.9 } else { setup.world.choose(&[0.1, 0.3, 0.5]) };
        let (client, listed) = (setup.world.client(), Cell::new(0));
        let user = Self { setup, number, client, puts, kept: None, listed };
        Self { kept: setup.world.chance(0.8).then(|| user.handle()), ..user }
    }

    fn handle(&self) -> Handle {
        if let Some(kept) = &self.kept {
            return kept.clone();
        }
        let Setup { kind, directory, is_locking, limit, .. } = *self.setup;
        let handle = match (is_locking, kind) {
            (false, _) => {
                Queue::new(&self.client, directory).map(|it| Handle::Plain(it.kind(kind)))
            }
            (_, QueueKind::Priority) => {
                LockingQueue::new(&self.client, "/app/queue").map(Handle::Locking)
            }
            _ => LockingQueue::with_lock_path(&self.client, directory, HOLDS, kind)
                .map(Handle::Locking),
        };
        match (handle.unwrap(), limit) {
            (Handle::Plain(queue), Some(limit)) => Handle::Plain(queue.max_items(limit)),
            (Handle::Locking(queue), Some(limit)) => Handle::Locking(queue.max_items(limit)),
            (handle, None) => handle,
        }
    }

    pub fn step(&self) {
        let Setup { world, kind, limit, pace, .. } = *self.setup;
        let most = world.choose(&[1, 1, 1, 2, 3]);
        let wait = world.chance(0.6).then(|| timeout(world.sim, pace));
        if kind == QueueKind::Id && world.chance(0.2) {
            self.look_for(world.choose(&["x", "y"]));
        } else if world.chance(self.puts) {
            self.put(most.min(limit.unwrap_or(most)), wait);
        } else {
            self.setup.waiting.lock().insert(self.number);
            match wait {
                Some(wait) if world.chance(0.25) => self.run_consumer(most, wait),
                _ => self.take(most, wait),
            }
            self.setup.waiting.lock().remove(&self.number);
        }
    }

    /// Takes one item, as a worker of a pool does.
    pub fn take_one(&self) {
        self.setup.waiting.lock().insert(self.number);
        self.take(1, Some(secs(5)));
        self.setup.waiting.lock().remove(&self.number);
    }

    /// Puts an item for a user that waits for one, or else takes some.
    pub fn help(&self, is_awaited: bool) {
        if is_awaited { self.put(1, None) } else { self.take(5, None) }
    }

    /// Counts the items. Like each query, that may set the watch of a long queue.
    pub fn count(&self) {
        println!("counts {:?}", either!(self.handle(), queue => queue.count()));
    }

    /// Whether its client has a watch.
    pub fn is_watching(&self) -> bool {
        self.client.watch_count() > 0
    }

    /// Puts one item that has this ACL.
    pub fn put_with_acl(&self, acl: Acl) {
        let handle = match self.handle() {
            Handle::Plain(queue) => Handle::Plain(queue.acl([acl])),
            Handle::Locking(queue) => Handle::Locking(queue.acl([acl])),
        };
        self.put_through(handle, 1, None);
    }

    /// Without a time to `wait`, this uses the `try_` methods. So does `take`.
    pub fn put(&self, count: usize, wait: Option<Duration>) {
        self.put_through(self.handle(), count, wait);
    }

    fn put_through(&self, handle: Handle, count: usize, wait: Option<Duration>) {
        let Setup { world, calls, .. } = self.setup;
        let mut items: Vec<_> =
            world.atomically(|| (0..count).map(|_| self.setup.new_item()).collect());
        let first = number_in(&items[0].data);
        let call = calls.begin(What::Put { items: first..first + count, was_full: false });
        let (lists, length) = (self.lists(), super::count(*world, self.setup.directory));
        let was_full = either!(handle, queue => match (count, wait) {
            (1, None) => queue.try_put(items.remove(0)).map(|name| name.is_none()),
            (1, Some(wait)) => queue.put_timeout(items.remove(0), wait).map(|_| false),
            (_, None) => queue.try_put_many(items).map(|names| names.is_none()),
            (_, Some(_)) => queue.put_many(items).map(|_| false),
        });
        if self.setup.limit.is_some_and(|limit| limit > LONG && length + count > limit) {
            let is_unlisted = matches!(was_full, Ok(false)) && self.lists() == lists;
            world.sometimes("a put waits for room without a list", is_unlisted);
        }
        println!("the put of {count} from <{first}> was full: {was_full:?}");
        let (outcome, was_full) = (Outcome::of(&was_full), was_full.unwrap_or(false));
        calls.end(call, outcome, |it| *it = What::Put { items: first..first + count, was_full });
    }

    /// Takes up to `most` items that are ready, and finishes them at once.
    pub fn take_at_once(&self, most: usize) {
        for item in self.take_or_hold(most, None) {
            self.setup.check_alone(&item);
            self.finish(item, How::Consume);
        }
    }

    fn take(&self, most: usize, wait: Option<Duration>) {
        self.work(self.take_or_hold(most, wait));
    }

    /// Returns the items that it holds, which are none in a plain queue.
    fn take_or_hold(&self, most: usize, wait: Option<Duration>) -> Vec<HeldItem> {
        let setup = self.setup;
        // `get_many` does not promise the first items.
        let clock = (most == 1 || !setup.is_locking).then(SystemTime::now);
        let call = setup.calls.begin(What::Take { items: Vec::new(), clock });
        let (lists, began) = (self.lists(), SystemTime::now());
        let names = self.replies("get_children");
        let end = |outcome, items: Vec<&Item>| {
            if !setup.is_locking && !items.is_empty() && self.lists() == lists {
                let has_asked = self.replies("get_children") > names;
                setup.world.sometimes("a take finds new items by their numbers", has_asked);
            }
            self.note_take(items.first().copied(), self.lists() > lists, began);
            let items = items.into_iter().map(|item| setup.receive(item)).collect();
            println!("takes {items:?}: {outcome:?}");
            setup.calls.end(call, outcome, |it| *it = What::Take { items, clock });
        };
        match self.handle() {
            Handle::Plain(queue) => {
                let taken = match (most, wait) {
                    (1, None) => queue.try_take().map(Vec::from_iter),
                    (1, Some(wait)) => queue.take_timeout(wait).map(|item| vec![item]),
                    (_, None) => queue.try_take_many(most),
                    (_, Some(_)) => queue.take_many(most),
                };
                end(Outcome::of(&taken), taken.iter().flatten().collect());
                Vec::new()
            }
            Handle::Locking(queue) => {
                let held = match (most, wait) {
                    (1, None) => queue.try_get().map(Vec::from_iter),
                    (1, Some(wait)) => queue.get_timeout(wait).map(|item| vec![item]),
                    (_, None) => queue.try_get_many(most),
                    (_, Some(_)) => queue.get_many(most),
                };
                end(Outcome::of(&held), held.iter().flatten().map(HeldItem::item).collect());
                held.unwrap_or_default()
            }
        }
    }

    /// Returns how often its client has listed the items.
    fn lists(&self) -> u64 {
        self.replies("get_children_with_stat")
    }

    fn replies(&self, op: &str) -> u64 {
        self.client.stats().operations.get(op).map_or(0, |it| it.ok)
    }

    /// Records which of the ways without a list a take has gone.
    fn note_take(&self, first: Option<&Item>, has_listed: bool, began: SystemTime) {
        let (world, items) = (self.setup.world, self.setup.items.lock().len());
        if has_listed {
            self.listed.set(items);
        }
        let Some(first) = first.filter(|_| items > LONG) else { return };
        world.sometimes("a take needs no list", !has_listed);
        let is_new = number_in(&first.data) >= self.listed.get() && self.client.watch_count() > 0;
        world.sometimes("a take knows its item from a watch", !has_listed && is_new);
        if let Some(due) = first.due {
            world.sometimes("a take waits for its time without a list", !has_listed && due > began);
        }
    }

    fn work(&self, held: Vec<HeldItem>) {
        let (setup, world) = (self.setup, self.setup.world);
        let held: Vec<_> = held.into_iter().map(Arc::new).collect();
        for item in &held {
            setup.check_alone(item);
            let entry = |it: Process| (it, it.starts(), Arc::downgrade(item));
            let entry = world.current_process().map(entry);
            setup.held.lock().extend(entry);
        }
        if let Some(first) = held.first().filter(|_| !world.is_healed()) {
            let time = world.duration(Duration::ZERO..=world.choose(&[setup.pace, secs(35)]));
            match world.chance(0.3) {
                true => _ = first.wait_lost(time),
                false => std::thread::sleep(time),
            }
            world.sometimes("a held item is lost", !first.is_held());
            let hold = format!("{HOLDS}/{}", first.item().name);
            let has_node = || world.zk.node(&hold).is_some_and(|it| it.stat.czxid == first.fence());
            holders::check_polls(world, || first.is_held(), has_node);
        }
        for item in held.into_iter().filter_map(Arc::into_inner) {
            let hows = [How::Consume, How::Consume, How::Requeue, How::Release];
            let how = if world.is_healed() { How::Consume } else { world.choose(&hows) };
            if how == How::Release && world.chance(0.5) {
                continue;
            }
            self.finish(item, how);
        }
    }

    fn finish(&self, item: HeldItem, how: How) {
        let call = self.setup.begin_finish(&item, how);
        let finished = match how {
            How::Consume => item.consume(),
            How::Requeue => item.requeue(),
            How::Release => item.release(),
        };
        println!("{how:?}: {finished:?}");
        self.setup.calls.end(call, Outcome::of(&finished), |_| {});
    }

    fn look_for(&self, id: &'static str) {
        let Setup { world, calls, .. } = self.setup;
        if world.chance(0.5) {
            let call = calls.begin(What::Contains { id, found: false });
            let found = either!(self.handle(), queue => queue.contains(id));
            let (outcome, found) = (Outcome::of(&found), found.unwrap_or(false));
            calls.end(call, outcome, |it| *it = What::Contains { id, found });
        } else {
            let call = calls.begin(What::Remove { id, count: 0 });
            let removed = either!(self.handle(), queue => queue.remove(id));
            println!("removes {id}: {removed:?}");
            let (outcome, count) = (Outcome::of(&removed), removed.unwrap_or(0));
            calls.end(call, outcome, |it| *it = What::Remove { id, count });
        }
    }

    /// Runs a `Consumer` until it has handled a few items, or none for the time `wait`.
    fn run_consumer(&self, batch: usize, wait: Duration) {
        let (setup, world, calls) = (self.setup, self.setup.world, &self.setup.calls);
        let (report, handled) = mpsc::channel();
        let work = move || {
            world.nap(setup.pace);
            let _ = report.send(());
            if world.chance(0.3) && !world.is_healed() { Err("it fails") } else { Ok(()) }
        };
        // Until the consumer is closed, each thread may have a batch that it has not handled.
        let threads = world.choose(&[1, 1, 3]);
        let begin = |_| calls.begin(What::Take { items: Vec::new(), clock: None });
        let running: Vec<_> = (0..threads).map(begin).collect();
        let start = calls.all.lock()[running[0]].0;
        let add = move |outcome, items| {
            let call = calls.begin(What::Take { items, clock: None });
            calls.end(call, outcome, |_| {});
            calls.all.lock()[call].0.from = start.from;
        };
        let closed = match self.handle() {
            Handle::Plain(queue) => {
                let consumer = queue.consumer_pool(threads, move |item| {
                    add(Outcome::Done, vec![setup.receive(item)]);
                    work()
                });
                let consumer = consumer.on_error(move |error| match error {
                    ConsumerError::Queue { source, .. } if source.applied() != Applied::No => {
                        add(Outcome::Unknown, Vec::new());
                    }
                    _ => {}
                });
                self.run(consumer.batch(batch), &handled, wait)
            }
            Handle::Locking(queue) => {
                thread_local! {
                    /// The call that settles this thread's last item.
                    static LAST_CALL: Cell<usize> = const { Cell::new(0) };
                }
                let mode = world.choose(&[ErrorMode::Requeue, ErrorMode::Delete]);
                let consumer = queue.consumer_pool(threads, move |held| {
                    setup.receive(held.item());
                    setup.check_alone(held);
                    let worked = work();
                    let is_kept = worked.is_err() && mode == ErrorMode::Requeue;
                    let call =
                        setup.begin_finish(held, if is_kept { How::Requeue } else { How::Consume });
                    LAST_CALL.set(call);
                    worked
                });
                let consumer = consumer.error_mode(mode).on_error(move |error| {
                    if let ConsumerError::Settle { source, .. } = error {
                        let call = LAST_CALL.get();
                        calls.end(call, Outcome::of::<()>(&Err(source.clone())), |_| {});
                    }
                });
                self.run(consumer.batch(batch), &handled, wait)
            }
        };
        if closed.is_ok() {
            running.into_iter().for_each(|call| calls.end(call, Outcome::NotApplied, |_| {}));
        }
    }

    fn run<I: Send + 'static>(
        &self,
        consumer: ConsumerBuilder<I>,
        handled: &mpsc::Receiver<()>,
        wait: Duration,
    ) -> Result<()> {
        let (world, consumer) = (self.setup.world, consumer.start()?);
        while handled.recv_timeout(wait).is_ok() && !world.is_healed() && world.chance(0.7) {}
        consumer.close_timeout(world.duration(Duration::ZERO..=secs(50)))
    }
}
