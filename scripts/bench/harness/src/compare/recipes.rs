//! Measures the recipes: their rates in three settings, what a thousand of them keep, and how each
//! family grows.

mod backlog;
pub mod rows;

use std::collections::HashMap;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use zk_bench::ours::families;
use zk_bench::wire::{COUNTER, LOCK, MANY, SERVICE};
use zk_bench::{Result, checks};
use zookeeper_blocking::{Client, op};

use super::driver::{Driver, Ended, Memory};
use super::peers::{self, Peer};
use super::rows::Cell;
use super::servers::Servers;
use super::{HOME, Options, place};
use crate::record::{Record, Run, Sink};
use crate::report;
use backlog::Backlog;
use rows::{FAR, FLOOR, FSYNC, GROWTH, REAL, SETTINGS, TASKS};

/// The longest time for one measurement.
const TIME_CAP: Duration = Duration::from_secs(20);

pub fn run(args: &[&str]) -> Result<()> {
    let start = Instant::now();
    let options = Options::parse(args)?;
    let names = ["ours", FLOOR, TASKS[0], TASKS[1], "curator", "kazoo"];
    let mut peers = peers::found(&options.programs, &names)?;
    let is_full = options.whole() && peers.len() == names.len() && peers::is_clean()?;
    peers.retain(|peer| options.names(peer) && !(options.quick && peer.slow));
    let (slow, fast): (Vec<Peer>, Vec<Peer>) = peers.iter().cloned().partition(|peer| peer.slow);
    let Plan { rates, kept, growth } = Plan::of(&options);

    let file = options.results.join(format!("{}-recipes.tsv", place::time()?));
    std::fs::create_dir_all(&options.results)?;
    let mut sink = Sink::create(&file)?;
    let Options { rounds, seconds, minutes, .. } = options;
    let fewer = rounds.div_ceil(3);
    let method = format!(
        "{rounds} rounds of {seconds} s a cell, {fewer} with fsync or delay; Curator and Kazoo: \
         twice that time, after the others, in as many rounds as {minutes} minutes allow"
    );
    sink.facts(&options.facts(&peers, method)?)?;
    let servers = Servers::start(&options.place, |server| {
        server == REAL || rates.iter().any(|cell| cell.server == server)
    })?;
    let mut bench = Recipes::new(options, servers, sink)?;

    // The servers compile the code of each row at its first use, which halves the rate.
    for cell in rates.iter().filter(|cell| cell.server != FAR) {
        for peer in fast.iter().filter(|peer| peer.name == "ours") {
            bench.rate(cell, peer)?;
        }
    }
    for round in 1..=rounds {
        for cell in rates.iter().filter(|cell| cell.server == REAL || round <= fewer) {
            bench.row(cell, &fast, round, Recipes::rate)?;
        }
    }
    for cell in &kept {
        bench.row(cell, &peers, 1, Recipes::kept)?;
    }
    let growing = Instant::now();
    let has_time = |round: &usize| *round == 1 || growing.elapsed() < Duration::from_secs(45);
    for round in (1..=fewer).take_while(has_time) {
        for cell in &growth {
            bench.row(cell, &fast, round, Recipes::growth)?;
        }
    }
    let rest = (1..=fewer).flat_map(|round| rates.iter().map(move |cell| (round, cell)));
    let rest = rest.flat_map(|(round, cell)| slow.chunks(1).map(move |peer| (round, cell, peer)));
    for (round, cell, peer) in rest.take_while(|_| start.elapsed().as_secs_f64() < minutes * 60.0) {
        bench.row(cell, peer, round, Recipes::rate)?;
    }
    bench.sink.facts(&[("took".into(), format!("{:.0} s", start.elapsed().as_secs_f64()))])?;
    let is_right = !bench.ours_failed;
    drop(bench);

    report::run(&file)?;
    if is_full && is_right {
        return report::recipes::replace(&Run::read(&file)?, &Path::new(HOME).join("RESULTS.md"));
    }
    eprintln!("RESULTS.md is left as it is: it takes a full run from a clean commit");
    if is_right { Ok(()) } else { Err("this crate failed in a row".into()) }
}

