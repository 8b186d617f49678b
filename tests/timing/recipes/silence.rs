//! A session turns silent: guards report their loss in time, and no call waits for it any longer.

use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::election::CloseMode;
use zookeeper_blocking::recipes::queue::ConsumerError;
use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{
    DelayedLock, Election, Lease, Lock, LockingQueue, Modeled, MultiLock, Party, PersistentNode,
    ReentrantLock, Semaphore,
};
use zookeeper_blocking::{Applied, Client, Error, Loss, RecipeError, Result, SessionState};

use super::env::{
    HOUR, LIMIT, PROMPTLY, TestEnv, await_children, await_watching, children, lock, ms, patience,
    promptly, wait_for,
};
use crate::in_virtual_time;
use crate::support::proxy::{Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

/// The guard reports its loss within the session timeout. A server expires no session earlier.
#[test]
fn silence_is_reported_as_loss_before_another_client_can_acquire() {
    for way in [None, Some(Way::ToServer), Some(Way::ToClient)] {
        in_virtual_time(|sim| {
            sim.set_time_limit(patience());
            let env = TestEnv::new(sim);
            let proxy = env.proxy();
            let client = env.through(&proxy).connect().expect("serves");
            let guard = lock(&client).acquire().expect("free");
            let office = |client: &Client| Election::new(client, "/office").expect("legal");
            let leadership = office(&client).campaign().expect("free");
            let rival = wait_for(&env.lock());
            let candidate = office(&env.client());
            let candidate =
                thread::spawn(move || candidate.campaign_timeout(HOUR).expect("elected"));
            thread::sleep(sim.duration(LIMIT..=3 * LIMIT));
            let start = Instant::now();
            match way {
                Some(way) => proxy.lose(way),
                None => proxy.black_hole(),
            }
            assert_eq!(guard.wait_lost(HOUR), Some(Loss::Silence));
            assert_eq!(leadership.wait_lost(HOUR), Some(Loss::Silence));
            assert!(start.elapsed() < client.session_timeout(), "{:?}", start.elapsed());
            assert!(!rival.is_finished() && !candidate.is_finished(), "two holders");
            // Each attempt to reconnect that reaches the server would extend the session.
            proxy.refuse();
            proxy.cut();
            assert!(rival.join().expect("no panic").fence() > guard.fence());
            assert!(candidate.join().expect("no panic").fence() > leadership.fence());
        });
    }
}

#[test]
fn latch_reports_its_loss_within_the_session_timeout_and_leads_again_when_the_server_is_back() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let client = env.client();
        let (sender, receiver) = channel();
        let latch = election(&client).latch(move |leadership| {
            // The test may have stopped receiving.
            let _ = sender.send(leadership.map(|it| it.fence()));
        });
        let latch = latch.expect("a thread");
        let hear = || receiver.recv_timeout(patience()).expect("notified");
        let fence = hear().expect("elected");
        let (server, timeout) = (&env.zk.members()[0], client.session_timeout());
        server.stop().expect("it runs");
        assert_eq!(receiver.recv_timeout(timeout), Ok(None));
        assert!(!latch.has_leadership());
        thread::sleep(timeout);
        server.restart().expect("it is stopped");
        assert!(hear() > Some(fence));
        latch.close(CloseMode::NotifyLeader).expect("led");
        assert_eq!(hear(), None);
    });
}

fn election(client: &Client) -> Election {
    Election::new(client, "/lock").expect("legal")
}

fn lease(client: &Client) -> Lease {
    Lease::new(client, "/lease", HOUR).expect("legal")
}

