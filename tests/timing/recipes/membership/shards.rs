//! `Shards`: how long an item pauses, when it is adopted or retried, and what a fleet costs.

use std::panic::resume_unwind;
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{Lock, lock::Hold};
use zookeeper_blocking::testing::{Ensemble, Fault, Operation, Release, Trigger};
use zookeeper_blocking::{
    Acl, CancellationToken, Client, Code, CreateMode, Error, Loss, Monitor, Permissions,
    RecipeChange, RecipeEvent, Result, Version,
};

use super::env::{
    HOUR, PROMPTLY, TestEnv, at_its_deadline, await_children, children, ms, promptly,
};
use crate::in_virtual_time;
use crate::shards_ledger::{CLAIMS, Ledger, MEMBERS, Run, shards};

const SECOND: Duration = Duration::from_secs(1);

fn pause((old, new): &(Run, Run)) -> Duration {
    new.start.saturating_duration_since(old.end.expect("it has ended"))
}

fn permit(zk: &Client, path: &str, permissions: Permissions) {
    zk.set_acl(path, [Acl::world(permissions | Permissions::ADMIN)], Version::Any).expect("set");
}

/// Lists a member that offers the items `0..16`, and never claims one, as after a crash.
fn list_dead_member(zk: &Client, name: &str) {
    let offer = (0..16).fold("items".to_owned(), |all, item| format!("{all}/{item}"));
    zk.create(&format!("{MEMBERS}/{name}@{name}-1"), offer, CreateMode::Ephemeral).expect("new");
}

#[test]
fn items_move_in_parallel_and_pause_briefly_also_without_persistent_watches() {
    for release in [Release::V3_9, Release::V3_4] {
        in_virtual_time(|sim| {
            let servers = sim.ensemble(Ensemble::builder().release(release));
            let ledger = Ledger::with_last_step(10 * SECOND);
            let join = |name| {
                let member = shards(&servers.client().expect("serves"), name).items(0..16);
                ledger.join_as(name, member.settle(10 * SECOND))
            };
            let (_ann, bob) = (join("ann"), join("bob"));
            ledger.await_shares(&[("ann", 7), ("bob", 9)]);

            let _eve = join("eve");
            sleep(12 * SECOND);
            assert_eq!(ledger.handoffs().len(), 6);
            bob.close().expect("left");
            sleep(2 * SECOND);
            let pauses = Vec::from_iter(ledger.handoffs().iter().map(pause));
            assert_eq!((pauses.len(), ledger.working().len()), (6 + 5, 16));
            assert!(pauses.iter().all(|pause| *pause < PROMPTLY), "{pauses:?}");
        });
    }
}

#[test]
fn after_a_crash_and_a_restart_under_any_name_only_the_dead_members_items_wait() {
    for (name, shares) in [
        ("eve", [("ann", 5), ("bob", 5), ("eve", 6)]),
        ("ida", [("ann", 3), ("bob", 6), ("ida", 7)]),
    ] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let ledger = Ledger::default();
            let network = env.zk.proxy().expect("a port");
            let _eve = ledger.join(&network.client().expect("serves"), "eve", 16);
            let _others = ["ann", "bob"].map(|name| ledger.join(&env.client(), name, 16));
            ledger.await_shares(&[("ann", 5), ("bob", 5), ("eve", 6)]);

            network.partition();
            let _restarted = ledger.join(&env.client(), name, 16);
            sleep(25 * SECOND);
            promptly("all items run", || ledger.await_shares(&shares));
            let handoffs = ledger.handoffs();
            let (lost, orderly): (Vec<_>, Vec<_>) =
                handoffs.iter().partition(|it| it.0.loss.is_some());
            assert_eq!(lost.len(), 6);
            assert!(orderly.into_iter().all(|it| pause(it) < PROMPTLY), "{handoffs:?}");
        });
    }
}

#[test]
fn dead_members_take_nothing_and_their_free_items_are_adopted_2_s_apart() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        let ledger = Ledger::default();
        let first = ledger.join(&zk, "ann", 16);
        ledger.await_shares(&[("ann", 16)]);
        list_dead_member(&zk, "bob");
        list_dead_member(&zk, "eve");
        sleep(60 * SECOND);
        assert_eq!((ledger.runs().len(), ledger.working().len()), (16, 16));
        first.close().expect("left");

        let began = Instant::now();
        let _ann = ledger.join_as("ann", shards(&zk, "ann").items(0..16).settle(Duration::ZERO));
        ledger.await_shares(&[("ann", 16)]);
        let mut by_rank = [0; 3];
        for run in &ledger.runs()[16..] {
            by_rank[(run.start - began).as_secs() as usize / 2] += 1;
        }
        assert!(by_rank[0] == 5 && !by_rank.contains(&0), "{by_rank:?}");
    });
}

