//! The records of a subtree of an ensemble.

use std::collections::VecDeque;

use zookeeper_blocking::{Acl, Client, Error, PendingAll, Stat, WalkNodes, op};

use super::acl_reader::{AclReader, PendingAcls, WalkedNode};
use super::changes::ChangesSince;
use super::counters;
use super::servers::Ensemble;
use crate::context::Context;
use crate::failure::{Failure, NOT_ALLOWED};
use crate::nodes::walk::refused_path;
use crate::transfer::pruning::Pruning;
use crate::transfer::record::{Entry, NodeKind, Origin, Record, is_below};
use crate::transfer::side::{Entries, Purpose, Scope};

/// Returns the nodes of a subtree. A target without a root has none.
pub(super) fn entries<'a>(
    context: &'a Context,
    ensemble: &Ensemble,
    root: &str,
    scope: Scope,
    pruning: Pruning,
    purpose: Purpose,
    changes: Option<ChangesSince>,
) -> Entries<'a> {
    let client = &ensemble.client;
    let levels = if scope.recursive { usize::MAX } else { 0 };
    let changes = changes.map(|changes| (changes, pruning.clone()));
    Box::new(TreeReader {
        client: client.clone(),
        acls: if scope.acl { Some(AclReader::new(context, ensemble.clone())) } else { None },
        root: root.to_owned(),
        may_be_missing: purpose == Purpose::Target,
        nodes: pruning.walk(client, root).max_depth(levels).into_iter(),
        in_flight: VecDeque::new(),
        ready: VecDeque::new(),
        gone: None,
        changes,
        is_over: false,
    })
}

struct TreeReader<'a> {
    client: Client,
    /// Nothing if the ACLs are left out.
    acls: Option<AclReader<'a>>,
    root: String,
    may_be_missing: bool,
    nodes: WalkNodes,
    /// The oldest first.
    in_flight: VecDeque<ReadBatch>,
    ready: VecDeque<Entry>,
    /// The last node that was deleted meanwhile or left out. That goes for all below it too.
    gone: Option<String>,
    changes: Option<(ChangesSince, Pruning)>,
    is_over: bool,
}

/// Nodes, and the pending requests for what the walk does not return.
struct ReadBatch {
    nodes: Vec<WalkedNode>,
    /// The paths that are left out, each with the number of `nodes` before it.
    left_out: VecDeque<(usize, String, Unavailable)>,
    /// One entry for each part of the nodes, in order.
    acls: Vec<PendingAcls>,
    /// Whether the nodes without bytes have empty data or null data.
    empty: PendingAll<(Option<Vec<u8>>, Stat)>,
}

/// Why a node has no record.
enum Unavailable {
    Ephemeral,
    Unreadable(Failure),
}

