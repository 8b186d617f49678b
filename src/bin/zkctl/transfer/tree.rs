//! The records of a subtree of an ensemble.

use std::collections::VecDeque;

use zookeeper_blocking::{Acl, Client, Error, PendingAll, Stat, WalkNodes, op};

use super::Records;
use super::acl_reader::{AclReader, Node, PendingAcls, has_hidden_hash};
use super::ensemble::Ensemble;
use super::record::{Kind, Record, is_below};
use crate::context::Context;
use crate::failure::{Failure, NOT_ALLOWED};
use crate::output::counted;
use crate::walk::refused_path;

/// What to copy of a subtree.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    /// Not only the root.
    pub(crate) recursive: bool,
    /// The ACLs too, which cost a request for each node.
    pub(crate) acl: bool,
}

/// Returns the nodes of a subtree, without the ephemeral ones: they belong to the sessions that
/// created them.
///
/// Without a root there are none, if `may_be_missing`.
pub(crate) fn read<'a>(
    context: &'a Context,
    ensemble: &Ensemble,
    root: &str,
    scope: Scope,
    may_be_missing: bool,
) -> Records<'a> {
    let client = &ensemble.client;
    let levels = if scope.recursive { usize::MAX } else { 0 };
    Box::new(Tree {
        context,
        client: client.clone(),
        acls: scope.acl.then(|| AclReader::new(context, ensemble.clone())),
        root: root.to_owned(),
        may_be_missing,
        nodes: client.walk(root).max_depth(levels).into_iter(),
        in_flight: VecDeque::new(),
        ready: VecDeque::new(),
        gone: None,
        ephemeral: 0,
        is_over: false,
    })
}

struct Tree<'a> {
    context: &'a Context,
    client: Client,
    /// Nothing if the ACLs are left out.
    acls: Option<AclReader<'a>>,
    root: String,
    may_be_missing: bool,
    nodes: WalkNodes,
    /// The oldest first.
    in_flight: VecDeque<Batch>,
    ready: VecDeque<Record>,
    /// The last node that was deleted meanwhile. What the walk found below it is gone too.
    gone: Option<String>,
    ephemeral: usize,
    is_over: bool,
}

/// Nodes, and the pending requests for what the walk does not return.
struct Batch {
    nodes: Vec<Node>,
    /// One entry for each part of the nodes, in order.
    acls: Vec<PendingAcls>,
    /// Whether the nodes without bytes have empty data or null data.
    empty: PendingAll<(Option<Vec<u8>>, Stat)>,
}

