//! The test server beside Apache's. README.md describes the method.

mod process;

use std::process::Command;
use std::time::{Duration, Instant};

use zk_bench::wire::TREE;
use zk_bench::{Result, ours};
use zookeeper_blocking::{Client, op};

use super::driver::Driver;
use super::place::{self, Place};
use crate::record::Spread;
use process::{Kind, Process};

pub fn run(arguments: &[&str]) -> Result<()> {
    let [zkctl, nodes, rounds] = arguments else {
        return match arguments {
            [process::IN_PROCESS] => process::in_process(),
            _ => Err("wanted: ZKCTL NODES ROUNDS".into()),
        };
    };
    let (nodes, rounds): (usize, usize) = (nodes.parse()?, rounds.parse()?);
    println!("# The test server beside Apache's\n");
    for (name, value) in place::facts(&Place::Free)? {
        println!("* {name}: {value}");
    }
    let java = place::say(&["java", "--version"])?;
    println!("* Java: {}", java.lines().next().unwrap_or("unknown"));
    println!("* Apache's server: {}", Process::start(Kind::Jvm, zkctl)?.version()?);
    println!("\nFigures are medians, with the minimum and the maximum in brackets.");
    starts(zkctl, 3 * rounds)?;
    rates(zkctl, rounds)?;
    trees(zkctl, nodes)
}

/// The servers that are compared under load. The first is the baseline.
const LOADED: [Kind; 3] = [Kind::Jvm, Kind::Serve, Kind::ServeWithData];

fn starts(zkctl: &str, rounds: usize) -> Result<()> {
    let kinds = [Kind::Jvm, Kind::TunedJvm, Kind::InProcess, Kind::Serve, Kind::ServeWithData];
    let mut figures = kinds.map(|_| [const { Vec::new() }; 3]);
    for round in 0..=rounds {
        for (kind, [millis, mib, threads]) in kinds.iter().zip(&mut figures) {
            let server = Process::start(*kind, zkctl)?;
            if round > 0 {
                millis.push(server.first_answer.as_secs_f64() * 1e3);
                mib.push(server.resident_bytes()? / MIB);
                threads.push(server.driver.memory()?.threads as f64);
            }
        }
    }
    let (jvm, tuned) = (spread(&figures[0][0])?.median, spread(&figures[1][0])?.median);
    table(
        "First answer",
        &["server", "ms", "times as fast as the JVM", "as the tuned JVM", "MiB", "threads"],
    );
    for (kind, [millis, mib, threads]) in kinds.iter().zip(&figures) {
        let median = spread(millis)?.median;
        println!(
            "| {kind} | {} | {:.1} | {:.1} | {} | {:.0} |",
            shown(millis, 2)?,
            jvm / median,
            tuned / median,
            shown(mib, 1)?,
            spread(threads)?.median
        );
    }
    Ok(())
}

fn rates(zkctl: &str, rounds: usize) -> Result<()> {
    const WARM_UP_ROUNDS: usize = 2;
    let works = [
        ("reads, 1 in flight", "sync-get", "1"),
        ("reads, 100 in flight", "pipe-get", "100"),
        ("writes, 1 in flight", "sync-set", "1"),
        ("writes, 100 in flight", "pipe-set", "100"),
    ];
    let servers = LOADED.iter().map(|kind| Process::start(*kind, zkctl));
    let servers = servers.collect::<Result<Vec<_>>>()?;
    for server in &servers {
        ours::prepare(&server.address, &[DATA.len()], 0)?;
    }
    let mut figures = LOADED.map(|_| works.map(|_| Vec::new()));
    for round in 0..WARM_UP_ROUNDS + rounds {
        for (index, (_, work, in_flight)) in works.iter().enumerate() {
            for (server, figures) in servers.iter().zip(&mut figures) {
                let rate = rate(&server.address, work, in_flight)?;
                if round >= WARM_UP_ROUNDS {
                    figures[index].push(rate);
                }
            }
        }
    }
    table("Requests a second", &[&["server"][..], &works.map(|(name, ..)| name)].concat());
    for (kind, row) in LOADED.iter().zip(&figures) {
        print!("| {kind} |");
        for (rates, of_jvm) in row.iter().zip(&figures[0]) {
            print!(
                " {}, {:.1} x |",
                shown(rates, 0)?,
                spread(rates)?.median / spread(of_jvm)?.median
            );
        }
        println!();
    }
    Ok(())
}

/// Runs the client `raw`, and returns its calls per second.
fn rate(address: &str, work: &str, in_flight: &str) -> Result<f64> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["client", "raw", address, work, in_flight, "1s", &DATA.len().to_string()]);
    let mut client = Driver::spawn(command)?;
    let line = client.cue("calls", TIMEOUT).map_err(|ended| format!("{work}: {ended:?}"))?;
    client.end(TIMEOUT);
    match line.split(' ').collect::<Vec<_>>()[..] {
        [calls, "seconds", seconds, ..] => Ok(calls.parse::<f64>()? / seconds.parse::<f64>()?),
        _ => Err(format!("{work}: {line}").into()),
    }
}

fn trees(zkctl: &str, most: usize) -> Result<()> {
    const PARENTS: usize = 100;
    table("Large trees", &["server", "nodes", "s", "µs a node", "MiB", "bytes a node"]);
    for kind in LOADED {
        let server = Process::start(kind, zkctl)?;
        let client = Client::connect(&server.address)?.with_timeout(Some(TIMEOUT));
        for parent in 0..PARENTS {
            client.ensure_path(&format!("{TREE}/{parent:02}"))?;
        }
        let empty = server.resident_bytes()?;
        let row = |name: &str, nodes: usize, time: Duration, bytes: f64| {
            let seconds = time.as_secs_f64();
            let (micros, each) = (seconds * 1e6 / nodes as f64, (bytes - empty) / nodes as f64);
            let mib = bytes / MIB;
            println!("| {name} | {nodes} | {seconds:.2} | {micros:.2} | {mib:.0} | {each:.0} |");
        };
        let (mut made, start) = (0, Instant::now());
        for nodes in [most / 10, most / 4, most / 2, most] {
            let paths = (made..nodes).map(|i| format!("{TREE}/{:02}/node-{i:07}", i % PARENTS));
            for created in client.write_many(paths.map(|path| op::Create::new(path).data(DATA))) {
                created?;
            }
            made = nodes;
            row(&kind.to_string(), nodes, start.elapsed(), server.resident_bytes()?);
        }
        client.close()?;
        if kind != Kind::Serve {
            let server = server.restart()?;
            let name = format!("{kind}, started again");
            row(&name, most, server.first_answer, server.resident_bytes()?);
            let found = Client::connect(&server.address)?.get_all_children_number(TREE)?;
            if usize::try_from(found)? != PARENTS + most {
                return Err(format!("{name} has {found} nodes").into());
            }
        }
    }
    Ok(())
}

fn table(title: &str, columns: &[&str]) {
    println!("\n## {title}\n\n| {} |", columns.join(" | "));
    println!("|---|{}", "--:|".repeat(columns.len() - 1));
}

fn spread(values: &[f64]) -> Result<Spread> {
    Ok(Spread::of(values.to_vec()).ok_or("there must be at least one round")?)
}

fn shown(values: &[f64], digits: usize) -> Result<String> {
    let Spread { median, least, most } = spread(values)?;
    Ok(format!("{median:.digits$} ({least:.digits$} to {most:.digits$})"))
}

const DATA: [u8; 100] = [b'x'; 100];
const MIB: f64 = 1024.0 * 1024.0;
const TIMEOUT: Duration = Duration::from_secs(120);
