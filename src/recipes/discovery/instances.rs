//! `ServiceCache`: the instances of one service in memory.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::client::Client;
use crate::error::Result;
use crate::path;
use crate::proto::stat::Stat;
use crate::recipes::cache::tree_cache::Cache;
use crate::recipes::discovery::ServiceInstance;

/// The instances of a service in memory, kept up to date by a [`Cache`]. Reading them does not ask
/// a server. This is Curator's `ServiceCache`.
#[derive(Clone)]
pub struct ServiceCache {
    cache: Cache,
    known: Arc<Mutex<Known>>,
}

/// What was made of the cache's nodes.
#[derive(Default)]
struct Known {
    /// The [changes](Cache::changes) of the cache at that time.
    changes: u64,
    parsed: BTreeMap<Arc<str>, Parsed>,
    instances: Arc<[Arc<ServiceInstance>]>,
}

/// The stat of a node, and its instance; `None` if its data is not an instance.
struct Parsed {
    stat: Stat,
    instance: Option<Arc<ServiceInstance>>,
}

impl ServiceCache {
    pub(super) fn open(client: &Client, path: &str) -> Result<Self> {
        Ok(Self { cache: Cache::open(client, path)?, known: Arc::default() })
    }

    /// Returns the instances, in the order of their ids, including those that are not enabled.
    pub fn instances(&self) -> Vec<Arc<ServiceInstance>> {
        self.shared_instances().to_vec()
    }

    /// Returns the instances without copying them, unless the cache has changed.
    pub(super) fn shared_instances(&self) -> Arc<[Arc<ServiceInstance>]> {
        let mut known = self.known.lock();
        let Known { changes, parsed, instances } = &mut *known;
        // Before the snapshot: a change between the two is noticed by the next call.
        let before = std::mem::replace(changes, self.cache.changes());
        if before == *changes {
            return instances.clone();
        }
        let mut now = BTreeMap::new();
        for (path, node) in self.cache.snapshot() {
            if path::parent(&path) != Some(self.cache.path()) {
                continue;
            }
            // Each node is parsed once, not in each call.
            let known = parsed.remove(&path).filter(|known| known.stat == node.stat);
            let parse = || {
                let instance = ServiceInstance::decode(&node.data).map(Arc::new);
                Parsed { stat: node.stat, instance }
            };
            now.insert(path, known.unwrap_or_else(parse));
        }
        *parsed = now;
        *instances = parsed.values().filter_map(|parsed| parsed.instance.clone()).collect();
        instances.clone()
    }

    /// Returns the underlying cache, for example to subscribe to its events.
    pub fn cache(&self) -> &Cache {
        &self.cache
    }
}

impl fmt::Debug for ServiceCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ServiceCache").field(&self.cache).finish()
    }
}
