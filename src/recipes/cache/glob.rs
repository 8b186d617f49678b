//! `Glob`: the next change of the nodes that match a pattern.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::Client;
use crate::client::call::{Call, CallLabel};
use crate::client::task::TaskHandle;
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::recipes::cache::history::{GlobNews, History};
use crate::recipes::cache::out_of_order::Position;
use crate::recipes::cache::pattern::GlobPattern;
use crate::recipes::cache::sync::{Tree, TreeSync, latest_zxid};
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;

/// Reports the changes of all nodes whose paths match a pattern, in the order of their
/// transactions.
///
/// Each report comes with a transaction id (zxid), which you pass to the next call. A program that
/// saves this id can continue where it stopped after a restart. This corresponds to `wait` in the
/// coordination service Doozer.
///
/// In a pattern, `*` stands for any characters within a name, `?` for one character, and `**`
/// between slashes for any number of names, including none: `/svc/*/addr`, `/jobs/**`.
///
/// ```
/// # let Some(connect_string) = zookeeper_blocking::example_server() else { return Ok(()) };
/// use zookeeper_blocking::{Client, Version, recipes::{Glob, cache::GlobChange}};
///
/// let zk = Client::connect(connect_string)?;
/// zk.ensure_path("/svc/mail/addr")?;
/// zk.set_data("/svc/mail/addr", "10.0.0.7:25", Version::Any)?;
/// let addresses = Glob::open(&zk, "/svc/*/addr")?;
/// let mut zxid = 0; // or the zxid that the last run of this program saved in a file
/// loop {
///     let news = addresses.wait(zxid)?;
///     for change in &news.changes {
///         match change {
///             GlobChange::Created { path, node } | GlobChange::Changed { path, node } => {
///                 println!("{path}: {}", String::from_utf8_lossy(&node.data));
///             }
///             GlobChange::Deleted { path, .. } => println!("{path} was deleted"),
///             other => println!("compare with the tree: {other:?}"),
///         }
///     }
///     zxid = news.zxid;
///     # break;
/// }
/// # Ok::<(), zookeeper_blocking::Error>(())
/// ```
///
/// # What it promises
/// * A program that always passes the last [`zxid`](GlobNews::zxid) gets the latest data of each
///   matching node, across restarts, lost connections and expired sessions. Transactions are
///   reported in order, each with all nodes whose latest data it has written.
/// * A deletion that happens while a `Glob` is open is reported once to each clone, unless the
///   node is created again first. A new clone gets the deletions that no clone had reported when it
///   was made. If threads share one handle, each deletion goes to only one of them.
/// * If children of a node were created or deleted after `zxid` while no `Glob` was open, that node
///   is reported as [`Unclear`](super::GlobChange::Unclear). Every node that was deleted in that
///   time is below such a node.
/// * If the servers lose data while a `Glob` is open, it reports the state that they have then. If
///   they have not reached the `zxid` that you pass, it reports `Unclear` with the zxid 0, and then
///   every node again. This also holds for a `zxid` that was saved in a file.
///
/// # What it does not promise
/// * To report every change: the servers keep no history. Two writes in quick succession may be
///   reported as one, with the later transaction.
/// * Fairness. If a node is always written again before the caller reaches its last write, that
///   node is not reported until the writes pause. Other nodes are still reported. So a slow caller
///   should collect all news with [`try_wait`](Self::try_wait) before it works on them. For nodes
///   that are written faster than they can be read, use a [`Cache`](super::Cache).
/// * To report which nodes were deleted while no `Glob` was open, or in which transaction, because
///   no server knows.
/// * To notice that data was lost while no `Glob` was open, once the servers have passed your
///   `zxid` again. A restored ensemble does that immediately. So after a restore, start from the
///   zxid 0.
/// * To report changes of ACLs, or to distinguish a deleted node from a node that this client may
///   no longer read. Such a node is reported as deleted, and as created once it may be read. These
///   changes, and writes in between, are found late, as in a [`Cache`](super::Cache). They are
///   reported like deletions, and not in the order of transactions. A `Glob` that is opened
///   later cannot report them, so after a change of ACLs, start the new `Glob` from the zxid 0.
/// * To report changes while the reply for one node exceeds
///   [`max_reply`](crate::ClientBuilder::max_reply). Like a `Cache`, a `Glob` then logs a warning,
///   is not fresh, and continues when the node has shrunk.
/// * To report deletions correctly if the client accepts
///   [read-only](crate::ClientBuilder::read_only) servers. Such a server may lack a node that
///   another server had, which is reported as a deletion.
///
/// # Cost
/// A `Glob` costs as much as a [`Cache`](super::Cache) of the matching nodes and the nodes above
/// them, up to the first wildcard: one watch, and memory for the data. Each `open` reads all these
/// nodes, so keep the handle. A `Glob` works with the same servers as a cache. Dropping the last
/// clone ends it. For a clone that does not ask, it keeps the paths of up to 10,000 deletions.
pub struct Glob {
    target: Target,
    tree: Arc<Waitable<Tree>>,
    pattern: Arc<str>,
    /// Locked only while the tree is locked.
    position: Mutex<Position>,
    /// Dropping it ends the task.
    _task: Arc<TaskHandle>,
}