type Release = (&'static str, Box<dyn FnOnce() -> Result<()>>);

/// Acquires one of each kind, and returns their releases.
fn hold_all(client: &Client) -> Vec<Release> {
    let at = |path| Lock::new(client, path).expect("legal");
    let plain = at("/plain").acquire().expect("free");
    let delayed = DelayedLock::new(at("/delayed"), HOUR).acquire().expect("free");
    let multi = MultiLock::new().lock(at("/one")).lock(at("/two")).acquire().expect("free");
    let reentrant = ReentrantLock::new(at("/reentrant")).acquire().expect("free");
    let permit = Semaphore::new(client, "/sem", 1).expect("legal").acquire().expect("free");
    let leadership = Election::new(client, "/office").expect("legal").campaign().expect("alone");
    let leased = lease(client).acquire().expect("free");
    let leading = election(client).latch(|_| {}).expect("a thread");
    leading.wait_elected(patience()).expect("alone");
    let waiting = election(client).latch(|_| {}).expect("a thread");
    // Its watch and that of the leader: it knows its node.
    eventually("the second latch waits", patience(), || client.watch_count() >= 2);
    vec![
        ("lock", Box::new(|| plain.release())),
        ("delayed lock", Box::new(|| delayed.release())),
        ("multi-lock", Box::new(|| multi.release())),
        ("reentrant lock", Box::new(|| reentrant.release())),
        ("semaphore", Box::new(|| permit.release())),
        ("leadership", Box::new(|| leadership.resign())),
        ("lease", Box::new(|| leased.release())),
        ("waiting latch", Box::new(|| waiting.close(CloseMode::Silent))),
        ("leading latch", Box::new(|| leading.close(CloseMode::NotifyLeader))),
    ]
}

#[test]
fn releases_end_when_the_session_turns_silent_and_claim_nothing() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).call_timeout(HOUR).connect().expect("serves");
        let (releases, session) = (hold_all(&client), client.session().expect("connected"));
        proxy.black_hole();
        // The first one waits for the silence, and the others find it.
        for (kind, release) in releases {
            let start = Instant::now();
            let error = release().expect_err(kind);
            assert!(
                start.elapsed() < client.session_timeout(),
                "{kind} waited for its call timeout"
            );
            assert_eq!(session.loss(), Some(Loss::Silence), "{kind} gave up early");
            assert!(matches!(error, Error::Timeout { .. }), "{kind}: {error:?}");
            assert_eq!(error.applied(), Applied::Unknown, "{kind}: {error}");
        }
        // Its record would outlast the session by an hour.
        proxy.heal();
        let other = lease(&env.client()).identifier("other");
        let _next = other.acquire_timeout(patience()).expect("released in the background");
    });
}

#[test]
fn whole_stop_fits_its_deadlines_if_the_server_has_just_frozen() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let (stop, stopped) = channel();
        let latch = election(&client).latch(move |leadership| {
            if leadership.is_some_and(|it| it.wait_stop(HOUR)) {
                stop.send(()).expect("the test waits");
            }
        });
        let latch = latch.expect("a thread");
        latch.wait_elected(patience()).expect("alone");
        proxy.hold_both();
        let start = Instant::now();
        let error = latch.close_timeout(CloseMode::NotifyLeader, ms(200)).expect_err("no reply");
        assert_eq!(error.applied(), Applied::Unknown, "{error}");
        let error = client.close_timeout(ms(500)).expect_err("no reply");
        assert!(start.elapsed() < ms(200 + 500 + 100), "{:?}", start.elapsed());
        assert!(stopped.recv_timeout(patience()).is_ok());
        let text = "close: no server confirmed it; the session remains until it times out";
        assert_eq!(error.to_string(), text);
    });
}

#[test]
fn silence_that_the_session_survives_is_a_loss_for_good_and_the_next_lock_is_sound() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        // Requests reach the server, but replies are lost. The server keeps the session, and the client
        // cannot know that.
        let guard = lock(&client).acquire().expect("free");
        proxy.lose(Way::ToClient);
        proxy.refuse();
        assert_eq!(guard.wait_lost(patience()), Some(Loss::Silence));
        // Connections work again, so the session may survive.
        proxy.heal();
        eventually("connected", patience(), || client.state() == SessionState::Connected);
        assert!(!guard.is_held(), "once lost, lost for ever");
        let fence = guard.fence();
        let released = guard.release();
        assert!(matches!(&released, Ok(()) | Err(Error::SessionExpired { .. })), "{released:?}");
        let next = lock(&client).acquire().expect("free");
        assert!(next.is_held() && next.lost().is_none() && next.fence() > fence);
        assert!(next.deadline().is_some_and(|deadline| deadline > Instant::now()));
        next.release().expect("held");
    });
}

