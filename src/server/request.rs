//! Decodes what clients send.
//!
//! A truncated request is a [`DecodeError`]. A request that is complete but invalid is decoded, and
//! refused later. As on Apache's server, trailing bytes are ignored.

use std::borrow::Cow;

use super::settings::Release;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::connect::ConnectRequest;
use crate::proto::jute::{DecodeError, Reader};
use crate::proto::opcode::OpCode;

type Path<'a> = Cow<'a, str>;
type Result<T> = std::result::Result<T, DecodeError>;

pub(super) enum ClientRequest<'a> {
    Read(ReadRequest<'a>),
    Write(WriteRequest<'a>),
    Sync(Path<'a>),
    Auth { scheme: Cow<'a, str>, credentials: Option<&'a [u8]> },
    CloseSession,
    Unimplemented,
}

/// A request that a member answers from its own database.
pub(super) enum ReadRequest<'a> {
    Ping,
    Node(NodeRead<'a>),
    Multi(Vec<NodeRead<'a>>),
    /// `path_lists` has the paths of the data, exists, child, persistent and recursive watches.
    SetWatches {
        zxid: i64,
        path_lists: [Vec<Path<'a>>; 5],
    },
    AddWatch {
        path: Path<'a>,
        mode: i32,
    },
    CheckWatches {
        path: Path<'a>,
        watcher_type: i32,
    },
    RemoveWatches {
        path: Path<'a>,
        watcher_type: i32,
    },
    Ephemerals {
        prefix: Path<'a>,
    },
    WhoAmI,
    /// A multiRead with an operation that is not a read.
    InvalidMultiRead {
        has_only_writes: bool,
    },
}

pub(super) struct NodeRead<'a> {
    pub(super) op: OpCode,
    pub(super) path: Path<'a>,
    pub(super) watch: bool,
}

/// A request that gets a zxid, even if it is refused.
pub(super) enum WriteRequest<'a> {
    Node(NodeWrite<'a>),
    Multi(Vec<NodeWrite<'a>>),
    Refused(Code),
}

pub(super) struct NodeWrite<'a> {
    pub(super) op: OpCode,
    pub(super) path: Path<'a>,
    pub(super) action: WriteAction<'a>,
}

pub(super) enum WriteAction<'a> {
    Create(CreateArguments<'a>),
    Delete {
        version: i32,
    },
    SetData {
        data: Option<&'a [u8]>,
        version: i32,
    },
    SetAcl {
        acl: Vec<Acl>,
        version: i32,
    },
    Check {
        version: i32,
    },
    /// An operation that is invalid in a multi. If the checks reach it, the multi fails as a whole.
    Invalid,
}

pub(super) struct CreateArguments<'a> {
    pub(super) data: Option<&'a [u8]>,
    pub(super) acl: Vec<Acl>,
    pub(super) flags: i32,
    /// -1 if the request has no TTL.
    pub(super) ttl_ms: i64,
}

/// The decoded `flags` field of a create request.
#[derive(Clone, Copy, Default)]
pub(super) struct CreateFlags {
    pub(super) ephemeral: bool,
    pub(super) sequential: bool,
    pub(super) container: bool,
    pub(super) ttl: bool,
}

impl CreateFlags {
    pub(super) fn from_flags(flags: i32, release: Release) -> Option<Self> {
        let max_flags = if release == Release::V3_4 { 3 } else { 6 };
        if !(0..=max_flags).contains(&flags) {
            return None;
        }
        Some(Self {
            ephemeral: matches!(flags, 1 | 3),
            sequential: matches!(flags, 2 | 3 | 6),
            container: flags == 4,
            ttl: matches!(flags, 5 | 6),
        })
    }
}

/// Decodes a handshake. The `bool` is true if the handshake has the read-only byte, which clients
/// before 3.4 do not send.
pub(super) fn decode_handshake(body: &[u8]) -> Result<(ConnectRequest<'_>, bool)> {
    let mut r = Reader::new(body);
    let _protocol_version = r.i32()?;
    let last_zxid = r.i64()?;
    let timeout_ms = r.i32()?;
    let session_id = r.i64()?;
    let password = r.buffer()?.unwrap_or_default();
    let flag = r.bool().ok();
    let read_only = flag == Some(true);
    Ok((ConnectRequest { last_zxid, timeout_ms, session_id, password, read_only }, flag.is_some()))
}

/// Returns the opcode and path of the request in `frame`, which includes the length prefix. For a
/// multi, the list continues with an entry for each operation. A request without a path gets an
/// empty path. If the frame cannot be decoded, the list is empty.
pub(crate) fn opcodes_and_paths(frame: &[u8]) -> Vec<(i32, String)> {
    let mut r = Reader::new(frame);
    let Ok(_len) = r.i32() else { return Vec::new() };
    let Ok(_xid) = r.i32() else { return Vec::new() };
    let Ok(opcode) = r.i32() else { return Vec::new() };
    let Ok(request) = ClientRequest::decode(opcode, &mut r, Release::default()) else {
        return Vec::new();
    };
    let mut all = vec![(opcode, String::new())];
    match request {
        ClientRequest::Read(ReadRequest::Multi(reads)) => {
            all.extend(reads.into_iter().map(|read| (read.op.raw(), read.path.into())));
        }
        ClientRequest::Write(WriteRequest::Multi(writes)) => {
            all.extend(writes.into_iter().map(|write| (write.op.raw(), write.path.into())));
        }
        ClientRequest::Sync(path)
        | ClientRequest::Write(WriteRequest::Node(NodeWrite { path, .. }))
        | ClientRequest::Read(
            ReadRequest::Node(NodeRead { path, .. })
            | ReadRequest::AddWatch { path, .. }
            | ReadRequest::CheckWatches { path, .. }
            | ReadRequest::RemoveWatches { path, .. }
            | ReadRequest::Ephemerals { prefix: path },
        ) => all = vec![(opcode, path.into())],
        _ => {}
    }
    all
}

impl<'a> ClientRequest<'a> {
    /// Decodes what follows the header.
    pub(super) fn decode(opcode: i32, r: &mut Reader<'a>, release: Release) -> Result<Self> {
        use OpCode::*;
        let Some(op) = supported_opcode(opcode, release) else { return Ok(Self::Unimplemented) };
        Ok(match op {
            Create | Create2 | CreateContainer | CreateTtl | Delete | SetData | SetAcl => {
                Self::Write(WriteRequest::Node(NodeWrite::decode(op, r)?))
            }
            Exists | GetData | GetChildren | GetChildren2 => {
                Self::Read(ReadRequest::Node(NodeRead { op, path: r.text()?, watch: r.bool()? }))
            }
            GetAcl | GetAllChildrenNumber => {
                Self::Read(ReadRequest::Node(NodeRead { op, path: r.text()?, watch: false }))
            }
            Multi => Self::Write(
                decode_multi(r, release)?
                    .map_or(WriteRequest::Refused(INVALID_MULTI_CODE), WriteRequest::Multi),
            ),
            MultiRead => Self::Read(decode_multi_read(&mut r.clone())?.map_or_else(
                || ReadRequest::InvalidMultiRead {
                    has_only_writes: matches!(decode_multi(r, release), Ok(Some(_))),
                },
                ReadRequest::Multi,
            )),
            SetWatches | SetWatches2 => {
                let zxid = r.i64()?;
                let mut path_lists = <[_; 5]>::default();
                for list in path_lists.iter_mut().take(if op == SetWatches { 3 } else { 5 }) {
                    *list = r.vector(4, Reader::text)?;
                }
                Self::Read(ReadRequest::SetWatches { zxid, path_lists })
            }
            AddWatch => Self::Read(ReadRequest::AddWatch { path: r.text()?, mode: r.i32()? }),
            CheckWatches => {
                Self::Read(ReadRequest::CheckWatches { path: r.text()?, watcher_type: r.i32()? })
            }
            RemoveWatches => {
                Self::Read(ReadRequest::RemoveWatches { path: r.text()?, watcher_type: r.i32()? })
            }
            GetEphemerals => Self::Read(ReadRequest::Ephemerals { prefix: r.text()? }),
            WhoAmI => Self::Read(ReadRequest::WhoAmI),
            Ping => Self::Read(ReadRequest::Ping),
            Sync => Self::Sync(r.text()?),
            Auth => {
                let _type = r.i32()?;
                Self::Auth { scheme: r.text()?, credentials: r.buffer()? }
            }
            CloseSession => Self::CloseSession,
            // Apache's server answers this by default.
            Reconfig => Self::Write(WriteRequest::Refused(Code::ReconfigDisabled)),
            // A check exists only inside a multi.
            Check | Sasl => Self::Unimplemented,
        })
    }
}

impl<'a> NodeWrite<'a> {
    fn decode(op: OpCode, r: &mut Reader<'a>) -> Result<Self> {
        let path = r.text()?;
        let action = match op {
            OpCode::Delete => WriteAction::Delete { version: r.i32()? },
            OpCode::Check => WriteAction::Check { version: r.i32()? },
            OpCode::SetData => WriteAction::SetData { data: r.buffer()?, version: r.i32()? },
            OpCode::SetAcl => WriteAction::SetAcl { acl: Acl::decode_all(r)?, version: r.i32()? },
            _ => WriteAction::Create(CreateArguments {
                data: r.buffer()?,
                acl: Acl::decode_all(r)?,
                flags: r.i32()?,
                ttl_ms: if op == OpCode::CreateTtl { r.i64()? } else { -1 },
            }),
        };
        Ok(Self { op, path, action })
    }

    /// Inside a multi, Apache's server derives a create's opcode from its flags, and so does this
    /// function. Returns `None` if that server refuses the whole request because of the flags.
    fn normalize_for_multi(mut self, release: Release) -> Option<Self> {
        let WriteAction::Create(create) = &mut self.action else { return Some(self) };
        let keeps_op = release >= Release::V3_9 && self.op != OpCode::CreateTtl;
        self.op = match CreateFlags::from_flags(create.flags, release) {
            Some(CreateFlags { ttl: true, .. }) if self.op == OpCode::CreateTtl => {
                return Some(self);
            }
            Some(CreateFlags { ttl: true, .. }) if keeps_op => return None,
            Some(CreateFlags { ttl: true, .. }) => {
                return Some(Self { action: WriteAction::Invalid, ..self });
            }
            Some(CreateFlags { container: true, .. }) => OpCode::CreateContainer,
            None if keeps_op => return None,
            _ if keeps_op => self.op,
            _ => OpCode::Create,
        };
        create.ttl_ms = -1;
        Some(self)
    }
}

/// The error code for a multi that contains an operation of the wrong kind.
pub(super) const INVALID_MULTI_CODE: Code = Code::MarshallingError;

fn supported_opcode(opcode: i32, release: Release) -> Option<OpCode> {
    OpCode::from_raw(opcode).filter(|op| release > Release::V3_4 || !op.needs_server_3_5())
}

/// Reads the next operation header of a multi. Returns its opcode, or `None` for the end marker.
fn next_opcode(r: &mut Reader<'_>) -> Result<Option<i32>> {
    let opcode = r.i32()?;
    let done = r.bool()?;
    let _err = r.i32()?;
    Ok(if done { None } else { Some(opcode) })
}

fn decode_multi<'a>(r: &mut Reader<'a>, release: Release) -> Result<Option<Vec<NodeWrite<'a>>>> {
    use OpCode::*;
    let mut writes = Vec::new();
    while let Some(opcode) = next_opcode(r)? {
        let Some(op @ (Create | Create2 | CreateContainer | CreateTtl | Delete | SetData | Check)) =
            supported_opcode(opcode, release)
        else {
            return Ok(None);
        };
        let Some(write) = NodeWrite::decode(op, r)?.normalize_for_multi(release) else {
            return Ok(None);
        };
        writes.push(write);
    }
    Ok(Some(writes))
}

fn decode_multi_read<'a>(r: &mut Reader<'a>) -> Result<Option<Vec<NodeRead<'a>>>> {
    let mut reads = Vec::new();
    while let Some(opcode) = next_opcode(r)? {
        let Some(op @ (OpCode::GetData | OpCode::GetChildren)) = OpCode::from_raw(opcode) else {
            return Ok(None);
        };
        // Apache's server ignores the watch flag inside a multiRead.
        let path = r.text()?;
        let _watch = r.bool()?;
        reads.push(NodeRead { op, path, watch: false });
    }
    Ok(Some(reads))
}
