//! The database: all nodes and sessions as of one zxid.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use super::settings::{Release, Settings, millis};
use super::transaction::{Change, NodeKind, Transaction};
use super::watches::{NodeEvent, NodeEventKind};
use crate::path;
use crate::proto::acl::Acl;
use crate::proto::jute::length;
use crate::proto::stat::Stat;
use crate::secret::Secret;

/// The nodes that cannot be deleted, parents first.
pub(super) const RESERVED_PATHS: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", CONFIG_PATH];
const CONFIG_PATH: &str = "/zookeeper/config";

#[derive(Clone, Debug, Default)]
pub(super) struct Database {
    pub(super) zxid: i64,
    /// Never iterated, because its order is random and would break determinism.
    nodes: HashMap<Arc<str>, Box<DataNode>>,
    pub(super) sessions: BTreeMap<i64, SessionRecord>,
    /// The containers and TTL nodes.
    sweepable_paths: BTreeSet<Arc<str>>,
    /// The total size of all paths and node data.
    total_bytes: usize,
}

#[derive(Clone, Debug)]
pub(super) struct DataNode {
    pub(super) data: Option<Arc<[u8]>>,
    pub(super) acl: Arc<[Acl]>,
    pub(super) kind: NodeKind,
    pub(super) czxid: i64,
    pub(super) mzxid: i64,
    pub(super) pzxid: i64,
    pub(super) ctime_ms: i64,
    pub(super) mtime_ms: i64,
    pub(super) version: i32,
    pub(super) aversion: i32,
    /// The number of children ever created, which is also the next sequence number.
    pub(super) next_sequence: i32,
    /// The full paths of the children. The strings are shared with the keys of `Database::nodes`.
    pub(super) children: BTreeSet<Arc<str>>,
}

#[derive(Clone, Debug)]
pub(super) struct SessionRecord {
    /// The timeout that the session was created with.
    pub(super) timeout: Duration,
    pub(super) password: Secret,
    pub(super) ephemerals: BTreeSet<Arc<str>>,
}

/// The result of applying a transaction.
#[derive(Debug, Default)]
pub(super) struct ApplyOutcome {
    /// For each change, the node's new stat. A change without a stat, such as a delete, has
    /// `Stat::default()`.
    pub(super) stats: Vec<Stat>,
    pub(super) events: Vec<NodeEvent>,
}

/// Why a change cannot be applied. Only corrupt files contain such changes.
pub(super) type ApplyError = &'static str;

impl DataNode {
    fn new(data: Option<Arc<[u8]>>, acl: Arc<[Acl]>, kind: NodeKind, zxid: i64, time: i64) -> Self {
        Self {
            data,
            acl,
            kind,
            czxid: zxid,
            mzxid: zxid,
            pzxid: zxid,
            ctime_ms: time,
            mtime_ms: time,
            version: 0,
            aversion: 0,
            next_sequence: 0,
            children: BTreeSet::new(),
        }
    }

    pub(super) fn stat(&self) -> Stat {
        let num_children = length(self.children.len());
        Stat {
            czxid: self.czxid,
            mzxid: self.mzxid,
            pzxid: self.pzxid,
            ctime_ms: self.ctime_ms,
            mtime_ms: self.mtime_ms,
            version: self.version,
            // cversion = creates + deletes, and deletes = creates - children.
            cversion: self.next_sequence.wrapping_mul(2).wrapping_sub(num_children),
            aversion: self.aversion,
            ephemeral_owner: if let NodeKind::Ephemeral(owner) = self.kind { owner } else { 0 },
            data_length: length(self.data_len()),
            num_children,
        }
    }

    pub(super) fn child_names(&self) -> impl Iterator<Item = &str> {
        self.children.iter().map(|child| path::name(child))
    }

    fn data_len(&self) -> usize {
        self.data.as_ref().map_or(0, |data| data.len())
    }
}

impl Database {
    /// Creates the database of a new server, which has only the reserved nodes.
    pub(super) fn new(settings: &Settings) -> Self {
        let mut database = Self::default();
        for path in RESERVED_PATHS {
            let acl = if path == CONFIG_PATH { Acl::read_open() } else { Acl::open() };
            let mut node = DataNode::new(Some([].into()), [acl].into(), NodeKind::Persistent, 0, 0);
            node.aversion = if path == CONFIG_PATH { -1 } else { 0 };
            if path != CONFIG_PATH || settings.release > Release::V3_4 {
                // Cannot fail, because parents come first.
                let _ = database.insert(path, node);
            }
        }
        database.write_config_node(settings);
        database
    }