#[test]
fn cold_fleet_waits_for_the_settle_time_but_at_most_five_times_as_long() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        for (restless_time, wait) in [(0, 10), (15, 25), (70, 50)] {
            let ledger = Ledger::default();
            let member = shards(&zk, "ann").items(0..1).settle(10 * SECOND);
            let ann = ledger.join_as("ann", member);
            let joined = Instant::now();
            for number in 1..=restless_time / 5 {
                sleep((joined + number * 5 * SECOND).duration_since(Instant::now()));
                let node = format!("{MEMBERS}/idle@{restless_time}-{number}");
                zk.create(&node, "items", CreateMode::Ephemeral).expect("new");
            }
            ledger.await_shares(&[("ann", 1)]);
            let waited = ledger.runs()[0].start - joined;
            assert!(waited.abs_diff(wait * SECOND) < PROMPTLY, "{waited:?} instead of {wait} s");

            // A fleet that is working keeps nobody waiting.
            let member = shards(&zk, "bob").items(["new"]).settle(HOUR);
            let bob = ledger.join_as("bob", member);
            promptly("the start", || ledger.await_shares(&[("ann", 1), ("bob", 1)]));
            ann.close().and(bob.close()).expect("left");
        }
    });
}

#[test]
fn large_fleet_starts_each_item_once_and_its_costs_do_not_grow_with_the_items() {
    // One seed, because that many threads take several seconds.
    zookeeper_sim::check(1, |sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let ledger = Ledger::default();
        let join = |number| {
            let zk = env.through(&proxy).connect().expect("serves");
            sleep(SECOND / 2);
            shards(&zk, &format!("worker-{number}")).items(0..1_000).start(ledger.work("any"))
        };
        let _members = Vec::from_iter((0..10).map(join));
        ledger.await_shares(&[("any", 1_000)]);
        sleep(10 * SECOND);
        assert_eq!(ledger.runs().len(), 1_000);

        // A heartbeat is a `sync`.
        let requests = || {
            let ops = proxy.counts().to_server.ops.into_iter();
            ops.filter(|(op, _)| *op != crate::support::wire::op::SYNC)
                .map(|it| it.1)
                .sum::<usize>()
        };
        proxy.reset_counts();
        sleep(60 * SECOND);
        assert!((10 * 2 * 2..=10 * 2 * 4).contains(&requests()), "{}", requests());

        // A reconnect costs each member its listings, and no request for each hold.
        proxy.reset_counts();
        proxy.cut();
        sleep(5 * SECOND);
        assert!(requests() <= 10 * 10, "{}", requests());

        proxy.reset_counts();
        let _joiner = join(10);
        sleep(10 * SECOND);
        let moves = ledger.handoffs().len();
        assert!((70..=110).contains(&moves) && ledger.working().len() == 1_000, "{moves}");
        assert!(requests() <= 2 * moves + 6 * 11, "{} for {moves} moves", requests());
        assert!(proxy.counts().to_client.bytes < 400_000, "{:?}", proxy.counts());
    });
}

#[derive(Default)]
struct Changes(Mutex<Vec<(String, RecipeChange)>>);

impl Monitor for Changes {
    fn recipe(&self, event: &RecipeEvent<'_>) {
        self.0.lock().unwrap().push((format!("{} {}", event.recipe, event.path), event.change));
    }
}