impl Glob {
    /// Reads the nodes that match `pattern`, and follows their changes from then on. Waits up to
    /// the client's call timeout, 30 s by default.
    ///
    /// # Errors
    /// * [`Error::Invalid`] if `pattern` is not a legal path, or has a `**` next to other
    ///   characters.
    /// * [`Error::Timeout`] if not everything could be read in time.
    /// * [`Error::TooLarge`] if a reply exceeds [`max_reply`](crate::ClientBuilder::max_reply).
    /// * [`Code::NoAuth`](crate::Code::NoAuth) without permission to read the node before the first
    ///   wildcard, [`Error::Closed`].
    pub fn open(client: &Client, pattern: &str) -> Result<Self> {
        let glob = Self::launch(client, pattern, true)?;
        glob.target.run(client.call_deadline(), CallLabel::action("open"), |call| {
            glob.tree.wait_filled(call)
        })?;
        Ok(glob)
    }

    /// Like [`open`](Self::open), but returns immediately, even while no server can be reached. The
    /// nodes are read in the background. The `Glob` counts as open once they have been read, and
    /// reports nothing before that; see [`wait_fresh`](Self::wait_fresh).
    ///
    /// Without permission to read the node before the first wildcard, it logs a warning, and
    /// retries every 2 s.
    ///
    /// # Errors
    /// [`Error::Invalid`] as for [`open`](Self::open), [`Error::Closed`].
    pub fn start(client: &Client, pattern: &str) -> Result<Self> {
        Self::launch(client, pattern, false)
    }

    fn launch(client: &Client, pattern: &str, is_awaited: bool) -> Result<Self> {
        let op = if is_awaited { "open" } else { "start" };
        let parsed = GlobPattern::parse(pattern).map_err(|why| Error::invalid(op, pattern, why))?;
        let root = Arc::<str>::from(parsed.root());
        let parsed = Arc::new(parsed);
        let history = History::new(parsed.clone(), root.clone());
        let position = Mutex::new(history.latest_position());
        let tree = Arc::new(Waitable::new(Tree::with_history(history)));
        let task = TreeSync::start(client, &root, tree.clone(), Some(parsed), None, is_awaited)?;
        let target = Target::of(client.clone(), root, [].into());
        Ok(Self { target, tree, pattern: pattern.into(), position, _task: task })
    }

    /// Whether the client is connected and has read every change that a watch event has reported;
    /// see [`Cache::is_fresh`](super::Cache::is_fresh).
    pub fn is_fresh(&self) -> bool {
        self.tree.is_fresh(&self.target.client)
    }

    /// Waits up to `timeout` until the `Glob` [is fresh](Self::is_fresh), for example for its first
    /// read.
    ///
    /// # Errors
    /// See [`Cache::wait_fresh`](super::Cache::wait_fresh).
    pub fn wait_fresh(&self, timeout: Duration) -> Result<()> {
        self.tree.wait_fresh(&self.target, Deadline::after(timeout), || true)
    }

    /// Returns the pattern.
    pub fn pattern(&self) -> &str {
        &self.pattern
    }

    /// Returns the id of the last transaction whose changes are known. Pass it to
    /// [`wait`](Self::wait) to get only later changes. After [`start`](Self::start), it is 0 until
    /// the nodes have been read.
    pub fn zxid(&self) -> i64 {
        let tree = self.tree.lock();
        match &tree.history {
            Some(history) if tree.is_filled => history.known_zxid(),
            _ => 0,
        }
    }

