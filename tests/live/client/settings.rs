//! Servers with the settings that operators use.

use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::{Client, Code, SessionState, WatchMode, op};

use crate::fixtures::clients::await_state;
use crate::support::log_lines::log_to;
use crate::support::process::{alone, test_name};
use crate::support::server::{Options, Server, fresh_chroot};

#[test]
#[ignore = "needs Apache's server, for its settings; use scripts/test"]
fn credentials_can_follow_the_connect_on_a_server_that_enforces_them() {
    let enforces = Options::new().config("enforce.auth.enabled=true");
    let server = Server::with(&enforces.config("enforce.auth.schemes=digest"));
    let builder = || Client::builder(&server.connect_string());
    let log_in = |zk: &Client| {
        zk.add_auth("digest", "alice:secret").expect("accepted");
        assert!(zk.exists("/").expect("logged in").is_some());
    };
    for merge in [true, false] {
        log_in(&builder().merge_reads(merge).connect().expect("the login may follow"));
        for pause in 0..10 {
            let zk = builder().merge_reads(merge).start().expect("legal");
            thread::sleep(Duration::from_millis(pause));
            log_in(&zk);
        }
    }

    // As at a prompt: the first heartbeat comes earlier, and is refused.
    let zk = builder().connect().expect("serves");
    let (session, states) = (zk.session_id(), zk.subscribe().expect("open"));
    await_state(&states, SessionState::Disconnected);
    log_in(&zk);
    assert_eq!(zk.session_id(), session);
}

#[test]
#[ignore = "needs Apache's server, for its settings; use scripts/test"]
fn optimized_watch_manager_is_known_to_lack_persistent_watches() {
    let manager = "org.apache.zookeeper.server.watch.WatchManagerOptimized";
    let flag = format!("-Dzookeeper.watchManagerName={manager}");
    let server = Server::with(&Options::new().flag(&flag));
    let zk = Client::connect(&server.connect_string()).expect("serves");
    let refused = zk.add_watch("/", WatchMode::Recursive).expect_err("it has none");
    assert_eq!(refused.code(), Some(Code::Unimplemented), "{refused}");
}

/// Returns the lines of the log from now on that contain `words`.
fn lines_with(words: &'static str) -> Arc<Mutex<Vec<String>>> {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let heard = lines.clone();
    log_to(move |line| {
        heard.lock().expect("no panic").extend(line.contains(words).then(|| line.to_owned()));
    });
    lines
}

#[test]
fn session_timeout_that_the_server_cuts_is_warned_of() {
    alone(test_name!("session_timeout_that_the_server_cuts_is_warned_of"), || {
        let warnings = lines_with("maxSessionTimeout");
        let chroot = fresh_chroot();
        for (seconds, warned) in [(5, 0), (1_000, 1)] {
            let zk = Client::builder(&chroot.connect_string());
            zk.session_timeout(Duration::from_secs(seconds)).connect().expect("serves");
            assert_eq!(warnings.lock().expect("no panic").len(), warned);
        }
    });
}

#[test]
fn failures_of_dropped_writes_are_logged_sparingly() {
    alone(test_name!("failures_of_dropped_writes_are_logged_sparingly"), || {
        let warnings = lines_with("nobody reads its result");
        let chroot = fresh_chroot();
        let zk = Client::connect(&chroot.connect_string()).expect("serves");
        let create = |path: String| op::Create::new(path);
        (0..100).for_each(|n| drop(zk.submit(create(format!("/{n}")))));
        (0..100).for_each(|n| drop(zk.submit(create(format!("/missing/{n}")))));
        zk.close().expect("a refusal is an answer");
        let warnings = warnings.lock().expect("no panic");
        assert_eq!(warnings.len(), 7, "{warnings:?}");
        assert!(warnings.iter().all(|line| line.contains("/missing/")), "{warnings:?}");
    });
}
