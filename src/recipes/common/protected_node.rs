//! An ephemeral node with a unique name: created once, found again if the reply is lost, and never
//! left behind. If it stands for a lock, its czxid is the fence.
//!
//! [`unique_create`](crate::client::unique_create) finds the node after a lost reply. It compares the
//! node's owner with this session: a node of an *earlier* session is about to be deleted and does not
//! count (CURATOR-498).

use crate::client::Client;
use crate::client::call::background::Background;
use crate::client::op::{self, CreateMode, Created, Operation, Version};
use crate::client::session::Session;
use crate::client::transaction::{OpResult, Transaction};
use crate::client::unique_create::{Ask, UniqueCreate};
use crate::client::watch::Watch;
use crate::error::{Applied, Error, RecipeError, Result};
use crate::io::shared::ServerFeature;
use crate::path;
use crate::proto::acl::Acl;
use crate::proto::child_names::ChildNames;
use crate::proto::code::Code;
use crate::proto::stat::Stat;
use crate::recipes::common::call::Call;

/// A node of this process.
#[derive(Clone, Debug)]
pub(crate) struct ProtectedNode {
    pub(crate) session: Session,
    pub(crate) path: String,
    /// The transaction that created the node (czxid). It is larger for each later node, even if the
    /// parent is deleted and created again.
    pub(crate) fence: i64,
}

/// What to create.
#[derive(Clone, Debug)]
pub(crate) struct NodeOptions<'a> {
    pub(crate) parent: &'a str,
    /// The parent's data, should it be missing and have to be created.
    pub(crate) parent_data: &'a [u8],
    /// The unique name, up to the number that the server appends if the mode is sequential.
    pub(crate) unique: String,
    /// One of the ephemeral modes.
    pub(crate) mode: CreateMode,
    pub(crate) data: &'a [u8],
    pub(crate) acl: &'a [Acl],
}

impl NodeOptions<'_> {
    fn create(&self) -> op::Create<'_> {
        op::Create::new(path::join(self.parent, &self.unique))
            .mode(self.mode)
            .data(self.data)
            .acl(self.acl.iter().cloned())
    }

    /// Sends a delete right behind an abandoned create, if the whole name is known. The search for
    /// the node needs answers, and until then a double barrier would count it.
    fn take_back(&self, session: &Session) {
        if self.mode == CreateMode::Ephemeral {
            Background::of(session).delete(path::join(self.parent, &self.unique), Version::Any);
        }
    }
}

impl ProtectedNode {
    /// Creates the node, and returns with it the children of its parent if they are known.
    ///
    /// Takes one round trip if the parent exists. The list of children is requested right behind
    /// the create, so it includes the new node. Fails only if the call or the session ends, or the
    /// server refuses; then no node is left behind.
    pub(crate) fn create(
        session: &Session,
        options: &NodeOptions<'_>,
        call: &Call<'_>,
    ) -> Result<(Self, Option<ChildNames>)> {
        // A call that ends here has sent nothing, and leaves nothing to clean up.
        call.hold_back(session)?;
        let mut attempts =
            UniqueCreate::begin(session, options.parent, &options.unique).owned_by(session);
        loop {
            call.check()?;
            let knows_stat = session.knows(ServerFeature::CreateWithStat);
            let create = options.create();
            let create = if knows_stat { create.with_stat() } else { create };
            let created = call.submit(session, create)?;
            // If this fails, the caller asks again.
            let listed = call.submit(session, op::GetChildren::new(options.parent)).ok();
            match call.wait(created).inspect_err(|_| options.take_back(session))? {
                Ok(Created { path, stat: Some(stat), .. }) => {
                    let own_node = Self::of(session, path, &stat, call)?;
                    let listed = listed.map(|listed| call.wait(listed)).transpose();
                    let listed = listed.inspect_err(|_| options.take_back(session))?;
                    attempts.finish();
                    return Ok((own_node, listed.and_then(Result::ok)));
                }
                Ok(Created { path, stat: None, .. }) => {
                    // A server before 3.5 does not return it with the create.
                    let stat = call.ask(session, || op::Exists::new(path.as_str()))?;
                    if let Some(stat) = stat {
                        let own_node = Self::of(session, path, &stat, call)?;
                        attempts.finish();
                        return Ok((own_node, None));
                    }
                }
                Err(error) if knows_stat && error.code() == Some(Code::Unimplemented) => {
                    session.note_without(ServerFeature::CreateWithStat);
                }
                Err(error) => {
                    let found = Self::recover(error, session, options, &mut attempts, call)?;
                    if let Some(own_node) = found {
                        attempts.finish();
                        return Ok((own_node, None));
                    }
                }
            }
        }
    }

