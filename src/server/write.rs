//! Checks writes against the committed database, and turns them into changes.
//!
//! The checks come in the order of Apache's server, because programs branch on the first error.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::auth::Identities;
use super::database::{Database, RESERVED};
use super::reply::{multi_end, multi_error, multi_item};
use super::request::{Action, Create, Mode, NodeWrite, SENSELESS, Write};
use super::settings::{Release, Settings, duration};
use super::transaction::{Change, NodeKind};
use crate::path;
use crate::proto::acl::{Acl, Permissions};
use crate::proto::code::Code;
use crate::proto::jute::Writer;
use crate::proto::opcode::OpCode;
use crate::proto::stat::Stat;

/// Apache's server stores a TTL in 40 bits.
const MAX_TTL_MS: i64 = (1 << 40) - 1;

/// How many of the largest frames the ACLs of one request may fill when they are expanded.
const ACL_FRAMES: usize = 16;

#[derive(Clone, Copy)]
pub(super) struct Refusal {
    pub(super) code: Code,
    /// The operation of a multi that failed. `None` if the request failed as a whole.
    at: Option<usize>,
}

impl From<Code> for Refusal {
    fn from(code: Code) -> Self {
        Self { code, at: None }
    }
}

/// The database as the earlier operations of one request would leave it.
pub(super) struct Draft<'a> {
    settings: &'a Settings,
    database: &'a Database,
    session: i64,
    identities: &'a Identities,
    /// `None` stands for a deleted node.
    changed: BTreeMap<String, Option<Facts>>,
    acl_room: usize,
}

/// What the checks need to know of a node.
#[derive(Clone)]
struct Facts {
    acl: Arc<[Acl]>,
    kind: NodeKind,
    version: i32,
    aversion: i32,
    sequence: i32,
    children: usize,
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        settings: &'a Settings,
        database: &'a Database,
        session: i64,
        identities: &'a Identities,
    ) -> Self {
        let acl_room = settings.max_frame.saturating_mul(ACL_FRAMES);
        Self { settings, database, session, identities, changed: BTreeMap::new(), acl_room }
    }

    pub(super) fn prepare(mut self, write: &Write<'_>) -> Result<Vec<Change>, Refusal> {
        match write {
            Write::Refused(code) => Err((*code).into()),
            Write::Node(write) => Ok(Vec::from_iter(self.check(write)?)),
            Write::Multi(writes) => {
                let mut changes = Vec::with_capacity(writes.len());
                for (at, write) in writes.iter().enumerate() {
                    let change = self
                        .check(write)
                        .map_err(|code| Refusal { code, at: (code != SENSELESS).then_some(at) })?;
                    changes.extend(change.inspect(|change| self.assume(change)));
                }
                Ok(changes)
            }
        }
    }

    fn check(&mut self, write: &NodeWrite<'_>) -> Result<Option<Change>, Code> {
        let path = &*write.path;
        let change = match &write.action {
            Action::Create(create) => self.create(write.op, path, create)?,
            Action::Delete { version } => self.delete(path, *version)?,
            Action::SetData { data, version } => {
                expect(self.permitted(valid(path)?, Permissions::WRITE)?.version, *version)?;
                Change::SetData { path: path.to_owned(), data: data.map(Arc::from) }
            }
            Action::SetAcl { acl, version } => {
                let (path, acl) = (valid(path)?, self.resolve(acl)?);
                expect(self.permitted(path, Permissions::ADMIN)?.aversion, *version)?;
                Change::SetAcl { path: path.to_owned(), acl }
            }
            Action::Senseless => return Err(SENSELESS),
            Action::Check { version } => {
                expect(self.permitted(valid(path)?, Permissions::READ)?.version, *version)?;
                return Ok(None);
            }
        };
        Ok(Some(change))
    }

    fn create(&mut self, op: OpCode, path: &str, create: &Create<'_>) -> Result<Change, Code> {
        let mode =
            Mode::from_flags(create.flags, self.settings.release).ok_or(Code::BadArguments)?;
        if mode.ttl && !self.settings.ttl_nodes {
            return Err(Code::Unimplemented);
        }
        // The operation decides the kind, whatever the flags say.
        let kind = match op {
            OpCode::CreateTtl if mode.ttl && (1..=MAX_TTL_MS).contains(&create.ttl_ms) => {
                NodeKind::Ttl(duration(create.ttl_ms))
            }
            _ if mode.ttl || create.ttl_ms >= 0 => return Err(Code::BadArguments),
            OpCode::CreateContainer => NodeKind::Container,
            _ if mode.ephemeral => NodeKind::Ephemeral(self.session),
            _ => NodeKind::Persistent,
        };
        let (parent, acl) = (parent_of(path)?, self.resolve(&create.acl)?);
        let parent = self.permitted(parent, Permissions::CREATE)?;
        let path = if mode.sequential {
            format!("{path}{:010}", parent.sequence)
        } else {
            path.to_owned()
        };
        if self.facts(valid(&path)?).is_some() {
            return Err(Code::NodeExists);
        }
        if matches!(parent.kind, NodeKind::Ephemeral(_)) {
            return Err(Code::NoChildrenForEphemerals);
        }
        // Only 3.4 lacks one of them, and its data may be served as a later release.
        if RESERVED.contains(&path.as_str()) {
            return Err(Code::BadArguments);
        }
        // Apache's server commits such a create, and then fails to apply it.
        if op == OpCode::CreateTtl && !mode.ttl {
            return Err(Code::BadArguments);
        }
        Ok(Change::Create { path, data: create.data.map(Arc::from), acl, kind })
    }

    fn delete(&self, path: &str, version: i32) -> Result<Change, Code> {
        if RESERVED.contains(&path) {
            return Err(Code::BadArguments);
        }
        let (parent, node) = (parent_of(path)?, self.facts(path).ok_or(Code::NoNode));
        // Later releases tell a client without the permission nothing about the node.
        if node.is_ok() || self.settings.release > Release::V3_4 {
            self.permitted(parent, Permissions::DELETE)?;
        }
        let node = node?;
        expect(node.version, version)?;
        if node.children > 0 {
            Err(Code::NotEmpty)
        } else {
            Ok(Change::Delete { path: path.into() })
        }
    }

    /// Lets the later operations of a multi see a change.
    fn assume(&mut self, change: &Change) {
        match change {
            Change::Create { path, acl, kind, .. } => {
                let (acl, kind) = (Arc::clone(acl), *kind);
                let node = Facts { acl, kind, version: 0, aversion: 0, sequence: 0, children: 0 };
                self.changed.insert(path.clone(), Some(node));
                self.update(path::parent(path), |parent| {
                    parent.sequence = parent.sequence.wrapping_add(1);
                    parent.children += 1;
                });
            }
            Change::Delete { path } => {
                self.changed.insert(path.clone(), None);
                self.update(path::parent(path), |parent| parent.children -= 1);
            }
            Change::SetData { path, .. } => {
                self.update(Some(path), |node| node.version = node.version.wrapping_add(1));
            }
            _ => {}
        }
    }

    fn update(&mut self, path: Option<&str>, change: impl FnOnce(&mut Facts)) {
        if let Some((path, mut node)) = path.and_then(|path| Some((path, self.facts(path)?))) {
            change(&mut node);
            self.changed.insert(path.to_owned(), Some(node));
        }
    }

    fn facts(&self, path: &str) -> Option<Facts> {
        if let Some(changed) = self.changed.get(path) {
            return changed.clone();
        }
        self.database.node(path).map(|node| Facts {
            acl: Arc::clone(&node.acl),
            kind: node.kind,
            version: node.version,
            aversion: node.aversion,
            sequence: node.sequence,
            children: node.children.len(),
        })
    }

    fn permitted(&self, path: &str, permission: Permissions) -> Result<Facts, Code> {
        let node = self.facts(path).ok_or(Code::NoNode)?;
        self.identities.check(&node.acl, permission).map(|()| node)
    }

    fn resolve(&mut self, acl: &[Acl]) -> Result<Arc<[Acl]>, Code> {
        self.identities.resolve(acl, self.settings.release, &mut self.acl_room)
    }
}

