//! Tests the table against a model of the server, with requests, replies and events in transit.
//!
//! The model is a server before 3.9 (one mode per path and table) or a later one. However the
//! requests overlap with replies and events, each watch gets the events that it would get on its
//! own. The connection may be lost at any moment. Then a one-shot watch still gets its event, and a
//! persistent watch gets the events from the next connection on.

use std::collections::{HashMap, VecDeque};

use proptest::prelude::*;

use super::WatchKind::*;
use super::*;
use crate::proto::jute::Reader;

/// `Exist` stands for a call of `exists`, whose reply decides between `Data` and `Exist`.
const KINDS: [WatchKind; 5] = [Data, Child, Persistent, Recursive, Exist];
/// The types that servers before 3.9 know.
const TYPES: [WatcherType; 3] = [WatcherType::Children, WatcherType::Data, WatcherType::Any];
const PATHS: [&str; 5] = ["/p", "/p/x", "/p/x/y", "/p/z", "/q"];

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Sends a request that sets a watch. The third value is whether the server refuses it.
    Arm(usize, usize, bool),
    /// Drops the handle of a watch.
    Drop(usize),
    /// Sends a removal of all watches of a type.
    Remove(usize, WatcherType),
    /// The server processes its next request.
    Serve,
    /// Another client creates or deletes a node, or sets its data.
    Toggle(usize),
    Set(usize),
    /// The client processes the next message from the server.
    TakeIn,
    /// The connection is lost, with everything in transit. The value says whether the requests that
    /// the server has not processed were never sent, and are sent on the next connection.
    Lose(bool),
    /// The client has a connection again.
    Return,
}

fn step() -> impl Strategy<Value = Step> {
    let path = 0..PATHS.len();
    prop_oneof![
        6 => (0..KINDS.len(), path.clone(), prop::bool::weighted(0.1))
            .prop_map(|(kind, path, refused)| Step::Arm(kind, path, refused)),
        2 => (0..8usize).prop_map(Step::Drop),
        1 => (path.clone(), prop::sample::select(&TYPES[..])).prop_map(|(path, of)| Step::Remove(path, of)),
        8 => Just(Step::Serve),
        4 => path.clone().prop_map(Step::Toggle),
        2 => path.prop_map(Step::Set),
        8 => Just(Step::TakeIn),
        2 => any::<bool>().prop_map(Step::Lose),
        4 => Just(Step::Return),
    ]
}

/// A request that was sent.
#[derive(Debug)]
struct SentRequest {
    frame: Vec<u8>,
    /// The watch that it sets, or the path and type that it removes. `None` if nobody waits for it.
    change: Option<Change<()>>,
    refused: bool,
}

/// A message from the server.
#[derive(Debug)]
enum ServerMessage {
    Event(EventKind, String, Option<i64>),
    /// An event that a watch missed between two connections.
    Replay(EventKind, String),
    /// The reply to a request, whether the request succeeded, and the last transaction.
    Answer(Change<()>, bool, i64),
}

/// The modes of one path in one table.
#[derive(Clone, Copy, Debug, Default)]
struct Modes {
    standard: bool,
    persistent: bool,
    recursive: bool,
}

/// The transactions that last changed a node's data and its children.
#[derive(Clone, Copy, Debug, Default)]
struct LastChange {
    data: i64,
    children: i64,
}

#[derive(Debug, Default)]
struct Server {
    one_mode: bool,
    zxid: i64,
    nodes: HashMap<String, LastChange>,
    /// The tables of data watches and of child watches.
    tables: [HashMap<String, Modes>; 2],
    asked: VecDeque<SentRequest>,
    said: VecDeque<ServerMessage>,
}

impl Server {
    fn set(&mut self, table: usize, path: &str, mode: Modes) {
        let held = self.tables[table].entry(path.to_owned()).or_default();
        if self.one_mode {
            *held = mode;
        } else {
            held.standard |= mode.standard;
            held.persistent |= mode.persistent;
            held.recursive |= mode.recursive;
        }
    }