    /// Creates the node while `lock`, a node of the same session, exists: in one transaction, so
    /// that a process that lost its lock creates nothing. `None` if `lock` is gone.
    pub(crate) fn create_under(
        lock: &Self,
        options: &NodeOptions<'_>,
        call: &Call<'_>,
    ) -> Result<Option<Self>> {
        let session = &lock.session;
        call.hold_back(session)?;
        let mut attempts =
            UniqueCreate::begin(session, options.parent, &options.unique).owned_by(session);
        loop {
            call.check()?;
            let both =
                Transaction::new().check(lock.path.as_str(), Version::Any).op(options.create());
            match call.wait(call.submit(session, both)?)? {
                Ok(results) => {
                    if let Some(created) = results.iter().find_map(OpResult::created) {
                        attempts.finish();
                        // Both nodes have the same owner: the transaction checked the first.
                        let (path, fence) = (created.path.clone(), created.zxid);
                        return Ok(Some(Self { session: session.clone(), path, fence }));
                    }
                }
                Err(Error::Transaction { index: 0, code: Code::NoNode, .. }) => return Ok(None),
                Err(error) => {
                    let found = Self::recover(error, session, options, &mut attempts, call)?;
                    if found.is_some() {
                        attempts.finish();
                        return Ok(found);
                    }
                }
            }
        }
    }

    /// Handles the `error` of a create. Returns the node if it was created all the same, and `None`
    /// if the create is to be repeated.
    fn recover(
        error: Error,
        session: &Session,
        options: &NodeOptions<'_>,
        attempts: &mut UniqueCreate<'_>,
        call: &Call<'_>,
    ) -> Result<Option<Self>> {
        if error.code() == Some(Code::NoNode) {
            // Nobody used the parent yet, or it was a container, or somebody deleted it.
            let (parent, data) = (options.parent, options.parent_data);
            ensure_parent(session, parent, data, options.acl, call)?;
            return Ok(None);
        }
        let found = attempts.recover(error, &InSession { session, call })?;
        found.map(|(path, stat)| Self::of(session, path, &stat, call)).transpose()
    }

    /// The node at `path`, if it belongs to `session`. It does not if the session began on a server
    /// without a quorum and got its id later.
    fn of(session: &Session, path: String, stat: &Stat, call: &Call<'_>) -> Result<Self> {
        if stat.ephemeral_owner != session.id() {
            return Err(Error::SessionExpired { sent: true, at: call.at() });
        }
        Ok(Self { session: session.clone(), path, fence: stat.czxid })
    }

    /// The same node, with a session handle that forgets losses up to now: the session survived
    /// them, and the node was not held yet.
    pub(crate) fn refreshed(&self) -> Self {
        Self { session: self.session.refreshed(), ..self.clone() }
    }

    pub(crate) fn name(&self) -> &str {
        path::name(&self.path)
    }

    /// Deletes the node and waits for the server to confirm it. If the call ends first, the
    /// deletion goes on in the background. `NotHeld` if somebody else deleted the node before.
    pub(crate) fn delete(&self, call: &Call<'_>) -> Result<()> {
        let mut lost_write = false;
        let continues = |error: Error| {
            self.delete_in_background();
            Err(error.continued())
        };
        loop {
            let delete = op::Delete::new(&*self.path);
            let asked = call.submit(&self.session, delete);
            let deleted = match asked.and_then(|pending| call.wait(pending)) {
                Ok(result) => result,
                Err(error) => return continues(error),
            };
            match deleted {
                Ok(()) => return Ok(()),
                // The delete whose answer was lost had been done.
                Err(error) if error.code() == Some(Code::NoNode) && lost_write => return Ok(()),
                Err(error) if error.code() == Some(Code::NoNode) => {
                    return Err(call.error(RecipeError::NotHeld));
                }
                Err(error) if error.is_transient() => {
                    lost_write |= error.applied() == Applied::Unknown;
                    if let Err(over) = call.check() {
                        return continues(over);
                    }
                }
                Err(error) => return continues(error),
            }
        }
    }

