//! Operations on the ensemble and the session.

use std::borrow::Cow;

use super::sealed::{Answer, Encode, ReplyError};
use super::{Encoded, Operation, server_path};
use crate::client::request_options::RequestOptions;
use crate::client::system_nodes::{self, WriteKind};
use crate::client::watch::Watcher;
use crate::error::{Error, Result};
use crate::proto::buffer::Buffer;
use crate::proto::jute::Writer;
use crate::proto::opcode::OpCode;
use crate::proto::reply;
use crate::proto::request::{PathRequest, ReconfigRequest, WatchedRead};
use crate::proto::stat::Stat;
use crate::session::event::WatchedEvent;
use crate::session::watches::WatchKind;

pub use crate::proto::reply::AuthInfo;

/// Waits until the client's server has caught up with the ZooKeeper leader, and returns the path.
///
/// Use it before a read that should see other clients' recent writes. When it returns, the server
/// has applied everything that the leader had committed when the request reached it.
///
/// There are two gaps in this guarantee. It is not a quorum operation, so a former leader that does
/// not yet know it was replaced can still reply. And if the client's server is itself the leader,
/// it replies without waiting, so the next read can miss a write that a follower has just
/// confirmed. [`Client::sync`](crate::Client::sync) has neither gap, at the cost of a record in the
/// servers' logs.
#[derive(Clone, Debug)]
#[must_use = "an operation does nothing until it is called or submitted"]
pub struct Sync<'a> {
    path: Cow<'a, str>,
}

/// Returns the number of nodes below a path, at any depth. Requires ZooKeeper 3.6.
#[derive(Clone, Debug)]
#[must_use = "an operation does nothing until it is called or submitted"]
pub struct GetAllChildrenNumber<'a> {
    path: Cow<'a, str>,
}

/// Returns the paths of this session's ephemeral nodes that start with a prefix. Requires ZooKeeper
/// 3.6.
///
/// The prefix is compared as text, so `/app` also finds `/application`.
#[derive(Clone, Debug)]
#[must_use = "an operation does nothing until it is called or submitted"]
pub struct GetEphemerals<'a> {
    path: Cow<'a, str>,
}

/// Returns the identities that the server has authenticated this client as. Requires ZooKeeper 3.7.
#[derive(Clone, Debug, Default)]
#[must_use = "an operation does nothing until it is called or submitted"]
#[non_exhaustive]
pub struct WhoAmI;

/// Defines the operations that consist of a path only.
macro_rules! path_operation {
    ($name:ident, $op:ident, $method:literal, $about:literal, $reply:ty, |$answer:ident| $decode:expr) => {
        impl<'a> $name<'a> {
            #[doc = $about]
            pub fn new(path: impl Into<Cow<'a, str>>) -> Self {
                Self { path: path.into() }
            }
        }

        impl Encode for $name<'_> {
            type DecodeState = ();

            const NAME: &'static str = $method;

            fn path(&self) -> &str {
                &self.path
            }

            fn is_read(&self) -> bool {
                true
            }

            fn encode(
                &mut self,
                options: &RequestOptions,
                out: &mut Buffer,
            ) -> Result<(Encoded, ())> {
                let path = server_path($method, &self.path, options)?;
                let encoded = Encoded::new(out, OpCode::$op, 4 + path.len(), |out| {
                    PathRequest { path: &path }.encode(&mut Writer::new(out));
                });
                Ok((encoded, ()))
            }
        }

        impl Operation for $name<'_> {
            type Reply = $reply;

            fn decode($answer: Answer<'_>, (): ()) -> Result<$reply, ReplyError> {
                $decode
            }
        }
    };
}

path_operation!(Sync, Sync, "sync", "Syncs `path`, which need not exist.", String, |answer| {
    let Answer { body, chroot, .. } = answer.ok()?;
    Ok(chroot.to_client_path(body.read(reply::decode_path)?))
});

path_operation!(
    GetAllChildrenNumber,
    GetAllChildrenNumber,
    "get_all_children_number",
    "Counts the nodes below `path`.",
    i32,
    |answer| Ok(answer.ok()?.body.read(reply::decode_count)?)
);

path_operation!(
    GetEphemerals,
    GetEphemerals,
    "get_ephemerals",
    "Lists the ephemeral nodes whose path starts with `path`.",
    Vec<String>,
    |answer| {
        let Answer { body, chroot, .. } = answer.ok()?;
        // The reply contains the server's paths, which the Java client does not convert. The server
        // compares them as text, so for `/app` it also returns nodes under `/application`.
        let paths = body.read(reply::decode_children)?;
        let inside = paths.into_iter().filter(|path| chroot.contains(path));
        Ok(inside.map(|path| chroot.to_client_path(path)).collect())
    }
);

impl WhoAmI {
    /// Creates the operation.
    pub fn new() -> Self {
        Self
    }
}

impl Encode for WhoAmI {
    type DecodeState = ();

    const NAME: &'static str = "who_am_i";

    fn path(&self) -> &str {
        ""
    }

    fn is_read(&self) -> bool {
        true
    }

    fn encode(&mut self, _: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
        Ok((Encoded::new(out, OpCode::WhoAmI, 0, |_| {}), ()))
    }
}

