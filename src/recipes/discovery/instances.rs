//! `ServiceCache`: the instances of one service in memory.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::Client;
use crate::error::Result;
use crate::path;
use crate::recipes::cache::tree_cache::Cache;
use crate::recipes::common::problem::Problem;
use crate::recipes::common::problem_log::ProblemLog;
use crate::recipes::discovery::ServiceInstance;
use crate::recipes::discovery::last_instances::LastInstances;

/// An in-memory list of the instances of a service, kept up to date by a [`Cache`].
///
/// Reading the list sends no request, so a client can consult it for each call to the service,
/// usually through a `Picker`. This is Curator's `ServiceCache`.
#[derive(Clone)]
pub struct ServiceCache {
    cache: Cache,
    parsed_instances: Arc<Mutex<ParsedInstances>>,
    last_instances: Option<Arc<LastInstances>>,
    problem_log: Arc<ProblemLog>,
}

/// The instances that were parsed from the cache's nodes. A node is parsed again only after it has
/// changed.
#[derive(Default)]
struct ParsedInstances {
    /// The cache's change counter at the last update; see [`Cache::changed_since`].
    change_counter: u64,
    /// The sorted paths of the nodes whose data is an instance.
    paths: Vec<Arc<str>>,
    /// The instances, in the order of `paths`. If a picker is still using the list, an update
    /// copies it first.
    instances: Arc<Vec<Arc<ServiceInstance>>>,
    /// The nodes that have other data.
    skipped_paths: BTreeSet<Arc<str>>,
}

impl ServiceCache {
    pub(super) fn new(client: &Client, cache: Cache, keep_window: Option<Duration>) -> Self {
        let last_instances =
            keep_window.map(|window| Arc::new(LastInstances::new(cache.path(), window)));
        if let Some(last_instances) = &last_instances {
            cache.set_removal_observer(last_instances.clone());
        }
        let problem_log = Arc::new(ProblemLog::new(client, cache.path()));
        Self { cache, parsed_instances: Arc::default(), last_instances, problem_log }
    }

    /// Returns the instances, in the order of their nodes' names, including those that are not
    /// enabled.
    pub fn instances(&self) -> Vec<Arc<ServiceInstance>> {
        self.shared_instances().to_vec()
    }

    /// Whether the client is connected and has read every change that a watch has reported so far;
    /// see [`Cache::is_fresh`]. Also false while the cache lists instances that have vanished; see
    /// [`keep_last_instances`](super::Discovery::keep_last_instances).
    pub fn is_fresh(&self) -> bool {
        self.cache.is_fresh()
            && self.last_instances.as_ref().is_none_or(|last_instances| {
                last_instances.stale_list(&self.registered_instances()).is_none()
            })
    }

    /// Waits up to `timeout` until the list [is fresh](Self::is_fresh), for example for its first
    /// read. An empty list then means that no instance is registered.
    ///
    /// # Errors
    /// See [`Cache::wait_fresh`].
    pub fn wait_fresh(&self, timeout: Duration) -> Result<()> {
        self.cache.wait_fresh_and(timeout, || self.is_fresh())
    }

    /// Returns the instances without copying them.
    pub(super) fn shared_instances(&self) -> Arc<Vec<Arc<ServiceInstance>>> {
        let registered = self.registered_instances();
        let stale = self.last_instances.as_ref().and_then(|last| last.stale_list(&registered));
        stale.unwrap_or(registered)
    }

    fn registered_instances(&self) -> Arc<Vec<Arc<ServiceInstance>>> {
        let mut parsed = self.parsed_instances.lock();
        let had_skipped = !parsed.skipped_paths.is_empty();
        // If a node changes before the snapshot is taken, the next call parses it once more.
        let changed = self.cache.changed_since(&mut parsed.change_counter).unwrap_or_else(|| {
            *parsed = ParsedInstances {
                change_counter: parsed.change_counter,
                ..ParsedInstances::default()
            };
            self.cache.snapshot().into_iter().map(|(path, node)| (path, Some(node))).collect()
        });
        for (path, node) in changed {
            if path::parent(&path) == Some(self.cache.path()) {
                let node = node.filter(|node| !node.data.is_empty());
                let instance = node
                    .as_ref()
                    .and_then(|node| ServiceInstance::decode(&path, &node.data, &node.stat));
                if node.is_some() && instance.is_none() {
                    parsed.skipped_paths.insert(path.clone());
                } else {
                    parsed.skipped_paths.remove(&path);
                }
                parsed.set(path, instance);
            }
        }
        let instances = parsed.instances.clone();
        let skipped_count = parsed.skipped_paths.len();
        let first_skipped = parsed.skipped_paths.first().cloned();
        // The program's logger may use this cache.
        drop(parsed);
        match first_skipped {
            Some(path) if !had_skipped => {
                let detail = describe_skipped(skipped_count, path::name(&path));
                self.problem_log.begin(Problem::SKIPPED_RECORDS, detail);
            }
            None if had_skipped => self.problem_log.end(),
            _ => {}
        }
        instances
    }

    /// Returns the underlying cache, for example to subscribe to its events.
    pub fn cache(&self) -> &Cache {
        &self.cache
    }
}

pub(super) fn describe_skipped(count: usize, first_name: &str) -> String {
    format!("{count} now, such as {}", path::escaped(first_name))
}

impl ParsedInstances {
    fn set(&mut self, path: Arc<str>, instance: Option<ServiceInstance>) {
        let instances = Arc::make_mut(&mut self.instances);
        match (self.paths.binary_search(&path), instance.map(Arc::new)) {
            (Ok(at), Some(instance)) => {
                instances.get_mut(at).into_iter().for_each(|old| *old = instance.clone());
            }
            (Ok(at), None) => drop((self.paths.remove(at), instances.remove(at))),
            (Err(at), Some(instance)) => {
                self.paths.insert(at, path);
                instances.insert(at, instance);
            }
            (Err(_), None) => {}
        }
    }
}

impl fmt::Debug for ServiceCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServiceCache").field(&self.cache).finish()
    }
}
