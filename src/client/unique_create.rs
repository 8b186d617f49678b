//! Creates a node exactly once, although the reply may be lost with its connection.
//!
//! After a lost reply the node may exist or not. A second create could make a second node, and the
//! first one might hold a lock that nobody knows of. So the node has a unique name, and its parent's
//! children are searched for it before the create is sent again. A `sync` goes first, because the
//! server that answers now may not have seen the create yet.

use crate::client::Client;
use crate::client::call::background::Background;
use crate::client::op::{self, Operation};
use crate::client::session::Session;
use crate::error::{Applied, Error, Result};
use crate::path;
use crate::proto::code::Code;
use crate::proto::stat::Stat;

/// How a caller sends its requests: each until there is a reply, or until its own call ends.
pub(crate) trait Ask {
    /// Sends a request again until there is a reply.
    fn ask<O: Operation>(&self, op: impl Fn() -> O) -> Result<O::Reply>;

    /// Fails if no further request may follow this error: it is final, or the call has ended.
    fn go_on_after(&self, error: Error) -> Result<()>;
}

/// The attempts to create one node, until it is certain whether it exists. If that never becomes
/// certain, dropping this finds and deletes the node in the background.
pub(crate) struct UniqueCreate<'a> {
    background: Background,
    parent: &'a str,
    unique: &'a str,
    /// The session that owns the node, if that is to be compared.
    owner: Option<Session>,
    /// The node may exist, or may still be created.
    is_open: bool,
    /// The error after which the node may exist although no reply confirmed it.
    pub(crate) unsure: Option<Error>,
}

impl<'a> UniqueCreate<'a> {
    /// `unique` is the prefix of the node's name; no other node has it.
    pub(crate) fn begin(client: &Client, parent: &'a str, unique: &'a str) -> Self {
        let background = Background::of(client);
        Self { background, parent, unique, owner: None, is_open: true, unsure: None }
    }

    /// Finds only a node that this session owns. One that a session before it created is about to
    /// disappear.
    pub(crate) fn owned_by(mut self, session: &Session) -> Self {
        self.owner = Some(session.clone());
        self
    }

    /// Ends the attempts: the node exists, and the caller has it.
    pub(crate) fn finish(&mut self) {
        self.is_open = false;
    }

    /// Handles the `error` of an attempt. Returns the node if it was created all the same, and
    /// `None` if the create has to be sent again.
    pub(crate) fn recover(
        &mut self,
        error: Error,
        requests: &impl Ask,
    ) -> Result<Option<(String, Stat)>> {
        // The attempt whose reply was lost has created the node after the search for it.
        let exists = self.unsure.is_some() && error.code() == Some(Code::NodeExists);
        if error.applied() == Applied::Unknown {
            self.unsure = Some(error.clone());
        }
        if !exists {
            let goes_on = requests.go_on_after(error);
            goes_on.inspect_err(|_| self.is_open = self.unsure.is_some())?;
        }
        if self.unsure.is_some() { self.find(requests) } else { Ok(None) }
    }

    fn find(&self, requests: &impl Ask) -> Result<Option<(String, Stat)>> {
        requests.ask(|| op::Sync::new(self.parent))?;
        let names = match requests.ask(|| op::GetChildren::new(self.parent)) {
            Err(error) if error.code() == Some(Code::NoNode) => return Ok(None),
            names => names?,
        };
        for name in names.iter().filter(|name| name.starts_with(self.unique)) {
            let path = path::join(self.parent, name);
            let stat = requests.ask(|| op::Exists::new(path.as_str()))?;
            // Asked now: a session that began on a server without a quorum got its id later.
            let owner = self.owner.as_ref().map(Session::id);
            let is_own = |stat: &Stat| owner.is_none_or(|id| stat.ephemeral_owner == id);
            if let Some(stat) = stat.filter(is_own) {
                return Ok(Some((path, stat)));
            }
        }
        Ok(None)
    }
}

impl Drop for UniqueCreate<'_> {
    fn drop(&mut self) {
        if self.is_open {
            self.background.delete_named(self.parent.to_owned(), self.unique.to_owned());
        }
    }
}