    pub(super) fn write_config_node(&mut self, settings: &Settings) {
        // Fails only in release 3.4, which has no `/zookeeper/config`.
        let _ = self.replace_data(CONFIG_PATH, Some(settings.membership_text().as_bytes().into()));
    }

    /// As on Apache's server, the empty path is another name of the root.
    pub(super) fn node(&self, path: &str) -> Option<&DataNode> {
        self.nodes.get(if path.is_empty() { "/" } else { path }).map(|node| &**node)
    }

    pub(super) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn total_bytes(&self) -> usize {
        self.total_bytes
    }

    /// Iterates over the subtree of `top`, parents first.
    pub(super) fn walk_subtree<'a>(
        &'a self,
        top: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a DataNode)> {
        let mut stack = vec![top];
        std::iter::from_fn(move || {
            let path = stack.pop()?;
            let node = self.node(path)?;
            stack.extend(node.children.iter().rev().map(|child| &**child));
            Some((path, node))
        })
    }

    pub(super) fn has_sweepable_nodes(&self) -> bool {
        !self.sweepable_paths.is_empty()
    }

    /// Returns the nodes that a sweep at `time_ms` deletes.
    pub(super) fn due_for_sweep(&self, time_ms: i64) -> Vec<String> {
        let is_due = |node: &DataNode| match node.kind {
            _ if !node.children.is_empty() => false,
            NodeKind::Ttl(ttl) => time_ms.saturating_sub(node.mtime_ms) > millis(ttl),
            _ => node.next_sequence > 0,
        };
        let due = self.sweepable_paths.iter().filter(|path| self.node(path).is_some_and(is_due));
        due.map(|path| path.to_string()).collect()
    }

    pub(super) fn apply(&mut self, transaction: &Transaction) -> Result<ApplyOutcome, ApplyError> {
        self.zxid = transaction.zxid;
        let mut applied = ApplyOutcome::default();
        for change in &transaction.changes {
            let stat = self.apply_change(change, transaction.time_ms, &mut applied.events)?;
            applied.stats.push(stat.unwrap_or_default());
        }
        Ok(applied)
    }

    fn apply_change(
        &mut self,
        change: &Change,
        time_ms: i64,
        events: &mut Vec<NodeEvent>,
    ) -> Result<Option<Stat>, ApplyError> {
        let zxid = self.zxid;
        let mut trigger = |event, path: &str, node: &DataNode| {
            events.push(NodeEvent { event, path: path.to_owned(), acl: Arc::clone(&node.acl) });
        };
        match change {
            Change::Create { path, data, acl, kind } => {
                let node = DataNode::new(data.clone(), Arc::clone(acl), *kind, zxid, time_ms);
                let stat = node.stat();
                trigger(NodeEventKind::Created, path, &node);
                self.insert(path, node)?;
                let (parent_path, parent) = self.parent_mut(path)?;
                // At `i32::MAX`, Apache's server updates neither the counter nor the pzxid.
                if let Some(next) = parent.next_sequence.checked_add(1) {
                    parent.next_sequence = next;
                    parent.pzxid = zxid;
                }
                trigger(NodeEventKind::ChildrenChanged, parent_path, parent);
                return Ok(Some(stat));
            }
            Change::Delete { path } => {
                trigger(NodeEventKind::Deleted, path, &*self.remove(path)?);
                let (parent_path, parent) = self.parent_mut(path)?;
                parent.pzxid = zxid;
                trigger(NodeEventKind::ChildrenChanged, parent_path, parent);
            }
            Change::SetData { path, data } => {
                let node = self.replace_data(path, data.clone())?;
                node.mzxid = zxid;
                node.mtime_ms = time_ms;
                node.version = node.version.wrapping_add(1);
                trigger(NodeEventKind::DataChanged, path, node);
                return Ok(Some(node.stat()));
            }
            Change::SetAcl { path, acl } => {
                let node = self.node_mut(path)?;
                node.acl = Arc::clone(acl);
                node.aversion = node.aversion.wrapping_add(1);
                return Ok(Some(node.stat()));
            }
            Change::SetSequence { path, next } => self.node_mut(path)?.next_sequence = *next,
            Change::OpenSession { id, timeout, password } => {
                self.open_session(*id, *timeout, password.clone())?;
            }
            Change::CloseSession { id } => {
                if self.sessions.remove(id).is_some_and(|session| !session.ephemerals.is_empty()) {
                    return Err("a session ends before its nodes");
                }
            }
        }
        Ok(None)
    }

    pub(super) fn open_session(
        &mut self,
        id: i64,
        timeout: Duration,
        password: Secret,
    ) -> Result<(), ApplyError> {
        let session = SessionRecord { timeout, password, ephemerals: BTreeSet::new() };
        if self.sessions.insert(id, session).is_some() {
            return Err("a session begins twice");
        }
        Ok(())
    }

    /// Adds a node without updating its parent's sequence counter or pzxid.
    pub(super) fn insert(&mut self, path: &str, mut node: DataNode) -> Result<(), ApplyError> {
        if path::validate(path).is_err() || self.nodes.contains_key(path) {
            return Err("a new node has an invalid path, or exists already");
        }
        let key = Arc::<str>::from(path);
        if path != "/" {
            let (_, parent) = self.parent_mut(path)?;
            if matches!(parent.kind, NodeKind::Ephemeral(_)) {
                return Err("an ephemeral node has a child");
            }
            parent.children.insert(Arc::clone(&key));
            // Most nodes have the ACL of their parent, so share its allocation.
            if parent.acl == node.acl {
                node.acl = Arc::clone(&parent.acl);
            }
        }
        if let Some(index) = self.path_set_for_kind(node.kind)? {
            if RESERVED_PATHS.contains(&path) {
                return Err("a reserved node is not persistent");
            }
            index.insert(Arc::clone(&key));
        }
        self.total_bytes += path.len() + node.data_len();
        self.nodes.insert(key, Box::new(node));
        Ok(())
    }

    fn remove(&mut self, path: &str) -> Result<Box<DataNode>, ApplyError> {
        let node = self.nodes.remove(path).ok_or(NO_NODE_ERROR)?;
        if !node.children.is_empty() || RESERVED_PATHS.contains(&path) {
            return Err("a deleted node has children, or is reserved");
        }
        self.parent_mut(path)?.1.children.remove(path);
        if let Some(index) = self.path_set_for_kind(node.kind)? {
            index.remove(path);
        }
        self.total_bytes -= path.len() + node.data_len();
        Ok(node)
    }

    fn replace_data(
        &mut self,
        path: &str,
        data: Option<Arc<[u8]>>,
    ) -> Result<&mut DataNode, ApplyError> {
        let node = self.nodes.get_mut(path).ok_or(NO_NODE_ERROR)?;
        self.total_bytes -= node.data_len();
        node.data = data;
        self.total_bytes += node.data_len();
        Ok(node)
    }

    /// Returns the set that tracks the paths of nodes of this kind, or `None` for persistent nodes.
    fn path_set_for_kind(
        &mut self,
        kind: NodeKind,
    ) -> Result<Option<&mut BTreeSet<Arc<str>>>, ApplyError> {
        Ok(match kind {
            NodeKind::Persistent => None,
            NodeKind::Container | NodeKind::Ttl(_) => Some(&mut self.sweepable_paths),
            NodeKind::Ephemeral(owner) => {
                let session = self.sessions.get_mut(&owner);
                Some(&mut session.ok_or("an ephemeral node has no session")?.ephemerals)
            }
        })
    }

    fn node_mut(&mut self, path: &str) -> Result<&mut DataNode, ApplyError> {
        self.nodes.get_mut(path).map(|node| &mut **node).ok_or(NO_NODE_ERROR)
    }

    fn parent_mut<'a>(&mut self, path: &'a str) -> Result<(&'a str, &mut DataNode), ApplyError> {
        let parent = path::parent(path).ok_or(NO_NODE_ERROR)?;
        Ok((parent, self.node_mut(parent)?))
    }
}

const NO_NODE_ERROR: ApplyError = "a node or its parent is missing";

/// Shuffles a list by the seed, to imitate the hash order of Apache's server. A sorted list would
/// hide the bugs of clients that forget to sort.
pub(super) fn shuffled<T>(items: impl Iterator<Item = T>, seed: u64, salt: i64) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    fastrand::Rng::with_seed(seed ^ (salt as u64).rotate_left(32)).shuffle(&mut items);
    items
}
