//! Work that each process does once: connecting, filling memory, reconnecting, work on trees.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use zk_bench::{Result, ours};

use super::Bench;
use super::driver::{Driver, Ended};
use super::peers::Peer;
use super::rows::Cell;
use crate::record::Record;

/// The output of one process: names and figures.
type Told = Vec<(&'static str, f64)>;

/// Why a measurement, or the whole run, ended without figures.
enum Stop {
    Peer(Ended),
    Run(Box<dyn std::error::Error + Send + Sync>),
}

impl<E: Into<Box<dyn std::error::Error + Send + Sync>>> From<E> for Stop {
    fn from(error: E) -> Self {
        error.into().downcast().map_or_else(Self::Run, |ended| Self::Peer(*ended))
    }
}

const SHORT: Duration = Duration::from_secs(10);
/// The time limit for filling memory, setting watches and deleting a tree.
const LONG: Duration = Duration::from_secs(180);
const CUTS: usize = 5;
/// Work on a tree that takes a client longer is not repeated.
pub(super) const SLOW: Duration = Duration::from_secs(20);

impl Bench {
    pub(super) fn once(&mut self, cell: &Cell) -> Result<()> {
        let repeats = match cell.work {
            "connect" => 20,
            "inflight" | "watched" => 3,
            "make" | "get-many" | "walk" | "delete" | "cache" => self.options.rounds,
            work if work.starts_with("served-") => self.options.rounds,
            _ => 1,
        };
        for round in 1..=repeats {
            for peer in self.peers.clone() {
                let long = peer.slow && matches!(cell.work, "inflight" | "watched");
                if !self.options.measures(cell, &peer) || (round > 1 && long) {
                    continue;
                }
                if let Some(window) = cell.window(&peer) {
                    self.rate(cell, &window, &peer, round)?;
                    continue;
                }
                if cell.work.starts_with("served-") {
                    self.served(cell, &peer, round)?;
                    continue;
                }
                if cell.work.starts_with("count-") {
                    self.count(cell, &peer)?;
                    continue;
                }
                let Some(mut driver) = self.start(&peer, cell, 1.0)? else { continue };
                let told = match cell.work {
                    "connect" => self.connect(&mut driver).map(|told| vec![told]),
                    "inflight" => self.inflight(&mut driver, cell).map(|told| vec![told]),
                    "watched" => watched(&mut driver, cell).map(|told| vec![told]),
                    "rearm" => {
                        drop(driver);
                        self.rearm(&peer, cell)
                    }
                    "cache" => {
                        drop(driver);
                        self.cache(&peer, cell).map(|told| vec![told])
                    }
                    _ => self.tree(&mut driver, cell).map(|told| vec![told]),
                };
                match told {
                    Ok(rounds) => {
                        for (i, told) in rounds.iter().enumerate() {
                            for &(figure, value) in told {
                                if figure == "seconds" && value > SLOW.as_secs_f64() {
                                    self.cannot.insert((peer.name.clone(), cell.work.to_owned()));
                                }
                                let record = Record::new(cell, &peer, round + i, figure, value);
                                self.sink.put(&record)?;
                            }
                        }
                    }
                    Err(Stop::Peer(ended)) => self.failed(cell, &peer, round, ended)?,
                    Err(Stop::Run(error)) => return Err(error),
                }
            }
        }
        Ok(())
    }

    fn connect(&self, driver: &mut Driver) -> Result<Told, Stop> {
        let answered = driver.stamp("answered", SHORT)?;
        let memory = driver.memory()?;
        Ok(vec![
            ("connect_ms", (answered - driver.started) as f64 / 1e6),
            ("rss_kib", memory.rss_kib as f64),
            ("threads", memory.threads as f64),
        ])
    }

    /// Calls while the server is paused, and then the replies to all of them.
    fn inflight(&self, driver: &mut Driver, cell: &Cell) -> Result<Told, Stop> {
        driver.cue("ready", SHORT)?;
        let before = driver.memory()?.rss_kib;
        let server = Pid::from_raw(i32::try_from(self.servers.null.pid())?);
        kill(server, Signal::SIGSTOP)?;
        let start = Instant::now();
        let asked = driver.go("go").map_err(Stop::Run).and_then(|()| Ok(driver.cue("full", LONG)?));
        let (issued, full) = (start.elapsed(), driver.memory());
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
    fn rearm(&self, peer: &Peer, cell: &Cell) -> Result<Vec<Told>, Stop> {
        let real = self.servers.real.as_ref().ok_or("no real server")?;
        let (mut proxy, mut driver) = self.behind_proxy(peer, cell)?;
        driver.cue("ready", LONG)?;
        let mut told = vec![];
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
                    told.push(vec![("never", 1.0)]);
                    break;
                }
                Err(ended) => return Err(ended.into()),
            };
            // The server sets the last watches after it has replied to the read.
            std::thread::sleep(Duration::from_millis(500));
            told.push(vec![
                ("resumed_ms", since(resumed)),
                ("answered_ms", since(answered)),
                ("cpu_ms", (driver.cpu()? - cpu) * 1e3),
                ("watches", real.watches()?),
            ]);
        }
        driver.end(Duration::from_secs(1));
        Ok(told)
    }

    /// Starts a proxy of the real server, and a client that connects to it.
    fn behind_proxy(&self, peer: &Peer, cell: &Cell) -> Result<(Driver, Driver), Stop> {
        let place = &self.options.place;
        let exe = std::env::current_exe()?.to_string_lossy().into_owned();
        let target = self.servers.address(cell.server)?.to_owned();
        let mut proxy = Driver::spawn(place.command(&[exe, "proxy".to_owned(), target]))?;
        let address = proxy.line(SHORT)?;
        let driver = Driver::start(peer, place, &cell.job(&address, "1s"), None)?;
        Ok((proxy, driver))
    }

    /// Work on a tree, which is there before, unless it is to be made.
    fn tree(&self, driver: &mut Driver, cell: &Cell) -> Result<Told, Stop> {
        driver.cue("ready", SHORT)?;
        let n = if cell.work == "make" { 0 } else { cell.n };
        ours::grow(self.servers.address(cell.server)?, n)?;
        let (start, cpu) = (Instant::now(), driver.cpu()?);
        driver.go("go")?;
        driver.cue("done", LONG + LONG)?;
        let seconds = start.elapsed().as_secs_f64();
        let cpu = (driver.cpu()? - cpu) * 1e6;
        Ok(vec![("calls", cell.n as f64), ("seconds", seconds), ("cpu_us", cpu)])
    }

    /// Fills a cache with the tree. Then cuts the connection, changes nodes, and waits until the cache
    /// has the new data.
    fn cache(&self, peer: &Peer, cell: &Cell) -> Result<Told, Stop> {
        let (mut proxy, mut driver) = self.behind_proxy(peer, cell)?;
        let mut told = self.tree(&mut driver, cell)?;
        let heap: f64 = driver.cue("heap", SHORT)?.parse()?;
        told.push(("bytes_each", heap / cell.n as f64 - cell.size as f64));
        proxy.go("cut")?;
        let cut = proxy.stamp("cut", SHORT)?;
        let data = cut.to_string();
        ours::change(self.servers.address(cell.server)?, &data)?;
        driver.go(&data)?;
        told.push(match driver.stamp("right", LONG) {
            Ok(right) => ("right_ms", right.saturating_sub(cut) as f64 / 1e6),
            Err(_) => ("never", 1.0),
        });
        Ok(told)
    }
}

fn watched(driver: &mut Driver, cell: &Cell) -> Result<Told, Stop> {
    driver.cue("ready", SHORT)?;
    let before = driver.memory()?.rss_kib;
    driver.go("go")?;
    driver.cue("full", LONG)?;
    let bytes = (driver.memory()?.rss_kib - before) as f64 * 1024.0;
    Ok(vec![("bytes_each", bytes / cell.n as f64)])
}
