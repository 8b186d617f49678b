//! How long writing sessions pause when one of three servers fails. All clients run at the same
//! time, so they meet the same fault and the same election.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal::{self, SIGKILL, SIGSTOP};
use zk_bench::Result;
use zk_bench::failover::NODE;
use zookeeper_blocking::Client;

use super::Options;
use super::driver::{Driver, Ended};
use super::ensemble::{Ensemble, MEMBERS};
use super::load::Load;
use crate::peers::{self, Peer};
use crate::place::{self, HOME};
use crate::record::{self, Spread};
use crate::report::{MAX_OTHER_CPUS, save, table};

const SESSIONS: usize = 12;
const ROUNDS: usize = 3;
const PAGE: &str = "FAILOVER.md";

/// The heading, the client and the work of each column.
const COLUMNS: [(&str, &str, &str); 5] = [
    ("this crate, holding a lock", "ours", "failover-holding"),
    ("this crate", "ours", "failover"),
    ("zookeeper-client", "kezhuw-ct", "failover"),
    ("Java", "java", "failover"),
    ("Kazoo", "kazoo", "failover"),
];

struct Fault {
    hits_leader: bool,
    signal: Signal,
    session_seconds: u64,
}

const FAULTS: [Fault; 5] = [
    Fault { hits_leader: false, signal: SIGKILL, session_seconds: 10 },
    Fault { hits_leader: true, signal: SIGKILL, session_seconds: 10 },
    Fault { hits_leader: false, signal: SIGSTOP, session_seconds: 10 },
    Fault { hits_leader: true, signal: SIGSTOP, session_seconds: 10 },
    Fault { hits_leader: true, signal: SIGSTOP, session_seconds: 20 },
];

/// A session that writes this long after the fault has recovered from it.
const MIN_OBSERVATION: Duration = Duration::from_secs(3);
const MAX_OBSERVATION: Duration = Duration::from_secs(60);

/// What one fault did to the sessions of one client.
#[derive(Debug, Default)]
struct Outcome {
    pause: Duration,
    lost_sessions: usize,
    lost_locks: usize,
}

struct Round {
    /// The time from the fault until another server led.
    election: Duration,
    /// In the order of [`COLUMNS`].
    outcomes: Vec<Outcome>,
}

pub fn run(args: &[&str]) -> Result<()> {
    let options = Options::parse(&[&["--rounds", &ROUNDS.to_string()], args].concat())?;
    if let Some(option) =
        args.iter().find(|it| ["--only", "--peers", "--seconds", "--cpu"].contains(it))
    {
        return Err(format!("--failover does not go with {option}").into());
    }
    let peers = peers::found(&options.programs, &COLUMNS.map(|(_, peer, _)| peer))?;
    if peers.len() < COLUMNS.len() {
        return Err("a client is not built".into());
    }
    let mut facts = options.facts(&peers)?;
    facts.retain(|(name, _)| ![record::ROUND_LENGTH, record::SERVER].contains(&name.as_str()));
    let load = Load::start()?;
    let mut ensemble = Ensemble::start()?;
    let version = ensemble.status(ensemble.await_leader(None)?, "Zookeeper version");
    let release = version.as_deref().and_then(|it| it.split(['-', ',']).next()).unwrap_or("?");
    facts.push(("servers".to_owned(), format!("ZooKeeper {release}, without fsync")));
    Client::connect(&ensemble.addresses.join(","))?.ensure_path(NODE)?;

    let mut rows = vec![];
    for fault in &FAULTS {
        let rounds = (0..options.rounds).map(|_| measure(&mut ensemble, fault, &peers, &options));
        let row = row(fault, &rounds.collect::<Result<Vec<_>>>()?);
        eprintln!("{}", row.join(" | "));
        rows.push(row);
    }
    drop(ensemble);
    let other_cpus = load.cpus()?;
    facts.push((record::OTHER_CPUS.to_owned(), format!("{other_cpus:.2}")));

    let page = page(rows, &facts);
    let directory = options.results.join(place::time()?);
    std::fs::create_dir_all(&directory)?;
    save(&directory.join(PAGE), &page)?;
    if options.rounds >= ROUNDS && other_cpus <= MAX_OTHER_CPUS && peers::is_clean()? {
        return save(&Path::new(HOME).canonicalize()?.join(PAGE), &page);
    }
    eprintln!("NOT published: that needs {ROUNDS} rounds, a clean commit and a quiet machine");
    Ok(())
}

