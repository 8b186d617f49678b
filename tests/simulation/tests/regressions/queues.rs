//! Faults of queues and barriers that the simulation has found, each caused by hand.

use std::thread;
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::barrier::Inside;
use zookeeper_blocking::recipes::queue::{Item, QueueKind};
use zookeeper_blocking::recipes::{Barrier, DoubleBarrier, LockingQueue, Queue};
use zookeeper_blocking::testing::{Direction, Ensemble, Fault, Lag, Member, Operation, Trigger};
use zookeeper_blocking::{Applied, Client, RecipeError, Version};
use zookeeper_sim::{Sim, check};

/// Returns a client of the leader, a client of a follower, and that follower.
fn near_and_far(sim: Sim) -> (Client, Client, &'static Member) {
    let members = sim.ensemble(Ensemble::builder().members(3)).members();
    let connect = |member: &Member| {
        Client::builder(&member.connect_string()).sync_heartbeats(false).connect().unwrap()
    };
    (connect(&members[2]), connect(&members[0]), &members[0])
}

fn queue(client: &Client, kind: QueueKind) -> Queue {
    Queue::new(client, "/queue").unwrap().kind(kind)
}

#[test]
fn take_from_a_lagging_server_gets_the_item_that_is_due_first() {
    check(3, |sim| {
        let (near, far, follower) = near_and_far(sim);
        let producer = queue(&near, QueueKind::Delay);
        let ago = |seconds| SystemTime::now() - Duration::from_secs(seconds);
        producer.put(Item::new("second").due(ago(1))).unwrap();
        follower.lag(Lag::UntilNeeded).unwrap();
        producer.put(Item::new("first").due(ago(9))).unwrap();
        assert_eq!(queue(&far, QueueKind::Delay).take().unwrap().data, b"first");
    });
}

#[test]
fn get_from_a_lagging_server_gets_the_item_that_was_released() {
    check(4, |sim| {
        let (near, far, follower) = near_and_far(sim);
        let queue = |client| {
            LockingQueue::with_lock_path(client, "/queue", "/holds", QueueKind::Simple).unwrap()
        };
        queue(&near).put_many(["first", "second"]).unwrap();
        let held = queue(&near).get().unwrap();
        follower.lag(Lag::UntilNeeded).unwrap();
        held.release().unwrap();
        let held =
            if sim.chance(0.5) { queue(&far).get().ok() } else { queue(&far).try_get().unwrap() };
        assert_eq!(held.unwrap().data(), b"first");
    });
}

#[test]
fn lagging_server_does_not_contain_an_item_that_was_removed() {
    check(3, |sim| {
        let (near, far, follower) = near_and_far(sim);
        queue(&near, QueueKind::Id).put(Item::new("").id("x")).unwrap();
        follower.lag(Lag::UntilNeeded).unwrap();
        assert_eq!(queue(&near, QueueKind::Id).remove("x").unwrap(), 1);
        assert!(!queue(&far, QueueKind::Id).contains("x").unwrap());
    });
}

#[test]
fn first_batch_of_holds_takes_few_round_trips() {
    check(3, |sim| {
        let proxy = sim.ensemble(Ensemble::builder()).proxy().unwrap();
        let client = proxy.client().unwrap().with_timeout(Duration::from_secs(4));
        let queue = LockingQueue::new(&client, "/queue").unwrap();
        queue.put_many(["item"; 40]).unwrap();
        proxy.delay(Direction::ToServer, Duration::from_millis(100));
        assert_eq!(queue.try_get_many(40).unwrap().len(), 40);
    });
}

/// Returns a server with a queue of ids whose only item, "old", has the last number, and a handle.
/// Another child keeps consumers from replacing its node.
fn used_up(sim: Sim) -> (&'static Ensemble, Queue) {
    let zk = sim.ensemble(Ensemble::builder());
    let client = zk.client().unwrap();
    client.ensure_path("/queue/other").unwrap();
    zk.set_sequence("/queue", i32::MAX).unwrap();
    let queue = queue(&client, QueueKind::Id);
    queue.put(Item::new("old").id("x")).unwrap();
    (zk, queue)
}

