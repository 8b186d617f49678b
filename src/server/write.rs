//! Checks writes against the committed database, and turns them into changes.
//!
//! The checks come in the order of Apache's server, because clients branch on the first error.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::auth::Identities;
use super::database::{Database, RESERVED_PATHS};
use super::reply::{write_multi_end, write_multi_error, write_multi_result_header};
use super::request::{
    CreateArguments, CreateFlags, INVALID_MULTI_CODE, NodeWrite, WriteAction, WriteRequest,
};
use super::settings::{Release, Settings, duration_from_millis};
use super::transaction::{Change, NodeKind};
use crate::path;
use crate::proto::acl::{Acl, Permissions};
use crate::proto::code::Code;
use crate::proto::jute::Writer;
use crate::proto::opcode::OpCode;
use crate::proto::stat::Stat;

/// Apache's server stores a TTL in 40 bits.
const MAX_TTL_MS: i64 = (1 << 40) - 1;

/// The size limit of a request's expanded ACLs, in multiples of `Settings::max_frame_bytes`.
const MAX_ACL_FRAMES: usize = 16;

#[derive(Clone, Copy)]
pub(super) struct WriteRefusal {
    pub(super) code: Code,
    /// The index of the failed operation in a multi. `None` if the request failed as a whole.
    failed_index: Option<usize>,
}

impl From<Code> for WriteRefusal {
    fn from(code: Code) -> Self {
        Self { code, failed_index: None }
    }
}

/// A view of the database that includes the uncommitted changes of a multi's earlier operations.
pub(super) struct TransactionDraft<'a> {
    settings: &'a Settings,
    database: &'a Database,
    session: i64,
    identities: &'a Identities,
    /// The nodes that earlier operations have changed, by path. `None` stands for a deleted node.
    staged_nodes: BTreeMap<String, Option<NodeMeta>>,
    acl_byte_budget: usize,
}

/// The fields of a node that are needed to check a write.
#[derive(Clone)]
struct NodeMeta {
    acl: Arc<[Acl]>,
    kind: NodeKind,
    version: i32,
    aversion: i32,
    next_sequence: i32,
    child_count: usize,
}

impl<'a> TransactionDraft<'a> {
    pub(super) fn new(
        settings: &'a Settings,
        database: &'a Database,
        session: i64,
        identities: &'a Identities,
    ) -> Self {
        let acl_byte_budget = settings.max_frame_bytes.saturating_mul(MAX_ACL_FRAMES);
        Self {
            settings,
            database,
            session,
            identities,
            staged_nodes: BTreeMap::new(),
            acl_byte_budget,
        }
    }

    pub(super) fn prepare(mut self, write: &WriteRequest<'_>) -> Result<Vec<Change>, WriteRefusal> {
        match write {
            WriteRequest::Refused(code) => Err((*code).into()),
            WriteRequest::Node(write) => Ok(Vec::from_iter(self.check_operation(write)?)),
            WriteRequest::Multi(writes) => {
                let mut changes = Vec::with_capacity(writes.len());
                for (index, write) in writes.iter().enumerate() {
                    match self.check_operation(write) {
                        Ok(Some(change)) => {
                            self.stage(&change);
                            changes.push(change);
                        }
                        Ok(None) => {}
                        Err(INVALID_MULTI_CODE) => return Err(INVALID_MULTI_CODE.into()),
                        Err(code) => return Err(WriteRefusal { code, failed_index: Some(index) }),
                    }
                }
                Ok(changes)
            }
        }
    }

    fn check_operation(&mut self, write: &NodeWrite<'_>) -> Result<Option<Change>, Code> {
        let path = &*write.path;
        let change = match &write.action {
            WriteAction::Create(create) => self.check_create(write.op, path, create)?,
            WriteAction::Delete { version } => self.check_delete(path, *version)?,
            WriteAction::SetData { data, version } => {
                check_version(
                    self.check_access(validated_path(path)?, Permissions::WRITE)?.version,
                    *version,
                )?;
                Change::SetData { path: path.to_owned(), data: data.map(Arc::from) }
            }
            WriteAction::SetAcl { acl, version } => {
                let path = validated_path(path)?;
                let acl = self.resolve_acl(acl)?;
                check_version(self.check_access(path, Permissions::ADMIN)?.aversion, *version)?;
                Change::SetAcl { path: path.to_owned(), acl }
            }
            WriteAction::Invalid => return Err(INVALID_MULTI_CODE),
            WriteAction::Check { version } => {
                check_version(
                    self.check_access(validated_path(path)?, Permissions::READ)?.version,
                    *version,
                )?;
                return Ok(None);
            }
        };
        Ok(Some(change))
    }