/// The cells that the options select.
struct Plan {
    rates: Vec<Cell>,
    kept: Vec<Cell>,
    growth: Vec<Cell>,
}

impl Plan {
    fn of(options: &Options) -> Self {
        let mut rates = vec![];
        for (server, _) in SETTINGS.into_iter().take(if options.quick { 1 } else { SETTINGS.len() })
        {
            let cells: Vec<Cell> = rows::rates(server).into_iter().map(|row| row.cell).collect();
            if cells.iter().any(|cell| options.wants(cell)) {
                rates.extend(cells.into_iter().filter(|c| options.wants(c) || rows::is_limit(c)));
            }
        }
        let mut kept = rows::kept();
        kept.retain(|cell| options.wants(cell));
        let mut growth: Vec<Cell> = families::all().iter().flat_map(rows::growth).collect();
        growth.retain(|cell| options.wants(cell) && !options.quick);
        Self { rates, kept, growth }
    }
}

/// Measures one client in one cell, and returns the line of its figures.
type Measure = fn(&mut Recipes, &Cell, &Peer) -> Result<String>;

/// A run.
struct Recipes {
    options: Options,
    /// A client of each server, which prepares and checks the nodes. Closed before the servers end.
    clients: HashMap<&'static str, Client>,
    /// By server, work, size, and whether the format is Curator's.
    backlogs: HashMap<(&'static str, &'static str, usize, bool), Backlog>,
    servers: Servers,
    sink: Sink,
    ours_failed: bool,
}

impl Recipes {
    fn new(options: Options, servers: Servers, sink: Sink) -> Result<Self> {
        let mut clients = HashMap::new();
        for (name, server) in [(REAL, &servers.real), (FSYNC, &servers.fsync)] {
            let Some(server) = server else { continue };
            zk_bench::ours::prepare(&server.address, &[100], 0)?;
            server.warm(&rows::warm_up(), if name == REAL { "1s" } else { "0.5s" })?;
            server.pin(&options.place)?;
            let builder = Client::builder(&server.address).session_timeout(Duration::from_secs(40));
            clients.insert(name, builder.call_timeout(Duration::from_secs(120)).connect()?);
        }
        Ok(Self { options, clients, backlogs: HashMap::new(), servers, sink, ours_failed: false })
    }

    /// Measures a row, and records its figures or that it failed.
    fn row(&mut self, cell: &Cell, peers: &[Peer], round: usize, measure: Measure) -> Result<()> {
        let mut peers: Vec<&Peer> = peers.iter().filter(|peer| rows::is_for(cell, peer)).collect();
        let first = round % peers.len().max(1);
        peers.rotate_left(first);
        for peer in peers {
            let start = Instant::now();
            let figures = measure(self, cell, peer);
            let (name, took) = (&peer.name, start.elapsed().as_secs_f64());
            match figures {
                Ok(figures) => {
                    eprintln!("round {round}, {cell}, {name} ({took:.1} s): {figures}");
                    self.sink.line(cell, peer, round, &figures)?;
                }
                Err(error) => {
                    eprintln!("round {round}, {cell}, {name} ({took:.1} s) FAILED: {error}");
                    let is_late = matches!(error.downcast_ref(), Some(Ended::Late(_)));
                    let figure = if is_late { "late" } else { "failed" };
                    self.ours_failed |= name == "ours" && !is_late;
                    self.sink.put(&Record::new(cell, peer, round, figure, 1.0))?;
                }
            }
        }
        Ok(())
    }

