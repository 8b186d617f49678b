//! The traffic of a cache whose nodes do not change, while the other rows write to its server.

use std::time::{Duration, Instant};

use zk_bench::proxy::{Proxy, Traffic};
use zk_bench::wire::TREE;
use zk_bench::{Result, ours};
use zookeeper_blocking::op;

use super::Bench;
use super::driver::Driver;
use crate::peers::Peer;
use crate::rows::IDLE_CACHE;

/// A process with a full cache, behind a proxy that counts its bytes.
pub(super) struct IdleCache {
    peer: &'static str,
    _driver: Driver,
    proxy: Proxy,
    since: Instant,
    traffic_before: Traffic,
}

impl Bench {
    /// Creates the tree, and fills a cache in each client that has one.
    pub(super) fn open_idle_caches(&self, peers: &[Peer]) -> Result<Vec<IdleCache>> {
        let address = self.servers.address(IDLE_CACHE.server)?;
        ours::grow(address, IDLE_CACHE.n)?;
        let zk = self.client(&IDLE_CACHE)?;
        let set = |path| op::SetData::new(path, vec![b'x'; IDLE_CACHE.size]);
        let written = zk.write_many(zk.subtree(TREE)?.into_iter().map(set));
        written.into_iter().try_for_each(|written| written.map(drop))?;

        let open = |peer: &Peer| {
            let proxy = Proxy::start(address, Duration::ZERO)?;
            let job = IDLE_CACHE.job(&proxy.address, 1.0);
            let mut driver = Driver::start(peer, &self.options.place, &job, None)?;
            driver.cue("ready", TIME_LIMIT)?;
            driver.go("go")?;
            driver.cue("done", TIME_LIMIT)?;
            let since = Instant::now();
            let traffic_before = proxy.traffic();
            Ok(IdleCache { peer: peer.name, _driver: driver, proxy, since, traffic_before })
        };
        peers.iter().filter(|peer| IDLE_CACHE.is_for(peer.name)).map(open).collect()
    }

    /// Records the bytes per second that each cache has received since it was full.
    pub(super) fn record_idle_caches(&mut self, caches: Vec<IdleCache>) -> Result<()> {
        for cache in caches {
            let received = (cache.proxy.traffic() - cache.traffic_before).received;
            let rate = received as f64 / cache.since.elapsed().as_secs_f64();
            self.sink.figures(&IDLE_CACHE, cache.peer, 1, &[("idle_bytes".to_owned(), rate)])?;
        }
        Ok(())
    }
}

const TIME_LIMIT: Duration = Duration::from_secs(60);
