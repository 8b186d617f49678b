//! Reading nodes, optionally with a watch.

use std::borrow::Cow;

use super::sealed::{Answer, Encode, ReplyError};
use super::{Encoded, Operation, server_path};
use crate::client::request_options::RequestOptions;
use crate::client::watch::Watcher;
use crate::error::Result;
use crate::proto::acl::Acl;
use crate::proto::buffer::Buffer;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::jute::Writer;
use crate::proto::multi::{self, MultiResult, MultiWriter};
use crate::proto::opcode::OpCode;
use crate::proto::reply;
use crate::proto::request::{PathRequest, WatchedRead};
use crate::proto::stat::Stat;
use crate::session::event::WatchedEvent;
use crate::session::watches::WatchKind;

/// Defines the operations that consist of a path and a watch flag. They differ only in opcode and
/// reply.
macro_rules! watched_read {
    (
        $(#[$doc:meta])* $name:ident, $op:ident, $kind:ident, $method:literal,
        $reply:ty, |$answer:ident| $decode:expr
    ) => {
        $(#[$doc])*
        #[derive(Debug)]
        #[must_use = "an operation does nothing until it is called or submitted"]
        pub struct $name<'a> {
            path: Cow<'a, str>,
            watcher: Option<Watcher>,
        }

        impl<'a> $name<'a> {
            /// Reads `path`.
            pub fn new(path: impl Into<Cow<'a, str>>) -> Self {
                Self { path: path.into(), watcher: None }
            }

            /// Also sets a one-shot watch. `callback` is called once, on the event thread, with the
            /// event, or with [`EventKind::Ended`](crate::EventKind::Ended) when the session ends.
            /// If the call fails, the callback is dropped without being called.
            pub fn watch(self, callback: impl FnOnce(WatchedEvent) + Send + 'static) -> Self {
                self.watcher(Watcher::once(callback))
            }

            /// Sets a one-shot watch like [`watch`](Self::watch), but also calls `callback` when
            /// the session's [state](crate::SessionState) changes, with an event of the kind
            /// [`EventKind::StateChanged`](crate::EventKind::StateChanged). These calls stop once
            /// the watch has fired. Watches of the C and Java clients always do this.
            ///
            /// Use it if your program must know when its data may be out of date: while the client
            /// is disconnected, no watch reports a change.
            pub fn watch_with_states(
                self,
                callback: impl FnMut(WatchedEvent) + Send + 'static,
            ) -> Self {
                self.watcher(Watcher::with_states(callback))
            }

            pub(crate) fn watcher(mut self, watcher: Watcher) -> Self {
                self.watcher = Some(watcher);
                self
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

            fn sets_watch(&self) -> bool {
                self.watcher.is_some()
            }

            fn encode(&mut self, options: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
                let path = server_path($method, &self.path, options)?;
                let watcher = self.watcher.take();
                let watch = watcher.is_some();
                let encoded = Encoded::new(out, OpCode::$op, 5 + path.len(), |out| {
                    WatchedRead { path: &path, watch }.encode(&mut Writer::new(out));
                });
                Ok((encoded.watch(&path, WatchKind::$kind, watcher), ()))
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

watched_read! {
    /// Returns a node's [`Stat`], or `None` if the node does not exist.
    ///
    /// This is the only read that can watch a node which does not exist yet.
    Exists, Exists, Data, "exists", Option<Stat>,
    |answer| match answer.code {
        Code::NoNode => Ok(None),
        _ => Ok(Some(answer.ok()?.body.read(reply::decode_stat)?)),
    }
}

watched_read! {
    /// Returns a node's data and [`Stat`]. Null data is returned as empty data; see
    /// [`GetDataOrNull`].
    GetData, GetData, Data, "get_data", (Vec<u8>, Stat),
    |answer| {
        let (data, stat) = answer.data()?;
        Ok((data.unwrap_or_default(), stat))
    }
}

watched_read! {
    /// Returns a node's data and [`Stat`]. Distinguishes null data (`None`) from empty data.
    GetDataOrNull, GetData, Data, "get_data", (Option<Vec<u8>>, Stat),
    |answer| answer.data()
}

watched_read! {
    /// Returns the names of a node's children, in no particular order.
    GetChildren, GetChildren, Child, "get_children", ChildNames,
    |answer| {
        let bytes = answer.ok()?.body.into_bytes();
        Ok(ChildNames::decode(bytes, |_| Ok(()))?.0)
    }
}

watched_read! {
    /// Returns the names of a node's children, in no particular order, and the node's [`Stat`].
    /// Requires ZooKeeper 3.3.
    GetChildrenWithStat, GetChildren2, Child, "get_children_with_stat", (ChildNames, Stat),
    |answer| Ok(ChildNames::decode(answer.ok()?.body.into_bytes(), Stat::decode)?)
}

/// Returns a node's ACL and [`Stat`].
///
/// Servers since 3.7.3 require the READ or ADMIN permission for this, and hide all digests from a
/// client without ADMIN, even its own.
#[derive(Clone, Debug)]
#[must_use = "an operation does nothing until it is called or submitted"]
pub struct GetAcl<'a> {
    path: Cow<'a, str>,
}

impl<'a> GetAcl<'a> {
    /// Reads the ACL of `path`.
    pub fn new(path: impl Into<Cow<'a, str>>) -> Self {
        Self { path: path.into() }
    }
}

impl Encode for GetAcl<'_> {
    type DecodeState = ();

    const NAME: &'static str = "get_acl";

    fn path(&self) -> &str {
        &self.path
    }

    fn is_read(&self) -> bool {
        true
    }

    fn encode(&mut self, options: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, ())> {
        let path = server_path("get_acl", &self.path, options)?;
        let encoded = Encoded::new(out, OpCode::GetAcl, 4 + path.len(), |out| {
            PathRequest { path: &path }.encode(&mut Writer::new(out));
        });
        Ok((encoded, ()))
    }
}

impl Operation for GetAcl<'_> {
    type Reply = (Vec<Acl>, Stat);

    fn decode(answer: Answer<'_>, (): ()) -> Result<Self::Reply, ReplyError> {
        let (mut acl, stat) = answer.ok()?.body.read(reply::decode_acl)?;
        // ClickHouse Keeper reports an open node this way, but an empty ACL cannot be written back.
        if acl.is_empty() {
            acl.push(Acl::open());
        }
        Ok((acl, stat))
    }
}

/// Reads many nodes in one request, and returns one [`ReadOutcome`] per item, in order. Requires
/// ZooKeeper 3.6.
///
/// If you only want the data of many nodes, [`Client::get_many`](crate::Client::get_many) is
/// simpler.
///
/// Each item succeeds or fails independently, but the whole request can still fail like any other,
/// for example if a path is invalid or the reply is too large. Since 3.9.7 and 3.8.8, servers by
/// default reject more than 1,000 items or 64 MiB of results with
/// [`Code::BadArguments`](crate::Code::BadArguments). That reply still contains the results up to
/// the limit, so if they exceed [`max_reply`](crate::ClientBuilder::max_reply) (also 64 MiB by
/// default), you get [`Error::TooLarge`](crate::Error::TooLarge) instead.
#[derive(Clone, Debug, Default)]
#[must_use = "an operation does nothing until it is called or submitted"]
pub struct MultiRead {
    items: Vec<ReadItem>,
}

/// One item of a [`MultiRead`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadItem {
    /// Reads the names of the children of this path.
    Children(String),
    /// Reads the data and [`Stat`] of this path.
    Data(String),
}

/// The result of one item of a [`MultiRead`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadOutcome {
    /// The names of the node's children, in no particular order.
    Children(Vec<String>),
    /// The node's data (`None` for null data) and [`Stat`].
    Data(Option<Vec<u8>>, Stat),
    /// The server rejected this read.
    Refused(Code),
}

impl MultiRead {
    /// Creates an empty request. Without items, it succeeds without contacting the server.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a read of the data of `path`.
    pub fn get_data(mut self, path: impl Into<String>) -> Self {
        self.items.push(ReadItem::Data(path.into()));
        self
    }

    /// Adds a read of the children of `path`.
    pub fn get_children(mut self, path: impl Into<String>) -> Self {
        self.items.push(ReadItem::Children(path.into()));
        self
    }
}

impl Extend<ReadItem> for MultiRead {
    fn extend<I: IntoIterator<Item = ReadItem>>(&mut self, items: I) {
        self.items.extend(items);
    }
}

impl Encode for MultiRead {
    type DecodeState = usize;

    const NAME: &'static str = "multi_read";

    fn path(&self) -> &str {
        ""
    }

    fn is_read(&self) -> bool {
        true
    }

    fn encode(&mut self, options: &RequestOptions, out: &mut Buffer) -> Result<(Encoded, usize)> {
        let mut paths = Vec::with_capacity(self.items.len());
        for item in &self.items {
            let (op, path) = match item {
                ReadItem::Children(path) => (OpCode::GetChildren, path),
                ReadItem::Data(path) => (OpCode::GetData, path),
            };
            paths.push((op, server_path("multi_read", path, options)?));
        }
        let len = paths.iter().map(|(_, path)| 14 + path.len()).sum::<usize>() + 9;
        let mut encoded = Encoded::new(out, OpCode::MultiRead, len, |out| {
            let mut writer = MultiWriter::new(out);
            for (op, path) in &paths {
                WatchedRead { path, watch: false }.encode(&mut writer.op(*op));
            }
            writer.finish();
        });
        encoded.is_empty = self.items.is_empty();
        Ok((encoded, self.items.len()))
    }
}

impl Operation for MultiRead {
    type Reply = Vec<ReadOutcome>;

    fn decode(answer: Answer<'_>, asked: usize) -> Result<Self::Reply, ReplyError> {
        let results = answer.ok()?.body.read(multi::decode_results)?;
        if results.len() != asked {
            return Err(ReplyError::Shape("the number of results differs from that of the reads"));
        }
        results
            .into_iter()
            .map(|result| match result {
                MultiResult::Children(names) => Ok(ReadOutcome::Children(names)),
                MultiResult::Data(data, stat) => Ok(ReadOutcome::Data(data, stat)),
                MultiResult::Error(code) => Ok(ReadOutcome::Refused(Code::from_raw(code))),
                _ => Err(ReplyError::Shape("a result of the wrong kind")),
            })
            .collect()
    }
}
