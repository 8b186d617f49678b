//! Measures all rows, one client after the other, in several rounds, so that a disturbance affects
//! all of them.

mod backlog;
mod driver;
mod ensemble;
pub mod failover;
mod idle_cache;
mod idle_pool;
mod load;
mod once;
mod rates;
mod servers;

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use zk_bench::Result;
use zookeeper_blocking::Client;

use crate::peers::{self, Peer};
use crate::place::{self, Place};
use crate::record::{self, Sink};
use crate::report;
use crate::rows::{self, CHILDREN, Cell, SIZES};
use backlog::Backlog;
use driver::{Driver, Ended};
use load::Load;
use servers::Servers;

pub fn run(args: &[&str]) -> Result<()> {
    let start = Instant::now();
    let options = Options::parse(args)?;
    let cells = options.cells()?;
    let peers = peers::found(&options.programs, &options.peer_names()?)?;

    let directory = options.results.join(place::time()?);
    std::fs::create_dir_all(&directory)?;
    let file = directory.join("figures.tsv");
    eprintln!("the figures go to {}", file.display());
    let mut sink = Sink::create(&file)?;
    for (name, value) in options.facts(&peers)? {
        sink.fact(&name, &value)?;
    }
    for reason in options.objections(&peers)? {
        eprintln!("this run will not be published: {reason}");
        sink.fact(record::OBJECTION, &reason)?;
    }
    let load = Load::start()?;
    std::thread::sleep(Duration::from_secs(1));
    if load.cpus()? > report::MAX_OTHER_CPUS {
        eprintln!("warning: other work keeps the CPUs busy; if it goes on, nothing is published");
    }

    let mut bench = Bench::start(options, &cells, sink)?;
    let is_full = bench.options.only.is_empty();
    let idle_caches = if is_full { bench.open_idle_caches(&peers)? } else { vec![] };
    bench.warm_up(&cells, &peers);
    for round in 1..=bench.options.rounds {
        for cell in &cells {
            eprintln!("{:4} s, round {round}: {cell}", start.elapsed().as_secs());
            bench.row(cell, &peers, round)?;
        }
    }
    bench.record_idle_caches(idle_caches)?;
    let mut sink = bench.end();
    sink.fact(record::OTHER_CPUS, &format!("{:.2}", load.cpus()?))?;
    sink.fact("duration", &format!("{} s", start.elapsed().as_secs()))?;
    report::write(&file)
}

/// The options of the command line.
struct Options {
    rounds: usize,
    seconds: f64,
    only: Vec<String>,
    peers: Vec<String>,
    place: Place,
    /// The directory in which scripts/bench/peers/build has put the other clients.
    programs: PathBuf,
    /// The directory that gets a directory for each run.
    results: PathBuf,
    /// The command line that started the run.
    command: String,
}

const MIN_ROUNDS: usize = 5;
const MIN_SECONDS: f64 = 0.5;

impl Options {
    fn parse(args: &[&str]) -> Result<Self> {
        let mut options = Self {
            rounds: MIN_ROUNDS,
            seconds: MIN_SECONDS,
            only: vec![],
            peers: vec![],
            place: Place::Free,
            programs: "target/peers".into(),
            results: "target/bench".into(),
            command: "zk-bench compare".into(),
        };
        let list = |text: &str| text.split(',').map(str::to_owned).collect();
        let mut args = args.iter();
        while let Some(&arg) = args.next() {
            let mut value = || args.next().copied().ok_or(format!("{arg}: a value is missing"));
            match arg {
                "--rounds" => options.rounds = value()?.parse()?,
                "--seconds" => options.seconds = value()?.parse()?,
                "--only" => options.only = list(value()?),
                "--peers" => options.peers = list(value()?),
                "--cpu" => options.place = Place::Pinned(value()?.parse()?),
                "--programs" => options.programs = value()?.into(),
                "--results" => options.results = value()?.into(),
                "--command" => options.command = value()?.trim().into(),
                _ => return Err(format!("unknown option {arg}").into()),
            }
        }
        Ok(options)
    }

    fn cells(&self) -> Result<Vec<Cell>> {
        if self.only.is_empty() {
            return Ok(rows::published());
        }
        let mut cells = rows::all();
        cells.retain(|cell| self.only.iter().any(|part| cell.to_string().contains(part.as_str())));
        if cells.is_empty() {
            let names: Vec<String> = rows::all().iter().map(Cell::to_string).collect();
            return Err(format!("--only selects none of these rows:\n{}", names.join("\n")).into());
        }
        Ok(cells)
    }

    fn peer_names(&self) -> Result<Vec<&'static str>> {
        if self.peers.is_empty() {
            return Ok(peers::published());
        }
        let find = |name: &String| {
            let known = peers::NAMES.into_iter().find(|known| known == name);
            known.ok_or_else(|| format!("{name} is none of {}", peers::NAMES.join(",")).into())
        };
        self.peers.iter().map(find).collect()
    }

    /// Returns the notes for readers of the results.
    fn facts(&self, peers: &[Peer]) -> Result<Vec<(String, String)>> {
        let mut facts = vec![
            ("command".into(), format!("`{}`", self.command)),
            (record::ROUNDS.into(), self.rounds.to_string()),
            (record::ROUND_LENGTH.into(), format!("{} s", self.seconds)),
        ];
        facts.extend(place::facts(&self.place)?);
        facts.extend(peers::versions(&self.programs, peers)?);
        Ok(facts)
    }

    /// Returns the reasons against publishing that are known before the run.
    fn objections(&self, peers: &[Peer]) -> Result<Vec<String>> {
        let mut reasons = vec![];
        if !self.only.is_empty() || !self.peers.is_empty() {
            reasons.push("it has --only or --peers".to_owned());
        } else if peers.len() < peers::published().len() {
            reasons.push("a client is not built".to_owned());
        }
        if self.rounds < MIN_ROUNDS || self.seconds < MIN_SECONDS {
            reasons.push(format!("it has less than {MIN_ROUNDS} rounds of {MIN_SECONDS} s"));
        }
        if !peers::is_clean()? {
            reasons.push("the tree differs from its commit".to_owned());
        }
        Ok(reasons)
    }
}

