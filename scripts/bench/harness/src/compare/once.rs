//! Work that each process does once: connecting, filling memory, reconnecting, work on trees.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use zk_bench::wire::{MANY, SERVICE};
use zk_bench::{Result, ours};
use zookeeper_blocking::op;

use super::Bench;
use super::driver::{Driver, Ended, Memory};
use crate::peers::Peer;
use crate::rows::{Cell, GROWTH, KEPT, REAL};

/// The output of one process: names and values.
type Figures = Vec<(&'static str, f64)>;

const SHORT: Duration = Duration::from_secs(10);
/// The time limit for filling memory, setting watches and deleting a tree.
const LONG: Duration = Duration::from_secs(180);
const CUTS: usize = 5;

impl Bench {
    /// Measures one client in one cell, and returns the line of its figures.
    pub(super) fn once(&self, cell: &Cell, peer: &Peer) -> Result<String> {
        let spawn = || self.spawn(cell, peer, 1.0);
        let figures = match cell.work {
            _ if cell.server == GROWTH => return Ok(spawn()?.line(LONG)?),
            "connect" => self.connect(&mut spawn()?)?,
            "inflight" => self.inflight(&mut spawn()?, cell)?,
            "watched" => watched(&mut spawn()?, cell)?,
            "rearm" => self.rearm(peer, cell)?,
            "idle-pool" => self.idle_pool(peer, cell)?,
            "cache" => self.cache(peer, cell)?,
            work if KEPT.contains(&work) => self.kept(peer, cell)?,
            _ => self.tree(&mut spawn()?, cell)?,
        };
        Ok(figures.iter().map(|(name, value)| format!("{name} {value} ")).collect())
    }

    fn connect(&self, driver: &mut Driver) -> Result<Figures> {
        let answered = driver.stamp("answered", SHORT)?;
        let memory = driver.memory()?;
        Ok(vec![
            ("connect_ms", (answered - driver.started) as f64 / 1e6),
            ("rss_kib", memory.rss_kib as f64),
            ("threads", memory.threads as f64),
        ])
    }

    /// Calls while the server is paused, and then the replies to all of them.
    fn inflight(&self, driver: &mut Driver, cell: &Cell) -> Result<Figures> {
        driver.cue("ready", SHORT)?;
        let before = driver.memory()?.rss_kib;
        let server = Pid::from_raw(i32::try_from(self.servers.null.pid())?);
        kill(server, Signal::SIGSTOP)?;
        let start = Instant::now();
        let asked = driver.go("go").and_then(|()| Ok(driver.cue("full", LONG)?));
        let issued = start.elapsed();
        let full = driver.memory();
        kill(server, Signal::SIGCONT)?;
        asked?;
        let start = Instant::now();
        driver.cue("done", LONG)?;
        Ok(vec![
            ("bytes_each", (full?.rss_kib - before) as f64 * 1024.0 / cell.n as f64),
            ("issue_us", issued.as_secs_f64() * 1e6 / cell.n as f64),
            ("drain_ms", start.elapsed().as_secs_f64() * 1e3),
        ])
    }

    /// Cuts the connection repeatedly, and measures the time until the session is connected again.
    fn rearm(&self, peer: &Peer, cell: &Cell) -> Result<Figures> {
        let real = self.servers.real.get(REAL).ok_or("no real server")?;
        let (mut proxy, mut driver) = self.behind_proxy(peer, cell)?;
        driver.cue("ready", LONG)?;
        let mut figures = vec![];
        // Few clients handle the second cut like the first.
        for _ in 0..CUTS {
            std::thread::sleep(Duration::from_millis(300));
            let cpu = driver.cpu()?;
            proxy.go("cut")?;
            let cut = proxy.stamp("cut", SHORT)?;
            let since = |at: u128| at.saturating_sub(cut) as f64 / 1e6;
            let back = driver
                .stamp("resumed", SHORT)
                .and_then(|resumed| Ok((resumed, driver.stamp("answered", SHORT)?)));
            let (resumed, answered) = match back {
                Ok(back) => back,
                Err(Ended::Failed(why) | Ended::Late(why)) => {
                    eprintln!("{}, {cell}: {why}", peer.name);
                    figures.extend([("never", 1.0)]);
                    break;
                }
                Err(ended) => return Err(ended.into()),
            };
            // The server sets the last watches after it has replied to the read.
            std::thread::sleep(Duration::from_millis(500));
            figures.extend([
                ("resumed_ms", since(resumed)),
                ("answered_ms", since(answered)),
                ("cpu_ms", (driver.cpu()? - cpu) * 1e3),
                ("watches", real.watches()?),
            ]);
        }
        driver.end(Duration::from_secs(1));
        Ok(figures)
    }

    /// Starts a proxy of the real server, and a client that connects to it.
    fn behind_proxy(&self, peer: &Peer, cell: &Cell) -> Result<(Driver, Driver)> {
        let place = &self.options.place;
        let exe = std::env::current_exe()?.to_string_lossy().into_owned();
        let target = self.servers.address(cell.server)?.to_owned();
        let mut proxy = Driver::spawn(place.command(&[exe, "proxy".to_owned(), target]))?;
        let address = proxy.line(SHORT)?;
        let driver = Driver::start(peer, place, &cell.job(&address, 1.0), None)?;
        Ok((proxy, driver))
    }

    /// Work on a tree, which is there before, unless it is to be made.
    fn tree(&self, driver: &mut Driver, cell: &Cell) -> Result<Figures> {
        driver.cue("ready", SHORT)?;
        let n = if cell.work == "make" { 0 } else { cell.n };
        ours::grow(self.servers.address(cell.server)?, n)?;
        let cpu = driver.cpu()?;
        let start = Instant::now();
        driver.go("go")?;
        driver.cue("done", LONG + LONG)?;
        let seconds = start.elapsed().as_secs_f64();
        let cpu = (driver.cpu()? - cpu) * 1e6;
        Ok(vec![("calls", cell.n as f64), ("seconds", seconds), ("cpu_us", cpu)])
    }

    /// Fills a cache with the tree. Then cuts the connection, changes nodes, and waits until the cache
    /// has the new data.
    fn cache(&self, peer: &Peer, cell: &Cell) -> Result<Figures> {
        let (mut proxy, mut driver) = self.behind_proxy(peer, cell)?;
        let mut figures = self.tree(&mut driver, cell)?;
        let heap: f64 = driver.cue("heap", SHORT)?.parse()?;
        figures.push(("bytes_each", heap / cell.n as f64 - cell.size as f64));
        proxy.go("cut")?;
        let cut = proxy.stamp("cut", SHORT)?;
        let data = cut.to_string();
        ours::change(self.servers.address(cell.server)?, &data)?;
        driver.go(&data)?;
        figures.push(match driver.stamp("right", LONG) {
            Ok(right) => ("right_ms", right.saturating_sub(cut) as f64 / 1e6),
            Err(_) => ("never", 1.0),
        });
        Ok(figures)
    }

    /// Measures what many recipes add to a process.
    fn kept(&self, peer: &Peer, cell: &Cell) -> Result<Figures> {
        let zk = self.client(cell)?;
        zk.delete_recursive(MANY)?;
        zk.ensure_path(MANY)?;
        if cell.work == "caches" {
            let made = zk.write_many((0..cell.n).map(|i| op::Create::new(format!("{MANY}/{i}"))));
            made.into_iter().try_for_each(|made| made.map(drop))?;
        }
        let mut driver = self.spawn(cell, peer, 1.0)?;
        driver.cue("ready", SHORT)?;
        let before = driver.memory()?;
        driver.go("go")?;
        driver.cue("full", LONG)?;
        let after = driver.memory()?;
        let parent = match cell.work {
            "registrations" => format!("{MANY}/{SERVICE}"),
            _ => MANY.to_owned(),
        };
        let nodes = zk.get_children(&parent)?.len();
        if nodes != cell.n {
            return Err(format!("{nodes} nodes instead of {}", cell.n).into());
        }
        let more = |of: fn(&Memory) -> u64| of(&after).saturating_sub(of(&before)) as f64;
        Ok(vec![
            ("more_threads", more(|memory| memory.threads)),
            ("more_size_kib", more(|memory| memory.size_kib)),
            ("more_rss_kib", more(|memory| memory.rss_kib)),
        ])
    }
}

fn watched(driver: &mut Driver, cell: &Cell) -> Result<Figures> {
    driver.cue("ready", SHORT)?;
    let before = driver.memory()?.rss_kib;
    driver.go("go")?;
    driver.cue("full", LONG)?;
    let bytes = (driver.memory()?.rss_kib - before) as f64 * 1024.0;
    Ok(vec![("bytes_each", bytes / cell.n as f64)])
}