    /// Sends the event if the connection has a watch for it.
    fn trigger(&mut self, table: usize, event: EventKind, path: &str) -> bool {
        let mut told = false;
        if let Some(held) = self.tables[table].get_mut(path) {
            told = held.standard || held.persistent;
            held.standard = false;
        }
        let recursive = |at: &str| self.tables[table].get(at).is_some_and(|held| held.recursive);
        if event != EventKind::ChildrenChanged {
            told |= std::iter::once(path).chain(ancestors(path)).any(recursive);
        }
        told
    }

    fn tell(&mut self, event: EventKind, path: &str) {
        let zxid = if self.one_mode { None } else { Some(self.zxid) };
        self.said.push_back(ServerMessage::Event(event, path.to_owned(), zxid));
    }

    /// Performs a write of another client.
    fn write(&mut self, event: EventKind, path: &str) {
        self.zxid += 1;
        let mut told = self.trigger(0, event, path);
        if event == EventKind::Deleted {
            told |= self.trigger(1, event, path);
        }
        if told {
            self.tell(event, path);
        }
        if event != EventKind::DataChanged {
            let parent = path::parent(path).unwrap();
            if self.trigger(1, EventKind::ChildrenChanged, parent) {
                self.tell(EventKind::ChildrenChanged, parent);
            }
        }
    }

    /// Processes a SetWatches request, as `DataTree.setWatches` does.
    fn restore(&mut self, request: &[u8]) {
        let mut reader = Reader::new(request);
        let seen = reader.i64().unwrap();
        let mut lists = Vec::new();
        while reader.remaining() > 0 {
            lists.push(reader.vector(4, |r| r.string()).unwrap());
        }
        let kinds = [Data, Exist, Child, Persistent, Recursive];
        for (kind, path) in
            kinds.iter().zip(lists).flat_map(|(k, l)| l.into_iter().map(|p| (*k, p)))
        {
            let table = usize::from(kind == Child);
            let missed = match (kind, self.nodes.get(&path)) {
                (Persistent | Recursive, _) => None,
                (Exist, node) => node.map(|_| EventKind::Created),
                (_, None) => Some(EventKind::Deleted),
                (Child, Some(changed)) if changed.children > seen => {
                    Some(EventKind::ChildrenChanged)
                }
                (Child, Some(_)) => None,
                (_, Some(changed)) if changed.data > seen => Some(EventKind::DataChanged),
                (_, Some(_)) => None,
            };
            let mode = Modes {
                standard: kind.is_one_shot(),
                persistent: kind == Persistent,
                recursive: kind == Recursive,
            };
            match missed {
                Some(event) => self.said.push_back(ServerMessage::Replay(event, path)),
                None if kind.is_one_shot() => self.set(table, &path, mode),
                None => (0..2).for_each(|table| self.set(table, &path, mode)),
            }
        }
    }

    /// Processes the next request, and returns the watch that it set.
    fn serve(&mut self) -> Option<(WatchId, WatchKind, String)> {
        let SentRequest { frame, mut change, refused } = self.asked.pop_front()?;
        let op = OpCode::from_raw(i32::from_be_bytes(frame[8..12].try_into().unwrap())).unwrap();
        let path = match &change {
            Some(Change::Arm(arming)) => arming.path.to_string(),
            _ => Reader::new(&frame[12..]).string().unwrap(),
        };
        let last = *frame.last().unwrap();
        let there = self.nodes.contains_key(&path);
        let done = !refused && (there || !matches!(op, OpCode::GetData | OpCode::GetChildren));
        let standard = Modes { standard: true, ..Modes::default() };
        match op {
            _ if !done => {}
            OpCode::GetData | OpCode::Exists if last == 1 => self.set(0, &path, standard),
            OpCode::GetChildren if last == 1 => self.set(1, &path, standard),
            OpCode::AddWatch => {
                let recursive = last == 1;
                for table in 0..2 {
                    self.set(
                        table,
                        &path,
                        Modes { standard: false, persistent: !recursive, recursive },
                    );
                }
            }
            OpCode::SetWatches2 => self.restore(&frame[12..]),
            OpCode::RemoveWatches => {
                for (table, kind) in [2, 1].into_iter().enumerate() {
                    let Some(held) = self.tables[table].get_mut(&path) else { continue };
                    if last == 3 || self.one_mode && last == kind {
                        *held = Modes::default();
                    } else if last == kind {
                        held.standard = false;
                    }
                }
            }
            _ => {}
        }
        if let (OpCode::Exists, true, Some(Change::Arm(arming))) = (op, there, &mut change) {
            arming.kind = Data;
        }
        let set = match &change {
            Some(Change::Arm(arming)) if done => Some((arming.id, arming.kind, path)),
            _ => None,
        };
        let zxid = self.zxid;
        self.said.extend(change.map(|change| ServerMessage::Answer(change, done, zxid)));
        set
    }
}