fn measure(
    ensemble: &mut Ensemble,
    fault: &Fault,
    peers: &[Peer],
    options: &Options,
) -> Result<Round> {
    let leader = ensemble.await_leader(None)?;
    let victim = if fault.hits_leader { leader } else { (leader + 1) % MEMBERS };
    let mut clients = vec![];
    for (peer, (.., work)) in peers.iter().zip(COLUMNS) {
        let hosts = ensemble.addresses.join(",");
        let job = format!("{hosts} {work} {SESSIONS} 0s {}", fault.session_seconds);
        let job = Vec::from_iter(job.split(' ').map(str::to_owned));
        let driver = Driver::start(peer, &options.place, &job, None)?;
        clients.push(Writers { driver, last_writes: BTreeMap::new() });
    }
    observe_all(&mut clients, Instant::now())?;
    // Some clients treat a connection that ends within its first second as a failed attempt.
    let warm_up = observe_all(&mut clients, Instant::now() + Duration::from_millis(1_500))?;
    if warm_up.iter().any(|it| it.lost_sessions + it.lost_locks > 0) {
        return Err("a session or a lock was lost before the fault".into());
    }

    ensemble.signal(victim, fault.signal)?;
    let start = Instant::now();
    let round = thread::scope(|scope| -> Result<Round> {
        let election = scope.spawn(|| ensemble.await_leader(Some(victim)).map(|_| start.elapsed()));
        let outcomes = observe_all(&mut clients, start + MIN_OBSERVATION)?;
        Ok(Round { election: election.join().map_err(|_| "a thread has panicked")??, outcomes })
    });
    drop(clients);
    ensemble.restart(victim)?;
    round
}

fn observe_all(clients: &mut [Writers], until: Instant) -> Result<Vec<Outcome>> {
    thread::scope(|scope| {
        let threads =
            Vec::from_iter(clients.iter_mut().map(|it| scope.spawn(move || it.observe(until))));
        threads.into_iter().map(|it| it.join().map_err(|_| "a thread has panicked")?).collect()
    })
}

/// The process of one client.
struct Writers {
    driver: Driver,
    /// The time and the session id of each writer's last write.
    last_writes: BTreeMap<String, (Instant, String)>,
}

impl Writers {
    /// Reads the client's [lines](zk_bench::failover), until each writer has written after `until`.
    fn observe(&mut self, until: Instant) -> Result<Outcome> {
        let mut outcome = Outcome::default();
        while self.last_writes.values().filter(|(at, _)| *at > until).count() < SESSIONS {
            if Instant::now() > until + MAX_OBSERVATION {
                return Err(Ended::Late("a session has stopped writing".to_owned()).into());
            }
            let line = self.driver.line(MAX_OBSERVATION)?;
            let now = Instant::now();
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["wrote", writer, session] => {
                    let last = self.last_writes.insert(writer.into(), (now, session.into()));
                    if let Some((at, last_session)) = last {
                        outcome.pause = outcome.pause.max(now - at);
                        outcome.lost_sessions += usize::from(last_session != session);
                    }
                }
                ["lost-lock"] => outcome.lost_locks += 1,
                _ => return Err(format!("a client has printed {line:?}").into()),
            }
        }
        Ok(outcome)
    }
}

fn row(fault: &Fault, rounds: &[Round]) -> Vec<String> {
    let seconds = |time: &dyn Fn(&Round) -> Duration| {
        let spread = Spread::of(rounds.iter().map(|round| time(round).as_secs_f64()).collect());
        spread.map_or("–".to_owned(), |it| format!("{:.1}–{:.1}", it.min, it.max))
    };
    let who = if fault.hits_leader { "the leading server" } else { "a follower" };
    let what = if fault.signal == SIGKILL { "is killed" } else { "freezes" };
    let election = if fault.hits_leader { seconds(&|it| it.election) } else { "–".to_owned() };
    let mut row = vec![format!("{who} {what}"), fault.session_seconds.to_string(), election];
    for column in 0..COLUMNS.len() {
        let outcomes = || rounds.iter().map(|round| &round.outcomes[column]);
        let mut cell = seconds(&|round| round.outcomes[column].pause);
        let sessions: usize = outcomes().map(|it| it.lost_sessions).sum();
        let locks = outcomes().map(|it| it.lost_locks).sum();
        for (name, count) in [("sessions", sessions), ("locks", locks)] {
            if count > 0 {
                cell += &format!("; {count} of {} {name} lost", SESSIONS * rounds.len());
            }
        }
        row.push(cell);
    }
    row
}

fn page(rows: Vec<Vec<String>>, facts: &[(String, String)]) -> String {
    let head = ["fault", "session timeout", "another server leads after"];
    let table = table(&[&head[..], &COLUMNS.map(|(name, ..)| name)].concat(), rows);
    let facts: String = facts.iter().map(|(name, it)| format!("- {name}: {it}\n")).collect();
    format!(
        "\
# When one of three servers fails

The longest pause of {SESSIONS} writing sessions, in seconds, from the best to the worst round. A cell also
names the sessions and the locks that were lost in all rounds, if there were any.

{table}
`scripts/bench/run --failover` writes this page. [README.md](README.md#failover) describes the method.

{facts}"
    )
}
