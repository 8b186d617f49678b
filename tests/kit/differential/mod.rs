//! Compares the server of the feature `testing` with Apache's.
//!
//! Each seed gives a history of several sessions, which is played on both servers through the raw
//! client. All that the clients hear must be equal, and so must the tree at the end.
//! `ZK_DIFFERENTIAL_SEEDS=0..500` selects other seeds, or a single one.
//!
//! Only this is made equal before the comparison:
//!
//! * Times count as set or not set. Sessions are numbered, and zxids count from a history's start.
//! * What Apache's server takes from a hash table is sorted: children, ephemerals, identities, the
//!   entries that `auth` expands to, and the events of a session's end.
//!
//! The histories leave out what depends on time (expiry and sweeps), and what the embedded server
//! does differently on purpose: SASL, quotas, requests that end too early, and replies with a
//! character beyond U+FFFF, for which Apache's server writes invalid UTF-8.

mod history;
mod message;
mod requests;
mod side;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use zookeeper_blocking::testing::{Ensemble, Release};

use self::history::History;
use self::message::Heard;
use self::side::Side;
use crate::support::server::{Options, Server, is_embedded};

/// The least number of operations in one history.
const OPERATIONS: usize = 2_000;

/// In milliseconds. No history lasts as long as the shortest session.
const SESSION_TIMEOUTS: Range<u64> = 1_800_000..3_600_000;

#[test]
#[ignore = "needs Apache's server; use scripts/test"]
fn random_histories_give_the_same_replies_and_events_as_on_apaches_server() {
    assert!(!is_embedded(), "this test needs Apache's server: use scripts/test");
    let Range { start: shortest, end: longest } = SESSION_TIMEOUTS;
    let options = Options::new()
        .config(&format!("minSessionTimeout={shortest}"))
        .config(&format!("maxSessionTimeout={longest}"))
        .flag(&format!("-Dznode.container.checkIntervalMs={}", i32::MAX));
    let apache = Server::with(&options);
    let release = match apache.version() {
        (3, 8) => Release::V3_8_0,
        (3, 9) => Release::V3_9,
        other => panic!("the histories are for 3.8.0 and 3.9, not for {other:?}"),
    };
    let embedded = Ensemble::builder()
        .release(release)
        .session_timeouts(Duration::from_millis(shortest)..=Duration::from_millis(longest))
        .sweep_interval(None)
        .super_user("super:D/InIHSb7yEEbrWz8b9l71RjZJU=")
        .keep_history(false)
        .start()
        .unwrap();

    let (mut tally, mut differences) = (Tally::default(), Vec::new());
    for seed in seeds() {
        let mut sides = [apache.address(), embedded.members()[0].address()].map(Side::new);
        let played = play(seed, &mut sides, &mut tally);
        let [theirs, ours] = sides.map(Side::finish);
        let trees = || compare(&theirs, &ours).map_err(|how| format!("the last tree\n{how}"));
        if let Err(difference) = played.and_then(|()| trees()) {
            differences.push(format!("ZK_DIFFERENTIAL_SEEDS={seed}: {difference}"));
        }
        if differences.len() == 10 {
            break;
        }
    }
    assert!(differences.is_empty(), "{release:?} differs:\n\n{}", differences.join("\n\n"));
    println!("{release:?}: {} operations and {} events are equal", tally.operations, tally.events);
    if tally.operations >= 10 * OPERATIONS {
        tally.assert_variety();
    }
}

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("ZK_DIFFERENTIAL_SEEDS") else { return 0..10 };
    let number = |text: &str| text.parse().expect("ZK_DIFFERENTIAL_SEEDS: 7, or 0..500");
    match text.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(&text)..number(&text) + 1,
    }
}

/// Plays one history up to its end, or up to the first difference.
fn play(seed: u64, [apache, embedded]: &mut [Side; 2], tally: &mut Tally) -> Result<(), String> {
    let mut history = History::new(seed);
    let mut done = 0;
    while done < OPERATIONS {
        let (client, step) = history.next(apache);
        let (theirs, ours) = (apache.play(client, &step), embedded.play(client, &step));
        compare(&theirs, &ours)
            .map_err(|how| format!("after {done} operations, client {client}: {step}\n{how}"))?;
        history.learn(&theirs);
        tally.add(step.operations(), &theirs);
        done += step.operations();
    }
    Ok(())
}

fn compare(theirs: &[Heard], ours: &[Heard]) -> Result<(), String> {
    let differs = |at: &usize| theirs.get(*at) != ours.get(*at);
    let Some(at) = (0..theirs.len().max(ours.len())).find(differs) else { return Ok(()) };
    let show = |all: &[Heard]| all.get(at).map_or_else(|| "nothing".into(), |it| format!("{it:?}"));
    Err(format!("  Apache:   {}\n  embedded: {}", show(theirs), show(ours)))
}

/// What the histories have reached.
#[derive(Default)]
struct Tally {
    operations: usize,
    events: usize,
    succeeded: BTreeSet<i32>,
    errors: BTreeSet<i32>,
    event_types: BTreeSet<i32>,
}

impl Tally {
    fn add(&mut self, operations: usize, heard: &[Heard]) {
        self.operations += operations;
        for heard in heard {
            match heard {
                Heard::Reply { op, err: 0, .. } => self.succeeded.insert(*op),
                Heard::Reply { err, .. } => self.errors.insert(*err),
                Heard::Event { kind, .. } => {
                    self.events += 1;
                    self.event_types.insert(*kind)
                }
                _ => continue,
            };
        }
    }

    /// Two servers that refuse everything would be equal too.
    fn assert_variety(&self) {
        let operations = (1..=9).chain([-11, 11, 12, 14, 15, 17, 18, 19, 21, 22, 100, 101]);
        for op in operations.chain(103..=107) {
            assert!(self.succeeded.contains(&op), "the operation {op} never succeeded");
        }
        for err in [-5, -6, -8, -101, -102, -103, -108, -110, -111, -114, -115, -121] {
            assert!(self.errors.contains(&err), "the error {err} never occurred");
        }
        assert_eq!(self.event_types, BTreeSet::from([1, 2, 3, 4]));
    }
}
