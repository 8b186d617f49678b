//! Semaphores never have more holders than their limit, which may change. They serve first come,
//! first served.
//!
//! Covers the behaviour of Kazoo's `test_lock.py` (`TestSemaphore`) and of Curator's
//! `TestInterProcessSemaphore` (`testReleaseInChunks`, `testRelease1AtATime`,
//! `testThreadedLeaseIncrease`, `testNoOrphanedNodes`, `testMaxPerSession`,
//! `testAcquireAfterLostServer`).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use zookeeper_blocking::recipes::{NameStyle, Semaphore, lock::SemaphoreGuard};
use zookeeper_blocking::{Acl, Client, Code, CreateMode, Error, RecipeError, Version};

use crate::fixtures::clients;
use crate::fixtures::clients::{doomed, expire, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error, ms};
use crate::support::forge::{AUTO, Forge};
use crate::support::proxy::{Act, Pick, Way};
use crate::support::server::Place;
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

const STYLES: [NameStyle; 2] = [NameStyle::Kazoo, NameStyle::Curator];

fn semaphore(client: &Client, style: NameStyle, max: u32) -> Semaphore {
    Semaphore::new(client, "/sem", max).expect("legal").name_style(style)
}

fn wait_for(semaphore: &Semaphore) -> thread::JoinHandle<SemaphoreGuard> {
    let semaphore = semaphore.clone();
    thread::spawn(move || semaphore.acquire().expect("granted in time"))
}

/// Where the leases are, and where the door is.
fn rooms(style: NameStyle) -> [&'static str; 2] {
    match style {
        NameStyle::Kazoo => ["/sem", "/sem-__lock__"],
        _ => ["/sem/leases", "/sem/locks"],
    }
}

/// How many leases and waiters a witness sees.
fn seen(env: &TestEnv, style: NameStyle) -> [usize; 2] {
    let mut raw = env.raw();
    let count = rooms(style).map(|room| {
        raw.children(&format!("{}{room}", env.chroot.path())).unwrap_or_default().len()
    });
    raw.close();
    count
}

#[track_caller]
fn await_seen(env: &TestEnv, style: NameStyle, wanted: [usize; 2]) {
    let mut last = [0; 2];
    let start = Instant::now();
    while start.elapsed() < patience() {
        last = seen(env, style);
        if last == wanted {
            return;
        }
        thread::sleep(ms(2));
    }
    panic!("not {wanted:?} leases and waiters but {last:?}");
}

#[test]
fn as_many_hold_as_there_are_leases_and_the_next_waits_its_turn() {
    for style in STYLES {
        let env = TestEnv::new();
        let clients: Vec<_> = (0..4).map(|_| env.client()).collect();
        let semaphores: Vec<_> = clients.iter().map(|client| semaphore(client, style, 2)).collect();
        assert_eq!(semaphores[0].holders().expect("answered"), []);
        let first = semaphores[0].clone().identifier("first").acquire().expect("free");
        let second = semaphores[1].clone().identifier("second").acquire().expect("free");
        assert!(second.fence() > first.fence());
        assert!(semaphores[2].try_acquire().expect("answered").is_none());
        // A new holder releases the internal lock in the background. The next client must be its
        // only contender.
        await_seen(&env, style, [2, 0]);
        let third = wait_for(&semaphores[2]);
        await_seen(&env, style, [2, 1]);
        let fourth = wait_for(&semaphores[3]);
        await_seen(&env, style, [2, 2]);
        let holders = semaphores[3].holders().expect("answered");
        let who: Vec<_> = holders.iter().map(|holder| holder.identifier_text()).collect();
        assert_eq!(who, ["first", "second"]);
        assert_eq!(holders[0].session_id, clients[0].session_id());
        assert_eq!(holders[0].fence, first.fence());
        let fence = second.fence();
        second.release().expect("held");
        let third = third.join().expect("no panic");
        assert!(third.fence() > fence);
        thread::sleep(ms(30));
        assert!(!fourth.is_finished(), "more holders than leases");
        first.release().expect("held");
        let fourth = fourth.join().expect("no panic");
        assert!(fourth.fence() > third.fence());
        third.release().expect("held");
        drop(fourth);
        await_seen(&env, style, [0, 0]);
    }
}