/// The events that a watch should get, and those that it got.
#[derive(Debug)]
struct Watch {
    id: WatchId,
    kind: WatchKind,
    path: String,
    due: Vec<(EventKind, String)>,
    heard: Vec<(EventKind, String)>,
    /// Whether it was removed. From then on it must not get more events than before.
    dropped: bool,
    /// Whether its event came between two connections. It may stand for several changes.
    replayed: bool,
}

impl Watch {
    /// Records a write that the server performed after it had set the watch.
    fn owe(&mut self, event: EventKind, path: &str) {
        let same = self.path == path;
        let below = ancestors(path).any(|at| at == self.path);
        let hears = same && self.kind.receives(event, true)
            || self.kind == Recursive && below && self.kind.receives(event, false);
        if hears && (self.due.is_empty() || !self.kind.is_one_shot()) {
            self.due.push((event, path.to_owned()));
        }
    }
}

struct Client {
    table: Watches<()>,
    server: Server,
    watches: Vec<Watch>,
    ids: u64,
    is_connected: bool,
    /// The last transaction that it has seen in a reply.
    seen: i64,
    /// The requests that the last connection has not sent.
    unsent: Vec<SentRequest>,
}

impl Client {
    fn send(&mut self, change: Change<()>, refused: bool) {
        let mut frame = Vec::new();
        let (op, path, last) = match &change {
            Change::Arm(Arming { path, kind, .. }) => match kind {
                Child => (OpCode::GetChildren, path, 1),
                Exist => (OpCode::Exists, path, 1),
                Persistent => (OpCode::AddWatch, path, 0),
                Recursive => (OpCode::AddWatch, path, 1),
                _ => (OpCode::GetData, path, 1),
            },
            Change::Remove { path, watcher_type } => {
                (OpCode::RemoveWatches, path, watcher_type.raw())
            }
        };
        frame::append_request(&mut frame, op, |out| {
            Writer::new(out).string(path);
            out.push(u8::try_from(last).unwrap());
        });
        self.table.before_send(&change, &mut frame);
        self.server.asked.push_back(SentRequest { frame, change: Some(change), refused });
    }

    fn repair(&mut self, path: &str, repair: ServerRepair) {
        if !self.is_connected {
            return;
        }
        if let ServerRepair::Remove(watcher_type) = repair {
            let mut frame = Vec::new();
            frame::append_request(&mut frame, OpCode::RemoveWatches, |out| {
                Writer::new(out).string(path);
                out.push(u8::try_from(watcher_type.raw()).unwrap());
            });
            self.server.asked.push_back(SentRequest { frame, change: None, refused: false });
        }
    }

    fn serve(&mut self) {
        if let Some((id, kind, path)) = self.server.serve() {
            let due = vec![];
            let heard = vec![];
            self.watches.push(Watch {
                id,
                kind,
                path,
                due,
                heard,
                dropped: false,
                replayed: false,
            });
        }
    }

    fn write(&mut self, event: EventKind, path: &str) {
        self.server.write(event, path);
        for watch in &mut self.watches {
            watch.owe(event, path);
            if event != EventKind::DataChanged {
                watch.owe(EventKind::ChildrenChanged, path::parent(path).unwrap());
            }
        }
    }

    fn hear(&mut self, id: WatchId, event: Option<(EventKind, &str)>) {
        let watch = self.watches.iter_mut().find(|watch| watch.id == id).unwrap();
        assert!(!watch.dropped, "{watch:?}");
        match event {
            Some((event, path)) => watch.heard.push((event, path.to_owned())),
            None => watch.dropped = true,
        }
    }

