//! Locks shared with Kazoo and Curator while connections are cut and replies lost: there is one
//! holder at a time, and no node is left at the end.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::Version;
use zookeeper_blocking::recipes::{Lock, NameStyle};

use crate::fixtures::clients::patience;
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, lock, ms};
use crate::interop::curator::Curator;
use crate::interop::kazoo::Kazoo;
use crate::support::proxy::{Act, Pick, Proxy, Way};
use crate::support::wait::{OverWhenDropped, eventually, scaled};
use crate::support::wire::op;

/// A name and the times from when to when it surely held.
type Tenure = (&'static str, Instant, Instant);

fn connect(env: &TestEnv, line: &Proxy) -> String {
    format!("{}{}", line.connect_string(), env.chroot.path())
}

/// This crate's lock competes with the other library's. `begin` returns once the other library
/// holds the lock, and `end` once it has released it. Connections are cut at the given interval in
/// milliseconds, because the other client needs time to reconnect.
#[track_caller]
fn contend(
    env: &TestEnv,
    lines: &[Proxy; 2],
    style: NameStyle,
    pause: u64,
    [begin, end]: [&(dyn Fn() + Sync); 2],
) {
    let client = env.through(&lines[1]).connect().expect("serves");
    let ours: Lock = lock(&client).name_style(style);
    let (tenures, stop) = (Mutex::new(Vec::<Tenure>::new()), AtomicBool::new(false));
    let note = |who, from, until| tenures.lock().expect("no panic").push((who, from, until));
    thread::scope(|scope| {
        let _over = OverWhenDropped(&stop);
        scope.spawn(|| {
            while !stop.load(Ordering::SeqCst) {
                begin();
                let from = Instant::now();
                thread::sleep(ms(10));
                note("theirs", from, Instant::now());
                end();
            }
        });
        scope.spawn(|| {
            while !stop.load(Ordering::SeqCst) {
                let guard = ours.acquire_timeout(3 * patience()).expect("granted in time");
                let from = Instant::now();
                thread::sleep(ms(10));
                let until = Instant::now();
                if guard.is_held() {
                    note("ours", from, until);
                }
                // Or in the background.
                let _ = fastrand::bool().then(|| guard.release());
            }
        });
        let until = Instant::now() + scaled(Duration::from_secs(6));
        for round in 0.. {
            // The pauses grow after the usual time, so that a slow machine also makes progress.
            let overtime = Instant::now().saturating_duration_since(until);
            thread::sleep(ms(fastrand::u64(pause / 2..pause * 3 / 2)) + overtime / 4);
            let line = &lines[round % 2];
            match round / 2 % 5 {
                0 => line.cut(),
                1 => line.drop_reply_to(op::CREATE2),
                2 => line.drop_reply_to(op::DELETE),
                3 => line.drop_reply_to(op::GET_CHILDREN),
                _ => line.once(Way::ToServer, Pick::AnyOp, 2, Act::LoseAndCut),
            }
            // And on a busy machine until there is something to judge.
            let enough = || {
                let tenures = tenures.lock().expect("no panic");
                let theirs = tenures.iter().filter(|it| it.0 == "theirs").count();
                theirs > 2 && tenures.len() > theirs + 2
            };
            if overtime > 9 * patience() || (Instant::now() > until && enough()) {
                break;
            }
        }
        stop.store(true, Ordering::SeqCst);
    });
    lines.iter().for_each(Proxy::heal);
    eventually("no node is left", patience(), || env.nodes().is_empty());
    let mut tenures = tenures.into_inner().expect("no panic");
    tenures.sort_by_key(|it| it.1);
    for pair in tenures.windows(2) {
        assert!(pair[0].2 <= pair[1].1, "two holders: {pair:?}");
    }
    let theirs = tenures.iter().filter(|it| it.0 == "theirs").count();
    figure("interop: tenures of theirs and of ours under cuts", (theirs, tenures.len() - theirs));
    assert!(
        theirs > 2 && tenures.len() > theirs + 2,
        "one side hardly held the lock in three minutes"
    );
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn kazoo_and_ours_exclude_each_other_while_their_lines_are_cut() {
    let env = TestEnv::new();
    let lines = [env.proxy(), env.proxy()];
    let python = Kazoo::start(&connect(&env, &lines[0]));
    python.make("a", "lock", &["/lock", "python"]);
    // Kazoo may miss its turn if its line is cut just then: it sleeps, first in line. It is to look
    // again.
    let begin = || {
        eventually("Kazoo has it", 2 * patience(), || {
            python.ask(&["acquire_timeout", "a", "2"]) == "True"
        });
    };
    let end = || assert_eq!(python.ask(&["release", "a"]), "True");
    contend(&env, &lines, NameStyle::Kazoo, 150, [&begin, &end]);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn curator_and_ours_exclude_each_other_while_their_lines_are_cut() {
    let env = TestEnv::new();
    let lines = [env.proxy(), env.proxy()];
    let java = Curator::start(&connect(&env, &lines[0]));
    java.make("a", "mutex", &["/lock", "java"]);
    // Curator 5.4 may fail with an `IllegalArgumentException` if its line is cut just then. It is
    // to try again, but not behind the node that it has left.
    let operator = env.client();
    let acquires = || {
        if java.ask("a", &["acquire"]) == "done" {
            return true;
        }
        for name in operator.get_children("/lock").expect("listed") {
            let node = format!("/lock/{name}");
            if operator.get_data(&node).is_ok_and(|(data, _)| data == b"java") {
                let _ = operator.delete(&node, Version::Any);
            }
        }
        false
    };
    let begin = || eventually("Curator has it", 2 * patience(), acquires);
    let end = || assert_eq!(java.ask("a", &["release"]), "done");
    contend(&env, &lines, NameStyle::Curator, 800, [&begin, &end]);
}