#[test]
fn delayed_consumer_loses_no_item_with_the_last_number() {
    check(12, |sim| {
        let (zk, plain) = used_up(sim);
        let (proxy, is_locking, removes) = (zk.proxy().unwrap(), sim.chance(0.5), sim.chance(0.5));
        let take = move |client: &Client| {
            if !is_locking {
                return queue(client, QueueKind::Id).take().unwrap().data;
            }
            let queue = LockingQueue::with_lock_path(client, "/queue", "/holds", QueueKind::Id);
            let held = queue.unwrap().get().unwrap();
            let data = held.data().to_vec();
            held.consume().map(|()| data).unwrap()
        };
        let overtake = move || {
            match removes {
                true => assert_eq!(plain.remove("x").unwrap(), 1),
                false => assert_eq!(take(&zk.client().unwrap()), b"old"),
            }
            plain.put(Item::new("new").id("x")).unwrap();
        };
        proxy.before(Trigger::new(Operation::Transaction, "/queue/queue-*"), overtake).unwrap();
        assert_eq!(take(&proxy.client().unwrap()), b"new");
    });
}

#[test]
fn lost_hold_keeps_the_order_beside_an_item_with_the_last_number() {
    check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let producer = LockingQueue::new(&zk.client().unwrap(), "/queue").unwrap();
        producer.put_many(["first", "second"]).unwrap();
        zk.set_sequence("/queue/entries", i32::MAX).unwrap();
        producer.put("last").unwrap();
        // With one request in flight, the second hold would overtake the repetition of the first.
        let proxy = zk.proxy().unwrap();
        let client = Client::builder(&proxy.connect_string()).max_in_flight(1).connect().unwrap();
        let first_hold = Trigger::new(Operation::Transaction, "/queue/taken/*");
        let loss = proxy.once(first_hold, Fault::LoseRequest);
        let held = LockingQueue::new(&client, "/queue").unwrap().get_many(3).unwrap();
        assert!(loss.has_happened());
        assert_eq!(held[0].data(), b"first");
    });
}

#[test]
fn removal_whose_reply_is_lost_leaves_the_next_item_of_the_same_name() {
    check(3, |sim| {
        let (zk, direct) = used_up(sim);
        let (proxy, producer) = (zk.proxy().unwrap(), direct.clone());
        proxy.once(Trigger::new(Operation::Delete, "/queue/*"), Fault::LoseReply);
        let put = move || drop(producer.put(Item::new("new").id("x")).unwrap());
        proxy.before(Trigger::new(Operation::Exists, "/queue/*"), put).unwrap();
        let removed = queue(&proxy.client().unwrap(), QueueKind::Id).remove("x");
        assert_eq!(removed.unwrap_err().applied(), Applied::Unknown);
        assert_eq!(direct.take().unwrap().data, b"new");
    });
}

#[test]
fn create_whose_reply_is_lost_does_not_close_a_barrier_that_was_opened() {
    check(3, |sim| {
        let zk = sim.ensemble(Ensemble::builder());
        let (proxy, path) = (&*Box::leak(Box::new(zk.proxy().unwrap())), "/app/barrier");
        let make_parent = move || {
            zk.client().unwrap().ensure_path("/app").unwrap();
            proxy.hold(Direction::ToClient);
        };
        proxy.before(Trigger::new(Operation::Create, path), make_parent).unwrap();
        let barrier = Barrier::new(&proxy.client().unwrap(), path).unwrap();
        let creating = thread::spawn(move || barrier.create());
        sim.eventually("it is closed", Duration::from_secs(5), || zk.node(path).is_some());
        zk.client().unwrap().delete_recursive("/app").unwrap();
        proxy.cut();
        proxy.heal();
        let created = creating.join().unwrap();
        assert_eq!(created.unwrap_err().applied(), Applied::Unknown);
        assert!(zk.node(path).is_none());
    });
}

fn enter(client: &Client) -> Inside {
    DoubleBarrier::new(client, "/barrier", 1).unwrap().enter().unwrap()
}

fn assert_waits(inside: Inside) {
    let error = inside.leave_timeout(Duration::from_secs(5)).unwrap_err();
    assert!(matches!(error.recipe(), Some(RecipeError::TimedOut { .. })), "{error}");
}

#[test]
fn leave_on_a_lagging_server_waits_for_a_member_that_has_just_entered() {
    check(3, |sim| {
        let (near, far, follower) = near_and_far(sim);
        let first = enter(&far);
        thread::sleep(Duration::from_secs(1));
        follower.lag(Lag::UntilNeeded).unwrap();
        let _second = enter(&near);
        assert_waits(first);
    });
}

#[test]
fn member_whose_node_was_deleted_waits_for_one_that_entered_after_it() {
    check(3, |sim| {
        let client = sim.ensemble(Ensemble::builder()).client().unwrap();
        let (first, _second) = (enter(&client), enter(&client));
        client.delete(first.path(), Version::Any).unwrap();
        assert_waits(first);
    });
}