impl TreeReader<'_> {
    /// Takes the next nodes from the walk, and requests the rest of their fields.
    fn send(&mut self) -> Result<(), Failure> {
        let mut nodes = Vec::new();
        let mut left_out = VecDeque::new();
        let mut bytes = 0;
        while nodes.len() + left_out.len() < MAX_NODES && bytes < MAX_BYTES {
            let next = self.nodes.next();
            self.note_change(next.as_ref());
            match next {
                Some(Ok((path, ..))) if self.is_system(&path) => {}
                Some(Ok((path, _, stat))) if stat.is_ephemeral() => {
                    left_out.push_back((nodes.len(), path, Unavailable::Ephemeral));
                }
                Some(Ok(node)) => {
                    bytes += node.1.len();
                    nodes.push(node);
                }
                Some(Err(error)) => match refused_path(&error).map(str::to_owned) {
                    Some(path) if self.is_system(&path) => {}
                    Some(path) => {
                        left_out.push_back((
                            nodes.len(),
                            path,
                            Unavailable::Unreadable(error.into()),
                        ));
                    }
                    None if error.is_no_node() && self.may_be_missing => {}
                    None => return Err(error.into()),
                },
                None => {
                    self.is_over = true;
                    break;
                }
            }
        }
        let acls = match &mut self.acls {
            Some(reader) => reader.send(&nodes)?,
            None => Vec::new(),
        };
        let empty = nodes.iter().filter(|(_, data, _)| data.is_empty());
        let empty = empty.map(|(path, ..)| op::GetDataOrNull::new(path));
        let empty = self.client.submit_all(empty)?;
        self.in_flight.push_back(ReadBatch { nodes, left_out, acls, empty });
        Ok(())
    }

    fn receive(&mut self, mut batch: ReadBatch) -> Result<(), Failure> {
        let acls = match &self.acls {
            Some(reader) => reader.receive(&batch.nodes, batch.acls)?,
            None => Vec::new(),
        };
        let mut acls = acls.into_iter();
        for (index, (path, data, stat)) in batch.nodes.into_iter().enumerate() {
            while let Some((_, path, why)) = batch.left_out.pop_front_if(|(at, ..)| *at == index) {
                self.leave_out(path, why);
            }
            let acl = match self.acls {
                Some(_) => self
                    .answer(&path, acls.next(), |client| client.get_acl(&path))
                    .map(|answer| answer.map(|(acl, _)| Some(acl))),
                None => Ok(Some(None)),
            };
            let data = if data.is_empty() {
                let again = |client: &Client| client.call(op::GetDataOrNull::new(&path));
                let answer = self.answer(&path, batch.empty.next(), again);
                answer.map(|answer| answer.map(|(data, _)| data))
            } else {
                Ok(Some(Some(data)))
            };
            match (acl, data) {
                _ if self.is_gone(&path) => {}
                (Err(error), _) | (_, Err(error)) if refused_path(&error).is_some() => {
                    self.leave_out(path, Unavailable::Unreadable(error.into()));
                }
                (Err(error), _) | (_, Err(error)) => return Err(error.into()),
                (Ok(Some(acl)), Ok(Some(data))) => {
                    if acl.iter().flatten().any(Acl::has_hidden_hash) {
                        self.gone = Some(path.clone());
                    }
                    self.ready.push_back(entry(&self.root, path, data, acl, &stat));
                }
                _ => {
                    self.changes.iter().for_each(|(changes, _)| changes.add(&path));
                    self.gone = Some(path);
                }
            }
        }
        batch.left_out.into_iter().for_each(|(_, path, why)| self.leave_out(path, why));
        Ok(())
    }

    fn leave_out(&mut self, path: String, why: Unavailable) {
        if !self.is_gone(&path) {
            self.gone = Some(path.clone());
            let path = below_root(&self.root, path);
            self.ready.push_back(match why {
                Unavailable::Ephemeral => Entry::Ephemeral(path),
                Unavailable::Unreadable(failure) => Entry::Unreadable(path, failure),
            });
        }
    }

    fn is_gone(&self, path: &str) -> bool {
        self.gone.as_ref().is_some_and(|gone| is_below(path, gone))
    }

    /// Returns `None` if the node is gone. A request whose reply was lost is sent again.
    fn answer<T>(
        &self,
        path: &str,
        answer: Option<Result<T, Error>>,
        again: impl Fn(&Client) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        let answer = match answer {
            Some(Err(error)) if error.is_transient() => again(&self.client),
            Some(answer) => answer,
            None => again(&self.client),
        };
        match answer {
            Ok(answer) => Ok(Some(answer)),
            Err(error) if error.is_no_node() && path != self.root => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn is_system(&self, path: &str) -> bool {
        is_system(&self.client, &self.root, path)
    }

    fn note_change(&mut self, next: Option<&Result<WalkedNode, Error>>) {
        let Some((changes, pruning)) = &mut self.changes else { return };
        match next {
            Some(Ok((path, _, stat))) => {
                let is_copied = !stat.is_ephemeral()
                    && !is_system(&self.client, &self.root, path)
                    && !pruning.contains(&below_root(&self.root, path.clone()));
                changes.visit(path, is_copied.then_some(stat));
            }
            Some(Err(error)) => {
                refused_path(error).into_iter().for_each(|path| changes.visit(path, None));
            }
            None => changes.leave(None),
        }
    }
}

/// Returns the entry of a node that was read. `acl` is `None` if the ACLs are left out.
pub(super) fn entry(
    root: &str,
    path: String,
    data: Option<Vec<u8>>,
    acl: Option<Vec<Acl>>,
    stat: &Stat,
) -> Entry {
    if stat.is_ephemeral() {
        return Entry::Ephemeral(below_root(root, path));
    }
    if acl.iter().flatten().any(Acl::has_hidden_hash) {
        let why = hidden_hashes(&path);
        return Entry::Unreadable(below_root(root, path), why);
    }
    Entry::Node(Record {
        path: below_root(root, path),
        data,
        data_origin: Origin::Stated,
        acl_origin: if acl.is_some() { Origin::Stated } else { Origin::Unknown },
        acl: acl.unwrap_or_else(|| vec![Acl::open()]),
        may_be_protected: false,
        kind: NodeKind::Persistent,
        has_children: stat.num_children > 0,
        is_bare_directory: false,
        counter: counters::of(stat),
        excludes: Vec::new(),
    })
}

pub(super) fn below_root(root: &str, mut path: String) -> String {
    let root = if path == root { root } else { root.trim_end_matches('/') };
    if path.starts_with(root) {
        path.drain(..root.len());
    }
    path
}

/// Whether the server itself keeps the node, so that it is no part of the subtree at `root`.
pub(super) fn is_system(client: &Client, root: &str, path: &str) -> bool {
    root == "/" && client.is_system_node(path)
}

/// A copy of an ACL that lacks its password hashes would lock everybody out.
pub(super) fn hidden_hashes(path: &str) -> Failure {
    let why = format!(
        "{path}: the ACL has password hashes, which only those see who may change it (see --auth-file and --no-acl)"
    );
    Failure::Refused { code: NOT_ALLOWED, why }
}

impl Iterator for TreeReader<'_> {
    type Item = Result<Entry, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.ready.pop_front() {
                return Some(Ok(entry));
            }
            let read = if !self.is_over && self.in_flight.len() < MAX_IN_FLIGHT {
                self.send()
            } else {
                let batch = self.in_flight.pop_front()?;
                self.receive(batch)
            };
            if let Err(failure) = read {
                self.is_over = true;
                self.in_flight.clear();
                self.ready.clear();
                return Some(Err(failure));
            }
        }
    }
}

/// The most nodes in a batch.
const MAX_NODES: usize = 1_000;
/// A batch stops growing at this number of bytes.
const MAX_BYTES: usize = 4 << 20;
/// How many batches are in flight, so that the server always has something to do.
const MAX_IN_FLIGHT: usize = 3;