    fn rate(&mut self, cell: &Cell, peer: &Peer) -> Result<String> {
        if matches!(cell.work, "take" | "hold") {
            return self.queue(cell, peer);
        }
        let zk = self.client(cell)?;
        // The last client was killed, and its nodes would stay until its sessions expire.
        zk.delete_recursive(LOCK)?;
        zk.ensure_path(LOCK)?;
        zk.delete_recursive(COUNTER)?;
        let mut driver = self.start(cell, peer)?;
        let figures = driver.line(TIME_CAP)?;
        if cell.work == "add" {
            let got = checks::parse(&driver.cue("got", TIME_CAP)?)?;
            let data = zk.get_data(COUNTER)?.0;
            let value = match peer.name.as_str() {
                "curator" => u64::from_be_bytes(data.as_slice().try_into()?),
                _ => str::from_utf8(&data)?.parse()?,
            };
            let mut values = (0..value).collect();
            checks::each_once(&got, &mut values, 0)?;
            if !values.is_empty() {
                return Err(format!("the counter has {} too many", values.len()).into());
            }
        }
        Ok(figures)
    }

    fn queue(&mut self, cell: &Cell, peer: &Peer) -> Result<String> {
        let key = (server(cell), cell.work, cell.size, peer.name == "curator");
        // After a failure nobody knows what the queue has, so it is not put back.
        let mut backlog = match self.backlogs.remove(&key) {
            Some(backlog) => backlog,
            None => Backlog::new(&self.client(cell)?, cell, key.3)?,
        };
        backlog.prepare()?;
        let mut driver = self.start(cell, peer)?;
        let (lines, least) = thread::scope(|scope| {
            let reader = scope.spawn(move || -> Result<_> {
                Ok((driver.line(TIME_CAP)?, driver.cue("got", TIME_CAP)?))
            });
            let least = backlog.keep_filled(|| reader.is_finished());
            (reader.join(), least)
        });
        let (figures, got) = lines.map_err(|_| "the reader panicked")??;
        backlog.check(&checks::parse(&got)?, cell.n)?;
        self.backlogs.insert(key, backlog);
        Ok(format!("{figures} least_backlog {}", least?))
    }

    fn kept(&mut self, cell: &Cell, peer: &Peer) -> Result<String> {
        let zk = self.client(cell)?;
        zk.delete_recursive(MANY)?;
        zk.ensure_path(MANY)?;
        if cell.work == "caches" {
            let made = zk.write_many((0..cell.n).map(|i| op::Create::new(format!("{MANY}/{i}"))));
            made.into_iter().try_for_each(|made| made.map(drop))?;
        }
        let mut driver = self.start(cell, peer)?;
        driver.cue("ready", TIME_CAP)?;
        let before = driver.memory()?;
        driver.go("go")?;
        driver.cue("full", TIME_CAP)?;
        let after = driver.memory()?;
        let parent = match cell.work {
            "registrations" => format!("{MANY}/{SERVICE}"),
            _ => MANY.to_owned(),
        };
        let nodes = zk.get_children(&parent)?.len();
        if nodes != cell.n {
            return Err(format!("{nodes} nodes instead of {}", cell.n).into());
        }
        let more = |of: fn(&Memory) -> u64| of(&after).saturating_sub(of(&before));
        let (threads, size, rss) = (more(|m| m.threads), more(|m| m.size_kib), more(|m| m.rss_kib));
        Ok(format!("threads {threads} size_kib {size} rss_kib {rss}"))
    }

    fn growth(&mut self, cell: &Cell, peer: &Peer) -> Result<String> {
        Ok(self.start(cell, peer)?.line(TIME_CAP)?)
    }

    fn client(&self, cell: &Cell) -> Result<Client> {
        Ok(self.clients.get(server(cell)).ok_or("there is no such server")?.clone())
    }

    fn start(&self, cell: &Cell, peer: &Peer) -> Result<Driver> {
        let address = self.servers.address(if cell.server == FAR { FAR } else { server(cell) })?;
        let stretch = if peer.slow { 1.0 } else { rows::stretch(cell) };
        let mut job = cell.job(address, &peer.length(self.options.seconds * stretch));
        if cell.server == GROWTH {
            job[1] = format!("{GROWTH}-{}", cell.work);
        }
        Driver::start(peer, &self.options.place, &job, None)
    }
}

/// The server that has the nodes of a cell.
fn server(cell: &Cell) -> &'static str {
    if cell.server == FSYNC { FSYNC } else { REAL }
}