#[test]
fn nodes_are_as_each_client_makes_them() {
    let env = TestEnv::new();
    let client = env.client();
    let lease = semaphore(&client, NameStyle::Kazoo, 3).identifier("we").acquire().expect("free");
    assert_eq!(client.get_data("/sem").expect("there").0, b"3");
    let name = lease.path().strip_prefix("/sem/").expect("a child");
    assert!(name.len() == 32 && name.bytes().all(|b| b.is_ascii_hexdigit()), "{name}");
    let (data, stat) = client.get_data(lease.path()).expect("there");
    assert_eq!((&*data, stat.ephemeral_owner), (&b"we"[..], client.session_id()));
    assert_eq!(stat.czxid, lease.fence());
    lease.release().expect("held");

    let curator = Semaphore::new(&client, "/two", 3).expect("legal").name_style(NameStyle::Curator);
    let lease = curator.acquire().expect("free");
    let name = lease.path().strip_prefix("/two/leases/_c_").expect("a protected child");
    assert!(name.contains("-lease-") && name.ends_with("-0000000000"), "{name}");
    let locks = client.exists("/two/locks").expect("answered").expect("made");
    assert_eq!(locks.num_children, 0);
    lease.release().expect("held");
}

/// The node is persistent, though this client's parents are containers, which go when they are
/// empty.
#[test]
fn maximum_that_was_set_is_not_forgotten_with_the_last_lease() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves").with_container_parents();
    let semaphore = Semaphore::new(&client, "/sem", 2).expect("legal").follow_max();
    semaphore.acquire().expect("free").release().expect("held");
    semaphore.set_max(5).expect("set");
    assert_eq!(client.get_data("/sem").expect("there").0, b"5");
    // No Stat says what is a container.
    let made = proxy.counts().to_server.ops;
    assert!(!made.contains_key(&op::CREATE_CONTAINER), "{made:?}");
}

#[test]
fn maximum_that_is_not_ours_is_refused_and_one_that_is_no_number_is_not() {
    let env = TestEnv::new();
    let client = env.client();
    let ours = semaphore(&client, NameStyle::Kazoo, 1);
    ours.acquire().expect("free").release().expect("held");
    let other = semaphore(&client, NameStyle::Kazoo, 2);
    for refused in
        [other.acquire().map(drop), other.try_acquire().map(drop), other.get_max().map(drop)]
    {
        let error = refused.expect_err("another maximum");
        let (why, words) = (error.recipe(), error.to_string());
        let is_right = matches!(why, Some(RecipeError::LimitMismatch { stored: 1, own: 2, .. }));
        assert!(
            is_right && words.contains("has 1 leases; this handle was created with 2"),
            "{words}"
        );
        assert!(words.contains("`follow_max`") && words.contains("`set_max`"), "{words}");
    }
    await_seen(&env, NameStyle::Kazoo, [0, 0]);
    // Kazoo's `test_inconsistent_max_leases_other_data`.
    for data in ["a$", ""] {
        client.set_data("/sem", data, Version::Any).expect("there");
        other.acquire().expect("free").release().expect("held");
    }
    assert_eq!(other.get_max().expect("answered"), 2);
    let refused = other.set_max(3);
    assert!(matches!(refused, Err(Error::Invalid { .. })), "{refused:?}");
}

#[test]
fn followed_maximum_lets_more_in_and_fewer() {
    let env = TestEnv::new();
    let client = env.client();
    for (style, count) in [(NameStyle::Kazoo, None), (NameStyle::Curator, Some("/count"))] {
        let make = |client: &Client| {
            let semaphore = semaphore(client, style, 1);
            match count {
                Some(path) => semaphore.shared_count(path).expect("legal"),
                None => semaphore.follow_max(),
            }
        };
        let one = make(&client);
        let first = one.acquire().expect("free");
        let waiting = [wait_for(&make(&env.client())), wait_for(&make(&env.client()))];
        await_seen(&env, style, [1, 2]);
        thread::sleep(ms(20));
        one.set_max(3).expect("stored");
        let [second, third] = waiting.map(|waiting| waiting.join().expect("no panic"));
        assert_eq!(one.get_max().expect("answered"), 3);
        if let Some(path) = count {
            assert_eq!(client.get_data(path).expect("there").0, [0, 0, 0, 3]);
        }
        // Fewer: nobody comes in until fewer hold.
        one.set_max(1).expect("stored");
        assert!(first.is_held() && second.is_held() && third.is_held());
        let waiting = wait_for(&make(&env.client()));
        await_seen(&env, style, [3, 1]);
        first.release().expect("held");
        second.release().expect("held");
        thread::sleep(ms(30));
        assert!(!waiting.is_finished(), "let in beside as many as there may be");
        third.release().expect("held");
        waiting.join().expect("no panic").release().expect("held");
        one.set_max(0).expect("stored");
        assert!(one.try_acquire().expect("answered").is_none());
    }
}

