//! The crate's error type.
//!
//! Variants are grouped by what the caller can do next, not by the place where the failure
//! occurred. Two methods answer the most common questions: [`Error::code`] returns the server's
//! error code, and [`Error::applied`] returns whether the request may have taken effect.

use std::fmt;
use std::io;
use std::sync::Arc;

use crate::path;
use crate::proto::code::Code;

mod advice;
mod attachment;
mod connect;
mod front_end;
mod recipe;

pub(crate) use advice::{AdvisedOp, Unfinished};
pub(crate) use attachment::Attachment;
pub(crate) use connect::{
    ConnectError, describe_failed_hosts, describe_other_protocol, describe_refused_scheme,
};
pub use connect::{ConnectFailure, FailedHost};
pub use front_end::Phrase;
use front_end::RejectedBy;
pub use recipe::RecipeError;

/// The result type of every call in this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The operation and path of a failed call.
///
/// The error's message may name something more informative, such as the recipe method that sent the
/// failed transaction.
#[derive(Clone, PartialEq, Eq)]
pub struct At {
    /// The name of the method, or of the request that has failed in it: `set_data`.
    pub op: &'static str,
    /// The path as the caller wrote it. Empty if the operation has no path.
    pub path: Box<str>,
    /// What the message names in place of `op` and `path`, whose values programs may rely on.
    subject: Option<Box<Self>>,
    /// The server's error code, for the hint in `Debug`.
    code: Option<Code>,
    /// The handle's chroot, for the hints in the message.
    chroot: Option<Box<str>>,
    /// The client's identities, for the message of `NoAuth`.
    identities: Option<Box<str>>,
    /// Why the connection or the credentials have failed, if that is known.
    cause: Option<Arc<str>>,
    /// Whether the call may have taken effect although its last request was refused or not sent.
    may_be_applied: bool,
    /// Whether the call was refused because its lock, lease or item is no longer held.
    is_hold_lost: bool,
    rejected_by: Option<RejectedBy>,
    unfinished: Option<Unfinished>,
    attachment: Attachment,
}

impl At {
    pub(crate) fn new(op: &'static str, path: impl Into<Box<str>>) -> Box<Self> {
        Box::new(Self {
            op,
            path: path.into(),
            subject: None,
            code: None,
            chroot: None,
            identities: None,
            cause: None,
            may_be_applied: false,
            is_hold_lost: false,
            rejected_by: None,
            unfinished: None,
            attachment: Attachment::default(),
        })
    }

    pub(crate) fn with_code(mut self: Box<Self>, code: Code) -> Box<Self> {
        self.code = Some(code);
        self
    }

    /// Adds the handle's chroot; an empty string means none.
    pub(crate) fn with_chroot(mut self: Box<Self>, chroot: &str) -> Box<Self> {
        self.chroot = if chroot.is_empty() { None } else { Some(chroot.into()) };
        self
    }

    /// Records whether the call was refused because its lock, lease or item is no longer held.
    pub(crate) fn with_hold_lost(mut self: Box<Self>, is_lost: bool) -> Box<Self> {
        self.is_hold_lost = is_lost;
        self
    }

    /// Adds a description of the caller's identities.
    pub(crate) fn with_identities(mut self: Box<Self>, identities: String) -> Box<Self> {
        self.identities = Some(identities.into());
        self
    }

    fn cause_suffix(&self) -> String {
        self.cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default()
    }
}

impl fmt::Display for At {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(subject) = &self.subject {
            return write!(f, "{subject}");
        }
        f.write_str(self.op)?;
        if !self.path.is_empty() {
            write!(f, " {}", path::escaped(&self.path))?;
        }
        Ok(())
    }
}

impl fmt::Debug for At {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A `main` that returns an error prints this form, so it needs the hints too.
        let hint = self.code.map(|code| self.hint(code)).unwrap_or_default();
        write!(f, "{self}{hint}{}", self.cause_suffix())
    }
}

