//! Every state that the tree has had, and the comparison of what a recipe shows with them.

use std::collections::BTreeMap;
use std::sync::Arc;

use zookeeper_blocking::testing::Change;
use zookeeper_blocking::{Acl, Client, Permissions, Stat};

use crate::operator::is_within;
use crate::world::{Shared, World};

/// The number of a `SharedCount` whose node is missing.
pub const SEED: i32 = -1;

#[derive(Clone)]
struct Node {
    data: Arc<[u8]>,
    czxid: i64,
    mzxid: i64,
    is_readable: bool,
}

/// The tree after a transaction, or after a restore.
#[derive(Clone, Default)]
pub struct Moment {
    zxid: i64,
    nodes: BTreeMap<Arc<str>, Node>,
}

/// What a recipe shows of a node.
#[derive(Clone, Copy, PartialEq)]
pub enum Aspect {
    Data,
    /// Like `Data`, but the node is left out if it, or a node above it, may not be read.
    Cached,
    Children,
    Number,
    /// The number of a `SharedCount`.
    Count,
    /// Of an instance of a service. It is left out as in `Cached`.
    Address,
}

/// An aspect of a node as text, or `None` if the node is missing.
pub type State = Option<String>;

pub fn data_state(data: &[u8], stat: &Stat) -> String {
    data_text(data, stat.czxid, stat.mzxid)
}

fn data_text(data: &[u8], czxid: i64, mzxid: i64) -> String {
    format!("{:?} of {} bytes, {czxid:#x}, {mzxid:#x}", data.first_chunk::<4>(), data.len())
}

pub fn number_state(number: Option<i32>) -> State {
    Some(number.map_or("no number".to_owned(), |number| number.to_string()))
}

pub fn parse_number(data: &[u8]) -> Option<i32> {
    data.try_into().ok().map(i32::from_be_bytes)
}