    /// Deletes the node without waiting: repeated until the node or the session is gone.
    pub(crate) fn delete_in_background(&self) {
        Background::of(&self.session).delete(self.path.clone(), Version::Any);
    }
}

/// The requests of a call in one session.
struct InSession<'a> {
    session: &'a Session,
    call: &'a Call<'a>,
}

impl Ask for InSession<'_> {
    fn ask<O: Operation>(&self, op: impl Fn() -> O) -> Result<O::Reply> {
        self.call.ask(self.session, op)
    }

    fn go_on_after(&self, error: Error) -> Result<()> {
        if error.is_transient() { self.call.check() } else { Err(error) }
    }
}

/// Reads and watches a node of another client. `None` if the caller has to look again at once:
/// mostly the node is gone. The data are empty if this client may not read them.
pub(crate) fn watch_other(
    client: &Client,
    parent: &str,
    name: &str,
    call: &Call<'_>,
) -> Result<Option<(Vec<u8>, Stat, Watch)>> {
    call.check()?;
    let is_passing = |error: &Error| error.code() == Some(Code::NoNode) || error.is_transient();
    let node = path::join(parent, name);
    let read = |watcher| op::GetData::new(node.as_str()).watcher(watcher);
    match call.watch(client, read)? {
        Ok(((data, stat), watch)) => return Ok(Some((data, stat, watch))),
        Err(error) if is_passing(&error) => return Ok(None),
        // The other client may forbid this one to read its node. Then there are no events of the
        // node, but there are of its parent.
        Err(error) if error.code() == Some(Code::NoAuth) => {}
        Err(error) => return Err(error),
    }
    match call.watch(client, |watcher| op::GetChildren::new(parent).watcher(watcher))? {
        Ok((_, watch)) => {
            let stat = call.ask(client, || op::Exists::new(node.as_str()))?;
            Ok(stat.map(|stat| (Vec::new(), stat, watch)))
        }
        Err(error) if is_passing(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Creates the parent of other nodes, with `data`, and the nodes above it, empty, where they are
/// missing. They are containers if the client's handle says so.
pub(crate) fn ensure_parent(
    client: &Client,
    node: &str,
    data: &[u8],
    acl: &[Acl],
    call: &Call<'_>,
) -> Result<()> {
    ensure(client, node, data, acl, Some(client.scope().parents), call)
}

/// As [`ensure_parent`], but the node itself is never a container: it stays when it has no
/// children.
pub(crate) fn ensure_node(
    client: &Client,
    node: &str,
    data: &[u8],
    acl: &[Acl],
    call: &Call<'_>,
) -> Result<()> {
    ensure(client, node, data, acl, None, call)
}

/// `parent` is the mode of a node that is wanted as a parent, and `None` for one that is wanted for
/// itself.
fn ensure(
    client: &Client,
    node: &str,
    data: &[u8],
    acl: &[Acl],
    parent: Option<CreateMode>,
    call: &Call<'_>,
) -> Result<()> {
    let ensured = client.ensure_by(node, call.deadline, &|client, path| {
        let data = if path == node { data } else { &[] };
        let create = |mode| op::Create::new(path).data(data).mode(mode).acl(acl.iter().cloned());
        let created = match parent {
            None if path == node => call.write(client, || create(CreateMode::Persistent)),
            Some(CreateMode::Persistent) if path == node => {
                call.ask_across_sessions(client, || create(CreateMode::Persistent))
            }
            _ => client.make_parent(|mode| call.ask_across_sessions(client, || create(mode))),
        };
        match created {
            // The server looks at the parent's ACL before it looks for the node.
            Err(error)
                if error.code() == Some(Code::NoAuth)
                    && call.ask_across_sessions(client, || op::Exists::new(path))?.is_some() =>
            {
                Ok(())
            }
            created => created.map(drop),
        }
    });
    if ensured.as_ref().is_err_and(Error::is_no_node) {
        // The time was over before the nodes above were created.
        call.check()?;
    }
    ensured
}