/// Whether a failed request may have changed anything on the server.
///
/// A write whose reply is lost may still have taken effect, so check `Error::applied` before you
/// retry one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Applied {
    /// The request was not applied. It is safe to try again.
    ///
    /// After a lost reply, the recipes and `create_protected` can conclude this from a read. In
    /// that case, a [late write](crate::guide::ensemble_limits#late-writes) is still possible.
    No,
    /// The request was sent, but its outcome is not known, because no reply arrived or the reply
    /// cannot be read. It was applied once or not at all. If the call consists of several requests,
    /// some of them may have been applied, or the call may continue in the background.
    ///
    /// Do not rely on a read or on a rejected retry to find out whether it was applied. See
    /// [what to do](crate::guide::failure#an-outcome-is-unknown).
    Unknown,
}

/// The error returned by a failed call.
///
/// You can handle most errors through their methods: [`code`](Self::code) says why the server
/// rejected a request, `is_transient` whether a retry may succeed, and [`applied`](Self::applied)
/// whether a failed write may have taken effect anyway. [`guide::errors`](crate::guide::errors)
/// shows how to use them.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Applied, Client, CreateMode};
///
/// let zk = Client::connect(connect_string)?;
/// match zk.create("/order-4711", "", CreateMode::Persistent) {
///     Ok(_) => println!("created"),
///     Err(error) if error.is_node_exists() => println!("it exists already"),
///     Err(error) if error.applied() == Applied::Unknown => println!("read it to find out"),
///     Err(error) => return Err(error),
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// The variants are grouped by what you can do next:
///
/// | error | meaning | was the request applied? |
/// |---|---|---|
/// | `Refused`, `Transaction` | the server rejected the request: see [`code`](Self::code) | no (unknown for a few codes, such as a timeout between servers) |
/// | `ConnectionLoss`, `Timeout` | no reply arrived | unknown if it was sent, otherwise no |
/// | `SessionExpired` | the session has expired, and its ephemeral nodes are deleted | unknown if it was sent, otherwise no |
/// | `AuthFailed`, `Closed` | this client can no longer be used | unknown if it was sent, otherwise no |
/// | `Invalid`, `Busy`, `Connect`, `Start` | nothing was sent | no |
/// | `Forked` | the client belongs to the parent process | unknown if it was submitted before the fork, otherwise no |
/// | `Recipe` | the recipe gave up, for example because another client holds the lock | no (unknown if the call continues in the background) |
/// | `TooLarge`, `Protocol` | the reply cannot be read | unknown |
///
/// [`applied`](Self::applied) returns the answer in the last column, for the whole call including
/// its retries. Errors are cheap to clone.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The server rejected the request. See `code`; a retry helps only if something has changed.
    #[error("{at}: {code}{}", at.hint(*code))]
    #[non_exhaustive]
    Refused {
        /// The server's error code.
        code: Code,
        /// The operation and its path.
        at: Box<At>,
    },

    /// The server rejected one operation of a transaction, so none of them was applied.
    #[error("{at}: operation {index} of the transaction: {code}{}", at.hint(*code))]
    #[non_exhaustive]
    Transaction {
        /// The index of the rejected operation within the transaction, starting at 0.
        index: usize,
        /// The server's error code for that operation.
        code: Code,
        /// That operation and its path.
        at: Box<At>,
    },

    /// The connection was lost before the reply arrived.
    #[error("{at}: {}{}", at.describe_connection_loss(*sent), at.cause_suffix())]
    #[non_exhaustive]
    ConnectionLoss {
        /// Whether the request had been handed to the socket. If not, it was not applied.
        sent: bool,
        /// The operation and its path.
        at: Box<At>,
    },

    /// The call's deadline passed before a server replied. If the request was not sent, there was
    /// usually no connection. The message then includes the last failure of each host.
    ///
    /// If the servers are reachable, but a recipe times out waiting for other clients, the error is
    /// [`RecipeError::TimedOut`] instead. An example is a lock that another client holds.
    #[error("{at}: deadline passed {}{}", describe_sent(*sent), at.cause_suffix())]
    #[non_exhaustive]
    Timeout {
        /// Whether the request had been handed to the socket. If not, it was not applied.
        sent: bool,
        /// The operation and its path.
        at: Box<At>,
    },

    /// The session of this call has expired. Its ephemeral nodes and locks are gone.
    ///
    /// The client opens a new session, unless it was built with
    /// [`ExpiryPolicy::Close`](crate::ExpiryPolicy::Close).
    #[error("{at}: session expired {}", describe_sent(*sent))]
    #[non_exhaustive]
    SessionExpired {
        /// Whether the request had been handed to the socket. If not, it was not applied.
        sent: bool,
        /// The operation and its path.
        at: Box<At>,
    },

    /// The server rejected the credentials. This client can no longer be used; create a new one.
    #[error(
        "{at}: authentication failed{}{why}",
        if why.is_empty() { at.cause_suffix() } else { ": ".into() }
    )]
    #[non_exhaustive]
    AuthFailed {
        /// What each server answered, if `connect` returned this error. Otherwise empty.
        why: Box<str>,
        /// Whether the request had been handed to the socket. If not, it was not applied.
        sent: bool,
        /// The operation and its path.
        at: Box<At>,
    },

    /// The client is closed. Create a new one.
    #[error("{at}: the client is closed")]
    #[non_exhaustive]
    Closed {
        /// Whether the request had been handed to the socket. If not, it was not applied.
        sent: bool,
        /// The operation and its path.
        at: Box<At>,
    },

    /// The process was forked after this client was created, so the client belongs to the parent
    /// process. A child process must create its own client.
    ///
    /// If the child uses its copy of the parent's client:
    ///
    /// * Calls fail with this error, including the waits of recipes. They do not hang.
    /// * [`Watch`](crate::Watch) and [`StateEvents`](crate::StateEvents) have ended: `recv` returns
    ///   `None`.
    /// * The client's state is `Closed`. Caches, watches and configurations keep their last values,
    ///   but `is_fresh` returns false, and `wait_change` returns `None` immediately.
    /// * [`Session::is_sure`](crate::Session::is_sure) returns false, and
    ///   [`Session::loss`](crate::Session::loss) returns [`Loss::Forked`](crate::Loss::Forked).
    /// * Dropping the copies changes nothing for the parent, whose session, watches and locks
    ///   continue.
    #[error("{at}: the client was created before a fork; create a new one in this process")]
    #[non_exhaustive]
    Forked {
        /// The operation and its path.
        at: Box<At>,
    },

    /// Too many requests are in flight, or too many bytes are waiting to be sent, and the client
    /// was built with [`WhenFull::Fail`](crate::WhenFull::Fail).
    #[error("{at}: {limit} {}", if *bytes { BYTE_LIMIT_MESSAGE } else { "requests are already in flight" })]
    #[non_exhaustive]
    Busy {
        /// The limit that was reached.
        limit: usize,
        /// Whether `limit` applies to the bytes waiting to be sent. Otherwise it applies to the
        /// requests in flight.
        bytes: bool,
        /// The operation and its path.
        at: Box<At>,
    },

    /// The reply is larger than the client accepts. The connection and other calls are not
    /// affected. If the call was a write, the server has applied it, although [`Error::applied`]
    /// returns [`Applied::Unknown`].
    #[error("{at}: the reply has {len} bytes; the client accepts at most {limit}")]
    #[non_exhaustive]
    TooLarge {
        /// The size of the reply in bytes.
        len: usize,
        /// The limit in bytes; see [`ClientBuilder::max_reply`](crate::ClientBuilder::max_reply).
        limit: usize,
        /// The operation and its path.
        at: Box<At>,
    },

    /// A path, version, option or size is invalid. Nothing was sent.
    ///
    /// That includes these writes, which would stop a server and keep it from starting again:
    ///
    /// * a quota on the root, or on a path that begins with `/zookeeper_limits`;
    /// * creating or deleting a node `zookeeper_limits` that the servers would read as a quota
    ///   without a path;
    /// * a quota whose text ZooKeeper 3.8 and 3.9 cannot parse;
    /// * a `reconfig` with a backslash or a line end in a server's address;
    /// * a transaction whose `auth` entries make it [too long](crate::Transaction#limits) for the
    ///   servers' log;
    /// * a create that gives a session [too many ephemeral nodes](crate::Session#ephemeral-nodes).
    ///
    /// Servers up to 3.6 also crash on some quotas that the client accepts, such as `count=5`. Write
    /// their quotas with exactly two parts, such as `count=5,bytes=-1`, and with a count that fits
    /// into 32 bits.
    #[error("{at}: {why}")]
    #[non_exhaustive]
    Invalid {
        /// A description of what is invalid.
        why: Box<str>,
        /// The operation and its path.
        at: Box<At>,
    },

    /// No server could be reached in time.
    #[error("cannot connect: {}", describe_failed_hosts(tried))]
    #[non_exhaustive]
    Connect {
        /// The hosts that were tried, each with the reason for its last failure.
        tried: Arc<[FailedHost]>,
    },

    /// The client could not start because the system has no threads or file descriptors left.
    #[error("cannot start the client: {source}")]
    #[non_exhaustive]
    Start {
        /// The error that the system returned.
        source: Arc<io::Error>,
    },

    /// The server sent bytes that cannot be decoded. The reply was discarded, or the connection was
    /// closed.
    #[error("{at}: cannot decode the reply: {what}")]
    #[non_exhaustive]
    Protocol {
        /// What could not be decoded.
        what: Box<str>,
        /// The operation and its path.
        at: Box<At>,
    },

    /// A recipe gave up. The recipe's documentation describes its errors.
    #[error("{at}: {why}")]
    #[non_exhaustive]
    Recipe {
        /// The reason.
        why: RecipeError,
        /// The recipe's operation and path.
        at: Box<At>,
    },
}