/// A run. The clients stand before the servers, so that they are dropped first.
struct Bench {
    options: Options,
    /// The JVMs that wait for their next job, by client and by whether they use TLS.
    jvms: HashMap<(&'static str, bool), Driver>,
    /// By server, work, size, and whether the format is Curator's.
    backlogs: HashMap<(&'static str, &'static str, usize, bool), Backlog>,
    /// A client of each server, which prepares and checks the nodes of the recipes.
    clients: HashMap<&'static str, Client>,
    servers: Servers,
    sink: Sink,
    /// The rows in which a client has no such call, or has failed twice in a round.
    skipped: HashSet<(Cell, &'static str)>,
}

impl Bench {
    /// Starts the servers of these cells, creates their nodes, and warms them up.
    fn start(options: Options, cells: &[Cell], mut sink: Sink) -> Result<Self> {
        let servers = Servers::start(&options.place, cells)?;
        let is_used = |size: &usize| *size == SIZES[0] || cells.iter().any(|c| c.size == *size);
        let sizes: Vec<usize> = SIZES.into_iter().filter(is_used).collect();
        let children = if is_used(&CHILDREN) { CHILDREN } else { 0 };
        let mut clients = HashMap::new();
        for (&name, server) in &servers.real {
            sink.fact(&record::release_of(name), &server.release()?)?;
            zk_bench::ours::prepare(&server.address, &sizes, children)?;
            server.warm(&rows::warm_up(), 4.0 * options.seconds)?;
            server.pin(&options.place)?;
            let builder = Client::builder(&server.address).session_timeout(Duration::from_secs(40));
            clients.insert(name, builder.call_timeout(Duration::from_secs(120)).connect()?);
        }
        Ok(Self {
            options,
            jvms: HashMap::new(),
            backlogs: HashMap::new(),
            clients,
            servers,
            sink,
            skipped: HashSet::new(),
        })
    }

    /// Runs each rate once without recording it, so that the JVMs of servers and clients compile
    /// its code.
    fn warm_up(&mut self, cells: &[Cell], peers: &[Peer]) {
        // These rows mostly wait, and run the code of other rows.
        let is_slow = |cell: &Cell| rows::delay_ms(cell.server).is_some() || cell.is_pool();
        for cell in cells.iter().filter(|cell| cell.is_rate() && !is_slow(cell)) {
            eprintln!("warm-up: {cell}");
            for peer in peers.iter().filter(|peer| cell.is_for(peer.name)) {
                let factor = match peer.name {
                    _ if peer.is_jvm() => 4.0,
                    "ours" => 1.0,
                    _ => continue,
                };
                let Some(work) = cell.rate_for(peer.name) else { continue };
                if let Err(error) = self.rate(&work, peer, factor * self.options.seconds) {
                    eprintln!("{}, {cell}: {error}", peer.name);
                }
            }
        }
    }

    fn row(&mut self, cell: &Cell, peers: &[Peer], round: usize) -> Result<()> {
        let mut peers: Vec<&Peer> = peers.iter().filter(|peer| cell.is_for(peer.name)).collect();
        peers.retain(|peer| !self.skipped.contains(&(cell.clone(), peer.name)));
        // The order changes, so that no client always follows the slowest one.
        let first = round % peers.len().max(1);
        peers.rotate_left(first);
        for peer in peers {
            // A second attempt keeps the number of rounds. The report names each failure.
            if !self.attempt(cell, peer, round)? && !self.attempt(cell, peer, round)? {
                self.skipped.insert((cell.clone(), peer.name));
            }
        }
        Ok(())
    }

    /// Measures one client, and records its figures or its failure. Returns false after a failure.
    fn attempt(&mut self, cell: &Cell, peer: &Peer, round: usize) -> Result<bool> {
        let line = match cell.rate_for(peer.name) {
            Some(work) => self.rate(&work, peer, cell.length_factor() * self.options.seconds),
            None => self.once(cell, peer),
        };
        let error = match line.and_then(|line| record::parse_figures(&line)) {
            Ok(figures) => {
                self.sink.figures(cell, peer.name, round, &figures)?;
                return Ok(true);
            }
            Err(error) => error,
        };
        if matches!(error.downcast_ref(), Some(Ended::NoSuchCall)) {
            self.skipped.insert((cell.clone(), peer.name));
            return Ok(true);
        }
        let failure = format!("{}, `{cell}`, round {round}: {error}", peer.name);
        eprintln!("FAILED: {failure}");
        self.sink.fact(record::FAILURE, &failure)?;
        if peer.name == "ours" {
            self.sink.fact(record::OBJECTION, "a measurement of this crate failed")?;
        }
        Ok(false)
    }

    /// Starts a process that runs the job of a cell.
    fn spawn(&self, cell: &Cell, peer: &Peer, seconds: f64) -> Result<Driver> {
        let job = cell.job(self.servers.address(cell.server)?, seconds);
        let certificates = self.servers.certificates(cell);
        Driver::start(peer, &self.options.place, &job, certificates.as_deref())
    }

    fn client(&self, cell: &Cell) -> Result<Client> {
        Ok(self.clients.get(servers::host(cell.server)).ok_or("there is no such server")?.clone())
    }

    /// Ends all clients and servers.
    fn end(self) -> Sink {
        self.sink
    }
}
