//! `Shards` with a member that stays in the fleet, but cannot do its share.

use std::thread::{park, sleep};
use std::time::{Duration, Instant};
use std::{env, fs};

use zookeeper_blocking::testing::Direction;
use zookeeper_blocking::{Acl, Client, Error};
use zookeeper_sim::{Process, Sim};

use super::env::{PROMPTLY, TestEnv, ms, promptly};
use crate::in_virtual_time;
use crate::shards_ledger::{CLAIMS, Ledger, MEMBERS, shards};
use crate::support::process::{alone_with, preloaded, test_name};
use crate::support::wait::eventually;

const SECOND: Duration = Duration::from_secs(1);

/// The shares of 16 items in a healthy fleet.
const SHARES: &[(&str, usize)] = &[("ann", 5), ("bob", 5), ("eve", 6)];

/// Starts the fleet of [`SHARES`], and returns Eve's process.
fn start_fleet(sim: Sim, env: &TestEnv, ledger: &Ledger) -> Process {
    let [.., eve] = ["ann", "bob", "eve"].map(|name| {
        let (servers, ledger) = (env.zk, ledger.clone());
        sim.process(name, move || {
            let _member = ledger.join(&servers.client().expect("serves"), name, 16);
            loop {
                park();
            }
        })
    });
    ledger.await_shares(SHARES);
    eve
}

#[test]
fn share_of_a_member_in_a_crash_loop_waits_once_and_then_runs_elsewhere() {
    for (up, down) in [(SECOND, SECOND), (3 * SECOND, 2 * SECOND), (5 * SECOND, 10 * SECOND)] {
        in_virtual_time(|sim| {
            let (env, ledger) = (TestEnv::new(sim), Ledger::default());
            let eve = start_fleet(sim, &env, &ledger);
            let earlier_runs = ledger.runs().len();
            let began = Instant::now();
            while began.elapsed() < 70 * SECOND {
                eve.kill();
                sleep(down);
                eve.restart();
                sleep(up);
            }
            let runs = ledger.runs().split_off(earlier_runs);
            assert_eq!(runs.len(), 6, "{runs:?}");
            assert!(runs.iter().all(|it| it.name != "eve" && it.start < began + 25 * SECOND));

            sleep(20 * SECOND);
            promptly("the return of the share", || ledger.await_shares(SHARES));
        });
    }
}

#[test]
fn member_that_crashes_once_gets_its_share_when_its_former_session_expires() {
    in_virtual_time(|sim| {
        let (env, ledger) = (TestEnv::new(sim), Ledger::default());
        let eve = start_fleet(sim, &env, &ledger);
        let earlier_runs = ledger.runs().len();
        eve.restart();
        let member_count = || env.zk.children(MEMBERS).expect("created").len();
        eventually("the restart", 20 * SECOND, || member_count() == 4);
        eventually("the expiry", 21 * SECOND, || member_count() == 3);
        let expired = Instant::now();
        sleep(30 * SECOND);
        let runs = ledger.runs().split_off(earlier_runs);
        assert_eq!(runs.len(), 6, "{runs:?}");
        assert!(runs.iter().all(|run| run.name == "eve" && run.start < expired + PROMPTLY));
    });
}

#[test]
fn live_namesake_hands_its_share_over_when_it_leaves_or_after_a_session_timeout() {
    for leaves in [false, true] {
        in_virtual_time(|sim| {
            let (env, ledger) = (TestEnv::new(sim), Ledger::default());
            let join = |label, name, count| {
                ledger.join_as(label, shards(&env.client(), name).items(0..count))
            };
            let (old, _bob) = (join("old", "ann", 16), join("bob", "bob", 16));
            ledger.await_shares(&[("bob", 9), ("old", 7)]);

            // Nobody else offers the last item, so the new member is last in a line of one.
            let _new = join("new", "ann", 17);
            let joined = Instant::now();
            sleep(2 * SECOND);
            let shares = [("bob", 9), ("new", 1), ("old", 7)];
            promptly("the start of its own item", || ledger.await_shares(&shares));
            sleep((joined + 19 * SECOND).duration_since(Instant::now()));
            assert_eq!(ledger.handoffs().len(), 0);
            if leaves {
                old.close().expect("left");
            } else {
                sleep(SECOND);
            }
            promptly("the handoff", || ledger.await_shares(&[("bob", 9), ("new", 8)]));
            assert_eq!(ledger.handoffs().len(), 7);
        });
    }
}