#[test]
fn holder_that_waits_for_a_request_learns_there_that_the_lock_is_lost() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        let mut requests = guard.revocation().expect("held");
        proxy.hold_both();
        let start = Instant::now();
        let result = requests.wait_requested(2 * patience());
        assert_eq!(result.expect_err("lost").recipe(), Some(&RecipeError::NotHeld));
        assert!(start.elapsed() < client.session_timeout(), "{:?}", start.elapsed());
    });
}

/// Its thread waits for a place among the requests in flight when the session is lost.
#[test]
fn leader_is_told_of_its_loss_though_no_request_can_be_sent() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let builder = env.through(&proxy).max_in_flight(1).session_timeout(ms(10_000));
        let client = builder.connect().expect("serves");
        let (sender, receiver) = channel();
        let (go, gone) = channel::<()>();
        let election = Election::new(&client, "/leader").expect("legal");
        let latch = election.latch(move |leadership| {
            let _ = sender.send(leadership.is_some());
            if leadership.is_some() {
                let _ = gone.recv();
            }
        });
        let latch = latch.expect("a thread");
        assert_eq!(receiver.recv_timeout(patience()), Ok(true));
        proxy.refuse();
        proxy.cut();
        eventually("disconnected", patience(), || !client.state().is_connected());
        let lock = Lock::new(&client, "/lock").expect("legal");
        let waiting = {
            let lock = lock.clone();
            thread::spawn(move || lock.acquire_timeout(Duration::MAX))
        };
        // It has the only place by then.
        thread::sleep(PROMPTLY);
        go.send(()).expect("waits");
        assert_eq!(receiver.recv_timeout(ms(10_000)), Ok(false), "still believes to lead");
        proxy.accept();
        lock.cancel();
        drop(waiting.join());
        drop(latch);
    });
}

#[test]
fn item_is_held_though_its_consumer_had_waited_through_a_silence() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect();
        let client = client.expect("serves");
        let (session, queue) = (
            client.session().expect("connected"),
            LockingQueue::new(&client, "/queue").expect("legal"),
        );
        let waiting = thread::spawn(move || queue.get_timeout(patience()));
        await_watching(&client, 1);
        proxy.hold_both();
        // By the client's own clock, some time before the servers give the session up.
        session.wait_lost(patience()).expect("silence");
        proxy.release(Way::ToClient);
        proxy.release(Way::ToServer);
        LockingQueue::new(&env.client(), "/queue").expect("legal").put("item").expect("put");
        let held = waiting.join().expect("no panic").expect("an item");
        assert!(client.session_id() != session.id() || held.is_held());
    });
}

#[test]
fn release_and_close_do_not_wait_in_a_silent_session() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).connect().expect("serves");
        // Only the silence can end these calls.
        let queue = LockingQueue::new(&client.with_timeout(HOUR), "/q").expect("legal");
        queue.put_many(["1", "2"]).expect("put");
        let held = queue.get().expect("an item");
        let ((begin, begun), (finish, finished), (report, errors)) =
            (channel(), channel(), channel());
        let consumer = queue.consumer(move |_| {
            begin.send(()).expect("the test listens");
            finished.recv()
        });
        let is_settle = |error: &ConsumerError| matches!(error, ConsumerError::Settle { .. });
        let consumer = consumer.on_error(move |error| _ = report.send(is_settle(error)));
        let consumer = consumer.start().expect("a thread");
        begun.recv_timeout(patience()).expect("it has an item");
        proxy.refuse();
        proxy.cut();
        // The consumer tries to remove its item before it is closed.
        finish.send(()).expect("the handler waits");
        assert_eq!(held.wait_lost(patience()), Some(Loss::Silence));
        assert!(held.should_stop());
        consumer.close_timeout(PROMPTLY).expect("ended");
        assert_eq!(errors.try_recv(), Ok(true));
        let released = promptly("the release", || held.release());
        assert!(matches!(released, Err(Error::Timeout { .. } | Error::SessionExpired { .. })));
    });
}

