//! Work that a client repeats for a given time: calls, and recipes whose results are checked.

use std::thread;
use std::time::Duration;

use zk_bench::wire::{COUNTER, LOCK};
use zk_bench::{Result, checks};

use super::backlog::Backlog;
use super::driver::Driver;
use super::{Bench, servers};
use crate::peers::Peer;
use crate::rows::{Cell, TLS};

/// The time that a driver may need beyond the measured time.
const GRACE: Duration = Duration::from_secs(20);

impl Bench {
    /// Measures one client in one cell, and returns the line of its figures.
    pub(super) fn rate(&mut self, cell: &Cell, peer: &Peer, seconds: f64) -> Result<String> {
        match cell.work {
            "take" | "hold" => self.queue(cell, peer, seconds),
            _ if cell.is_pool() => self.queue(cell, peer, seconds),
            "add" => self.counter(cell, peer, seconds),
            "lock" | "lock-sessions" => {
                // The nodes of a killed client would stay until its sessions expire.
                let zk = self.client(cell)?;
                zk.delete_recursive(LOCK)?;
                zk.ensure_path(LOCK)?;
                self.calls(cell, peer, seconds)
            }
            "beside" => {
                // The other process ends when it is dropped.
                let _others = self.spawn(&Cell { work: "sync-get", ..cell.clone() }, peer, 60.0)?;
                self.calls(&Cell { work: "sync-get", n: 1, ..cell.clone() }, peer, seconds)
            }
            _ => self.calls(cell, peer, seconds),
        }
    }

    fn calls(&mut self, cell: &Cell, peer: &Peer, seconds: f64) -> Result<String> {
        let mut driver = self.begin(cell, peer, seconds)?;
        let figures = driver.line(time_limit(seconds))?;
        self.finish(cell, peer, driver)?;
        Ok(figures)
    }

    fn counter(&mut self, cell: &Cell, peer: &Peer, seconds: f64) -> Result<String> {
        let zk = self.client(cell)?;
        zk.delete_recursive(COUNTER)?;
        let mut driver = self.begin(cell, peer, seconds)?;
        let figures = driver.line(time_limit(seconds))?;
        let got = checks::parse(&driver.cue("got", GRACE)?)?;
        self.finish(cell, peer, driver)?;
        let data = zk.get_data(COUNTER)?.0;
        let value = match peer.name {
            "curator" => u64::from_be_bytes(data.as_slice().try_into()?),
            _ => str::from_utf8(&data)?.parse()?,
        };
        let mut values = (0..value).collect();
        checks::each_once(&got, &mut values, 0)?;
        if !values.is_empty() {
            return Err(format!("the counter has {} too many", values.len()).into());
        }
        Ok(figures)
    }

    fn queue(&mut self, cell: &Cell, peer: &Peer, seconds: f64) -> Result<String> {
        // Consumers that compete back off for up to a second, and what they have missed costs
        // requests only after that.
        // A pool's workers need several items each.
        let seconds = match cell.n {
            _ if cell.is_pool() => 6.0 * seconds,
            1 => seconds,
            _ => 4.0 * seconds,
        };
        let is_curators = peer.name == "curator";
        let key = (servers::host(cell.server), cell.work, cell.size, is_curators);
        // After a failure the queue's content is unknown, so the backlog is not put back.
        let mut backlog = match self.backlogs.remove(&key) {
            Some(backlog) => backlog,
            None => Backlog::new(&self.client(cell)?, cell, is_curators)?,
        };
        backlog.prepare()?;
        let mut driver = self.begin(cell, peer, seconds)?;
        let (figures, got, least) = thread::scope(|scope| -> Result<_> {
            let reader = scope.spawn(|| -> Result<_> {
                Ok((driver.line(time_limit(seconds))?, driver.cue("got", GRACE)?))
            });
            let least = backlog.keep_filled(|| reader.is_finished());
            let (figures, got) = reader.join().map_err(|_| "the reader panicked")??;
            Ok((figures, got, least?))
        })?;
        backlog.check(&checks::parse(&got)?, cell.n)?;
        self.finish(cell, peer, driver)?;
        self.backlogs.insert(key, backlog);
        Ok(format!("{figures} least_backlog {least}"))
    }

    /// Starts the job. A JVM runs one job after the other, because a new one would spend the
    /// measured time compiling.
    fn begin(&mut self, cell: &Cell, peer: &Peer, seconds: f64) -> Result<Driver> {
        let Some(mut jvm) = self.jvms.remove(&(peer.name, cell.server == TLS)) else {
            return self.spawn(cell, peer, seconds);
        };
        jvm.go(&cell.job(self.servers.address(cell.server)?, seconds).join(" "))?;
        Ok(jvm)
    }

    /// Waits until the driver has closed its session, so that it does not disturb the next one.
    fn finish(&mut self, cell: &Cell, peer: &Peer, mut driver: Driver) -> Result<()> {
        if peer.is_jvm() {
            driver.cue("idle", GRACE)?;
            self.jvms.insert((peer.name, cell.server == TLS), driver);
        } else {
            driver.end(Duration::from_secs(2));
        }
        Ok(())
    }
}

fn time_limit(seconds: f64) -> Duration {
    GRACE + Duration::from_secs_f64(seconds)
}
