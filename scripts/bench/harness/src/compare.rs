//! Measures all cells, one client after the other, in several rounds, so that a disturbance affects
//! all of them.

mod counts;
mod driver;
pub mod heartbeats;
mod once;
pub mod peers;
mod place;
pub mod recipes;
pub mod rows;
mod servers;
#[cfg(feature = "serve")]
pub mod serving;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zk_bench::Result;

use crate::record::{Record, Run, Sink};
use crate::report;
use driver::{Driver, Ended};
use peers::{NAMES, Peer};
use place::Place;
use rows::{CHILDREN, Cell, SIZES};
use servers::Servers;

/// The options of the command line.
pub struct Options {
    rounds: usize,
    seconds: f64,
    only: Vec<String>,
    peers: Vec<String>,
    /// For the recipes: only the first setting, without the slow clients and the growth.
    quick: bool,
    /// For the recipes: the time after which no slow client is started.
    minutes: f64,
    place: Place,
    /// The directory in which scripts/bench/peers/build has put the other clients.
    programs: PathBuf,
    /// The directory for the figures of each round, and for the tables.
    results: PathBuf,
    /// The command line that started the run.
    command: String,
}

impl Options {
    fn parse(args: &[&str]) -> Result<Self> {
        let mut options = Self {
            rounds: 3,
            seconds: 0.4,
            only: vec![],
            peers: vec![],
            quick: false,
            minutes: 8.5,
            place: Place::Pinned(0),
            programs: "target/peers".into(),
            results: "target/bench".into(),
            command: "zk-bench compare".into(),
        };
        let list = |text: &str| text.split(',').map(str::to_owned).collect();
        let mut args = args.iter();
        while let Some(&arg) = args.next() {
            if arg == "--free" {
                options.place = Place::Free;
                continue;
            }
            if arg == "--quick" {
                options.quick = true;
                continue;
            }
            let value = *args.next().ok_or_else(|| format!("{arg}: a value is missing"))?;
            match arg {
                "--rounds" => options.rounds = value.parse()?,
                "--seconds" => options.seconds = value.parse()?,
                "--minutes" => options.minutes = value.parse()?,
                "--only" => options.only = list(value),
                "--peers" => options.peers = list(value),
                "--cpu" => options.place = Place::Pinned(value.parse()?),
                "--programs" => options.programs = value.into(),
                "--results" => options.results = value.into(),
                "--command" => options.command = value.trim().into(),
                _ => return Err(format!("unknown option {arg}").into()),
            }
        }
        Ok(options)
    }

    fn wants(&self, cell: &Cell) -> bool {
        let key = cell.to_string();
        self.only.is_empty() || self.only.iter().any(|part| key.contains(part.as_str()))
    }

    /// Whether this client is among the selected ones.
    fn names(&self, peer: &Peer) -> bool {
        self.peers.is_empty() || self.peers.iter().any(|name| *name == peer.name || name == "all")
    }

    /// Whether this client is measured in this row.
    fn measures(&self, cell: &Cell, peer: &Peer) -> bool {
        let everywhere = !self.peers.is_empty() || IN_ALL_ROWS.contains(&peer.name.as_str());
        cell.is_for(peer) && (everywhere || cell.is_main())
    }

    /// Whether no rows or clients were selected.
    fn whole(&self) -> bool {
        self.only.is_empty() && self.peers.is_empty() && !self.quick
    }
}

/// Without `--peers`, all other clients are measured only in the [main rows](Cell::is_main).
const IN_ALL_ROWS: [&str; 3] = ["ours", "before", "cipher"];

/// The directory of RESULTS.md.
const HOME: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

pub fn run(args: &[&str]) -> Result<()> {
    let options = Options::parse(args)?;
    let mut peers = peers::found(&options.programs, &NAMES)?;
    let has_all = NAMES
        .iter()
        .all(|name| name.starts_with("before") || peers.iter().any(|peer| peer.name == *name));
    peers.retain(|peer| options.names(peer));
    let mut rates = [rows::rates(), rows::tls()].concat();
    rates.retain(|cell| options.wants(cell));
    let mut once = [rows::once(), rows::trees()].concat();
    once.retain(|cell| options.wants(cell));
    let is_wanted = |server: &str| rates.iter().chain(&once).any(|cell| cell.server == server);

    let is_full = options.whole() && has_all && peers::is_clean()?;
    let file = options.results.join(format!("{}.tsv", place::time()?));
    std::fs::create_dir_all(&options.results)?;
    let mut sink = Sink::create(&file)?;
    let method = format!(
        "{} rounds of {} s a cell; whole trees: one round for a client that needs over {} s",
        options.rounds,
        options.seconds,
        once::SLOW.as_secs()
    );
    sink.facts(&options.facts(&peers, method)?)?;

    let servers = Servers::start(&options.place, is_wanted)?;
    let mut bench = Bench { options, peers, servers, sink, cannot: HashSet::new() };
    bench.prepare()?;
    for round in 1..=bench.options.rounds {
        for (i, cell) in rates.iter().enumerate() {
            eprintln!("round {round} of {}, {}: {cell}", bench.options.rounds, i + 1);
            bench.rates(cell, round)?;
        }
    }
    for cell in &once {
        eprintln!("{cell}");
        bench.once(cell)?;
    }
    drop(bench);
    report::run(&file)?;
    if !is_full {
        eprintln!("RESULTS.md is left as it is: it takes a full run from a clean commit");
        return Ok(());
    }
    report::page(&Run::read(&file)?, &Path::new(HOME).join("RESULTS.md"))
}