    /// Loses the connection, as `Machine::disconnected` does.
    fn lose(&mut self, before_sent: bool) {
        self.is_connected = false;
        self.server.tables = Default::default();
        for said in std::mem::take(&mut self.server.said) {
            let ServerMessage::Answer(change, ..) = said else { continue };
            self.table.on_change_lost(&change);
            if let Change::Arm(arming) = change {
                self.watches.retain(|watch| watch.id != arming.id);
            }
        }
        for mut asked in std::mem::take(&mut self.server.asked) {
            let Some(change) = &asked.change else { continue };
            self.table.on_change_lost(change);
            if before_sent {
                Watches::before_resend(change, &mut asked.frame);
                self.unsent.push(asked);
            }
        }
    }

    /// Connects again, as `Machine::establish` does.
    fn come_back(&mut self) {
        self.is_connected = true;
        let seen = self.seen;
        let mut requests = Vec::new();
        self.table.build_set_watches(40, |batch| {
            let mut request = Vec::new();
            batch.encode(&mut request, seen);
            requests.push(request);
        });
        requests.iter().for_each(|request| self.server.restore(request));
        for mut asked in std::mem::take(&mut self.unsent) {
            asked.change.iter().for_each(|change| self.table.before_send(change, &mut asked.frame));
            self.server.asked.push_back(asked);
        }
        // What a persistent watch has missed is not replayed. It gets a `Resync`.
        for watch in self.watches.iter_mut().filter(|watch| !watch.kind.is_one_shot()) {
            watch.due.clear();
            watch.heard.clear();
        }
        // A node that was created and deleted meanwhile leaves no trace.
        let nodes = &self.server.nodes;
        let is_gone = |w: &&mut Watch| w.kind == Exist && !nodes.contains_key(&w.path);
        for watch in self.watches.iter_mut().filter(is_gone).filter(|w| w.heard.is_empty()) {
            watch.due.clear();
        }
    }

    /// Processes the next message from the server. Returns false if the connection must be closed.
    fn take_in(&mut self) -> bool {
        if let Some(ServerMessage::Answer(.., zxid)) = self.server.said.front() {
            self.seen = *zxid;
        }
        match self.server.said.pop_front() {
            None => {}
            Some(ServerMessage::Replay(event, path)) => {
                for (event, path) in self.table.interpret(event, &path, None).into_iter().flatten()
                {
                    let mut heard = Vec::new();
                    let repair = self.table.fire(event, path, |id, (), _, last| {
                        if last {
                            heard.push(id);
                        }
                    });
                    for id in heard {
                        self.hear(id, Some((event, path)));
                        self.watches.iter_mut().for_each(|w| w.replayed |= w.id == id);
                    }
                    self.repair(path, repair);
                }
            }
            Some(ServerMessage::Event(event, path, zxid)) => {
                for (event, path) in self.table.interpret(event, &path, zxid).into_iter().flatten()
                {
                    let mut heard = Vec::new();
                    let repair = self.table.fire(event, path, |id, (), _, _| heard.push(id));
                    heard.into_iter().for_each(|id| self.hear(id, Some((event, path))));
                    self.repair(path, repair);
                }
            }
            Some(ServerMessage::Answer(Change::Arm(Arming { path, kind, id, .. }), true, _)) => {
                self.table.on_added(&path, kind, id, ());
            }
            Some(ServerMessage::Answer(Change::Arm(Arming { path, kind, .. }), false, _)) => {
                let repair = self.table.on_add_failed(&path, kind);
                self.repair(&path, repair);
                return repair != ServerRepair::Reconnect;
            }
            Some(ServerMessage::Answer(Change::Remove { path, watcher_type }, ..)) => {
                let mut gone = Vec::new();
                let repair = self.table.on_removed(&path, watcher_type, |_, id, ()| gone.push(id));
                gone.into_iter().for_each(|id| self.hear(id, None));
                self.repair(&path, repair);
            }
        }
        true
    }

