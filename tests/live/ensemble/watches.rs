//! Workload: caches and watches. They agree with the servers once the faults are over, and never go
//! back to an older state.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{
    Cache, ChildrenWatch, Configuration, DataWatch, cache::CacheEvents, watch::NodeChildren,
    watch::NodeData, watch::Subscription,
};
use zookeeper_blocking::{Client, CreateMode, Result, Version};

use crate::ensemble::workload::{Goal, Workload, until_done};
use crate::fixtures::clients::{catch_up, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::ms;
use crate::recipes::cache::caches::{assert_in_order, await_same};
use crate::support::txnlog::Txn;
use crate::support::wait::eventually;
use crate::support::wire::op;

/// All clients change a tree and a setting, and see what all do.
pub(crate) struct Watches {
    eyes: Vec<Mutex<Eyes>>,
    clients: Vec<Client>,
    steps: AtomicUsize,
}

/// What one client sees.
struct Eyes {
    cache: Cache,
    events: CacheEvents,
    /// The same events, which are counted during the run.
    uncounted: CacheEvents,
    counted: usize,
    /// Asked now and then; the data of a node that comes and goes.
    data: DataWatch,
    seen: Option<NodeData>,
    changes: usize,
    /// Told of by itself; the children of a node that comes and goes.
    receiver: Receiver<Result<Option<NodeChildren>>>,
    lists: Arc<AtomicUsize>,
    _subscriptions: [Subscription; 2],
    setting: Configuration<usize>,
    settings: Arc<Mutex<Vec<usize>>>,
}

const TREE: &str = "/play/tree";
const NODE: &str = "/play/tree/0";
const SETTING: &str = "/play/setting";

fn number(data: &[u8]) -> std::result::Result<usize, String> {
    String::from_utf8_lossy(data).parse().map_err(|error| format!("{error}"))
}

impl Eyes {
    fn new(client: &Client) -> Self {
        let cache = until_done(|| Cache::open(client, TREE));
        let events = cache.subscribe();
        let (sender, receiver) = channel();
        let lists = Arc::<AtomicUsize>::default();
        let count = lists.clone();
        let following = ChildrenWatch::new(client, NODE).expect("legal").on_change(move |seen| {
            count.fetch_add(1, Ordering::SeqCst);
            // The test may have stopped receiving.
            let _ = sender.send(seen);
        });
        let setting = until_done(|| Configuration::open(client, SETTING, number));
        let settings = Arc::<Mutex<Vec<usize>>>::default();
        let heard = settings.clone();
        let subscription = setting
            .on_change(move |value: &Arc<usize>| heard.lock().expect("no panic").push(**value));
        Self {
            uncounted: cache.subscribe(),
            counted: 0,
            cache,
            events,
            data: DataWatch::new(client, NODE).expect("legal"),
            seen: None,
            changes: 0,
            receiver,
            lists,
            _subscriptions: [following.expect("open"), subscription],
            setting,
            settings,
        }
    }

    /// Takes the next change, which is newer than what was seen before. `most` includes the read.
    fn look(&mut self, most: Duration) {
        self.counted += self.uncounted.try_iter().count();
        // Without a connection there is nothing to see.
        if let Ok(seen) = self.data.recv_timeout(most) {
            if let (Some(seen), Some(last)) = (&seen, &self.seen) {
                assert!(seen.stat.mzxid > last.stat.mzxid, "{seen:?} after {last:?}");
            }
            self.changes += 1;
            // What is deleted stays known, for what comes after.
            self.seen = seen.or_else(|| self.seen.take());
        }
    }
}

impl Watches {
    pub(crate) fn new(clients: &[Client], witness: &Client) -> Self {
        // The node itself is created later, because initial contents are not reported.
        for (path, data) in [(TREE, ""), (SETTING, "0")] {
            witness.create(path, data, CreateMode::Persistent).expect("new");
        }
        // Otherwise they may report it as a change.
        for client in clients {
            until_done(|| catch_up(client));
        }
        let eyes = clients.iter().map(Eyes::new).map(Mutex::new).collect();
        Self { eyes, clients: clients.to_vec(), steps: AtomicUsize::new(0) }
    }
}

impl Workload for Watches {
    fn turn(&self, who: usize) {
        let client = &self.clients[who];
        for _ in 0..8 {
            let step = self.steps.fetch_add(1, Ordering::SeqCst) + 1;
            // Most nodes change rarely. Otherwise the next change would hide a missed one.
            let node = if fastrand::u8(..4) == 0 { 0 } else { fastrand::u8(..60) };
            let mut path = format!("{TREE}/{node}");
            if fastrand::bool() {
                path += &format!("/{}", fastrand::u8(..6));
            }
            let step = step.to_string();
            // Whatever becomes of it.
            let _ = match fastrand::u8(..8) {
                0..=2 => client.create(&path, step, CreateMode::Persistent).map(drop),
                3 => client.delete_recursive(&path).map(drop),
                4 => client.set_data(SETTING, step, Version::Any).map(drop),
                _ => client.set_data(&path, step, Version::Any).map(drop),
            };
        }
        self.eyes[who].lock().expect("no panic").look(ms(1_000));
    }

    fn goals(&self) -> Vec<Goal> {
        let sum = |count: fn(&Eyes) -> usize| {
            self.eyes.iter().map(|eyes| count(&eyes.lock().expect("no panic"))).sum()
        };
        vec![
            Goal::new("events of caches", sum(|eyes| eyes.counted), 51),
            Goal::new("changes of data", sum(|eyes| eyes.changes), 4),
            Goal::new("lists of children", sum(|eyes| eyes.lists.load(Ordering::SeqCst)), 4),
            Goal::new("settings", sum(|eyes| eyes.settings.lock().expect("no panic").len()), 4),
        ]
    }

    fn settle(&self, witness: &Client) {
        let start = Instant::now();
        let mut eyes: Vec<_> =
            self.eyes.iter().map(|eyes| eyes.lock().expect("no panic")).collect();
        for eyes in &eyes {
            await_same(&eyes.cache, witness);
        }
        figure("ensemble: until all caches were the tree", start.elapsed());
        let (mut events, mut children, mut data) = (0, 0, 0);
        let setting = number(&witness.get_data(SETTING).expect("there").0).expect("a number");
        // Of a node that is there, so that there is something to compare.
        let _ = witness.create(NODE, "", CreateMode::Persistent);
        let _ = witness.create(&format!("{NODE}/last"), "", CreateMode::Persistent);
        witness.set_data(NODE, "last", Version::Any).expect("there");
        let (names, stat) = {
            let names = witness.get_children(NODE).expect("there");
            (names, witness.exists(NODE).expect("answered").expect("there"))
        };
        for eyes in &mut eyes {
            eventually("the last data", patience(), || {
                eyes.look(patience());
                eyes.seen
                    .as_ref()
                    .is_some_and(|seen| (&seen.data[..], seen.stat) == (b"last", stat))
            });
            data += eyes.changes;
            let mut last: Option<NodeChildren> = None;
            while last.as_ref().is_none_or(|last| last.stat.pzxid != stat.pzxid) {
                let seen = eyes.receiver.recv_timeout(patience()).expect("told").expect("no error");
                if let (Some(seen), Some(last)) = (&seen, &last) {
                    assert!(seen.stat.pzxid > last.stat.pzxid, "{seen:?} after {last:?}");
                }
                children += 1;
                last = seen.or(last);
            }
            let mut seen = last.map(|last| last.names).unwrap_or_default();
            seen.sort();
            let mut names = names.clone();
            names.sort();
            assert_eq!(seen, names);
            eventually("the setting", patience(), || *eyes.setting.get() == setting);
            events += assert_in_order(&eyes.events);
        }
        let steps = self.steps.load(Ordering::SeqCst);
        figure(
            "ensemble: steps; events of caches, changes of data and of children heard",
            (steps, events, data, children),
        );
    }

    /// The reported settings were written in this order.
    fn judge(&self, log: &[Txn]) {
        let changes = log.iter().flat_map(|txn| &txn.changes);
        let sets = changes.filter(|it| it.op == op::SET_DATA && it.path == SETTING);
        let set: Vec<_> =
            sets.map(|it| number(it.data.as_deref().unwrap_or_default()).expect("ours")).collect();
        let mut count = 0;
        for eyes in &self.eyes {
            let mut rest = set.iter();
            let seen = eyes.lock().expect("no panic").settings.lock().expect("no panic").clone();
            for value in &seen {
                let is_next = rest.any(|set| set == value);
                assert!(is_next, "{value} was told out of order: {seen:?} of {set:?}");
            }
            count += seen.len();
        }
        figure("ensemble: settings set, told", (set.len(), count));
    }
}