    /// Waits for the next changes after the transaction `from`, without a time limit, also during
    /// an outage. With 0, returns the matching nodes of the oldest transaction. To get the next
    /// nodes, pass the returned [`zxid`](GlobNews::zxid).
    ///
    /// # Errors
    /// * [`RecipeError::Cancelled`](crate::RecipeError::Cancelled) after [`cancel`](Self::cancel).
    /// * [`Error::Closed`], [`Code::NoAuth`](crate::Code::NoAuth): there will be no more changes.
    pub fn wait(&self, from: i64) -> Result<GlobNews> {
        self.wait_until(from, Deadline::NEVER)
    }

    /// Like [`wait`](Self::wait), but waits up to `timeout`.
    ///
    /// # Errors
    /// Those of [`wait`](Self::wait); also [`RecipeError::TimedOut`](crate::RecipeError::TimedOut)
    /// if nothing changed, and [`Error::Timeout`] if the client is not connected.
    pub fn wait_timeout(&self, from: i64, timeout: Duration) -> Result<GlobNews> {
        self.wait_until(from, Deadline::after(timeout))
    }

    /// Like [`wait`](Self::wait), but does not wait: returns `None` if no change has arrived, also
    /// during an outage; see [`is_fresh`](Self::is_fresh). Asks the server only if `from` is later
    /// than every transaction that this client has seen.
    ///
    /// # Errors
    /// * [`Error::Closed`], [`Code::NoAuth`](crate::Code::NoAuth): there will be no more changes.
    /// * [`Error::Timeout`] if the server was asked and did not reply.
    pub fn try_wait(&self, from: i64) -> Result<Option<GlobNews>> {
        if self.is_ahead_of_servers(from) {
            let check = |call: &Call<'_>| self.restart_news_if_lost(from, call);
            if let Some(news) = self.target.run_action("try_wait", check)? {
                return Ok(Some(news));
            }
        }
        self.tree.try_find(&self.target, "try_wait", |tree| self.next_changes(tree, from))
    }

    /// Ends all current waits on this handle and its clones.
    pub fn cancel(&self) {
        self.target.cancel();
    }

    fn wait_until(&self, from: i64, deadline: Deadline) -> Result<GlobNews> {
        let shared = self.target.client.shared();
        let connection = || (shared.published.connection(), shared.published.epoch_and_state());
        self.target.run(deadline, CallLabel::wait_for("wait", "a change"), |call| {
            loop {
                let checked = connection();
                if self.is_ahead_of_servers(from)
                    && let Some(news) = self.restart_news_if_lost(from, call)?
                {
                    return Ok(news);
                }
                let news = call.wait_until(&[&self.tree.waiters, &shared.waiters], || {
                    let news =
                        self.tree.lock().find_or_end(call, |tree| self.next_changes(tree, from));
                    if news.is_some() || connection() != checked { Some(news) } else { None }
                })?;
                if let Some(news) = news {
                    return news;
                }
            }
        })
    }

    /// Whether the client is connected, and `zxid` is later than every transaction that it has
    /// seen.
    fn is_ahead_of_servers(&self, zxid: i64) -> bool {
        let client = &self.target.client;
        client.state().is_connected() && zxid > self.zxid().max(client.last_zxid())
    }

    /// Asks the servers whether they have reached `from`. If they have, returns `None`. If not,
    /// returns the news that tells the caller to start again.
    fn restart_news_if_lost(&self, from: i64, call: &Call<'_>) -> Result<Option<GlobNews>> {
        call.sync_if_possible(&self.target.client)?;
        let is_lost = latest_zxid(&self.target.client).is_some_and(|zxid| zxid < from);
        Ok(if is_lost {
            self.tree.lock().history.as_ref().map(History::restart_news)
        } else {
            None
        })
    }

    fn next_changes(&self, tree: &mut Tree, from: i64) -> Option<GlobNews> {
        if !tree.is_filled {
            return None;
        }
        tree.history.as_mut()?.next(&tree.nodes, from, &mut self.position.lock())
    }
}

impl Clone for Glob {
    fn clone(&self) -> Self {
        // In a forked child, the lock may be held for ever.
        let position = if self.target.client.shared().is_forked() {
            None
        } else {
            self.tree.lock().history.as_ref().map(History::latest_position)
        };
        Self {
            target: self.target.clone(),
            tree: self.tree.clone(),
            pattern: self.pattern.clone(),
            position: Mutex::new(position.unwrap_or_default()),
            _task: self._task.clone(),
        }
    }
}

impl fmt::Debug for Glob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Glob").field("pattern", &self.pattern).finish_non_exhaustive()
    }
}