/// A thread that starts its first thread while the file `limit` exists can start only three, until
/// that file is removed.
const THREAD_LIMIT: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <unistd.h>

int pthread_create(void *id, void *options, void *run, void *arg) {
    static __thread int started, is_limited;
    int has_limit = access("limit", F_OK) == 0;
    if (started == 0) is_limited = has_limit;
    if (has_limit && is_limited && started == 3) return EAGAIN;
    started++;
    int (*real)(void *, void *, void *, void *) = dlsym(RTLD_NEXT, "pthread_create");
    return real(id, options, run, arg);
}
"#;

#[test]
fn member_stops_no_item_for_which_it_cannot_start_a_thread() {
    let name = test_name!("member_stops_no_item_for_which_it_cannot_start_a_thread");
    let scenario = |sim: Sim| {
        let (env, ledger) = (TestEnv::new(sim), Ledger::default());
        let zk = env.client();
        let _ann = ledger.join(&zk, "ann", 16);
        ledger.await_shares(&[("ann", 16)]);

        env::set_current_dir(sim.temp_dir()).expect("a folder");
        fs::write("limit", "").expect("written");
        let bob = shards(&zk, "bob").items(0..16).start(ledger.work("bob")).expect("started");
        sleep(120 * SECOND);
        assert_eq!((ledger.handoffs().len(), bob.items().len()), (3, 3));
        assert!(matches!(bob.failure(), Some(Error::Start { .. })), "{:?}", bob.failure());

        fs::remove_file("limit").expect("there");
        sleep(30 * SECOND);
        promptly("the rest of its share", || ledger.await_shares(&[("ann", 7), ("bob", 9)]));
        assert_eq!(ledger.handoffs().len(), 9);
        assert!(bob.failure().is_none());
    };
    alone_with(name, || vec![preloaded(THREAD_LIMIT)], || in_virtual_time(scenario));
}

/// Each member believes that it is alone, so all of them claim a free item at the same time.
#[test]
fn members_that_cannot_read_each_others_nodes_run_all_items_and_come_to_rest() {
    for (count, delay, limit) in [(2, ms(10), 25 * SECOND), (12, ms(100), 60 * SECOND)] {
        in_virtual_time(|sim| {
            let (env, ledger) = (TestEnv::new(sim), Ledger::default());
            let admin = env.client();
            for path in [MEMBERS, CLAIMS, "/tenants"] {
                admin.ensure_path(path).expect("new");
            }
            let network = env.zk.proxy().expect("a port");
            let join = |number| {
                let login = Client::builder(&network.connect_string());
                let zk = login.auth("digest", format!("host-{number}:secret")).connect();
                let zk = zk.expect("serves").with_default_acl([Acl::creator_all()]);
                ledger.join_as("any", shards(&zk, &format!("{number}")).children_of("/tenants"))
            };
            let _members = Vec::from_iter((0..count).map(join));
            network.delay(Direction::ToClient, delay);
            for tenant in 1..=3 {
                sleep(5 * SECOND);
                admin.ensure_path(&format!("/tenants/{tenant}")).expect("new");
                eventually("the tenant runs", limit, || ledger.working().len() == tenant);
            }

            sleep(3 * limit);
            let changes = || env.zk.node(CLAIMS).expect("created").stat.cversion;
            let before = changes();
            sleep(60 * SECOND);
            assert_eq!((changes(), ledger.runs().len()), (before, 3));
        });
    }
}