fn valid(path: &str) -> Result<&str, Code> {
    path::validate(path).map(|()| path).map_err(|_| Code::BadArguments)
}

/// The parent of a path that has not been validated yet.
fn parent_of(path: &str) -> Result<&str, Code> {
    match path.rsplit_once('/').filter(|_| !path.contains('\0')) {
        Some(("", _)) => Ok("/"),
        Some((parent, _)) => Ok(parent),
        None => Err(Code::BadArguments),
    }
}

fn expect(version: i32, expected: i32) -> Result<(), Code> {
    if expected == -1 || expected == version { Ok(()) } else { Err(Code::BadVersion) }
}

/// Appends the body of the reply to a write that made these changes, with these stats.
pub(super) fn success(write: &Write<'_>, changes: &[Change], stats: &[Stat], w: &mut Writer<'_>) {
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
        Write::Refused(_) => {}
        Write::Node(write) => result(write.op, w),
        Write::Multi(writes) => {
            for NodeWrite { op, .. } in writes {
                let like_create2 = matches!(op, OpCode::CreateContainer | OpCode::CreateTtl);
                multi_item(w, if like_create2 { OpCode::Create2.raw() } else { op.raw() });
                if *op != OpCode::Check {
                    result(*op, w);
                }
            }
            multi_end(w);
        }
    }
}

/// Appends the body of the reply to a refused write, or returns the code for its header.
pub(super) fn failure(write: &Write<'_>, refusal: Refusal, w: &mut Writer<'_>) -> Result<(), Code> {
    let (Write::Multi(writes), Some(failed)) = (write, refusal.at) else {
        return Err(refusal.code);
    };
    for at in 0..writes.len() {
        let later = if at == failed { refusal.code } else { Code::RuntimeInconsistency };
        multi_error(w, if at < failed { Code::Ok } else { later });
    }
    multi_end(w);
    Ok(())
}
