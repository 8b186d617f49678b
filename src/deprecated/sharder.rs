//! Release ea59663's `QueueSharder`: several queues below one path, and more when they get long.
//!
//! ```text
//! <path>/queue-<uuid>                         persistent: a shard, which is a queue <leader
//! path>/_c_<uuid>-latch-<sequence>    ephemeral: a sharder; the first sharder leads
//! ```
//!
//! This is the layout of Curator's `QueueSharder`. Each sharder has a thread, which opens new
//! shards and counts their items. A shard is long from `threshold` items on, and gets no more items
//! until it is down to half of that. At each count that finds a long shard, the leader adds a
//! shard. Shards are never removed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{fmt, thread};

use crossbeam_channel::{Receiver, bounded, select};
use parking_lot::Mutex;

use super::deadline;
use crate::client::call::read::Existence;
use crate::logging::client_log;
use crate::recipes::common::problem::Problem;
use crate::recipes::common::problem_log::ProblemLog;
use crate::recipes::watch::Subscription;
use crate::recipes::{ChildrenWatch, Election, Latch, NameStyle, Queue};
use crate::{Acl, Client, CreateMode, Error, Result, RetryPolicy, path};

#[doc(hidden)]
#[deprecated = "use one `Queue`, or a fixed number of them and choose one at random for each put"]
#[must_use = "a sharder does nothing until it is started"]
pub struct QueueSharder {
    client: Client,
    path: String,
    acl: Vec<Acl>,
    election: Election,
    threshold: usize,
    interval: Duration,
    max_shards: usize,
}

/// `Q` is what the closure of `start` returns for each shard.
#[doc(hidden)]
#[deprecated = "use one `Queue`, or a fixed number of them and choose one at random for each put"]
#[must_use = "dropping it drops the shards' handles"]
pub struct QueueShards<Q> {
    path: String,
    state: Arc<Mutex<ShardState<Q>>>,
    /// Lets `pick` return a shard without an `Option`.
    first: Arc<Q>,
    latch: Arc<Latch>,
    _watch: Subscription,
    /// Dropping it ends the thread.
    _stop: crossbeam_channel::Sender<()>,
}

struct ShardState<Q> {
    /// The shards by path.
    shards: BTreeMap<String, Arc<Q>>,
    /// The paths of the long shards.
    long: BTreeSet<String>,
    failure: Option<Error>,
    is_closed: bool,
}

impl QueueSharder {
    pub fn new(client: &Client, path: &str, leader_path: &str) -> Result<Self> {
        let policy = RetryPolicy::default().max_tries(u32::MAX).idempotent().through_expiry(true);
        Ok(Self {
            client: client.with_retry(policy),
            path: Queue::new(client, path)?.path().to_owned(),
            acl: client.scope().options.default_acl().to_vec(),
            election: Election::new(client, leader_path)?.name_style(NameStyle::Curator),
            // Curator's defaults.
            threshold: 10_000,
            interval: Duration::from_secs(30),
            max_shards: 10,
        })
    }

    pub fn acl(mut self, acl: impl IntoIterator<Item = Acl>) -> Self {
        self.acl = acl.into_iter().collect();
        self.election = self.election.acl(self.acl.clone());
        self
    }

    pub fn threshold(mut self, items: usize) -> Self {
        self.threshold = items.max(1);
        self
    }

    pub fn look_every(mut self, interval: Duration) -> Self {
        self.interval = interval.max(MIN_INTERVAL);
        self
    }

    pub fn max_shards(mut self, max_count: usize) -> Self {
        self.max_shards = max_count;
        self
    }