impl Operation for WhoAmI {
    type Reply = Vec<AuthInfo>;

    fn decode(answer: Answer<'_>, (): ()) -> Result<Self::Reply, ReplyError> {
        Ok(answer.ok()?.body.read(reply::decode_auth_infos)?)
    }
}

/// Returns the ensemble's configuration and the [`Stat`] of its node. Requires ZooKeeper 3.5.
///
/// The text has one line per server and one for the version, and a watch on it reports the next
/// change to the list of servers. The client's chroot has no effect on this operation.
#[derive(Debug, Default)]
#[must_use = "an operation does nothing until it is called or submitted"]
pub struct GetConfig {
    watcher: Option<Watcher>,
}

impl GetConfig {
    /// Reads `/zookeeper/config`.
    pub fn new() -> Self {
        Self::default()
    }

    /// Also sets a one-shot watch; see [`GetData::watch`](super::GetData::watch).
    pub fn watch(self, callback: impl FnOnce(WatchedEvent) + Send + 'static) -> Self {
        self.watcher(Watcher::once(callback))
    }

    /// Also sets a one-shot watch that reports the session's states; see
    /// [`GetData::watch_with_states`](super::GetData::watch_with_states).
    pub fn watch_with_states(self, callback: impl FnMut(WatchedEvent) + Send + 'static) -> Self {
        self.watcher(Watcher::with_states(callback))
    }

    pub(crate) fn watcher(mut self, watcher: Watcher) -> Self {
        self.watcher = Some(watcher);
        self
    }
}

impl Encode for GetConfig {
    type DecodeState = ();

    const NAME: &'static str = "get_config";

    fn path(&self) -> &str {
        CONFIG_PATH
    }

    fn is_read(&self) -> bool {
        true
    }

    fn sets_watch(&self) -> bool {
        self.watcher.is_some()
    }

    fn encode(&mut self, _: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
        let watcher = self.watcher.take();
        let watch = watcher.is_some();
        let mut encoded = Encoded::new(out, OpCode::GetData, 5 + CONFIG_PATH.len(), |out| {
            WatchedRead { path: CONFIG_PATH, watch }.encode(&mut Writer::new(out));
        });
        encoded.is_absolute = true;
        Ok((encoded.watch(CONFIG_PATH, WatchKind::Data, watcher), ()))
    }
}

impl Operation for GetConfig {
    type Reply = (Vec<u8>, Stat);

    fn decode(answer: Answer<'_>, (): ()) -> Result<Self::Reply, ReplyError> {
        let (data, stat) = answer.data()?;
        Ok((data.unwrap_or_default(), stat))
    }
}

/// Changes which servers make up the ensemble, and returns the new configuration and the [`Stat`]
/// of its node.
///
/// Name the servers that are `joining` or `leaving`, or replace the whole list with `members`. This
/// requires ZooKeeper 3.5, a server with `reconfigEnabled`, and a client with the necessary
/// permission.
#[derive(Clone, Debug, Default)]
#[must_use = "an operation does nothing until it is called or submitted"]
#[doc(alias("reconfigure", "zoo_reconfig"))]
pub struct Reconfig {
    joining: Option<String>,
    leaving: Option<String>,
    members: Option<String>,
    from: Option<i64>,
}

impl Reconfig {
    /// Creates an operation without changes.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the servers that join, separated by commas: `server.4=host:2888:3888:participant;2181`.
    pub fn joining(mut self, servers: impl Into<String>) -> Self {
        self.joining = Some(servers.into());
        self
    }

    /// Sets the ids of the servers that leave, separated by commas.
    pub fn leaving(mut self, ids: impl Into<String>) -> Self {
        self.leaving = Some(ids.into());
        self
    }

    /// Replaces all servers instead of changing the list. The format is that of
    /// [`joining`](Self::joining).
    pub fn members(mut self, servers: impl Into<String>) -> Self {
        self.members = Some(servers.into());
        self
    }

    /// Sets the version that the current configuration must have. Defaults to any version.
    pub fn from_version(mut self, version: i64) -> Self {
        self.from = Some(version);
        self
    }
}

impl Encode for Reconfig {
    type DecodeState = ();

    const NAME: &'static str = "reconfig";

    fn path(&self) -> &str {
        ""
    }

    fn encode(&mut self, options: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
        options.check_writable("reconfig", "")?;
        system_nodes::check(WriteKind::Join, "", self.joining.as_deref().map(str::as_bytes))
            .map_err(|why| Error::invalid("reconfig", "", why))?;
        let encoded = Encoded::new(out, OpCode::Reconfig, 256, |out| {
            ReconfigRequest {
                joining: self.joining.as_deref(),
                leaving: self.leaving.as_deref(),
                members: self.members.as_deref(),
                version: self.from.unwrap_or(-1),
            }
            .encode(&mut Writer::new(out));
        });
        Ok((encoded, ()))
    }
}

impl Operation for Reconfig {
    type Reply = (Vec<u8>, Stat);

    fn decode(answer: Answer<'_>, (): ()) -> Result<Self::Reply, ReplyError> {
        let (data, stat) = answer.data()?;
        Ok((data.unwrap_or_default(), stat))
    }
}

/// The path of the configuration, which is never below a chroot.
const CONFIG_PATH: &str = "/zookeeper/config";