impl Moment {
    pub fn state(&self, path: &str, aspect: Aspect) -> State {
        let node = self.nodes.get(path);
        match aspect {
            Aspect::Data | Aspect::Cached => node.map(|it| data_text(&it.data, it.czxid, it.mzxid)),
            Aspect::Children => node.map(|_| {
                let below = self.nodes.keys().filter_map(|other| other.rsplit_once('/'));
                let names: Vec<_> = below.filter(|it| it.0 == path).map(|it| it.1).collect();
                format!("{names:?}")
            }),
            Aspect::Number => number_state(node.map_or(Some(SEED), |it| parse_number(&it.data))),
            // A node that nobody has written to is only a parent.
            Aspect::Count => match node {
                Some(it) if it.data.is_empty() && it.mzxid == it.czxid => number_state(Some(SEED)),
                _ => self.state(path, Aspect::Number),
            },
            Aspect::Address => {
                let record = String::from_utf8_lossy(&node?.data);
                Some(record.split_once(r#""address":""#)?.1.split_once('"')?.0.to_owned())
            }
        }
    }

    fn hides(&self, path: &str) -> bool {
        self.nodes.iter().any(|(above, node)| !node.is_readable && is_within(path, above))
    }

    fn may_show(&self, path: &str, aspect: Aspect, state: &State) -> bool {
        let leaves_out = matches!(aspect, Aspect::Cached | Aspect::Address);
        self.state(path, aspect) == *state || (leaves_out && state.is_none() && self.hides(path))
    }

    /// Returns whether the change concerns a node.
    fn apply(&mut self, change: &Change) -> bool {
        let is_readable = |acl: &[Acl]| {
            acl.iter().any(|it| it.scheme == "world" && it.permissions.contains(Permissions::READ))
        };
        let (zxid, bytes) = (self.zxid, |data: &Option<_>| data.clone().unwrap_or_default());
        match change {
            Change::Create { path, data, acl, .. } => {
                let is_readable = is_readable(acl);
                let node = Node { data: bytes(data), czxid: zxid, mzxid: zxid, is_readable };
                self.nodes.insert(path.as_str().into(), node);
            }
            Change::SetData { path, data } => {
                let node = self.nodes.get_mut(&**path).unwrap();
                (node.data, node.mzxid) = (bytes(data), zxid);
            }
            Change::SetAcl { path, acl } => {
                self.nodes.get_mut(&**path).unwrap().is_readable = is_readable(acl);
            }
            Change::Delete { path } => _ = self.nodes.remove(&**path),
            _ => return false,
        }
        true
    }
}

#[derive(Default)]
struct Log {
    moments: Vec<Moment>,
    /// How much of the servers' history is in `moments`.
    transactions: usize,
    restores: usize,
}

/// The moments in the order of time. A restore adds a moment, so their numbers never go back.
#[derive(Clone, Copy)]
pub struct Past {
    pub world: World,
    log: Shared<Log>,
}

impl Past {
    pub fn new(world: World) -> Self {
        Self { world, log: Shared::new(Log { moments: vec![Moment::default()], ..Log::default() }) }
    }

    /// Looks at all moments up to now.
    pub fn look<T>(self, look: impl FnOnce(&[Moment]) -> T) -> T {
        let history = self.world.zk.history();
        let mut log = self.log.lock();
        for transaction in history.iter().skip(log.transactions) {
            let mut next = Moment { zxid: transaction.zxid, ..log.moments.last().unwrap().clone() };
            if transaction.changes.iter().filter(|change| next.apply(change)).count() > 0 {
                log.moments.push(next);
            }
            log.transactions += 1;
        }
        look(&log.moments)
    }

    /// Returns the number of the present moment.
    pub fn now(self) -> usize {
        self.look(|moments| moments.len() - 1)
    }

    pub fn copy(self) -> (Vec<u8>, usize) {
        self.world.atomically(|| (self.world.zk.snapshot(), self.now()))
    }

    pub fn restore(self, (snapshot, moment): &(Vec<u8>, usize)) {
        self.world.atomically(|| {
            let moment = self.look(|moments| moments[*moment].clone());
            self.world.zk.restore(snapshot).unwrap();
            let mut log = self.log.lock();
            log.moments.push(moment);
            log.restores += 1;
        });
    }

    pub fn was_restored(self) -> bool {
        self.log.lock().restores > 0
    }

    /// Whether this node, or one above it, has been unreadable.
    pub fn was_hidden(self, path: &str) -> bool {
        self.look(|moments| moments.iter().any(|moment| moment.hides(path)))
    }

    pub fn had_node_larger_than(self, len: usize) -> bool {
        self.find(0, |it| it.nodes.values().any(|node| node.data.len() > len)).is_some()
    }

    /// Returns the moment that the client's server had reached when `request` succeeded.
    pub fn after(self, client: &Client, request: impl FnOnce() -> bool) -> Option<usize> {
        let restores = self.log.lock().restores;
        let zxid = request().then(|| client.last_zxid())?;
        let moment = self.look(|moments| moments.iter().rposition(|it| it.zxid <= zxid));
        moment.filter(|_| self.log.lock().restores == restores)
    }

    /// Returns the first moment from `first` on that fits.
    fn find(self, first: usize, fits: impl Fn(&Moment) -> bool) -> Option<usize> {
        let find = |moments: &[Moment]| Some(first + moments[first..].iter().position(&fits)?);
        // Usually there is no need to copy the servers' history.
        let found = find(&self.log.lock().moments);
        found.or_else(|| self.look(find))
    }
}

/// What a recipe has shown of some nodes.
pub struct View {
    past: Past,
    name: String,
    aspect: Aspect,
    /// `ClientBuilder::read_only`: the reads of such a client may be stale.
    pub may_go_back: bool,
    nodes: BTreeMap<&'static str, Shown>,
}

#[derive(Default)]
struct Shown {
    state: State,
    /// The earliest moment at which it can have been read.
    moment: usize,
    /// A `Glob` has said that the node may have been deleted.
    is_unclear: bool,
}

impl View {
    pub fn new(
        past: Past,
        name: String,
        aspect: Aspect,
        may_go_back: bool,
        paths: impl IntoIterator<Item = &'static str>,
    ) -> Self {
        println!("{name} begins");
        let nodes = paths.into_iter().map(|path| (path, Shown::default())).collect();
        Self { past, name, aspect, may_go_back, nodes }
    }

    pub fn paths(&self) -> Vec<&'static str> {
        self.nodes.keys().copied().collect()
    }

    pub fn state(&self, path: &str) -> State {
        self.nodes.get(path)?.state.clone()
    }

    /// Checks a state that the recipe shows.
    pub fn show(&mut self, path: &str, state: State) {
        let (past, name) = (self.past, &self.name);
        println!("{name} shows {path}: {state:?}");
        let fits = |moment: &Moment| moment.may_show(path, self.aspect, &state);
        let Some(shown) = self.nodes.get_mut(path).filter(|_| past.find(0, fits).is_some()) else {
            past.world.fail("a state that is shown was real", format!("{name}, {path}: {state:?}"));
        };
        let Some(moment) = past.find(if self.may_go_back { 0 } else { shown.moment }, fits) else {
            let check = if state.is_some() { "no state goes back" } else { "no false deletion" };
            past.world.fail(check, format!("{name}, {path}: {state:?} after {:?}", shown.state));
        };
        *shown = Shown { state, moment, is_unclear: false };
    }

    pub fn forget(&mut self) {
        self.nodes.values_mut().for_each(|shown| shown.state = None);
    }

    pub fn doubt_below(&mut self, parent: &str) {
        for (path, shown) in &mut self.nodes {
            shown.is_unclear |= *path != parent && is_within(path, parent);
        }
    }

    /// Whether each node is shown as it was at `moment` or later.
    pub fn has_reached(&self, moment: usize) -> Result<(), String> {
        self.nodes.keys().try_for_each(|path| self.node_has_reached(path, moment))
    }

    /// Like [`has_reached`](Self::has_reached), but without the nodes that have been unreadable.
    /// The pages of `Cache` and of `watch` say that their changes are found late.
    pub fn has_events_up_to(&self, moment: usize) -> Result<(), String> {
        self.nodes.keys().try_for_each(|path| {
            let reached = self.node_has_reached(path, moment);
            reached.or_else(|why| self.past.was_hidden(path).then_some(()).ok_or(why))
        })
    }

    /// Whether each node that was last written by `zxid` or earlier is shown as it is.
    pub fn has_writes_up_to(&self, zxid: i64) -> Result<(), String> {
        let now = self.past.look(|moments| moments.last().unwrap().clone());
        for (path, shown) in &self.nodes {
            let is_due = now.nodes.get(*path).is_some_and(|node| node.mzxid <= zxid);
            if is_due && shown.state != now.state(path, self.aspect) {
                return Err(format!("{} is at {zxid:#x}, {path}: {:?}", self.name, shown.state));
            }
        }
        Ok(())
    }

    fn node_has_reached(&self, path: &str, moment: usize) -> Result<(), String> {
        let shown = &self.nodes[path];
        let fits = |moment: &Moment| {
            let state = moment.state(path, self.aspect);
            state == shown.state || (shown.is_unclear && state.is_none())
        };
        self.past.find(moment, fits).map(drop).ok_or_else(|| {
            let state = self.past.look(|moments| moments[moment].state(path, self.aspect));
            format!("{} shows {path} as {:?}, not as {state:?}", self.name, shown.state)
        })
    }
}
