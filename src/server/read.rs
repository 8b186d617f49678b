//! Answers reads from the database of one member, and sets their watches.

use std::borrow::Cow;

use super::auth::Identities;
use super::database::{Database, shuffled};
use super::reply::{write_multi_end, write_multi_error, write_multi_result_header};
use super::request::{INVALID_MULTI_CODE, NodeRead, ReadRequest};
use super::settings::{Release, Settings};
use super::watches::{ConnectionId, NodeEventKind, WatchKind, WatchTable};
use crate::proto::acl::{Acl, Permissions};
use crate::proto::code::Code;
use crate::proto::jute::{Writer, length};
use crate::proto::opcode::OpCode;

/// The size limit of a multiRead's reply, in multiples of `Settings::max_frame_bytes`. Without a
/// limit, one request could name a large node 50,000 times.
const MAX_MULTI_READ_FRAMES: usize = 256;

pub(super) struct ReadContext<'a> {
    pub(super) settings: &'a Settings,
    pub(super) database: &'a Database,
    pub(super) watches: &'a mut WatchTable,
    pub(super) connection: ConnectionId,
    pub(super) session: i64,
    pub(super) identities: &'a Identities,
    /// The events that the client missed while it was disconnected. They are sent before the reply.
    pub(super) missed_event_frames: Vec<Vec<u8>>,
}