fn describe_sent(sent: bool) -> &'static str {
    if sent { "after the request was sent" } else { "before the request was sent" }
}

const BYTE_LIMIT_MESSAGE: &str = "bytes are already waiting to be sent";

impl Error {
    /// Creates the error that a call returns if the server replies with `code`, to test code that
    /// handles errors. Needs the feature `testing`.
    ///
    /// `op` is the name of the method, such as `get_data`. As in a real call, the error is
    /// [`Error::Refused`], except that [`Code::SessionExpired`] and [`Code::AuthFailed`] have
    /// variants of their own.
    ///
    /// ```
    /// use zookeeper_blocking::{Code, Error};
    ///
    /// let error = Error::refused(Code::NoNode, "get_data", "/app/a");
    /// assert!(error.is_no_node());
    /// assert_eq!(error.to_string(), "get_data /app/a: no node");
    /// ```
    #[cfg(feature = "testing")]
    pub fn refused(code: Code, op: &'static str, path: &str) -> Self {
        let at = At::new(op, path);
        match code {
            Code::SessionExpired => Self::SessionExpired { sent: true, at },
            Code::AuthFailed => Self::auth_failed(true, at),
            _ => Self::Refused { code, at: at.with_code(code) },
        }
    }

    /// Combines the errors of a retried call. `self` is the error of the last attempt. `earlier` is
    /// the error of an earlier attempt that may have been applied. If `earlier` is set, the call
    /// counts as sent even if its last attempt was not.
    pub(crate) fn with_earlier_attempt(mut self, earlier: Option<Self>) -> Self {
        let Some(earlier) = earlier else { return self };
        match &mut self {
            Self::ConnectionLoss { sent, .. }
            | Self::Timeout { sent, .. }
            | Self::SessionExpired { sent, .. }
            | Self::AuthFailed { sent, .. }
            | Self::Closed { sent, .. } => *sent = true,
            last if last.is_transient() && last.applied() == Applied::No => return earlier,
            _ => {}
        }
        self
    }