#[test]
fn work_that_fails_panics_or_returns_is_retried_with_a_backoff_and_harms_no_other_item() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let changes = Arc::<Changes>::default();
        let zk = Client::builder(&env.zk.connect_string()).monitor(changes.clone()).connect();
        let calls = Arc::new(Mutex::new(Vec::new()));
        let record = calls.clone();
        let items = ["fails", "panics", "returns", "works"];
        let member =
            shards(&zk.expect("serves"), "ann").items(items).join(move |item, hold: &Hold| {
                record.lock().unwrap().push((item.to_owned(), Instant::now()));
                match item {
                    // Unlike `panic!`, this does not fail the simulation.
                    "panics" => resume_unwind(Box::new("a bug")),
                    "returns" => return Ok(()),
                    "works" => _ = hold.wait_stop(HOUR),
                    _ => {}
                }
                Err("a bad item, or a step that the stop has interrupted")
            });
        sleep(200 * SECOND);
        let member = member.expect("joined");
        assert!(member.failure().is_none() && member.items() == items);
        promptly("the close", || member.close()).expect("left");

        for item in items {
            let calls = calls.lock().unwrap().clone().into_iter().filter(|call| call.0 == item);
            let times = Vec::from_iter(calls.map(|call| call.1));
            assert!(if item == "works" { times.len() == 1 } else { times.len() > 10 }, "{item}");
            for (retry, pair) in times.windows(2).enumerate() {
                let full = (ms(250) * (1 << retry)).min(30 * SECOND);
                let backoff = pair[1] - pair[0];
                assert!((full / 2..full + ms(200)).contains(&backoff), "{retry}: {backoff:?}");
            }
            let failures = if item == "works" { 0 } else { times.len() };
            let mut expected = vec![RecipeChange::Acquired];
            expected.extend([RecipeChange::Failed].repeat(failures));
            expected.push(RecipeChange::Released);
            let mut reported = changes.0.lock().unwrap().clone();
            reported.retain(|(subject, _)| *subject == format!("shards {CLAIMS}/{item}"));
            assert_eq!(Vec::from_iter(reported.into_iter().map(|it| it.1)), expected);
        }
    });
}

#[test]
fn item_stays_owned_after_its_close_has_timed_out_and_its_client_was_dropped() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let ledger = Ledger::with_last_step(60 * SECOND);
        let ann = ledger.join(&env.client(), "ann", 1);
        ledger.await_shares(&[("ann", 1)]);
        let error = at_its_deadline("the close", |limit| ann.close_timeout(limit));
        assert!(!error.is_connection(), "{error}");
        let _bob = ledger.join(&env.client(), "bob", 1);
        ledger.await_shares(&[("bob", 1)]);
        assert_eq!(ledger.handoffs()[0].0.loss, None);
    });
}

#[test]
fn close_in_an_outage_stops_the_work_and_leaves_when_a_server_is_back() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let zk = network.client().expect("serves");
        let ledger = Ledger::default();
        let ann = ledger.join(&zk, "ann", 2);
        ledger.await_shares(&[("ann", 2)]);
        network.partition();
        let error = at_its_deadline("the close", |limit| ann.close_timeout(limit));
        assert!(matches!(error, Error::Timeout { .. }) && ledger.working().is_empty(), "{error}");
        network.heal();
        await_children(&env, CLAIMS, 0);
        await_children(&env, MEMBERS, 0);

        let ann = ledger.join(&zk, "ann", 2);
        ledger.await_shares(&[("ann", 2)]);
        network.partition();
        ledger.await_shares(&[]);
        let closed = promptly("a close after the loss", || ann.close());
        assert!(matches!(closed, Err(Error::Timeout { .. })), "{closed:?}");
    });
}

#[test]
fn token_or_drop_makes_the_member_leave() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let (zk, stop) = (env.client(), CancellationToken::new());
        let ledger = Ledger::default();
        let _ann = ledger.join(&zk, "ann", 16);
        let bob = ledger.join(&zk, "bob", 16);
        let eve = ledger.join(&zk.with_cancellation(&stop), "eve", 16);
        ledger.await_shares(&[("ann", 5), ("bob", 5), ("eve", 6)]);
        stop.cancel();
        promptly("the cancel", || ledger.await_shares(&[("ann", 7), ("bob", 9)]));
        promptly("the drop", || drop(bob));
        promptly("the handoff", || ledger.await_shares(&[("ann", 16)]));
        eve.close().expect("it has left");
        assert_eq!(children(&env, MEMBERS).len(), 1);
    });
}

#[test]
fn parents_of_the_members_and_the_claims_are_never_containers() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client().with_container_parents();
        Ledger::default().join(&zk, "ann", 1).close().expect("left");
        sleep(10 * SECOND);
        assert_eq!(children(&env, "/shards"), ["claims", "members"]);
    });
}

#[test]
fn member_joins_again_after_the_program_has_used_a_lock_below_the_fleets_path() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        let ledger = Ledger::default();
        let ann = ledger.join(&zk, "ann", 1);
        ledger.await_shares(&[("ann", 1)]);
        let lock = Lock::new(&zk, "/shards/locks/report").expect("legal");
        lock.acquire().expect("free").release().expect("held");
        env.zk.expire(zk.session_id()).expect("the session lives");
        sleep(10 * SECOND);
        assert!(ann.failure().is_none(), "{:?}", ann.failure());
        assert_eq!((ledger.runs().len(), ledger.working().len()), (2, 1));
    });
}

