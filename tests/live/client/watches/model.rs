//! Many watches of all kinds on a few paths, set, removed and triggered in random order, compared
//! with a model of the events that each must get.
//!
//! Servers before 3.9 make this hard: they keep one mode for each connection, path and table. So
//! one watch replaces another, and a removal affects other watches too.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestCaseError, TestRunner};
use zookeeper_blocking::{
    Client, CreateMode, EventKind, SessionState, Version, Watch, WatchWait, WatcherType, op, path,
};

use crate::client::watches::events::{KINDS, Kind};
use crate::fixtures::clients::{await_state, client, through};
use crate::support::proxy::Proxy;
use crate::support::server::{Chroot, fresh_chroot};

#[derive(Clone, Copy, Debug)]
enum Step {
    Add(Kind, usize),
    /// Drops the handle of a watch.
    Drop(usize),
    Remove(WatcherType, usize),
    Create(usize),
    Delete(usize),
    Set(usize),
    /// The connection breaks, and before it is back somebody else does this.
    Gap(Change, usize),
}

#[derive(Clone, Copy, Debug)]
enum Change {
    Nothing,
    Create,
    Delete,
    Set,
}

/// Below a root of each case's own.
const PATHS: [&str; 4] = ["/p", "/p/x", "/p/x/y", "/p/z"];

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let at = 0..PATHS.len();
    let kinds = [WatcherType::Data, WatcherType::Children, WatcherType::Any];
    let meanwhile = [Change::Nothing, Change::Create, Change::Delete, Change::Set];
    let step = prop_oneof![
        6 => (prop::sample::select(KINDS.to_vec()), at.clone()).prop_map(|(k, n)| Step::Add(k, n)),
        3 => (0..8_usize).prop_map(Step::Drop),
        1 => (prop::sample::select(kinds.to_vec()), at.clone())
            .prop_map(|(kind, n)| Step::Remove(kind, n)),
        4 => at.clone().prop_map(Step::Create),
        2 => at.clone().prop_map(Step::Delete),
        2 => at.clone().prop_map(Step::Set),
        1 => (prop::sample::select(meanwhile.to_vec()), at).prop_map(|(what, n)| Step::Gap(what, n)),
    ];
    prop::collection::vec(step, 1..40)
}

/// A watch that the model knows of.
#[derive(Debug)]
struct Watcher {
    kind: Kind,
    path: String,
    handle: Watch,
    /// Its events since the last comparison.
    heard: Vec<(EventKind, Arc<str>)>,
    over: bool,
    /// A persistent watch reports that it may have missed events, and may still get some of them.
    gap: bool,
}

#[derive(Debug, Default)]
struct Model {
    nodes: BTreeSet<String>,
    watchers: Vec<Watcher>,
}

impl Model {
    fn fire(&mut self, event: EventKind, path: &str) {
        use EventKind::{ChildrenChanged, Created, DataChanged, Deleted};
        for watcher in self.watchers.iter_mut().filter(|watcher| !watcher.over) {
            let same = watcher.path == path;
            let below = path.starts_with(&format!("{}/", watcher.path));
            let hears = match watcher.kind {
                Kind::Data | Kind::Exist => same && event != ChildrenChanged,
                Kind::Child => same && matches!(event, Deleted | ChildrenChanged),
                Kind::Persistent => same,
                Kind::Recursive => {
                    (same || below) && matches!(event, Created | DataChanged | Deleted)
                }
            };
            if hears {
                watcher.heard.push((event, path.into()));
                watcher.over = watcher.kind.is_one_shot();
            }
        }
    }

    fn end(&mut self, kind: WatcherType, path: &str) {
        for watcher in self.watchers.iter_mut().filter(|watcher| !watcher.over) {
            let meant = match watcher.kind {
                Kind::Data | Kind::Exist => kind != WatcherType::Children,
                Kind::Child => kind != WatcherType::Data,
                Kind::Persistent | Kind::Recursive => kind == WatcherType::Any,
            };
            if meant && watcher.path == path {
                watcher.heard.push((EventKind::Ended, path.into()));
                watcher.over = true;
            }
        }
    }
}