/// A run.
struct Bench {
    options: Options,
    peers: Vec<Peer>,
    servers: Servers,
    sink: Sink,
    /// The clients that have no such call, or are too slow to repeat it, with the work.
    cannot: HashSet<(String, String)>,
}

impl Bench {
    /// Creates the nodes on the real servers, and warms them up.
    fn prepare(&mut self) -> Result<()> {
        let Servers { real, tls, .. } = &self.servers;
        for (server, works) in [(real, rows::warm_up()), (tls, rows::tls())] {
            let Some(server) = server else { continue };
            zk_bench::ours::prepare(&server.address, &SIZES, CHILDREN)?;
            server.warm(&works, "2.5s")?;
            server.pin(&self.options.place)?;
        }
        Ok(())
    }

    fn rates(&mut self, cell: &Cell, round: usize) -> Result<()> {
        let mut peers: Vec<Peer> = self.peers.clone();
        peers.retain(|peer| self.options.measures(cell, peer));
        // The order changes, so that no client always follows the slowest one.
        let first = round % peers.len().max(1);
        peers.rotate_left(first);
        for peer in &peers {
            self.rate(cell, cell, peer, round)?;
        }
        Ok(())
    }

    /// Measures the rate of `work`, and records it for `cell`.
    fn rate(&mut self, cell: &Cell, work: &Cell, peer: &Peer, round: usize) -> Result<()> {
        // The others are another process, which ends when it is dropped.
        let crowd = Cell { work: "sync-get", ..work.clone() };
        let _crowd = match work.work {
            "beside" => self.start(peer, &crowd, 60.0)?,
            _ => None,
        };
        let Some(mut driver) = self.start(peer, work, self.options.seconds)? else { return Ok(()) };
        match driver.line(Duration::from_secs(60)) {
            Ok(line) => {
                let peak = driver.memory()?.peak_kib;
                self.sink.line(cell, peer, round, &line)?;
                self.sink.put(&Record::new(cell, peer, round, "peak_kib", peak as f64))?;
            }
            Err(ended) => self.failed(cell, peer, round, ended)?,
        }
        driver.end(Duration::from_secs(15));
        Ok(())
    }

    /// Starts a driver, unless its client has no such call.
    fn start(&self, peer: &Peer, cell: &Cell, seconds: f64) -> Result<Option<Driver>> {
        if self.cannot.contains(&(peer.name.clone(), cell.work.to_owned())) {
            return Ok(None);
        }
        let job = cell.job(self.servers.address(cell.server)?, &peer.length(seconds));
        let certificates = self.servers.certificates(cell);
        Driver::start(peer, &self.options.place, &job, certificates.as_deref()).map(Some)
    }

    /// Records that there is no figure, and continues.
    fn failed(&mut self, cell: &Cell, peer: &Peer, round: usize, ended: Ended) -> Result<()> {
        match ended {
            Ended::NoSuchCall => {
                self.cannot.insert((peer.name.clone(), cell.work.to_owned()));
                Ok(())
            }
            Ended::Failed(why) | Ended::Late(why) => {
                eprintln!("{}, {cell}: {why}", peer.name);
                self.sink.put(&Record::new(cell, peer, round, "failed", 1.0))
            }
        }
    }
}

impl Options {
    /// The notes for readers of the results.
    fn facts(&self, peers: &[Peer], rounds: String) -> Result<Vec<(String, String)>> {
        let mut facts = vec![("command".into(), format!("`{}`", self.command))];
        facts.extend(place::facts(&self.place)?);
        facts.push(("rounds".into(), rounds));
        facts.extend(peers::versions(&self.programs, peers)?);
        Ok(facts)
    }
}