#[test]
fn members_are_not_present_in_a_silent_session_and_leave_at_once() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).call_timeout(HOUR).connect().expect("serves");
        let party = Party::new(&client, "/party").expect("legal");
        let (stays, leaves) = (party.join().expect("joined"), party.join().expect("joined"));
        let persistent = PersistentNode::new(&client, "/nodes/a")
            .expect("legal")
            .persistent()
            .keep()
            .expect("made");
        assert!(stays.is_present() && persistent.is_present());
        proxy.black_hole();
        eventually("the session is silent", patience(), || !stays.is_present());
        assert!(!stays.is_fresh() && !persistent.is_present());
        let start = Instant::now();
        for left in [leaves.leave(), persistent.close()] {
            let error = left.expect_err("no server confirms it");
            assert!(matches!(error, Error::Timeout { .. }) || error.is_lost(), "{error}");
        }
        assert!(start.elapsed() < PROMPTLY);
        proxy.heal();
        proxy.cut();
        await_children(&env, "/nodes", 0);
        eventually("only the other one is listed", patience(), || {
            stays.is_present() && children(&env, "/party").len() == 1
        });
    });
}

#[test]
fn loss_of_the_guard_ends_a_fenced_write() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = Arc::new(env.proxy());
        let client = env.through(&proxy).call_timeout(HOUR).connect().expect("serves");
        let guard = lock(&client).acquire().expect("free");
        let value = Modeled::<u32>::new(&client, "/n", Codec::text()).expect("legal");
        let network = proxy.clone();
        proxy.before(Way::ToServer, Pick::Op(ops::MULTI), 1, move || network.black_hole());
        let error = value.put_fenced(&1, &guard).expect_err("no reply");
        assert_eq!(error.applied(), Applied::Unknown, "{error}");
        let start = Instant::now();
        let error = value.put_fenced(&1, &guard).expect_err("no server");
        assert!(error.is_lost() && start.elapsed() < client.session_timeout(), "{error}");
    });
}

/// The node of the lost term belongs to a session that may have survived.
#[test]
fn close_does_not_confirm_while_the_node_of_an_earlier_term_exists() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let client = env.through(&proxy).call_timeout(HOUR).connect().expect("serves");
        let (sender, leads) = channel();
        let latch = election(&client).latch(move |it| _ = sender.send(it.is_some()));
        let latch = latch.expect("a thread");
        assert_eq!(leads.recv_timeout(patience()), Ok(true));
        proxy.black_hole();
        assert_eq!(leads.recv_timeout(patience()), Ok(false));
        // The delete of the node and the first request of the next term.
        eventually("it runs again", patience(), || client.in_flight() >= 2);
        let closed = latch.close(CloseMode::Silent);
        assert!(matches!(closed, Err(Error::Timeout { .. })), "{closed:?}");
    });
}

/// A follower whose link to the leader recovers in one direction looks like this.
#[test]
fn old_replies_do_not_renew_a_guard() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let guard = env.lock_through(&proxy).acquire().expect("free");
        assert_eq!(guard.wait_lost(ms(6_000)), None);
        let stalled_at = Instant::now();
        proxy.hold(Way::ToClient);
        thread::sleep(ms(10_000));
        proxy.hold(Way::ToServer);
        proxy.release(Way::ToClient);
        assert_eq!(guard.wait_lost(HOUR), Some(Loss::Silence));
        assert!(stalled_at.elapsed() <= ms(17_500), "{:?}", stalled_at.elapsed());
    });
}

#[test]
fn guard_survives_a_stall_that_ends_and_replies_that_stay_slow() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let proxy = env.proxy();
        let guard = env.lock_through(&proxy).acquire().expect("free");
        proxy.hold(Way::ToClient);
        thread::sleep(ms(10_000));
        proxy.heal();
        assert_eq!(guard.wait_lost(patience()), None);
        proxy.delay(Way::ToClient, ms(5_000));
        assert_eq!(guard.wait_lost(patience()), None);
    });
}
