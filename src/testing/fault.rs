//! The faults of a proxy, and which requests they hit.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::proto::code::Code;
use crate::proto::opcode::OpCode;

/// The path that this crate's client uses for its heartbeats and connection probes, and for the
/// transaction with which it catches up.
pub(super) const HEARTBEAT_PATH: &str = "/zookeeper";

/// A direction in which data flows on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// Requests and pings.
    ToServer,
    /// Replies and the events of watches.
    ToClient,
}

/// What [`Proxy::once`](super::Proxy::once) does to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Fault {
    /// Closes the connection. The server never sees the request.
    LoseRequest,
    /// Lets the server perform the request, and closes the connection in place of the reply.
    LoseReply,
    /// Answers with this error code, and performs nothing. The connection stays open. With
    /// `Code::Ok`, a delete seems to succeed. A call whose reply has a body, such as any other
    /// write, gets [`Error::Protocol`](crate::Error::Protocol).
    ///
    /// If the trigger names an operation inside a transaction, the transaction fails at that
    /// operation. If the client has merged several reads, only the selected read fails, together
    /// with the equal reads that were sent as one with it.
    Refuse(Code),
}

/// The kind of request that a [`Trigger`] selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Operation {
    /// Any request except those that maintain the session: pings, credentials, the restoring of
    /// watches, and `CloseSession`.
    Any,
    /// Creates a node, in any mode. The path of a sequential node does not have its number yet.
    Create,
    /// Deletes a node.
    Delete,
    /// Reads the stat of a node, with or without a watch.
    Exists,
    /// Reads data, with or without a watch.
    GetData,
    /// Writes data.
    SetData,
    /// Lists children, with or without a watch.
    GetChildren,
    /// Reads an ACL.
    GetAcl,
    /// Writes an ACL.
    SetAcl,
    /// Checks a version in a transaction.
    Check,
    /// A transaction with at least one operation on the trigger's path.
    Transaction,
    /// Lets a server catch up.
    Sync,
    /// Sets a persistent watch.
    AddWatch,
    /// Removes watches.
    RemoveWatches,
    /// Closes the session. Its path is empty.
    CloseSession,
}

impl Operation {
    fn includes(self, op: OpCode) -> bool {
        use OpCode as Op;
        match self {
            Self::Any => !matches!(
                op,
                Op::Ping
                    | Op::CloseSession
                    | Op::Auth
                    | Op::Sasl
                    | Op::SetWatches
                    | Op::SetWatches2
            ),
            Self::Create => {
                matches!(op, Op::Create | Op::Create2 | Op::CreateContainer | Op::CreateTtl)
            }
            Self::Delete => op == Op::Delete,
            Self::Exists => op == Op::Exists,
            Self::GetData => op == Op::GetData,
            Self::SetData => op == Op::SetData,
            Self::GetChildren => matches!(op, Op::GetChildren | Op::GetChildren2),
            Self::GetAcl => op == Op::GetAcl,
            Self::SetAcl => op == Op::SetAcl,
            Self::Check => op == Op::Check,
            Self::Transaction => op == Op::Multi,
            Self::Sync => op == Op::Sync,
            Self::AddWatch => op == Op::AddWatch,
            Self::RemoveWatches => op == Op::RemoveWatches,
            Self::CloseSession => op == Op::CloseSession,
        }
    }
}

/// Selects the request that sets off a proxy's fault, by its operation and path.
///
/// A trigger also matches operations inside transactions, and reads that the client has merged. It
/// never matches two kinds of request that this crate's client sends on its own:
/// [heartbeats](crate::ClientBuilder::sync_heartbeats), and the read of `/zookeeper` that probes a
/// new connection.
///
/// ```
/// use zookeeper_blocking::testing::{Operation, Trigger};
///
/// let next_contender = Trigger::new(Operation::Create, "/app/lock/*");
/// let third_request = Trigger::new(Operation::Any, "*").skip(2);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trigger {
    operation: Operation,
    path: String,
    skip: usize,
}

impl Trigger {
    /// Selects the next request with this operation and path.
    ///
    /// The path is the one that the server sees, so it includes the client's chroot. A `*` at its
    /// end matches any suffix, slashes included.
    pub fn new(operation: Operation, path: &str) -> Self {
        Self { operation, path: path.to_owned(), skip: 0 }
    }

    /// Lets the given number of matching requests pass first. A transaction counts once, and merged
    /// reads count one by one. Equal reads in a row count once if the client has sent them once.
    #[must_use]
    pub fn skip(self, requests: usize) -> Self {
        Self { skip: requests, ..self }
    }

    fn matches_path(&self, path: &str) -> bool {
        self.path.strip_suffix('*').map_or(self.path == path, |prefix| path.starts_with(prefix))
    }

    fn matches(&self, (op, path): &(i32, String)) -> bool {
        OpCode::from_raw(*op).is_some_and(|op| self.operation.includes(op))
            && self.matches_path(path)
    }

    /// Returns `part` if the trigger matches `operation`.
    fn select(&self, operation: &(i32, String), part: RequestPart) -> Option<RequestPart> {
        if self.matches(operation) { Some(part) } else { None }
    }

