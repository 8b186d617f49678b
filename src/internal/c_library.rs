//! What the C library needs beyond the public API, to behave like Apache's library.

use std::sync::Arc;
use std::time::Duration;

use crate::client::Client;
use crate::client::builder::ClientBuilder;
use crate::client::op::sealed::{Answer, Encode, ReplyError};
use crate::client::op::{Encoded, Operation};
use crate::client::request_options::RequestOptions;
use crate::error::Result;
use crate::io::call_order::CallOrder;
use crate::io::command::{Command, Sink};
pub use crate::io::shared_watcher::SharedWatcher;
use crate::proto::buffer::Buffer;
use crate::session::Change;

/// Makes all open calls fail together: when the connection is lost, or when the server has answered
/// no request for `stall_timeout`. That replaces the call timeout. Shared watchers need such a
/// client.
pub fn with_strict_order(mut builder: ClientBuilder, stall_timeout: Duration) -> ClientBuilder {
    builder.call_order = CallOrder::Strict { stall_timeout };
    builder.call_timeout(None)
}

/// Lets the client send requests of any size, and tells it the servers' `jute.maxbuffer`, from which
/// the limit of a record in their log follows. A value below the servers' default means that default.
pub fn with_server_max_buffer(mut builder: ClientBuilder, bytes: usize) -> ClientBuilder {
    builder.server_max_buffer = Some(bytes);
    builder.max_request(i32::MAX as usize)
}

/// Also accepts a certificate that has the server's name only as its common name, as those of
/// Apache's `gencerts.sh` do.
#[cfg(feature = "tls-no-provider")]
pub fn with_common_names(mut tls: crate::Tls) -> crate::Tls {
    tls.takes_common_name = true;
    tls
}

/// Removes the watch of `watcher` from the client, and the watches that its open reads would set.
/// Sends no request, and does not wait.
pub fn remove_watcher(client: &Client, watcher: Arc<SharedWatcher>) {
    watcher.mark_removed();
    // A client that has ended has no watches.
    let _ = client.shared().command(Command::RemoveSharedWatcher(watcher));
}

/// A read whose watch goes to a [`SharedWatcher`].
#[derive(Debug)]
pub struct WithSharedWatcher<O> {
    read: O,
    watcher: Option<Arc<SharedWatcher>>,
}

impl<O> WithSharedWatcher<O> {
    /// Replaces the callback of the watch that `read` sets.
    pub fn new(read: O, watcher: Arc<SharedWatcher>) -> Self {
        Self { read, watcher: Some(watcher) }
    }
}

impl<O: Operation> Encode for WithSharedWatcher<O> {
    type DecodeState = O::DecodeState;

    const NAME: &'static str = O::NAME;

    fn path(&self) -> &str {
        self.read.path()
    }

    fn is_read(&self) -> bool {
        self.read.is_read()
    }

    fn sets_watch(&self) -> bool {
        self.read.sets_watch()
    }

    fn encode(
        &mut self,
        options: &RequestOptions,
        out: &mut Buffer,
    ) -> Result<(Encoded, O::DecodeState)> {
        let (mut encoded, decode_state) = self.read.encode(options, out)?;
        let change = encoded.change.as_deref_mut();
        if let (Some(Change::Arm(arming)), Some(watcher)) = (change, self.watcher.take()) {
            arming.sink = Sink::Shared(watcher);
            encoded.callback = None;
        }
        Ok((encoded, decode_state))
    }
}

impl<O: Operation> Operation for WithSharedWatcher<O> {
    type Reply = O::Reply;

    fn decode(answer: Answer<'_>, decode_state: O::DecodeState) -> Result<O::Reply, ReplyError> {
        O::decode(answer, decode_state)
    }
}