    fn check_create(
        &mut self,
        op: OpCode,
        path: &str,
        create: &CreateArguments<'_>,
    ) -> Result<Change, Code> {
        let mode = CreateFlags::from_flags(create.flags, self.settings.release)
            .ok_or(Code::BadArguments)?;
        if mode.ttl && !self.settings.ttl_nodes {
            return Err(Code::Unimplemented);
        }
        // The opcode, not the flags, decides whether the node is a container or a TTL node.
        let kind = match op {
            OpCode::CreateTtl if mode.ttl && (1..=MAX_TTL_MS).contains(&create.ttl_ms) => {
                NodeKind::Ttl(duration_from_millis(create.ttl_ms))
            }
            _ if mode.ttl || create.ttl_ms >= 0 => return Err(Code::BadArguments),
            OpCode::CreateContainer => NodeKind::Container,
            _ if mode.ephemeral => NodeKind::Ephemeral(self.session),
            _ => NodeKind::Persistent,
        };
        let parent = parent_of(path)?;
        let acl = self.resolve_acl(&create.acl)?;
        let parent = self.check_access(parent, Permissions::CREATE)?;
        let path = if mode.sequential {
            format!("{path}{:010}", parent.next_sequence)
        } else {
            path.to_owned()
        };
        if self.node_meta(validated_path(&path)?).is_some() {
            return Err(Code::NodeExists);
        }
        if matches!(parent.kind, NodeKind::Ephemeral(_)) {
            return Err(Code::NoChildrenForEphemerals);
        }
        // This is reached only in 3.4, which lacks `/zookeeper/config`. Refuse to create that node,
        // because a later release may load this data.
        if RESERVED_PATHS.contains(&path.as_str()) {
            return Err(Code::BadArguments);
        }
        // Apache's server commits such a create, and then fails to apply it.
        if op == OpCode::CreateTtl && !mode.ttl {
            return Err(Code::BadArguments);
        }
        Ok(Change::Create { path, data: create.data.map(Arc::from), acl, kind })
    }

    fn check_delete(&self, path: &str, version: i32) -> Result<Change, Code> {
        if RESERVED_PATHS.contains(&path) {
            return Err(Code::BadArguments);
        }
        let parent = parent_of(path)?;
        let node = self.node_meta(path).ok_or(Code::NoNode);
        // Releases after 3.4 check the permission first, so that a client without it does not learn
        // whether the node exists.
        if node.is_ok() || self.settings.release > Release::V3_4 {
            self.check_access(parent, Permissions::DELETE)?;
        }
        let node = node?;
        check_version(node.version, version)?;
        if node.child_count > 0 {
            Err(Code::NotEmpty)
        } else {
            Ok(Change::Delete { path: path.into() })
        }
    }

    /// Lets the later operations of a multi see a change.
    fn stage(&mut self, change: &Change) {
        match change {
            Change::Create { path, acl, kind, .. } => {
                let acl = Arc::clone(acl);
                let kind = *kind;
                let node = NodeMeta {
                    acl,
                    kind,
                    version: 0,
                    aversion: 0,
                    next_sequence: 0,
                    child_count: 0,
                };
                self.staged_nodes.insert(path.clone(), Some(node));
                self.update_staged_node(path::parent(path), |parent| {
                    parent.next_sequence = parent.next_sequence.wrapping_add(1);
                    parent.child_count += 1;
                });
            }
            Change::Delete { path } => {
                self.staged_nodes.insert(path.clone(), None);
                self.update_staged_node(path::parent(path), |parent| parent.child_count -= 1);
            }
            Change::SetData { path, .. } => {
                self.update_staged_node(Some(path), |node| {
                    node.version = node.version.wrapping_add(1)
                });
            }
            _ => {}
        }
    }