    pub fn start<Q: Send + Sync + 'static>(
        self,
        make: impl FnMut(&str) -> Result<Q> + Send + 'static,
    ) -> Result<QueueShards<Q>> {
        let call_timeout = self.client.scope().timeout;
        self.start_timeout(call_timeout.unwrap_or(Duration::MAX), make)
    }

    pub fn start_timeout<Q: Send + Sync + 'static>(
        self,
        timeout: Duration,
        mut make: impl FnMut(&str) -> Result<Q> + Send + 'static,
    ) -> Result<QueueShards<Q>> {
        let started = Instant::now();
        let with_remaining_time =
            || self.client.with_timeout(timeout.saturating_sub(started.elapsed()));
        let mut paths = self.list(&with_remaining_time())?.into_iter();
        let first_path = match paths.next() {
            Some(path) => path,
            None => self.add(&with_remaining_time())?,
        };
        let first = Arc::new(make(&first_path)?);
        let mut shards = BTreeMap::from([(first_path, first.clone())]);
        for path in paths {
            let shard = Arc::new(make(&path)?);
            shards.insert(path, shard);
        }
        let state = ShardState { shards, long: BTreeSet::new(), failure: None, is_closed: false };
        let state = Arc::new(Mutex::new(state));
        let latch = Arc::new(self.election.latch(|_| {})?);

        let (wake, changed) = bounded(1);
        let (_stop, stopped) = bounded(0);
        let _watch = ChildrenWatch::new(&self.client, &self.path)?.on_change(move |_| {
            let _ = wake.try_send(());
        })?;
        let path = self.path.clone();
        let sharder_thread =
            SharderThread { sharder: self, state: state.clone(), latch: Arc::downgrade(&latch) };
        thread::Builder::new()
            .name("zk-shards".into())
            .spawn(move || sharder_thread.run(make, changed, &stopped))
            .map_err(|source| Error::Start { source: Arc::new(source) })?;
        Ok(QueueShards { path, state, first, latch, _watch, _stop })
    }

    /// Returns the paths of the shards, sorted.
    fn list(&self, client: &Client) -> Result<BTreeSet<String>> {
        let names = match client.get_children(&self.path) {
            Err(error) if error.is_no_node() => Vec::new(),
            names => names?,
        };
        let shards = names.iter().filter(|name| name.starts_with(SHARD_PREFIX));
        Ok(shards.map(|name| path::join(&self.path, name)).collect())
    }

    /// Creates a shard, and returns its path.
    fn add(&self, client: &Client) -> Result<String> {
        let hex = |digits| (0..digits).map(|_| fastrand::digit(16)).collect::<String>();
        let uuid = [8, 4, 4, 4, 12].map(hex).join("-");
        let path = path::join(&self.path, &format!("{SHARD_PREFIX}{uuid}"));
        client.ensure_path_with(&path, CreateMode::Persistent, &self.acl)?;
        Ok(path)
    }
}

impl<Q> QueueShards<Q> {
    /// Returns a random shard. Returns a long shard only if all shards are long.
    pub fn pick(&self) -> Arc<Q> {
        let state = self.state.lock();
        let short = state.shards.iter().filter(|(path, _)| !state.long.contains(*path));
        let short = fastrand::choice(short.map(|(_, shard)| shard).collect::<Vec<_>>());
        short.or_else(|| fastrand::choice(state.shards.values())).unwrap_or(&self.first).clone()
    }

    pub fn all(&self) -> Vec<Arc<Q>> {
        self.state.lock().shards.values().cloned().collect()
    }

    pub fn paths(&self) -> Vec<String> {
        self.state.lock().shards.keys().cloned().collect()
    }

    pub fn count(&self) -> usize {
        self.state.lock().shards.len()
    }

    pub fn is_leader(&self) -> bool {
        self.latch.has_leadership()
    }

    pub fn failure(&self) -> Option<Error> {
        self.state.lock().failure.clone()
    }

    pub fn path(&self) -> &str {
        &self.path
    }

    pub fn close(self) -> Result<()> {
        match self.failure() {
            Some(error) if error.is_terminal() => Err(error),
            _ => Ok(()),
        }
    }
}

impl<Q> Drop for QueueShards<Q> {
    fn drop(&mut self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        let shards = std::mem::take(&mut state.shards);
        drop(state);
        // The shards are the caller's values, so drop them on this thread and without the lock.
        drop(shards);
    }
}