#[test]
fn member_claims_a_lost_item_again_only_after_its_old_work_has_returned() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let network = env.zk.proxy().expect("a port");
        let zk = Client::builder(&network.connect_string()).session_timeout(60 * SECOND).connect();
        let zk = zk.expect("serves");
        let ledger = Ledger::with_last_step(30 * SECOND);
        let _ann = ledger.join(&zk, "ann", 1);
        ledger.await_shares(&[("ann", 1)]);
        let session = zk.session_id();
        network.partition();
        while ledger.runs()[0].loss.is_none() {
            sleep(ms(100));
        }
        network.heal();
        sleep(40 * SECOND);
        assert_eq!(zk.session_id(), session);
        env.zk.expire(session).expect("the session has survived");
        sleep(40 * SECOND);

        let handoffs = ledger.handoffs();
        assert!(handoffs.len() == 2 && handoffs[0].0.loss == Some(Loss::Silence), "{handoffs:?}");
        assert!(handoffs.iter().all(|(old, new)| old.end.is_some_and(|end| end <= new.start)));
    });
}

#[test]
fn member_that_cannot_read_its_items_leaves_and_works_until_another_claims_them() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        (0..4).for_each(|item| zk.ensure_path(&format!("/tenants/{item}")).expect("new"));
        let ledger = Ledger::default();
        let ann = ledger.join_as("ann", shards(&zk, "ann").children_of("/tenants"));
        ledger.await_shares(&[("ann", 4)]);

        permit(&zk, "/tenants", Permissions::CREATE);
        sleep(60 * SECOND);
        assert_eq!(ann.failure().and_then(|error| error.code()), Some(Code::NoAuth));
        assert_eq!((children(&env, MEMBERS).len(), ledger.runs().len()), (0, 4));
        assert_eq!(ann.items().len(), 4);
        let _bob = ledger.join(&zk, "bob", 4);
        promptly("the handoff", || ledger.await_shares(&[("bob", 4)]));

        permit(&zk, "/tenants", Permissions::ALL);
        sleep(22 * SECOND);
        promptly("its return", || ledger.await_shares(&[("ann", 1), ("bob", 3)]));
        assert!(ann.failure().is_none());
    });
}

#[test]
fn rejected_claim_makes_the_member_leave_only_if_a_permission_is_missing() {
    for (code, joins) in [(Code::NoAuth, 2), (Code::QuotaExceeded, 1)] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let network = env.zk.proxy().expect("a port");
            let ledger = Ledger::default();
            let claim = Trigger::new(Operation::Create, &format!("{CLAIMS}/0*"));
            let refusal = network.once(claim, Fault::Refuse(code));
            let ann = ledger.join(&network.client().expect("serves"), "ann", 1);
            ledger.await_shares(&[("ann", 1)]);
            assert!(refusal.has_happened() && ann.failure().is_none());
            let changes = env.zk.node(MEMBERS).expect("created").stat.cversion;
            assert_eq!(changes, 2 * joins - 1);
        });
    }
}

#[test]
fn deleted_claim_is_noticed_within_20_s_if_an_acl_hides_it_or_its_parent() {
    for hides_parent in [false, true] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let zk = env.client();
            let ledger = Ledger::default();
            let _ann = ledger.join(&zk, "ann", 2);
            ledger.await_shares(&[("ann", 2)]);
            let claim = format!("{CLAIMS}/{}", children(&env, CLAIMS)[0]);
            permit(&zk, &claim, Permissions::WRITE);
            if hides_parent {
                permit(&zk, CLAIMS, Permissions::DELETE);
            }
            sleep(100 * SECOND);
            assert!(ledger.runs().iter().all(|run| run.end.is_none()));
            zk.delete(&claim, Version::Any).expect("there");
            sleep(21 * SECOND);
            let lost = ledger.runs().into_iter().filter_map(|run| Some((run.item, run.loss?)));
            assert_eq!(Vec::from_iter(lost), [("0".to_owned(), Loss::NodeDeleted)]);
        });
    }
}

#[test]
fn hold_reports_a_deleted_claim_during_the_last_step_of_a_close() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let zk = env.client();
        let operator = env.client();
        let member = shards(&zk, "ann").items([0]).join(move |_, hold: &Hold| -> Result<()> {
            hold.wait_stop(HOUR);
            sleep(SECOND);
            operator.delete(hold.path(), Version::Any)?;
            assert_eq!(hold.wait_lost(PROMPTLY), Some(Loss::NodeDeleted));
            Ok(())
        });
        await_children(&env, CLAIMS, 1);
        sleep(SECOND);
        member.expect("joined").close().expect("left");
    });
}