impl Tree<'_> {
    /// Takes the next nodes from the walk, and requests the rest of their fields.
    fn send(&mut self) -> Result<(), Failure> {
        let (mut nodes, mut bytes) = (Vec::new(), 0);
        while nodes.len() < MAX_NODES && bytes < ENOUGH_BYTES {
            let (path, data, stat) = match self.nodes.next() {
                Some(Ok(node)) => node,
                Some(Err(error)) if refused_path(&error).is_some() => {
                    self.context.report(&error.into())?;
                    continue;
                }
                Some(Err(error)) if error.is_no_node() && self.may_be_missing => continue,
                Some(Err(error)) => return Err(error.into()),
                None => {
                    self.is_over = true;
                    break;
                }
            };
            if stat.is_ephemeral() {
                self.ephemeral += 1;
            } else if !self.is_system(&path) {
                bytes += data.len();
                nodes.push((path, data, stat));
            }
        }
        let acls = match &mut self.acls {
            Some(reader) => reader.send(&nodes)?,
            None => Vec::new(),
        };
        let empty = nodes.iter().filter(|(_, data, _)| data.is_empty());
        let empty = empty.map(|(path, ..)| op::GetDataOrNull::new(path));
        let empty = self.client.submit_all(empty)?;
        self.in_flight.push_back(Batch { nodes, acls, empty });
        Ok(())
    }

    fn receive(&mut self, mut batch: Batch) -> Result<(), Failure> {
        let acls = match &self.acls {
            Some(reader) => reader.receive(&batch.nodes, batch.acls)?,
            None => Vec::new(),
        };
        let mut acls = acls.into_iter();
        for (path, data, stat) in batch.nodes {
            let acl = match self.acls {
                Some(_) => self.answer(&path, acls.next(), |client| client.get_acl(&path))?,
                None => Some((vec![Acl::open()], stat)),
            };
            if let Some((acl, _)) = &acl {
                check_hashes(&path, acl)?;
            }
            let data = match data.is_empty() {
                true => {
                    let again = |client: &Client| client.call(op::GetDataOrNull::new(&path));
                    self.answer(&path, batch.empty.next(), again)?.map(|(data, _)| data)
                }
                false => Some(Some(data)),
            };
            let is_gone = self.gone.as_ref().is_some_and(|gone| is_below(&path, gone));
            match (acl, data) {
                (Some((acl, _)), Some(data)) if !is_gone => {
                    let path = self.below_root(path);
                    let (kind, has_children) = (Kind::Persistent, stat.num_children > 0);
                    self.ready.push_back(Record { path, data, acl, kind, has_children });
                }
                (Some(_), Some(_)) => {}
                _ => self.gone = Some(path),
            }
        }
        Ok(())
    }

    /// Returns `None` if the node is gone. A request whose reply was lost is sent again.
    fn answer<T>(
        &self,
        path: &str,
        answer: Option<Result<T, Error>>,
        again: impl Fn(&Client) -> Result<T, Error>,
    ) -> Result<Option<T>, Failure> {
        let answer = match answer {
            Some(Err(error)) if error.is_transient() => again(&self.client),
            Some(answer) => answer,
            None => again(&self.client),
        };
        match answer {
            Ok(answer) => Ok(Some(answer)),
            Err(error) if error.is_no_node() && path != self.root => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether the server itself keeps the node.
    fn is_system(&self, path: &str) -> bool {
        self.root == "/"
            && self.client.chroot() == "/"
            && (path == SYSTEM || is_below(path, SYSTEM))
    }

    fn below_root(&self, path: String) -> String {
        match self.root.as_str() {
            "/" if path == "/" => String::new(),
            "/" => path,
            root => path.strip_prefix(root).map(str::to_owned).unwrap_or(path),
        }
    }
}

/// Fails if the ACL lacks a password hash: a copy of it would lock everybody out.
fn check_hashes(path: &str, acl: &[Acl]) -> Result<(), Failure> {
    if !has_hidden_hash(acl) {
        return Ok(());
    }
    let why = format!(
        "{path}: the ACL has password hashes, which only those see who may change it (see --auth-file and --no-acl)"
    );
    Err(Failure::Refused { code: NOT_ALLOWED, why })
}

impl Iterator for Tree<'_> {
    type Item = Result<Record, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(record) = self.ready.pop_front() {
                return Some(Ok(record));
            }
            let read = match self.is_over {
                false if self.in_flight.len() < BATCHES => self.send(),
                _ => match self.in_flight.pop_front() {
                    Some(batch) => self.receive(batch),
                    None => match std::mem::take(&mut self.ephemeral) {
                        0 => return None,
                        count => {
                            let count = counted(count, "ephemeral node");
                            self.context.note(format_args!("{}: {count} left out", self.root))
                        }
                    },
                },
            };
            if let Err(failure) = read {
                self.is_over = true;
                self.in_flight.clear();
                self.ephemeral = 0;
                return Some(Err(failure));
            }
        }
    }
}

/// Where the server keeps its quotas and its configuration.
const SYSTEM: &str = "/zookeeper";
/// The most nodes in a batch.
const MAX_NODES: usize = 1_000;
/// A batch stops growing at this number of bytes.
const ENOUGH_BYTES: usize = 4 << 20;
/// How many batches are in flight, so that the server always has something to do.
const BATCHES: usize = 3;