    fn update_staged_node(&mut self, path: Option<&str>, change: impl FnOnce(&mut NodeMeta)) {
        if let Some((path, mut node)) = path.and_then(|path| Some((path, self.node_meta(path)?))) {
            change(&mut node);
            self.staged_nodes.insert(path.to_owned(), Some(node));
        }
    }

    fn node_meta(&self, path: &str) -> Option<NodeMeta> {
        if let Some(changed) = self.staged_nodes.get(path) {
            return changed.clone();
        }
        self.database.node(path).map(|node| NodeMeta {
            acl: Arc::clone(&node.acl),
            kind: node.kind,
            version: node.version,
            aversion: node.aversion,
            next_sequence: node.next_sequence,
            child_count: node.children.len(),
        })
    }

    fn check_access(&self, path: &str, permission: Permissions) -> Result<NodeMeta, Code> {
        let node = self.node_meta(path).ok_or(Code::NoNode)?;
        self.identities.check_permission(&node.acl, permission).map(|()| node)
    }

    fn resolve_acl(&mut self, acl: &[Acl]) -> Result<Arc<[Acl]>, Code> {
        self.identities.resolve_acl(acl, self.settings.release, &mut self.acl_byte_budget)
    }
}

fn validated_path(path: &str) -> Result<&str, Code> {
    path::validate(path).map(|()| path).map_err(|_| Code::BadArguments)
}

/// Returns the parent of `path`. `path` need not be valid.
fn parent_of(path: &str) -> Result<&str, Code> {
    if path.contains('\0') {
        return Err(Code::BadArguments);
    }
    match path.rsplit_once('/') {
        Some(("", _)) => Ok("/"),
        Some((parent, _)) => Ok(parent),
        None => Err(Code::BadArguments),
    }
}

fn check_version(version: i32, expected: i32) -> Result<(), Code> {
    if expected == -1 || expected == version { Ok(()) } else { Err(Code::BadVersion) }
}

/// Appends the reply body for a successful write. `stats` has one entry for each of `changes`.
pub(super) fn encode_success(
    write: &WriteRequest<'_>,
    changes: &[Change],
    stats: &[Stat],
    w: &mut Writer<'_>,
) {
    let mut results = changes.iter().zip(stats);
    let mut result = |op: OpCode, w: &mut Writer<'_>| match results.next() {
        Some((Change::Create { path, .. }, stat)) => {
            w.string(path);
            if op != OpCode::Create {
                stat.encode(w);
            }
        }
        Some((Change::SetData { .. } | Change::SetAcl { .. }, stat)) => stat.encode(w),
        _ => {}
    };
    match write {
        WriteRequest::Refused(_) => {}
        WriteRequest::Node(write) => result(write.op, w),
        WriteRequest::Multi(writes) => {
            for NodeWrite { op, .. } in writes {
                let like_create2 = matches!(op, OpCode::CreateContainer | OpCode::CreateTtl);
                write_multi_result_header(
                    w,
                    if like_create2 { OpCode::Create2.raw() } else { op.raw() },
                );
                if *op != OpCode::Check {
                    result(*op, w);
                }
            }
            write_multi_end(w);
        }
    }
}

/// If one operation of a multi has failed, appends the result of each operation. For any other
/// refusal, returns the error code for the reply's header.
pub(super) fn encode_failure(
    write: &WriteRequest<'_>,
    refusal: WriteRefusal,
    w: &mut Writer<'_>,
) -> Result<(), Code> {
    let WriteRequest::Multi(writes) = write else { return Err(refusal.code) };
    let Some(failed) = refusal.failed_index else { return Err(refusal.code) };
    for index in 0..writes.len() {
        let later = if index == failed { refusal.code } else { Code::RuntimeInconsistency };
        write_multi_error(w, if index < failed { Code::Ok } else { later });
    }
    write_multi_end(w);
    Ok(())
}
