//! Decodes what clients send.
//!
//! Bytes that end too early are a [`DecodeError`]. A request that is complete but makes no sense
//! is decoded as one that is refused. As on Apache's server, bytes after its end are ignored.

use std::borrow::Cow;

use super::settings::Release;
use crate::proto::acl::Acl;
use crate::proto::code::Code;
use crate::proto::connect::ConnectRequest;
use crate::proto::jute::{DecodeError, Reader};
use crate::proto::opcode::OpCode;

type Path<'a> = Cow<'a, str>;
type Result<T> = std::result::Result<T, DecodeError>;

pub(super) enum Request<'a> {
    Read(Read<'a>),
    Write(Write<'a>),
    Sync(Path<'a>),
    Auth { scheme: Cow<'a, str>, credentials: Option<&'a [u8]> },
    CloseSession,
    Unimplemented,
}

/// What a member answers from its own database.
pub(super) enum Read<'a> {
    Ping,
    Node(NodeRead<'a>),
    Multi(Vec<NodeRead<'a>>),
    /// The lists are those of data, exists, child, persistent and recursive watches.
    SetWatches {
        zxid: i64,
        lists: [Vec<Path<'a>>; 5],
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
    /// A multiRead with an operation that is no read.
    Senseless {
        only_writes: bool,
    },
}

pub(super) struct NodeRead<'a> {
    pub(super) op: OpCode,
    pub(super) path: Path<'a>,
    pub(super) watch: bool,
}

/// What takes a zxid.
pub(super) enum Write<'a> {
    Node(NodeWrite<'a>),
    Multi(Vec<NodeWrite<'a>>),
    Refused(Code),
}

pub(super) struct NodeWrite<'a> {
    pub(super) op: OpCode,
    pub(super) path: Path<'a>,
    pub(super) action: Action<'a>,
}

pub(super) enum Action<'a> {
    Create(Create<'a>),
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
    /// Fails the whole multi, unless an earlier operation fails.
    Senseless,
}

pub(super) struct Create<'a> {
    pub(super) data: Option<&'a [u8]>,
    pub(super) acl: Vec<Acl>,
    pub(super) flags: i32,
    /// -1 if the request has none.
    pub(super) ttl_ms: i64,
}

/// The meaning of the flags of a create.
#[derive(Clone, Copy, Default)]
pub(super) struct Mode {
    pub(super) ephemeral: bool,
    pub(super) sequential: bool,
    pub(super) container: bool,
    pub(super) ttl: bool,
}

impl Mode {
    pub(super) fn from_flags(flags: i32, release: Release) -> Option<Self> {
        let last = if release == Release::V3_4 { 3 } else { 6 };
        (0..=last).contains(&flags).then_some(Self {
            ephemeral: matches!(flags, 1 | 3),
            sequential: matches!(flags, 2 | 3 | 6),
            container: flags == 4,
            ttl: matches!(flags, 5 | 6),
        })
    }
}

/// Decodes a handshake. The second value says whether it had the read-only byte, which clients
/// before 3.4 do not send.
pub(super) fn handshake(body: &[u8]) -> Result<(ConnectRequest<'_>, bool)> {
    let mut r = Reader::new(body);
    let _protocol_version = r.i32()?;
    let (last_zxid, timeout_ms, session_id) = (r.i64()?, r.i32()?, r.i64()?);
    let password = r.buffer()?.unwrap_or_default();
    let flag = r.bool().ok();
    let read_only = flag == Some(true);
    Ok((ConnectRequest { last_zxid, timeout_ms, session_id, password, read_only }, flag.is_some()))
}

/// The opcode and the path of a request with its length prefix, followed by those of its
/// operations if it is a multi. A request without a path has the empty one. Bytes that are no
/// request have no operations.
pub(crate) fn operations(frame: &[u8]) -> Vec<(i32, String)> {
    let mut r = Reader::new(frame);
    let (Ok(_len), Ok(_xid), Ok(opcode)) = (r.i32(), r.i32(), r.i32()) else { return Vec::new() };
    let Ok(request) = Request::decode(opcode, &mut r, Release::default()) else {
        return Vec::new();
    };
    let mut all = vec![(opcode, String::new())];
    match request {
        Request::Read(Read::Multi(reads)) => {
            all.extend(reads.into_iter().map(|read| (read.op.raw(), read.path.into())));
        }
        Request::Write(Write::Multi(writes)) => {
            all.extend(writes.into_iter().map(|write| (write.op.raw(), write.path.into())));
        }
        Request::Sync(path)
        | Request::Write(Write::Node(NodeWrite { path, .. }))
        | Request::Read(
            Read::Node(NodeRead { path, .. })
            | Read::AddWatch { path, .. }
            | Read::CheckWatches { path, .. }
            | Read::RemoveWatches { path, .. }
            | Read::Ephemerals { prefix: path },
        ) => all = vec![(opcode, path.into())],
        _ => {}
    }
    all
}

impl<'a> Request<'a> {
    /// Decodes what follows the header.
    pub(super) fn decode(opcode: i32, r: &mut Reader<'a>, release: Release) -> Result<Self> {
        use OpCode::*;
        let Some(op) = known(opcode, release) else { return Ok(Self::Unimplemented) };
        Ok(match op {
            Create | Create2 | CreateContainer | CreateTtl | Delete | SetData | SetAcl => {
                Self::Write(Write::Node(NodeWrite::decode(op, r)?))
            }
            Exists | GetData | GetChildren | GetChildren2 => {
                Self::Read(Read::Node(NodeRead { op, path: r.text()?, watch: r.bool()? }))
            }
            GetAcl | GetAllChildrenNumber => {
                Self::Read(Read::Node(NodeRead { op, path: r.text()?, watch: false }))
            }
            Multi => {
                Self::Write(multi(r, release)?.map_or(Write::Refused(SENSELESS), Write::Multi))
            }
            MultiRead => Self::Read(multi_read(&mut r.clone())?.map_or_else(
                || Read::Senseless { only_writes: matches!(multi(r, release), Ok(Some(_))) },
                Read::Multi,
            )),
            SetWatches | SetWatches2 => {
                let (zxid, mut lists) = (r.i64()?, <[_; 5]>::default());
                for list in lists.iter_mut().take(if op == SetWatches { 3 } else { 5 }) {
                    *list = r.vector(4, Reader::text)?;
                }
                Self::Read(Read::SetWatches { zxid, lists })
            }
            AddWatch => Self::Read(Read::AddWatch { path: r.text()?, mode: r.i32()? }),
            CheckWatches => {
                Self::Read(Read::CheckWatches { path: r.text()?, watcher_type: r.i32()? })
            }
            RemoveWatches => {
                Self::Read(Read::RemoveWatches { path: r.text()?, watcher_type: r.i32()? })
            }
            GetEphemerals => Self::Read(Read::Ephemerals { prefix: r.text()? }),
            WhoAmI => Self::Read(Read::WhoAmI),
            Ping => Self::Read(Read::Ping),
            Sync => Self::Sync(r.text()?),
            Auth => {
                let _type = r.i32()?;
                Self::Auth { scheme: r.text()?, credentials: r.buffer()? }
            }
            CloseSession => Self::CloseSession,
            // Apache's answer, unless it is configured otherwise.
            Reconfig => Self::Write(Write::Refused(Code::ReconfigDisabled)),
            // A check exists only inside a multi.
            Check | Sasl => Self::Unimplemented,
        })
    }
}

impl<'a> NodeWrite<'a> {
    fn decode(op: OpCode, r: &mut Reader<'a>) -> Result<Self> {
        let path = r.text()?;
        let action = match op {
            OpCode::Delete => Action::Delete { version: r.i32()? },
            OpCode::Check => Action::Check { version: r.i32()? },
            OpCode::SetData => Action::SetData { data: r.buffer()?, version: r.i32()? },
            OpCode::SetAcl => Action::SetAcl { acl: Acl::decode_all(r)?, version: r.i32()? },
            _ => Action::Create(Create {
                data: r.buffer()?,
                acl: Acl::decode_all(r)?,
                flags: r.i32()?,
                ttl_ms: if op == OpCode::CreateTtl { r.i64()? } else { -1 },
            }),
        };
        Ok(Self { op, path, action })
    }

    /// Inside a multi, Apache's server derives the operation of a create from its flags. Returns
    /// `None` where that makes it refuse the whole request.
    fn in_multi(mut self, release: Release) -> Option<Self> {
        let Action::Create(create) = &mut self.action else { return Some(self) };
        let keeps_op = release >= Release::V3_9 && self.op != OpCode::CreateTtl;
        self.op = match Mode::from_flags(create.flags, release) {
            Some(Mode { ttl: true, .. }) if self.op == OpCode::CreateTtl => return Some(self),
            Some(Mode { ttl: true, .. }) => {
                return (!keeps_op).then_some(Self { action: Action::Senseless, ..self });
            }
            Some(Mode { container: true, .. }) => OpCode::CreateContainer,
            None if keeps_op => return None,
            _ if keeps_op => self.op,
            _ => OpCode::Create,
        };
        create.ttl_ms = -1;
        Some(self)
    }
}

/// The answer to a multi with an operation that does not belong there.
pub(super) const SENSELESS: Code = Code::MarshallingError;

fn known(opcode: i32, release: Release) -> Option<OpCode> {
    OpCode::from_raw(opcode).filter(|op| release > Release::V3_4 || !op.is_after_3_4())
}

/// The opcode of the next operation of a multi, or `None` at its end.
fn next_opcode(r: &mut Reader<'_>) -> Result<Option<i32>> {
    let (opcode, done, _err) = (r.i32()?, r.bool()?, r.i32()?);
    Ok((!done).then_some(opcode))
}

fn multi<'a>(r: &mut Reader<'a>, release: Release) -> Result<Option<Vec<NodeWrite<'a>>>> {
    use OpCode::*;
    let mut writes = Vec::new();
    while let Some(opcode) = next_opcode(r)? {
        let Some(op @ (Create | Create2 | CreateContainer | CreateTtl | Delete | SetData | Check)) =
            known(opcode, release)
        else {
            return Ok(None);
        };
        let Some(write) = NodeWrite::decode(op, r)?.in_multi(release) else { return Ok(None) };
        writes.push(write);
    }
    Ok(Some(writes))
}

fn multi_read<'a>(r: &mut Reader<'a>) -> Result<Option<Vec<NodeRead<'a>>>> {
    let mut reads = Vec::new();
    while let Some(opcode) = next_opcode(r)? {
        let Some(op @ (OpCode::GetData | OpCode::GetChildren)) = OpCode::from_raw(opcode) else {
            return Ok(None);
        };
        // Apache's server sets no watches here.
        let (path, _watch) = (r.text()?, r.bool()?);
        reads.push(NodeRead { op, path, watch: false });
    }
    Ok(Some(reads))
}