/// A client whose connection can be cut, and another one.
struct Clients {
    zk: Client,
    other: Client,
    proxy: Proxy,
}

impl Clients {
    fn new(chroot: &Chroot) -> Self {
        let proxy = Proxy::start(chroot.server().address());
        let zk = through(&proxy, chroot).session_timeout(Duration::from_secs(10));
        Self { zk: zk.connect().expect("serves"), other: client(chroot), proxy }
    }

    /// Breaks the connection, and lets it come back after `meanwhile`.
    fn cut(&self, meanwhile: impl FnOnce()) {
        let states = self.zk.subscribe().expect("not closed");
        self.proxy.refuse();
        self.proxy.cut();
        await_state(&states, SessionState::Disconnected);
        meanwhile();
        self.proxy.accept();
        await_state(&states, SessionState::Connected);
    }
}

/// Does the step with the clients and in the model.
fn take(clients: &Clients, model: &mut Model, root: &str, step: Step) {
    let zk = &clients.zk;
    let at = |n: usize| format!("{root}{}", PATHS[n]);
    match step {
        Step::Add(kind, n) => {
            let path = at(n);
            let there = model.nodes.contains(&path);
            let watch = kind.watch(zk, &path);
            if !there && matches!(kind, Kind::Data | Kind::Child) {
                watch.expect_err("no node");
                return;
            }
            let handle = watch.expect("may be watched");
            let (heard, over, gap) = (vec![], false, false);
            model.watchers.push(Watcher { kind, path, handle, heard, over, gap });
        }
        Step::Drop(n) => {
            if n < model.watchers.len() {
                drop(model.watchers.swap_remove(n));
            }
        }
        Step::Remove(kind, n) => {
            // Whether the server had one is another matter: see `Watches`.
            let _ = zk.remove_watches(&at(n), kind);
            model.end(kind, &at(n));
        }
        Step::Create(n) => write(zk, model, Change::Create, at(n)),
        Step::Delete(n) => write(zk, model, Change::Delete, at(n)),
        Step::Set(n) => write(zk, model, Change::Set, at(n)),
        Step::Gap(what, n) => {
            clients.cut(|| write(&clients.other, model, what, at(n)));
            let missed = model.watchers.iter_mut().filter(|w| !w.over && !w.kind.is_one_shot());
            missed.for_each(|watcher| watcher.gap = true);
        }
    }
}

/// Writes to the server, and to the model if the server took it.
fn write(zk: &Client, model: &mut Model, what: Change, path: String) {
    let parent = path::parent(&path).expect("not the root").to_owned();
    let event = match what {
        Change::Nothing => return,
        Change::Create => zk.create(&path, "", CreateMode::Persistent).map(|_| EventKind::Created),
        Change::Delete => zk.delete(&path, Version::Any).map(|()| EventKind::Deleted),
        Change::Set => zk.set_data(&path, "x", Version::Any).map(|_| EventKind::DataChanged),
    };
    let Ok(event) = event else { return };
    match event {
        EventKind::Created => drop(model.nodes.insert(path.clone())),
        EventKind::Deleted => drop(model.nodes.remove(&path)),
        _ => {}
    }
    model.fire(event, &path);
    if event != EventKind::DataChanged {
        model.fire(EventKind::ChildrenChanged, &parent);
    }
}