    /// Like [`with_earlier_attempt`](Self::with_earlier_attempt), for a write. The outcome is
    /// unknown even if the last attempt was refused: a retried delete gets `NoNode` if the earlier
    /// attempt has deleted the node.
    pub(crate) fn with_earlier_write(self, earlier: Option<Self>) -> Self {
        let may_have_happened = earlier.is_some();
        let error = self.with_earlier_attempt(earlier);
        if may_have_happened { error.mark_maybe_applied() } else { error }
    }

    /// Returns the server's error code, if the server replied with one.
    pub fn code(&self) -> Option<Code> {
        match self {
            Self::Refused { code, .. } | Self::Transaction { code, .. } => Some(*code),
            Self::SessionExpired { .. } => Some(Code::SessionExpired),
            Self::AuthFailed { .. } => Some(Code::AuthFailed),
            _ => None,
        }
    }

    /// Whether the server replied that a node does not exist ([`Code::NoNode`]). For a create, the
    /// missing node is the parent.
    #[doc(alias("NoNodeError", "NoNodeException", "ZNONODE"))]
    pub fn is_no_node(&self) -> bool {
        self.code() == Some(Code::NoNode)
    }

    /// Whether the server replied that the node to create already exists ([`Code::NodeExists`]).
    #[doc(alias("NodeExistsError", "NodeExistsException", "ZNODEEXISTS"))]
    pub fn is_node_exists(&self) -> bool {
        self.code() == Some(Code::NodeExists)
    }