    /// Returns false if the connection must be closed.
    fn take(&mut self, step: Step) -> bool {
        match step {
            Step::Lose(before_sent) if self.is_connected => self.lose(before_sent),
            Step::Return if !self.is_connected => self.come_back(),
            Step::Lose(_) | Step::Return => {}
            Step::Arm(..) | Step::Remove(..) if !self.is_connected => {}
            Step::Arm(kind, path, refused) => {
                self.ids += 1;
                let path = PATHS[path].into();
                let kind = KINDS[kind];
                let id = WatchId(self.ids);
                self.send(Change::Arm(Arming { path, kind, id, sink: () }), refused);
            }
            Step::Drop(at) => {
                if let Some(watch) = self.watches.get_mut(at).filter(|watch| !watch.dropped) {
                    let path = watch.path.clone();
                    if let Some(((), repair)) = self.table.remove(&path, watch.id) {
                        watch.dropped = true;
                        self.repair(&path, repair);
                    }
                }
            }
            Step::Remove(path, watcher_type) => {
                self.send(Change::Remove { path: PATHS[path].into(), watcher_type }, false);
            }
            Step::Serve => self.serve(),
            Step::Toggle(path) => {
                let path = PATHS[path];
                let zxid = self.server.zxid + 1;
                let event = match self.server.nodes.remove(path) {
                    Some(_) => EventKind::Deleted,
                    None => {
                        let changed = LastChange { data: zxid, children: zxid };
                        self.server.nodes.insert(path.to_owned(), changed);
                        EventKind::Created
                    }
                };
                if let Some(parent) = self.server.nodes.get_mut(path::parent(path).unwrap()) {
                    parent.children = zxid;
                }
                self.write(event, path);
            }
            Step::Set(path) => {
                let zxid = self.server.zxid + 1;
                if let Some(changed) = self.server.nodes.get_mut(PATHS[path]) {
                    changed.data = zxid;
                    self.write(EventKind::DataChanged, PATHS[path]);
                }
            }
            Step::TakeIn => return self.take_in(),
        }
        true
    }
}

/// Takes the steps, and checks that each watch got the events that it should.
fn check(one_mode: bool, steps: Vec<Step>) -> Result<(), TestCaseError> {
    let nodes = PATHS.map(|path| (path.to_owned(), LastChange::default())).into();
    let server = Server { one_mode, nodes, ..Server::default() };
    let table = Watches::new();
    let watches = vec![];
    let mut client =
        Client { table, server, watches, ids: 0, is_connected: true, seen: 0, unsent: vec![] };
    for step in steps {
        if !client.take(step) {
            client.lose(false);
        }
    }
    client.take(Step::Return);
    while !client.server.asked.is_empty() || !client.server.said.is_empty() {
        client.serve();
        if !client.take_in() {
            client.lose(false);
            client.come_back();
        }
    }
    for watch in &client.watches {
        if watch.replayed {
            prop_assert_eq!(watch.due.len(), 1, "{:?}", watch);
        } else if watch.dropped {
            prop_assert!(watch.due.starts_with(&watch.heard), "{:?}", watch);
        } else {
            prop_assert_eq!(&watch.heard, &watch.due, "{:?}", watch);
        }
    }
    // The server has no watch left that is not needed.
    let live = client.watches.iter().map(|watch| &watch.path).collect::<Vec<_>>();
    let left = client.server.tables.iter().flatten();
    for (path, held) in left.filter(|(_, held)| held.standard || held.persistent || held.recursive)
    {
        prop_assert!(client.table.entries.contains_key(&**path), "{} {:?} {:?}", path, held, live);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]
    #[test]
    #[ignore = "takes long; use scripts/test"]
    fn each_watch_gets_the_events_that_it_would_get_alone_whatever_is_in_flight(
        one_mode: bool,
        steps in prop::collection::vec(step(), 1..60),
    ) {
        check(one_mode, steps)?;
    }
}

#[test]
fn read_does_not_rely_on_a_persistent_watch_that_was_dropped_between_two_connections() {
    let [child, persistent, data] = [Child, Persistent, Data].map(|kind| {
        let kind = KINDS.iter().position(|known| *known == kind).unwrap();
        Step::Arm(kind, 0, false)
    });
    let serve = Step::Serve;
    let take_in = Step::TakeIn;
    let lose = Step::Lose(false);
    let before = [persistent, child, serve, serve, take_in, take_in, lose, Step::Drop(0)];
    let after = [Step::Return, data, serve, take_in, Step::Set(0)];
    for one_mode in [false, true] {
        check(one_mode, [before.as_slice(), &after].concat()).unwrap();
    }
}