impl fmt::Debug for QueueSharder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueSharder").field("path", &self.path).finish_non_exhaustive()
    }
}

impl<Q> fmt::Debug for QueueShards<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueShards").field("paths", &self.paths()).finish_non_exhaustive()
    }
}

/// The state of the thread.
struct SharderThread<Q> {
    sharder: QueueSharder,
    state: Arc<Mutex<ShardState<Q>>>,
    /// Weak, so that dropping the handle gives up the lead even while the thread is in a call.
    latch: Weak<Latch>,
}

impl<Q> SharderThread<Q> {
    fn run(
        &self,
        mut make: impl FnMut(&str) -> Result<Q>,
        mut changed: Receiver<()>,
        stopped: &Receiver<()>,
    ) {
        let interval = self.sharder.interval;
        let mut next_count = deadline(interval).0;
        let mut wake_at = next_count;
        let problem_log = ProblemLog::new(&self.sharder.client, &self.sharder.path);
        loop {
            select! {
                recv(stopped) -> _ => return,
                // A watch that has ended must not wake the thread again.
                recv(changed) -> change => if change.is_err() { changed = crossbeam_channel::never() },
                recv(wake_at.map_or_else(crossbeam_channel::never, crossbeam_channel::at)) -> _ => {}
            }
            let mut round = self.open_new(&mut make);
            if round.is_ok() && next_count.is_some_and(|at| at <= Instant::now()) {
                round = self.count_and_add();
                next_count = deadline(interval).0;
            }
            wake_at =
                if round.is_ok() { next_count } else { deadline(interval.min(MAX_BACKOFF)).0 };
            if round.is_ok() {
                problem_log.end();
            }
            // An outage is not a failure: the sharder waits until it is over.
            let failure = round.err().filter(|error| !error.is_transient());
            if let Some(error) = failure.as_ref().filter(|error| !error.is_terminal()) {
                problem_log.begin(Problem::FAILING_WORK, error);
            }
            let is_last = failure.as_ref().is_some_and(Error::is_terminal);
            self.state.lock().failure = failure;
            if is_last {
                return;
            }
        }
    }

    /// Calls `make` for each shard that is new.
    fn open_new(&self, make: &mut impl FnMut(&str) -> Result<Q>) -> Result<()> {
        for path in self.sharder.list(&self.sharder.client)? {
            let state = self.state.lock();
            if state.is_closed || state.shards.contains_key(&path) {
                continue;
            }
            drop(state);
            let shard = Arc::new(make(&path)?);
            let mut state = self.state.lock();
            if !state.is_closed {
                state.shards.insert(path, shard);
            }
        }
        Ok(())
    }

    /// Records which shards are long. If any shard is long, the leader adds a shard.
    fn count_and_add(&self) -> Result<()> {
        let QueueSharder { client, path, threshold, max_shards, .. } = &self.sharder;
        let shards = self.sharder.list(client)?;
        let mut is_any_long = false;
        for shard in &shards {
            let items =
                Existence::of(client.exists(shard))?.stat().map_or(0, |stat| stat.num_children);
            let items = usize::try_from(items).unwrap_or(0);
            if items >= *threshold {
                is_any_long = true;
                self.state.lock().long.insert(shard.clone());
            } else if items <= threshold / 2 {
                self.state.lock().long.remove(shard);
            }
        }
        if is_any_long && self.latch.upgrade().is_some_and(|latch| latch.has_leadership()) {
            if shards.len() < *max_shards {
                self.sharder.add(client)?;
            } else {
                client_log!(
                    Warn,
                    self.sharder.client.label(),
                    "{path} has a long shard, and already the maximum number of shards"
                );
            }
        }
        Ok(())
    }
}

const SHARD_PREFIX: &str = "queue-";

/// Counting more often would flood the servers.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// The longest backoff after an error.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