#[test]
fn as_many_can_be_taken_together_as_a_raised_maximum_has_and_are_listed_in_order() {
    let env = TestEnv::new();
    let semaphore = semaphore(&env.client(), NameStyle::Kazoo, 1).follow_max();
    semaphore.set_max(7).expect("stored");
    let leases = semaphore.acquire_many(7).expect("free");
    let holders = semaphore.holders().expect("answered");
    assert!(holders.iter().map(|holder| holder.fence).eq(leases.iter().map(|lease| lease.fence())));
}

#[test]
fn several_are_taken_all_or_none_and_given_back_one_by_one() {
    for style in STYLES {
        let env = TestEnv::new();
        let client = env.client();
        let semaphore = semaphore(&client, style, 5);
        for (count, why) in [(0, "none"), (6, "more than there are")] {
            let refused = semaphore.acquire_many(count);
            assert!(matches!(refused, Err(Error::Invalid { .. })), "{why}: {refused:?}");
        }
        let mut three = semaphore.acquire_many(3).expect("free");
        let fences: Vec<_> = three.iter().map(|lease| lease.fence()).collect();
        assert!(fences.is_sorted_by(|a, b| a < b), "{fences:?}");
        assert!(semaphore.try_acquire_many(3).expect("answered").is_none());
        await_seen(&env, style, [3, 0]);
        let (own, timeout) = (semaphore.clone(), scaled(ms(150)));
        let timed_out = thread::spawn(move || own.acquire_many_timeout(3, timeout));
        let timed_out = timed_out.join().expect("no panic");
        assert!(is_late(&timed_out), "{timed_out:?}");
        await_seen(&env, style, [3, 0]);
        let own = semaphore.clone();
        let waiting = thread::spawn(move || own.acquire_many(4).expect("granted in time"));
        await_seen(&env, style, [3, 1]);
        // One that wants fewer does not pass it.
        let behind = wait_for(&semaphore);
        await_seen(&env, style, [3, 2]);
        three.pop().expect("three").release().expect("held");
        thread::sleep(ms(30));
        assert!(!waiting.is_finished() && !behind.is_finished());
        three.pop().expect("two").release().expect("held");
        let four = waiting.join().expect("no panic");
        await_seen(&env, style, [5, 1]);
        drop(four);
        behind.join().expect("no panic").release().expect("held");
        drop(three);
        await_seen(&env, style, [0, 0]);
    }
}

#[test]
fn cancel_ends_the_waits_and_a_later_acquire_is_not_concerned() {
    let env = TestEnv::new();
    let client = env.client();
    let semaphore = semaphore(&client, NameStyle::Kazoo, 1);
    let held = semaphore.acquire().expect("free");
    await_seen(&env, NameStyle::Kazoo, [1, 0]);
    // One behind the door, one in the line before it.
    let waiting: Vec<_> = (0..2)
        .map(|number| {
            let own = semaphore.clone();
            let waiting = thread::spawn(move || own.acquire().map(drop));
            await_seen(&env, NameStyle::Kazoo, [1, number + 1]);
            waiting
        })
        .collect();
    semaphore.cancel();
    for waiting in waiting {
        let result = waiting.join().expect("no panic");
        assert_recipe_error(result, RecipeError::Cancelled);
    }
    await_seen(&env, NameStyle::Kazoo, [1, 0]);
    held.release().expect("held");
    semaphore.acquire().expect("free").release().expect("held");
}

#[test]
fn timed_out_waits_leave_no_watch_and_no_node() {
    for style in STYLES {
        let env = TestEnv::new();
        let client = env.client();
        let held = semaphore(&client, style, 1).acquire().expect("free");
        let waiter = env.client();
        let own = semaphore(&waiter, style, 1);
        for _ in 0..5 {
            let timed_out = own.acquire_timeout(scaled(ms(60)));
            assert!(is_late(&timed_out), "{timed_out:?}");
        }
        await_seen(&env, style, [1, 0]);
        eventually("no watch is left", patience(), || waiter.watch_count() == 0);
        held.release().expect("held");
    }
}

