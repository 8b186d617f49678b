//! Order and progress above the threshold of the name cache, for each kind of queue, plain and
//! locking. `backlogs.rs` tests what the cache costs.

mod order;
mod progress;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::queue::{HeldItem, Item, QueueKind};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Client, Result};

use crate::fixtures::locks::TestEnv;
use crate::support::proxy::Proxy;

const ITEMS: &str = "/items";

/// The id of the items in a queue with ids.
const ID: &str = "tenant";

#[derive(Clone, Copy, Debug)]
struct Variant {
    kind: QueueKind,
    is_locking: bool,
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
use either;

/// A new queue with two handles.
struct Setup {
    variant: Variant,
    /// The handle under test. Each of its reads is a request, which passes the proxy.
    own: Handle,
    own_client: Client,
    rival: Handle,
    rival_client: Client,
    proxy: Proxy,
}

/// Runs `test` for each variant that `is_selected` accepts, and names all that fail.
#[track_caller]
fn for_variants(is_selected: impl Fn(Variant) -> bool, test: impl Fn(&Setup)) {
    use QueueKind::{CuratorPriority, Delay, Id, Priority, Simple};
    let variants = [Priority, CuratorPriority, Delay, Id, Simple]
        .into_iter()
        .flat_map(|kind| [false, true].map(|is_locking| Variant { kind, is_locking }));
    let fails = |variant: &Variant| {
        let env = TestEnv::without_heartbeats();
        catch_unwind(AssertUnwindSafe(|| test(&Setup::new(&env, *variant)))).is_err()
    };
    let failed: Vec<_> = variants.filter(|variant| is_selected(*variant)).filter(fails).collect();
    assert!(failed.is_empty(), "these have failed: {failed:?}");
}

impl Variant {
    fn open(self, client: &Client) -> Handle {
        if self.is_locking {
            let queue = LockingQueue::with_lock_path(client, ITEMS, "/holds", self.kind);
            Handle::Locking(queue.expect("legal"))
        } else {
            Handle::Plain(Queue::new(client, ITEMS).expect("legal").kind(self.kind))
        }
    }

    /// Returns an item that is ready at once. All such items have the same rank.
    fn item(self, number: usize) -> Item {
        let item = Item::new(number.to_string());
        match self.kind {
            QueueKind::Delay => item.due(SystemTime::UNIX_EPOCH + Duration::from_secs(1)),
            QueueKind::Id => item.id(ID),
            _ => item,
        }
    }
}

impl Handle {
    fn put(&self, items: impl IntoIterator<Item = Item>) {
        either!(self, queue => queue.put_many(items)).expect("put");
    }

    /// Removes up to `max` items, and returns their numbers.
    fn take(&self, max: usize) -> Vec<usize> {
        match self {
            Self::Plain(queue) => {
                queue.take_many(max).expect("items").iter().map(|it| number(&it.data)).collect()
            }
            Self::Locking(queue) => consume(queue.get_many(max)),
        }
    }

    fn count(&self) -> usize {
        either!(self, queue => queue.count()).expect("answered")
    }

    fn locking(&self) -> &LockingQueue {
        let Self::Locking(queue) = self else { panic!("a plain queue has no holds") };
        queue
    }
}

impl Setup {
    fn new(env: &TestEnv, variant: Variant) -> Self {
        let proxy = env.proxy();
        let own_client = env.through(&proxy).merge_reads(false).connect().expect("serves");
        let rival_client = env.client();
        let own = variant.open(&own_client);
        let rival = variant.open(&rival_client);
        Self { variant, own, own_client, rival, rival_client, proxy }
    }

    fn put(&self, numbers: Range<usize>) {
        self.rival.put(numbers.map(|number| self.variant.item(number)));
    }

    /// Makes the handle under test set its persistent watch. That needs a `new` item.
    fn set_watch(&self, new: Item) {
        self.own.count();
        self.rival.put([new]);
        self.own.count();
        assert_eq!(self.own_client.watch_count(), 1);
    }
}

fn number(data: &[u8]) -> usize {
    String::from_utf8_lossy(data).parse().expect("a number")
}

fn consume(held: Result<Vec<HeldItem>>) -> Vec<usize> {
    let consume = |held: HeldItem| {
        let number = number(held.data());
        held.consume().expect("held");
        number
    };
    held.expect("items").into_iter().map(consume).collect()
}
