//! What a job costs the server in a pool whose workers are mostly idle.

use std::thread;
use std::time::{Duration, Instant};

use zk_bench::proxy::Proxy;
use zk_bench::{Result, cue};

use super::Bench;
use super::backlog::Backlog;
use super::driver::Driver;
use crate::peers::Peer;
use crate::record::Spread;
use crate::rows::Cell;

/// The time between two jobs.
const GAP: Duration = Duration::from_millis(500);
/// The jobs before the measurement come faster. They let a JVM compile its code.
const WARM_UP_GAP: Duration = Duration::from_millis(100);
const JOBS: usize = 20;
const TIME_LIMIT: Duration = Duration::from_secs(30);

impl Bench {
    /// Returns the requests that the server gets for each job, and the median time until a job starts.
    pub(super) fn idle_pool(&self, peer: &Peer, cell: &Cell) -> Result<Vec<(&'static str, f64)>> {
        let mut queue = Backlog::new(&self.client(cell)?, cell, peer.name == "curator")?;
        queue.prepare()?;
        let proxy = Proxy::start(self.servers.address(cell.server)?, Duration::ZERO)?;
        let job = cell.job(&proxy.address, 1.0);
        let mut driver = Driver::start(peer, &self.options.place, &job, None)?;
        driver.cue("ready", TIME_LIMIT)?;

        let mut started = vec![];
        let mut run_job = |gap: Duration| -> Result<f64> {
            let (next_job, put_at) = (Instant::now() + gap, cue::now());
            queue.put(1)?;
            let line = driver.cue("started", TIME_LIMIT)?;
            let (number, time) = line.split_once(' ').ok_or("a start without a time")?;
            started.push(number.parse()?);
            thread::sleep(next_job.saturating_duration_since(Instant::now()));
            Ok(time.parse::<u128>()?.saturating_sub(put_at) as f64 / 1e6)
        };
        for _ in 0..2 * JOBS {
            run_job(WARM_UP_GAP)?;
        }
        // The workers finish their requests for the warm-up.
        thread::sleep(Duration::from_secs(2));
        let before = proxy.traffic();
        let waits = (0..JOBS).map(|_| run_job(GAP)).collect::<Result<_>>()?;
        let requests = (proxy.traffic() - before).requests;
        queue.check(&[started], 1)?;
        // The ephemeral nodes of a killed client would stay until its sessions expire.
        driver.end(Duration::from_secs(2));
        Ok(vec![
            ("requests_per_job", requests as f64 / JOBS as f64),
            ("start_ms", Spread::of(waits).ok_or("no job has started")?.median),
        ])
    }
}