impl ReadContext<'_> {
    /// Appends the body of the reply.
    pub(super) fn answer(&mut self, read: &ReadRequest<'_>, out: &mut Vec<u8>) -> Result<(), Code> {
        let id = self.connection;
        let release = self.settings.release;
        let mut w = Writer::new(out);
        match read {
            ReadRequest::Ping => {}
            ReadRequest::InvalidMultiRead { has_only_writes } => {
                // If the multiRead has only writes, Apache's server sends a multi's end marker
                // along with the error code.
                if *has_only_writes {
                    write_multi_end(&mut w);
                }
                return Err(INVALID_MULTI_CODE);
            }
            ReadRequest::Node(read) => self.answer_node_read(read, &mut w)?,
            ReadRequest::Multi(reads) => self.answer_multi_read(reads, out)?,
            ReadRequest::SetWatches { zxid, path_lists } => self.restore_watches(*zxid, path_lists),
            ReadRequest::AddWatch { path, mode } => {
                match mode {
                    0 => self.add_watch(path, WatchKind::Persistent),
                    1 => self.add_watch(path, WatchKind::Recursive),
                    _ => return Err(Code::MarshallingError),
                }
                w.i32(Code::Ok.raw());
            }
            ReadRequest::CheckWatches { path, watcher_type } => {
                self.watches.check(id, path, *watcher_type, release)?;
            }
            ReadRequest::RemoveWatches { path, watcher_type } => {
                self.watches.remove(id, path, *watcher_type, release)?;
            }
            ReadRequest::Ephemerals { prefix } => {
                let wants_all = matches!(prefix.trim_matches(|c| c <= ' '), "" | "/");
                let session = self.database.sessions.get(&self.session);
                let all = session.into_iter().flat_map(|session| &session.ephemerals);
                let wanted = all.filter(|path| wants_all || path.starts_with(&**prefix));
                self.write_shuffled_names(wanted.map(|path| &**path), 0, &mut w);
            }
            ReadRequest::WhoAmI => {
                let identities = self.identities.schemes_and_users();
                w.count(identities.len());
                for (scheme, user) in identities {
                    w.string(scheme);
                    w.string(&user);
                }
            }
        }
        Ok(())
    }

    fn answer_node_read(&mut self, read: &NodeRead<'_>, w: &mut Writer<'_>) -> Result<(), Code> {
        let NodeRead { op, path, watch } = read;
        let node = self.database.node(path);
        if *op == OpCode::Exists {
            if path.contains('\0') {
                return Err(Code::BadArguments);
            }
            if self.settings.release >= Release::V3_9
                && let Some(node) = node
            {
                self.identities.check_permission(&node.acl, Permissions::READ)?;
            }
            if *watch {
                self.add_watch(path, WatchKind::Data);
            }
            node.ok_or(Code::NoNode)?.stat().encode(w);
            return Ok(());
        }
        let node = node.ok_or(Code::NoNode)?;
        let is_admin = || self.identities.check_permission(&node.acl, Permissions::ADMIN).is_ok();
        if *op == OpCode::GetAcl && is_admin() {
            Acl::encode_all(&node.acl, w);
        } else {
            self.identities.check_permission(&node.acl, Permissions::READ)?;
            match op {
                OpCode::GetData => w.buffer(node.data.as_deref()),
                OpCode::GetAcl => {
                    Acl::encode_all(&Vec::from_iter(node.acl.iter().map(Acl::with_hidden_hash)), w);
                }
                OpCode::GetAllChildrenNumber => w.i32(length(match &**path {
                    // Apache's server counts the paths that begin with `path` and a slash.
                    "" => self.database.node_count(),
                    "/" => self.database.node_count() - 1,
                    _ => self.database.walk_subtree(path).skip(1).count(),
                })),
                _ => self.write_shuffled_names(node.child_names(), node.pzxid, w),
            }
        }
        if matches!(op, OpCode::GetData | OpCode::GetAcl | OpCode::GetChildren2) {
            node.stat().encode(w);
        }
        if *watch {
            self.add_watch(
                path,
                if *op == OpCode::GetData { WatchKind::Data } else { WatchKind::Children },
            );
        }
        Ok(())
    }

    fn answer_multi_read(&mut self, reads: &[NodeRead<'_>], out: &mut Vec<u8>) -> Result<(), Code> {
        let header_len = out.len();
        for read in reads {
            let start = out.len();
            if start / MAX_MULTI_READ_FRAMES > self.settings.max_frame_bytes {
                out.truncate(header_len);
                return Err(Code::MarshallingError);
            }
            write_multi_result_header(&mut Writer::new(out), read.op.raw());
            if let Err(code) = self.answer_node_read(read, &mut Writer::new(out)) {
                out.truncate(start);
                write_multi_error(&mut Writer::new(out), code);
            }
        }
        write_multi_end(&mut Writer::new(out));
        Ok(())
    }

    /// Handles `setWatches`. If a node has changed after `client_zxid`, its one-time watch fires at
    /// once. All other watches are set again.
    fn restore_watches(&mut self, client_zxid: i64, path_lists: &[Vec<Cow<'_, str>>; 5]) {
        use WatchKind::*;
        // `None` stands for the `exists` watches, which the client set on missing nodes.
        let kinds = [Some(Data), None, Some(Children), Some(Persistent), Some(Recursive)];
        for (kind, paths) in kinds.into_iter().zip(path_lists) {
            for path in paths {
                let missed = match (kind, self.database.node(path)) {
                    (None, Some(_)) => NodeEventKind::Created,
                    (Some(Data | Children), None) => NodeEventKind::Deleted,
                    (Some(Data), Some(node)) if node.mzxid > client_zxid => {
                        NodeEventKind::DataChanged
                    }
                    (Some(Children), Some(node)) if node.pzxid > client_zxid => {
                        NodeEventKind::ChildrenChanged
                    }
                    _ => {
                        self.add_watch(path, kind.unwrap_or(Data));
                        continue;
                    }
                };
                self.missed_event_frames.push(missed.event_frame(path, -1));
            }
        }
    }

    fn add_watch(&mut self, path: &str, kind: WatchKind) {
        self.watches.add(self.connection, path, kind, self.settings.release);
    }

    fn write_shuffled_names<'n>(
        &self,
        names: impl Iterator<Item = &'n str>,
        salt: i64,
        w: &mut Writer<'_>,
    ) {
        let names = shuffled(names, self.settings.seed, salt);
        w.count(names.len());
        for name in names {
            w.string(name);
        }
    }
}