    /// Whether the request may have been applied.
    pub fn applied(&self) -> Applied {
        match self {
            _ if self.at().is_some_and(|at| at.may_be_applied) => Applied::Unknown,
            // A server that replies this way (ClickHouse Keeper does) has stopped waiting for the
            // quorum, which may still apply the request.
            Self::Refused { code, .. } | Self::Transaction { code, .. }
                if matches!(
                    code,
                    Code::ConnectionLoss | Code::OperationTimeout | Code::RequestTimeout
                ) =>
            {
                Applied::Unknown
            }
            Self::ConnectionLoss { sent: true, .. }
            | Self::Timeout { sent: true, .. }
            | Self::SessionExpired { sent: true, .. }
            | Self::AuthFailed { sent: true, .. }
            | Self::Closed { sent: true, .. }
            | Self::TooLarge { .. }
            | Self::Protocol { .. } => Applied::Unknown,
            _ => Applied::No,
        }
    }

    /// Whether this client can never be used again: it is closed, its credentials were rejected, or
    /// the process was forked.
    pub fn is_terminal(&self) -> bool {
        matches!(self, Self::AuthFailed { .. } | Self::Closed { .. } | Self::Forked { .. })
    }

    /// Whether the problem is transient, so that the same call may succeed a little later. This is
    /// true if the connection was lost, if the deadline passed, and if too many requests were in
    /// flight. It is also true if the server is overloaded ([`Code::ThrottledOp`]), has lost its
    /// quorum ([`Code::NotReadOnly`]), or is no longer the session's server
    /// ([`Code::SessionMoved`]).
    ///
    /// Before you retry a write, check [`applied`](Self::applied): it may already have taken
    /// effect.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Busy { .. } => true,
            Self::Refused { code, .. } | Self::Transaction { code, .. } => matches!(
                code,
                Code::ConnectionLoss
                    | Code::NotReadOnly
                    | Code::OperationTimeout
                    | Code::RequestTimeout
                    | Code::SessionMoved
                    | Code::ThrottledOp
            ),
            _ => self.is_connection(),
        }
    }

    /// Returns why a recipe gave up, if this is a recipe's error. For example, it returns
    /// `Some(RecipeError::TimedOut { .. })` if another client holds the lock.
    pub fn recipe(&self) -> Option<&RecipeError> {
        match self {
            Self::Recipe { why, .. } => Some(why),
            _ => None,
        }
    }

    /// Whether a lock, a lease or a queue item is no longer held: it was released or taken away
    /// ([`RecipeError::NotHeld`]), or its session has expired. Another client may already hold it,
    /// so stop the work that it protects.
    ///
    /// Also returns true if the [transaction](crate::recipes::lock::Hold::transaction) of a guard
    /// was rejected for that reason.
    pub fn is_lost(&self) -> bool {
        match self {
            Self::SessionExpired { .. } => true,
            Self::Recipe { why, .. } => *why == RecipeError::NotHeld,
            Self::Transaction { at, .. } => at.is_hold_lost,
            _ => false,
        }
    }

    /// Whether the call's deadline has passed, while it waited for a server ([`Error::Timeout`]) or
    /// for other clients ([`RecipeError::TimedOut`]).
    pub fn is_timeout(&self) -> bool {
        matches!(
            self,
            Self::Timeout { .. } | Self::Recipe { why: RecipeError::TimedOut { .. }, .. }
        )
    }

    /// Whether the connection was the problem: no server replied in time.
    ///
    /// Returns false for a recipe that timed out waiting for other clients; see
    /// [`RecipeError::TimedOut`].
    pub fn is_connection(&self) -> bool {
        matches!(self, Self::ConnectionLoss { .. } | Self::Timeout { .. } | Self::Connect { .. })
    }

    /// Returns the operation that failed and its path, or `None` if the client could not connect or
    /// start.
    pub fn at(&self) -> Option<&At> {
        match self {
            Self::Refused { at, .. }
            | Self::Transaction { at, .. }
            | Self::ConnectionLoss { at, .. }
            | Self::Timeout { at, .. }
            | Self::SessionExpired { at, .. }
            | Self::AuthFailed { at, .. }
            | Self::Closed { at, .. }
            | Self::Forked { at }
            | Self::Busy { at, .. }
            | Self::TooLarge { at, .. }
            | Self::Invalid { at, .. }
            | Self::Protocol { at, .. }
            | Self::Recipe { at, .. } => Some(at),
            Self::Connect { .. } | Self::Start { .. } => None,
        }
    }

    /// Replaces the operation and path that the error names. Does nothing for an error without an
    /// [`At`].
    pub(crate) fn with_at(mut self, mut new: Box<At>) -> Self {
        if let Some(at) = self.at_mut() {
            new.may_be_applied |= at.may_be_applied;
            new.code = at.code;
            new.rejected_by = at.rejected_by;
            new.identities = at.identities.take();
            new.cause = at.cause.take();
            *at = new;
        }
        self
    }

    /// Replaces the operation and path in the message only.
    pub(crate) fn with_subject(mut self, subject: Box<At>) -> Self {
        if let Some(at) = self.at_mut() {
            at.subject = Some(subject);
        }
        self
    }

    /// Adds a cause to the message of a lost connection, a timeout or a failed authentication.
    pub(crate) fn with_cause(mut self, cause: impl Into<Arc<str>>) -> Self {
        if let Some(at) = self.at_mut() {
            let cause = cause.into();
            at.cause = Some(match at.cause.take() {
                Some(first) => format!("{first}; {cause}").into(),
                None => cause,
            });
        }
        self
    }

    /// Whether this is a connection loss or a timeout of an unsent request, with no cause added
    /// yet.
    pub(crate) fn lacks_cause(&self) -> bool {
        matches!(self, Self::ConnectionLoss { sent: false, at } | Self::Timeout { sent: false, at }
            if at.cause.is_none())
    }

    /// Records that the call may have taken effect despite this error: in an earlier attempt, in
    /// part, or later in the background.
    pub(crate) fn mark_maybe_applied(self) -> Self {
        self.with_maybe_applied(true)
    }

    /// Sets or clears the flag that [`mark_maybe_applied`](Self::mark_maybe_applied) sets.
    pub(crate) fn with_maybe_applied(mut self, may_be_applied: bool) -> Self {
        if let Some(at) = self.at_mut() {
            at.may_be_applied = may_be_applied;
        }
        self
    }

    /// Marks the outcome of a release as unknown, because the release continues in the background.
    /// If the lock is already lost or the client has ended, returns the error unchanged.
    pub(crate) fn continued_in_background(self) -> Self {
        if self.is_lost() || self.is_terminal() { self } else { self.mark_maybe_applied() }
    }

    pub(crate) fn attachment(&self) -> Option<&Attachment> {
        self.at().map(|at| &at.attachment)
    }

    pub(crate) fn with_attachment(mut self, attachment: Attachment) -> Self {
        if let Some(at) = self.at_mut() {
            at.attachment = attachment;
        }
        self
    }

    fn at_mut(&mut self) -> Option<&mut Box<At>> {
        match self {
            Self::Refused { at, .. }
            | Self::Transaction { at, .. }
            | Self::ConnectionLoss { at, .. }
            | Self::Timeout { at, .. }
            | Self::SessionExpired { at, .. }
            | Self::AuthFailed { at, .. }
            | Self::Closed { at, .. }
            | Self::Forked { at }
            | Self::Busy { at, .. }
            | Self::TooLarge { at, .. }
            | Self::Invalid { at, .. }
            | Self::Protocol { at, .. }
            | Self::Recipe { at, .. } => Some(at),
            Self::Connect { .. } | Self::Start { .. } => None,
        }
    }

    pub(crate) fn auth_failed(sent: bool, at: Box<At>) -> Self {
        Self::AuthFailed { why: "".into(), sent, at }
    }

    pub(crate) fn invalid(op: &'static str, path: &str, why: impl Into<Box<str>>) -> Self {
        Self::Invalid {
            why: path::append_forbidden_character(why.into(), path),
            at: At::new(op, path),
        }
    }

    /// Whether the server rejected the request because an ACL does not permit it.
    pub(crate) fn is_no_auth(&self) -> bool {
        self.code() == Some(Code::NoAuth)
    }
}

#[cfg(test)]
mod tests;