/// Runs the steps against the server and the model below `root`. Returns the number of events.
fn compare(clients: &Clients, root: &str, steps: &[Step]) -> Result<usize, TestCaseError> {
    let zk = &clients.zk;
    zk.create(root, "", CreateMode::Persistent).expect("used once");
    let mut model = Model::default();
    take(clients, &mut model, root, Step::Create(0));
    let mut heard = 0;
    for (n, step) in steps.iter().enumerate() {
        take(clients, &mut model, root, *step);
        // What the server replays after a gap comes before this answer.
        let _ = zk.exists("/").expect("serves");
        for watcher in &mut model.watchers {
            let events: Vec<_> =
                watcher.handle.try_iter().map(|event| (event.kind, event.path)).collect();
            heard += events.len();
            let what = format!("step {n}: {:?} of {}", watcher.kind, watcher.path);
            if std::mem::take(&mut watcher.gap) {
                let resync = (EventKind::Resync, Arc::from(&*watcher.path));
                prop_assert!(events.contains(&resync), "{}: {:?}", what, events);
            } else {
                prop_assert_eq!(&events, &watcher.heard, "{}", what);
            }
            let end = if watcher.over { WatchWait::Over } else { WatchWait::Empty };
            prop_assert_eq!(watcher.handle.try_recv(), Err(end), "{}", what);
            watcher.heard.clear();
        }
        // The answer to a request after the last drop: the count is of after it.
        let _ = zk.exists("/").expect("serves");
        let live = model.watchers.iter().filter(|watcher| !watcher.over).count();
        prop_assert_eq!(zk.watch_count(), live);
    }
    drop(model);
    for path in PATHS {
        let ask = op::CheckWatches::new(format!("{root}{path}"), WatcherType::Any);
        prop_assert!(!zk.call(ask).expect("serves"), "{} is still watched", path);
    }
    prop_assert_eq!(zk.watch_count(), 0);
    Ok(heard)
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn each_watch_gets_the_events_that_it_would_get_alone() {
    // Side by side: each gap costs the pause of a client that is cut again and again.
    thread::scope(|scope| {
        for _ in 0..5 {
            scope.spawn(|| {
                // Steps that make nothing happen show nothing.
                let mut heard = 0;
                let has_enough = (0..20).any(|_| {
                    heard += compare_cases(20);
                    heard > 10
                });
                assert!(has_enough, "only {heard} events in 400 cases");
            });
        }
    });
}

/// Compares the given number of random cases. Returns the number of events.
fn compare_cases(count: u32) -> usize {
    let clients = Clients::new(&fresh_chroot());
    let cases = Cell::new(0);
    let heard = Cell::new(0);
    let config = Config { failure_persistence: None, ..Config::with_cases(count) };
    let result = TestRunner::new(config).run(&steps(), |steps| {
        cases.set(cases.get() + 1);
        heard.set(heard.get() + compare(&clients, &format!("/{}", cases.get()), &steps)?);
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
    heard.get()
}

/// What the test above has found, so that it is found each time.
#[test]
fn what_went_wrong_once() {
    use Kind::{Child, Data, Exist, Persistent, Recursive};
    let clients = Clients::new(&fresh_chroot());
    let found: [&[Step]; 6] = [
        // The server sends no `ChildrenChanged` in recursive mode, even if another watch needs it.
        &[Step::Add(Persistent, 0), Step::Add(Recursive, 0), Step::Create(1)],
        &[Step::Add(Recursive, 0), Step::Add(Persistent, 0), Step::Create(1), Step::Delete(1)],
        &[Step::Add(Child, 0), Step::Add(Recursive, 0), Step::Create(1)],
        // The last one-shot watch was removed by request, and took no note of what was left over.
        &[
            Step::Add(Persistent, 0),
            Step::Add(Data, 0),
            Step::Add(Data, 0),
            Step::Drop(0),
            Step::Remove(WatcherType::Data, 0),
        ],
        // Only one-shot watches get the events that they missed, and `ChildrenChanged` was not
        // among them.
        &[
            Step::Add(Persistent, 0),
            Step::Add(Exist, 1),
            Step::Gap(Change::Create, 1),
            Step::Create(3),
        ],
        // The data watch replaced what was left of the recursive one, on which the other counted.
        &[
            Step::Add(Child, 0),
            Step::Add(Recursive, 0),
            Step::Drop(1),
            Step::Add(Data, 0),
            Step::Create(1),
        ],
    ];
    for (n, steps) in found.into_iter().enumerate() {
        compare(&clients, &format!("/{n}"), steps).unwrap_or_else(|error| panic!("{n}: {error}"));
    }
}