#[test]
fn waiter_whose_session_expires_gets_its_lease_with_the_next() {
    // Kazoo's `test_handle_session_loss`.
    for style in STYLES {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let (client, session) = doomed(|| env.through(&proxy));
        let held = semaphore(&env.client(), style, 1).acquire().expect("free");
        let waiting = wait_for(&semaphore(&client, style, 1));
        await_seen(&env, style, [1, 1]);
        expire(&proxy, env.chroot.server(), &session);
        eventually("the next session", patience(), || {
            client.session_id() != session.id() && client.session().is_ok()
        });
        await_seen(&env, style, [1, 1]);
        held.release().expect("held");
        let lease = waiting.join().expect("no panic");
        assert_eq!(lease.session().id(), client.session_id());
        lease.release().expect("held");
    }
}

#[test]
fn holder_whose_session_expires_is_notified_and_its_lease_goes_to_the_next() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let lost = semaphore(&client, NameStyle::Kazoo, 1).acquire().expect("free");
    let waiting = wait_for(&semaphore(&env.client(), NameStyle::Kazoo, 1));
    await_seen(&env, NameStyle::Kazoo, [1, 1]);
    expire(&proxy, env.chroot.server(), &session);
    let lease = waiting.join().expect("no panic");
    assert!(lease.fence() > lost.fence());
    assert!(lost.wait_lost(patience()).is_some() && !lost.is_held());
    let released = lost.release();
    assert!(matches!(released, Err(Error::SessionExpired { .. })), "{released:?}");
    lease.release().expect("held");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn no_lease_and_no_waiter_is_left_behind_whatever_answer_is_lost() {
    for style in STYLES {
        let env = TestEnv::new();
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let in_peace = semaphore(&client, style, 1).acquire().expect("free");
        let sent = proxy.counts().to_server.ops;
        in_peace.release().expect("held");
        for step in [op::CREATE2, op::GET_CHILDREN, op::GET_DATA] {
            for nth in 1..=sent.get(&step).map_or(0, |count| 2.min(*count)) {
                for way in [Way::ToServer, Way::ToClient] {
                    let env = TestEnv::new();
                    let proxy = env.proxy();
                    let client = env.through(&proxy).connect().expect("serves");
                    let semaphore = semaphore(&client, style, 1);
                    proxy.once(way, Pick::Op(step), nth, Act::LoseAndCut);
                    // Granted all the same, and one node only.
                    let lease = semaphore.acquire().expect("free");
                    await_seen(&env, style, [1, 0]);
                    proxy.once(way, Pick::Op(op::DELETE), 1, Act::LoseAndCut);
                    lease.release().expect("held");
                    await_seen(&env, style, [0, 0]);
                }
            }
        }
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn lease_that_is_given_back_wakes_one_of_fifty_waiters() {
    for style in STYLES {
        const WAITERS: usize = 50;
        let env = TestEnv::new();
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let held = semaphore(&env.client(), style, 2).acquire_many(2).expect("free");
        let own = semaphore(&client, style, 2);
        let served = AtomicUsize::new(0);
        thread::scope(|scope| {
            for _ in 0..WAITERS {
                scope.spawn(|| {
                    let lease = own.acquire().expect("granted in time");
                    served.fetch_add(1, Ordering::SeqCst);
                    lease.release().expect("held");
                });
            }
            await_seen(&env, style, [2, WAITERS]);
            // The first watches the leases, and the second the first.
            eventually("two watch", patience(), || client.watch_count() >= 2);
            proxy.reset_counts();
            drop(held);
        });
        let counts = proxy.counts();
        assert_eq!(served.load(Ordering::SeqCst), WAITERS);
        let per = counts.to_client.notifications as f64 / WAITERS as f64;
        // One for the lease, one for the door.
        assert!(per <= 2.2, "{counts:?}");
        figure("semaphore, notifications a hand-over", per);
    }
}

#[test]
fn numbers_that_run_out_let_in_no_more_than_the_maximum() {
    let mut log = Forge::new().create("/sem", b"", AUTO);
    for parent in ["/sem-__lock__", "/sem/locks", "/sem/leases"] {
        let child = format!("{parent}/x");
        log = log.create(parent, b"", AUTO).create(&child, b"", i32::MAX - 10).delete(&child);
    }
    let server = Place::start_with_log(log.finish());
    for style in STYLES {
        let inside = AtomicUsize::new(0);
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let client = clients::connect(&server.connect_string()).expect("serves");
                    let own = semaphore(&client, style, 2);
                    for _ in 0..10 {
                        let lease = own.acquire().expect("granted in time");
                        assert!(inside.fetch_add(1, Ordering::SeqCst) < 2, "too many");
                        thread::yield_now();
                        inside.fetch_sub(1, Ordering::SeqCst);
                        lease.release().expect("held");
                    }
                });
            }
        });
    }
}