    fn find_in_transaction(&self, operations: &[(i32, String)]) -> Option<RequestPart> {
        if self.operation.includes(OpCode::Multi) {
            let has_path = operations.iter().any(|(_, path)| self.matches_path(path));
            return if has_path || self.matches_path("") { Some(RequestPart::Whole) } else { None };
        }
        let index = operations.iter().position(|operation| self.matches(operation))?;
        Some(RequestPart::Write { index, count: operations.len() })
    }
}

/// The part of a request that a trigger has selected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestPart {
    Whole,
    /// One of the `count` operations of a transaction.
    Write {
        index: usize,
        count: usize,
    },
    /// One of several merged reads.
    Read {
        index: usize,
    },
}

/// Identifies an armed fault within its proxy.
pub(super) type FaultId = u64;

/// A trigger that has fired.
#[derive(Clone, Copy, Debug)]
pub(super) struct FaultHit {
    pub(super) id: FaultId,
    /// The fault to inject, or `None` if the request waits for an action of `Proxy::before`.
    pub(super) fault: Option<Fault>,
    pub(super) part: RequestPart,
}

/// The network conditions in one direction. They last until they are changed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DirectionConditions {
    pub(super) is_held: bool,
    pub(super) delay: Duration,
}

/// The network conditions of a proxy's connections. The default is a healthy network.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NetworkConditions {
    pub(super) to_server: DirectionConditions,
    pub(super) to_client: DirectionConditions,
    pub(super) is_partitioned: bool,
}

impl NetworkConditions {
    pub(super) fn direction_mut(&mut self, direction: Direction) -> &mut DirectionConditions {
        match direction {
            Direction::ToServer => &mut self.to_server,
            Direction::ToClient => &mut self.to_client,
        }
    }
}

/// All faults of one proxy.
#[derive(Debug, Default)]
pub(super) struct Faults {
    pub(super) conditions: NetworkConditions,
    /// The armed faults, oldest first.
    armed_faults: Vec<(FaultId, Trigger, Option<Fault>)>,
    happened_ids: BTreeSet<FaultId>,
    last_id: FaultId,
}

impl Faults {
    pub(super) fn arm(&mut self, trigger: Trigger, fault: Option<Fault>) -> FaultId {
        self.last_id += 1;
        self.armed_faults.push((self.last_id, trigger, fault));
        self.last_id
    }

    /// Removes a fault. Returns false if it was no longer armed.
    pub(super) fn disarm(&mut self, id: FaultId) -> bool {
        let Some(index) = self.armed_faults.iter().position(|(armed, ..)| *armed == id) else {
            return false;
        };
        self.armed_faults.remove(index);
        true
    }

    pub(super) fn has_armed_faults(&self) -> bool {
        !self.armed_faults.is_empty()
    }

    pub(super) fn set_happened(&mut self, id: FaultId) {
        self.happened_ids.insert(id);
    }

    pub(super) fn has_happened(&self, id: FaultId) -> bool {
        self.happened_ids.contains(&id)
    }

    /// Disarms all faults, and describes each.
    pub(super) fn disarm_all(&mut self) -> Vec<String> {
        let describe = |(_, trigger, fault): (FaultId, Trigger, Option<Fault>)| {
            let what = fault.map_or_else(|| "an action".to_owned(), |fault| format!("{fault:?}"));
            format!("{what} at {:?} of {:?}", trigger.operation, trigger.path)
        };
        self.armed_faults.drain(..).map(describe).collect()
    }

    /// Returns the faults that hit a request, and disarms them. `operations` is the result of
    /// [`crate::server::opcodes_and_paths`].
    pub(super) fn take_hits(&mut self, operations: &[(i32, String)]) -> Vec<FaultHit> {
        let Some((request, parts)) = operations.split_first() else { return Vec::new() };
        match OpCode::from_raw(request.0) {
            Some(OpCode::Sync) if request.1 == HEARTBEAT_PATH => Vec::new(),
            Some(OpCode::Multi) if matches!(parts, [(op, path)] if *op == OpCode::Check.raw() && path == HEARTBEAT_PATH) => {
                Vec::new()
            }
            Some(OpCode::MultiRead) if matches!(parts, [(_, path)] if path == HEARTBEAT_PATH) => {
                Vec::new()
            }
            // Timing decides which reads are merged, so each counts as a request of its own.
            Some(OpCode::MultiRead) => (parts.iter().enumerate())
                .filter_map(|(index, read)| {
                    self.fire_first_match(|trigger| {
                        trigger.select(read, RequestPart::Read { index })
                    })
                })
                .collect(),
            Some(OpCode::Multi) => {
                Vec::from_iter(self.fire_first_match(|trigger| trigger.find_in_transaction(parts)))
            }
            _ => Vec::from_iter(
                self.fire_first_match(|trigger| trigger.select(request, RequestPart::Whole)),
            ),
        }
    }

    /// Offers a request to the triggers, oldest first, and disarms the first trigger that fires. If
    /// a matching trigger still has requests to skip, it does not fire, and its skip count
    /// decreases by one.
    fn fire_first_match(
        &mut self,
        find: impl Fn(&Trigger) -> Option<RequestPart>,
    ) -> Option<FaultHit> {
        let hit = self.armed_faults.iter_mut().find_map(|(id, trigger, fault)| {
            let part = find(trigger)?;
            if trigger.skip > 0 {
                trigger.skip -= 1;
                return None;
            }
            Some(FaultHit { id: *id, fault: *fault, part })
        })?;
        self.disarm(hit.id);
        Some(hit)
    }
}
