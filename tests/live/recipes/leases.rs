//! Leases: one holder until the end, by the leader's clock, with an increasing fence.
//!
//! Covers the behaviour of Kazoo's `test_lease.py`. They use a fake clock. These use the leader's,
//! so the leases are short.

use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{Lease, MultiLease, lease::HeldLease};
use zookeeper_blocking::{Acl, Client, Error, RecipeError, Version};

use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::locks::{TestEnv, assert_recipe_error, ms};
use crate::fixtures::nodes::await_watchers;
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::{code, op};

const LONG: Duration = Duration::from_secs(600);

fn lease(client: &Client, holder: &str, duration: Duration) -> Lease {
    Lease::new(client, "/lock", duration).expect("legal").identifier(holder)
}

fn take(lease: &Lease) -> Option<HeldLease> {
    lease.try_acquire().expect("answered")
}

/// Waits until only the record is left, and its writer has left the queue.
#[track_caller]
fn await_record_alone(env: &TestEnv) {
    eventually("only the record", patience(), || env.nodes() == ["lease_holder"]);
}

#[test]
fn record_is_kazoos_byte_for_byte_with_the_leaders_time() {
    let env = TestEnv::new();
    let client = env.client();
    let held = take(&lease(&client, "caf\u{e9} \"7\"", LONG)).expect("free");
    let (data, stat) = client.get_data("/lock/lease_holder").expect("there");
    let text = String::from_utf8(data).expect("ASCII");
    let end = text.strip_prefix(r#"{"version": 1, "holder": "caf\u00e9 \"7\"", "end": ""#);
    let end = end.and_then(|rest| rest.strip_suffix("\"}")).expect("Kazoo's form");
    assert_eq!(end.len(), "2026-11-26T13:00:00".len(), "{end}");
    assert_eq!((stat.ephemeral_owner, stat.czxid), (0, held.fence()));
    let holder = lease(&client, "x", LONG).holder().expect("answered").expect("one");
    let exact = stat.ctime_ms + 600_000;
    assert!(holder.end_s * 1000 <= exact, "{holder:?} ends after {exact}");
    // This client considers it ended no later than that.
    let left = held.end() - Instant::now();
    assert!(left <= LONG, "{left:?}");
}

#[test]
fn lease_outlives_its_client_and_its_session() {
    let env = TestEnv::new();
    let client = env.client();
    let held = take(&lease(&client, "gone", LONG)).expect("free");
    client.close().expect("acknowledged");
    assert!(held.is_held(), "a lease is no ephemeral node");
    drop(held);
    assert!(take(&lease(&env.client(), "other", LONG)).is_none());
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let own = lease(&client, "gone", LONG);
    let held = take(&own).expect("the same name");
    expire(&proxy, env.chroot.server(), &session);
    eventually("the next session", patience(), || client.session_id() != session.id());
    let again = held.renew().expect("answered").expect("ours still");
    assert!(again.fence() > held.fence());
    again.release().expect("ours");
    assert!(take(&lease(&env.client(), "other", LONG)).is_some());
}

#[test]
fn renewal_is_for_the_lease_itself_and_not_for_its_name() {
    let env = TestEnv::new();
    let (one, two) = (env.client(), env.client());
    let first = take(&lease(&one, "same", LONG)).expect("free");
    let second = take(&lease(&two, "same", LONG)).expect("as Kazoo, by the name");
    assert!(second.fence() > first.fence());
    assert!(first.renew().expect("answered").is_none(), "taken over meanwhile");
    assert_recipe_error(first.release(), RecipeError::NotHeld);
    let third = second.renew().expect("answered").expect("the present one");
    assert!(third.fence() > second.fence());
    third.release().expect("ours");
    assert_eq!(lease(&one, "x", LONG).holder().expect("answered"), None);
    await_gone(&env);
}

#[track_caller]
fn await_gone(env: &TestEnv) {
    eventually("nothing left", patience(), || env.nodes().is_empty());
}

#[test]
fn wait_ends_with_the_lease_of_another_or_with_its_release() {
    let env = TestEnv::new();
    let (one, two) = (env.client(), env.client());
    let short = take(&lease(&one, "one", ms(1_500))).expect("free");
    let long = lease(&two, "two", LONG);
    let second = long.acquire().expect("granted at the end");
    assert!(Instant::now() >= short.end(), "before the end");
    assert!(second.fence() > short.fence());
    let own = lease(&one, "one", LONG);
    let timed_out = own.acquire_timeout(scaled(ms(150)));
    assert!(is_late(&timed_out), "{timed_out:?}");
    eventually("no watch is left", patience(), || one.watch_count() == 0);
    let waiter = own.clone();
    let waiting = thread::spawn(move || waiter.acquire());
    eventually("it watches", patience(), || one.watch_count() == 1);
    own.cancel();
    let cancelled = waiting.join().expect("no panic");
    assert_recipe_error(cancelled, RecipeError::Cancelled);
    eventually("no watch is left", patience(), || one.watch_count() == 0);
    let waiting = thread::spawn(move || own.acquire().expect("granted in time"));
    eventually("it watches", patience(), || one.watch_count() == 1);
    let fence = second.fence();
    second.release().expect("ours");
    assert!(waiting.join().expect("no panic").fence() > fence);
    await_record_alone(&env);
}

#[test]
fn newer_version_is_left_alone_and_invalid_data_is_reported() {
    let env = TestEnv::new();
    let client = env.client();
    let own = lease(&client, "one", LONG);
    assert!(take(&own).is_some());
    // Kazoo's `test_overtake_refuse`/`test_old_version_crashes`: another version is nobody's to
    // take.
    client.set_data("/lock/lease_holder", "{\"version\": 2}", Version::Any).expect("there");
    assert!(take(&own).is_none());
    assert_eq!(own.holder().expect("answered"), None);
    client.set_data("/lock/lease_holder", "junk", Version::Any).expect("there");
    assert_recipe_error(own.try_acquire(), RecipeError::Unreadable);
    assert_recipe_error(own.holder(), RecipeError::Unreadable);
    await_record_alone(&env);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lost_answers_make_no_second_lease_and_leave_nobody_in_the_line() {
    let env = TestEnv::new();
    for step in [op::CREATE2, op::GET_CHILDREN, op::SET_DATA, op::GET_DATA, op::MULTI] {
        for way in [Way::ToServer, Way::ToClient] {
            let proxy = env.proxy();
            let client = env.through(&proxy).connect().expect("serves");
            let own = lease(&client, "one", LONG);
            proxy.once(way, Pick::Op(step), 1, Act::LoseAndCut);
            let held = take(&own).expect("free");
            let (_, stat) = client.get_data("/lock/lease_holder").expect("there");
            assert_eq!(stat.czxid, held.fence(), "{step}");
            proxy.once(way, Pick::Op(step), 1, Act::LoseAndCut);
            let renewed = held.renew().expect("answered").expect("ours");
            assert!(renewed.fence() > held.fence(), "{step}");
            // Nothing is stamped nor read for a release.
            if ![op::SET_DATA, op::GET_DATA].contains(&step) {
                proxy.once(way, Pick::Op(step), 1, Act::LoseAndCut);
            }
            renewed.release().expect("ours");
            await_gone(&env);
        }
    }
}

#[test]
fn line_node_deleted_by_hand_is_no_reason_to_give_up() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let own = lease(&client, "one", LONG);
    for step in [op::SET_DATA, op::MULTI] {
        let caught = proxy.caught().len();
        proxy.once(Way::ToServer, Pick::Op(step), 1, Act::Hold);
        let taking = own.clone();
        let taking = thread::spawn(move || take(&taking).expect("ours"));
        proxy.wait_caught(caught + 1);
        let mut raw = env.raw();
        for node in env.nodes().iter().filter(|node| *node != "lease_holder") {
            raw.delete(&format!("{}/{node}", env.path()), -1).expect("there");
        }
        proxy.heal();
        let held = taking.join().expect("no panic");
        let (_, stat) = client.get_data("/lock/lease_holder").expect("there");
        assert_eq!(stat.czxid, held.fence());
        await_record_alone(&env);
    }
}

#[test]
fn acl_is_set_on_every_node() {
    let env = TestEnv::new();
    let builder = Client::builder(&env.chroot.connect_string()).auth("digest", "we:secret");
    let owner = builder.connect().expect("serves");
    let own = lease(&owner, "one", LONG).acl([Acl::creator_all()]);
    assert!(take(&own).is_some());
    for node in ["/lock", "/lock/lease_holder"] {
        let (acl, _) = owner.get_acl(node).expect("ours");
        assert!(acl.len() == 1 && acl[0].id.starts_with("we:"), "{node}: {acl:?}");
    }
}

#[test]
fn bad_durations_and_paths_are_refused_at_once() {
    let env = TestEnv::new();
    let client = env.client();
    let year = Duration::from_secs(365 * 24 * 3600);
    for (path, duration) in [("/", LONG), ("lock", LONG), ("/lock", ms(999)), ("/lock", year * 101)]
    {
        let refused = Lease::new(&client, path, duration);
        assert!(matches!(refused, Err(Error::Invalid { .. })), "{path} {duration:?}");
    }
    let refused = MultiLease::new(&client, "/lock", 0, LONG);
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
}

/// Its watch is set by a look of its own, after the one that found another holder.
#[test]
fn waiter_whose_watch_could_not_be_set_notices_a_release_all_the_same() {
    for act in [Act::Refuse(code::THROTTLED_OP), Act::LoseAndCut] {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let held = take(&lease(&env.client(), "one", LONG)).expect("free");
        let client = env.through(&proxy).connect().expect("serves");
        proxy.once(Way::ToServer, Pick::Op(op::GET_DATA), 2, act);
        let waiter = lease(&client, "two", LONG);
        let waiting = thread::spawn(move || waiter.acquire_timeout(patience()));
        proxy.wait_caught(1);
        held.release().expect("ours");
        drop(waiting.join().expect("no panic").expect("released"));
    }
}

#[test]
fn holders_without_an_identifier_do_not_share_a_lease() {
    let env = TestEnv::new();
    let client = env.client();
    let nameless = || Lease::new(&client, "/lock", LONG).expect("legal");
    for (one, other) in [(nameless(), nameless()), (lease(&client, "", LONG), nameless())] {
        let held = take(&one).expect("free");
        assert!(take(&other).is_none() && take(&lease(&client, "", LONG)).is_none());
        let clone = one.clone();
        assert!(take(&clone).expect("its own").fence() > held.fence());
        take(&one).expect("its own").release().expect("held");
    }
}

#[test]
fn one_of_several_leases_is_waited_for_until_the_first_is_released() {
    let env = TestEnv::new();
    let slots = |name: &str| {
        MultiLease::new(&env.client(), "/slots", 2, LONG).expect("legal").identifier(name)
    };
    let (one, two, three) = (slots("one"), slots("two"), slots("three"));
    let _first = one.acquire().expect("free");
    let second = two.acquire().expect("free");
    assert!(three.try_acquire().expect("answered").is_none());
    let waiting = thread::spawn(move || three.acquire_timeout(patience()));
    for slot in ["/slots/0/lease_holder", "/slots/1/lease_holder"] {
        await_watchers(&env, slot, 1);
    }
    second.release().expect("held");
    let third = waiting.join().expect("no panic").expect("released");
    assert!(third.is_held() && two.try_acquire().expect("answered").is_none());
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lease_does_not_end_later_for_its_holder_than_for_the_others() {
    let env = TestEnv::new();
    let lease = lease(&env.client(), "one", LONG);
    for _ in 0..200 {
        let held = lease.acquire().expect("renewed");
        let end_s = lease.holder().expect("answered").expect("held").end_s;
        // The servers have the same clock. In this order, a delay only makes `own` earlier.
        let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970");
        let own = now + (held.end() - Instant::now());
        assert!(own <= Duration::from_secs(end_s.unsigned_abs()), "{own:?} is after {end_s}");
    }
}

#[test]
fn guard_from_before_a_renewal_knows_of_the_release() {
    let env = TestEnv::new();
    let lease = Lease::new(&env.client(), "/lease", Duration::from_secs(3600)).expect("legal");
    let first = lease.try_acquire().expect("answered").expect("free");
    let second = first.renew().expect("answered").expect("still held");
    assert!(first.is_held());
    second.release().expect("held");
    assert!(!first.is_held());
    let third = lease.try_acquire().expect("answered").expect("free");
    first.release().expect_err("not held");
    assert!(third.is_held());
}