#[test]
fn nodes_deleted_under_waiters_are_made_again_and_they_go_on() {
    for style in STYLES {
        let env = TestEnv::new();
        let client = env.client();
        let held = semaphore(&client, style, 1).acquire().expect("free");
        let waiting = wait_for(&semaphore(&env.client(), style, 1));
        await_seen(&env, style, [1, 1]);
        // An admin clears the place.
        client.delete_recursive("/sem").expect("there");
        let lease = waiting.join().expect("no panic");
        assert!(held.release().is_err(), "its node was deleted");
        lease.release().expect("held");
        for path in ["/sem", "/sem-__lock__"] {
            client.delete_recursive(path).expect("answered");
        }
        let lease = semaphore(&client, style, 1).acquire().expect("made again");
        lease.release().expect("held");
    }
}

#[test]
fn children_that_are_no_leases_are_not_counted() {
    let env = TestEnv::new();
    let client = env.client();
    for style in STYLES {
        let room = rooms(style)[0];
        for junk in ["config", "x-lease-12", "__lock__0000000001"] {
            let path = format!("{room}/{junk}");
            client.create_with_parents(zookeeper_blocking::op::Create::new(path)).expect("new");
        }
        let semaphore = semaphore(&client, style, 1);
        let lease = semaphore.try_acquire().expect("answered").expect("free");
        assert_eq!(semaphore.holders().expect("answered").len(), 1);
        lease.release().expect("held");
        client.delete_recursive("/sem").expect("there");
    }
}

#[test]
fn acl_is_set_on_every_node() {
    let env = TestEnv::new();
    let builder = Client::builder(&env.chroot.connect_string());
    let owner = builder.auth("digest", "we:secret").connect().expect("serves");
    for style in STYLES {
        let semaphore = semaphore(&owner, style, 2).acl([Acl::creator_all()]);
        let lease = semaphore.acquire().expect("free");
        let mut nodes = vec!["/sem", lease.path()];
        nodes.extend(rooms(style));
        for node in nodes {
            let (acl, _) = owner.get_acl(node).expect("ours");
            assert!(acl.len() == 1 && acl[0].id.starts_with("we:"), "{node}: {acl:?}");
        }
        let stranger = Semaphore::new(&env.client(), "/sem", 2).expect("legal");
        assert_code(stranger.name_style(style).acquire().map(drop), Code::NoAuth);
        lease.release().expect("held");
        owner.delete_recursive("/sem").expect("ours");
        owner.delete_recursive("/sem-__lock__").expect("ours");
    }
}

#[test]
fn semaphore_may_be_acquired_in_a_callback() {
    let env = TestEnv::new();
    let client = env.client();
    let held = semaphore(&env.client(), NameStyle::Kazoo, 1).acquire().expect("free");
    let (sender, receiver) = std::sync::mpsc::channel();
    let inner = semaphore(&client, NameStyle::Kazoo, 1);
    client
        .submit_with(zookeeper_blocking::op::Exists::new("/"), move |_| {
            let result = inner.acquire().and_then(SemaphoreGuard::release);
            sender.send(result).expect("the test waits");
        })
        .expect("open");
    await_seen(&env, NameStyle::Kazoo, [1, 1]);
    held.release().expect("held");
    receiver.recv_timeout(patience()).expect("not stuck").expect("granted and released");
}

#[test]
fn bad_paths_and_numbers_are_refused_at_once() {
    let env = TestEnv::new();
    let client = env.client();
    for (path, max) in [("/", 1), ("", 1), ("/a/", 1), ("/a", 0), ("/a", 1 << 31)] {
        let refused = Semaphore::new(&client, path, max);
        assert!(matches!(refused, Err(Error::Invalid { .. })), "{path} {max}");
    }
    client.create("/x", "", CreateMode::Persistent).expect("new");
}

#[test]
fn first_handle_that_follows_the_maximum_stores_its_own_in_curators_layout() {
    let env = TestEnv::new();
    let client = env.client();
    let [first, second] = [1, 5].map(|max| {
        let semaphore = Semaphore::new(&client, "/pool", max).expect("legal");
        semaphore.name_style(NameStyle::Curator).follow_max()
    });
    let _lease = first.acquire().expect("free");
    assert!(second.try_acquire().expect("answered").is_none());
    assert_eq!(second.get_max().expect("answered"), 1);
}
