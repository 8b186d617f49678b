//! Long queues, whose handles keep the names of the items from one call to the next.

use std::thread;
use std::time::{Duration, SystemTime};

use zookeeper_blocking::recipes::queue::{Item, QueueKind};
use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Acl, Applied, Client, Code, Permissions, Result, Version};

use crate::fixtures::clients::{builder, is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::nodes::await_watching;
use crate::fixtures::restore::Backup;
use crate::support::proxy::{Counts, Kind, Proxy, Way};
use crate::support::server::Ensemble;
use crate::support::wait::eventually;
use crate::support::wire::op;

/// The parent of the items of either queue.
const ITEMS: &str = "/q/entries";

/// Takes one item with a handle that it keeps.
type Take = Box<dyn Fn() -> Result<String> + Send>;

fn queue(client: &Client) -> Queue {
    Queue::new(client, ITEMS).expect("legal")
}

fn text(data: &[u8]) -> String {
    String::from_utf8_lossy(data).into_owned()
}

fn taker(client: &Client, is_locking: bool) -> Take {
    if !is_locking {
        let queue = queue(client);
        return Box::new(move || queue.take().map(|item| text(&item.data)));
    }
    let queue = LockingQueue::new(client, "/q").expect("legal");
    Box::new(move || {
        let held = queue.get()?;
        let item = text(held.data());
        held.consume().map(|()| item)
    })
}

/// Puts the numbers from 0 on, with four digits. Returns the names of their nodes.
fn fill(queue: &Queue, count: usize) -> Vec<String> {
    queue.put_many((0..count).map(|number| format!("{number:04}"))).expect("put")
}

#[track_caller]
fn assert_next(take: &Take, numbers: impl IntoIterator<Item = usize>) {
    for number in numbers {
        assert_eq!(take().expect("an item"), format!("{number:04}"));
    }
}

/// Returns a proxy, and a client that goes through it. Each of its reads is a request.
fn counted(env: &TestEnv) -> (Proxy, Client) {
    let proxy = env.proxy().near();
    let client = env.through(&proxy).merge_reads(false).connect().expect("serves");
    (proxy, client)
}

/// Counts the listings with a stat. A locking queue lists its holds that way with its items.
fn lists(proxy: &Proxy) -> usize {
    let mut sent = proxy.seen();
    sent.retain(|frame| (frame.way, frame.kind) == (Way::ToServer, Kind::Op(op::GET_CHILDREN2)));
    // An item that is held during a heartbeat gets a watch with the same opcode, and a longer path.
    let shortest = sent.iter().map(|frame| frame.bytes).min().unwrap_or(0);
    sent.iter().filter(|frame| frame.bytes < shortest + "/entry-0000000000".len()).count()
}

fn await_no_watch(client: &Client) {
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn take_costs_the_same_with_ten_times_the_items() {
    // A sync, the item, the queue's node and the delete. With holds also their list, their
    // parent's stat, and the hold.
    // The reply to a hold has up to 15 more stats. A list of 200 items has 4,800 bytes.
    for (is_locking, requests, bytes) in [(false, 4, 500), (true, 7, 2_500)] {
        for count in [200, 2_000] {
            let env = TestEnv::without_heartbeats();
            let (proxy, client) = counted(&env);
            fill(&queue(&client), count);
            let take = taker(&client, is_locking);
            assert_next(&take, 0..2);
            proxy.reset_counts();
            assert_next(&take, 2..3);
            let Counts { to_server, to_client, .. } = proxy.counts();
            figure(&format!("queue: bytes to take 1 of {count}"), to_client.bytes);
            assert_eq!(to_server.requests(), requests);
            assert_eq!((to_client.notifications, client.watch_count()), (0, 0));
            // A ping has 20 bytes.
            assert!(to_client.bytes - 20 * to_client.pings < bytes, "{to_client:?}");
        }
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn urgent_item_comes_first_and_the_queue_is_not_listed_for_it() {
    for (is_locking, is_old) in [(false, false), (true, false), (false, true)] {
        let env = TestEnv::new();
        let ((proxy, client), producer) = (counted(&env), queue(&env.client()));
        if is_old {
            proxy.forget_ops(&[op::ADD_WATCH, op::SET_WATCHES2]);
        }
        fill(&producer, 300);
        let take = taker(&client, is_locking);
        for round in 0..20 {
            assert_next(&take, [round]);
            producer.put("last").expect("put");
            producer.put(Item::new("urgent").priority(99 - round as i32)).expect("put");
            assert_eq!(take().expect("an item"), "urgent");
        }
        assert!(
            is_old || lists(&proxy) == if is_locking { 4 } else { 2 },
            "{} lists",
            lists(&proxy)
        );
        assert_eq!(client.watch_count(), usize::from(!is_old));
        drop(take);
        await_no_watch(&client);
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn steady_puts_cost_one_more_list_and_then_events() {
    for is_locking in [false, true] {
        let env = TestEnv::new();
        let ((proxy, client), producer) = (counted(&env), queue(&env.client()));
        fill(&producer, 120);
        let take = taker(&client, is_locking);
        for number in 0..130 {
            assert_next(&take, [number]);
            producer.put(format!("{:04}", number + 120)).expect("put");
        }
        assert_eq!((lists(&proxy), client.watch_count()), (if is_locking { 4 } else { 2 }, 1));
    }
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn watch_ends_when_its_handle_is_idle_or_nothing_needs_it_or_a_call_fails() {
    let env = TestEnv::new();
    let (client, producer) = (env.client(), queue(&env.client()));
    fill(&producer, 300);
    let take = taker(&client, false);
    let watch = || {
        for _ in 0..2 {
            take().expect("an item");
            producer.put(Item::new("last").priority(200)).expect("put");
        }
        take().expect("an item");
        await_watching(&client, 1);
    };
    watch();
    producer.put_many(["more"; 200]).expect("put");
    await_no_watch(&client);
    producer.put(Item::new("urgent").priority(1)).expect("put");
    assert_eq!(take().expect("an item"), "urgent");
    watch();
    (0..140).for_each(|_| drop(take().expect("an item")));
    await_no_watch(&client);
    watch();
    // Newer servers send no event for this item.
    let private = producer.acl([Acl::digest("other", "secret", Permissions::ALL)]);
    private.put(Item::new("hidden").priority(1)).expect("put");
    assert_eq!(take().expect_err("it is the first").code(), Some(Code::NoAuth));
    await_no_watch(&client);
}

#[test]
fn items_that_others_have_removed_or_changed_do_not_confuse_a_consumer() {
    for is_locking in [false, true] {
        let env = TestEnv::new();
        let ((proxy, client), other) = (counted(&env), env.client());
        let names = fill(&queue(&other), 1_000);
        let path = |number: usize| format!("{ITEMS}/{}", names[number]);
        let take = taker(&client, is_locking);
        assert_next(&take, [0]);
        for number in (1..60).filter(|number| ![2, 30].contains(number)).chain(500..540) {
            other.delete(&path(number), Version::Any).expect("there");
        }
        other.set_data(&path(61), "changed", Version::Any).expect("there");
        assert_next(&take, [2, 30, 60]);
        assert_eq!(take().expect("an item"), "changed");
        assert_eq!(lists(&proxy), if is_locking { 2 } else { 1 });
    }
}

#[test]
fn item_that_was_given_back_comes_first_and_batches_are_full() {
    let env = TestEnv::new();
    let (proxy, client) = counted(&env);
    fill(&queue(&client), 1_000);
    let [own, other] =
        [client, env.client()].map(|zk| LockingQueue::new(&zk, "/q").expect("legal"));
    for count in [3, 50] {
        let mut held = other.get_many(count).expect("items");
        let passed = own.get().expect("an item");
        assert!(passed.data() > held[count - 1].data());
        let back = held.remove(1);
        let item = back.item().clone();
        back.release().expect("held");
        let again = own.get().expect("an item");
        assert_eq!(again.item(), &item);
        held.into_iter().chain([passed, again]).for_each(|held| held.consume().expect("held"));
    }
    let batch = own.get_many(250).expect("items");
    assert!(batch.iter().map(|held| text(held.data())).eq((55..305).map(|n| format!("{n:04}"))));
    assert_eq!(lists(&proxy), 2);
}

#[test]
fn queue_that_was_filled_again_is_not_taken_for_the_old_one() {
    for is_locking in [false, true] {
        let env = TestEnv::new();
        let (client, other) = (env.client(), env.client());
        fill(&queue(&other), 200);
        let take = taker(&client, is_locking);
        assert_next(&take, 0..5);
        other.delete_recursive("/q").expect("there");
        fill(&queue(&other), 200);
        // Now the new node has the version of the old one, too.
        assert_next(&taker(&other, is_locking), [0]);
        assert_next(&take, 1..3);
    }
}

#[test]
fn take_ends_at_its_deadline_if_the_server_is_silent() {
    let env = TestEnv::new();
    let (proxy, client) = counted(&env);
    let queue = queue(&client);
    fill(&queue, 200);
    queue.take().expect("an item");
    proxy.hold(Way::ToClient);
    assert_eq!(queue.take_timeout(ms(100)).expect_err("no reply").applied(), Applied::No);
    proxy.release(Way::ToClient);
    assert_eq!(queue.take().expect("an item").data, b"0001");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn items_that_a_restore_brings_back_come_first() {
    let ensemble = Ensemble::start(1);
    let server = &ensemble.nodes()[0];
    let proxy = Proxy::start(server.address());
    let client = builder(&proxy.connect_string()).connect().expect("serves");
    fill(&queue(&client), 200);
    let take = taker(&client, false);
    assert_next(&take, [0]);
    let backup = Backup::of(server);
    assert_next(&take, 1..3);
    proxy.refuse();
    proxy.cut();
    backup.restore(server);
    proxy.accept();
    eventually("it is connected", 2 * patience(), || client.sync("/").is_ok());
    assert_next(&take, 1..3);
}

#[test]
fn wait_for_the_time_of_an_item_does_not_list_the_later_ones() {
    let env = TestEnv::new();
    let (proxy, client) = counted(&env);
    let [own, producer] = [&client, &env.client()].map(|zk| queue(zk).kind(QueueKind::Delay));
    let late = SystemTime::UNIX_EPOCH + Duration::from_secs(40_000_000_000);
    producer.put_many(vec![Item::new("late").due(late); 300]).expect("put");
    producer.put("first").expect("put");
    own.take().expect("it is due");
    thread::scope(|scope| {
        let taking = scope.spawn(|| (0..10).for_each(|_| drop(own.take().expect("an item"))));
        await_watching(&client, 1);
        for turn in 1..=10 {
            producer.put(Item::new("soon").delay(ms(20 * turn))).expect("put");
        }
        taking.join().expect("no panic");
    });
    assert_eq!((own.first_due().expect("read"), own.count().expect("read")), (Some(late), 300));
    assert_eq!(own.try_take().expect("answered"), None);
    assert_eq!(lists(&proxy), 1);
    assert!(is_late(&own.take_timeout(ms(50))));
    await_no_watch(&client);
}

#[test]
fn wait_for_room_does_not_list_the_queue_for_each_item() {
    let env = TestEnv::new();
    let ((proxy, client), consumer) = (counted(&env), queue(&env.client()));
    fill(&consumer, 300);
    let bounded = queue(&client).max_items(300);
    for _ in 0..10 {
        thread::scope(|scope| {
            let before = proxy.counts().to_server.requests();
            let putting = scope.spawn(|| bounded.put("more").expect("room in time"));
            let has_looked = || proxy.counts().to_client.requests() >= before + 2;
            eventually("it finds the queue full", patience(), has_looked);
            await_watching(&client, 1);
            assert!(!putting.is_finished());
            consumer.take().expect("an item");
        });
        assert_eq!(consumer.count().expect("read"), 300);
    }
    assert_eq!(bounded.try_put("more").expect("answered"), None);
    assert!(lists(&proxy) <= 3, "{} lists", lists(&proxy));
    // A child that is no item takes no room.
    consumer.take().expect("an item");
    client.ensure_path(&format!("{ITEMS}/other")).expect("made");
    assert!(bounded.try_put("more").expect("answered").is_some());
}

#[test]
fn ids_are_found_and_removed_without_a_list_each() {
    let env = TestEnv::new();
    let (proxy, client) = counted(&env);
    let [own, other] = [&client, &env.client()].map(|zk| queue(zk).kind(QueueKind::Id));
    let item = |id: usize| Item::new("x").id(id.to_string());
    other.put_many((0..300).map(item)).expect("put");
    for id in 0..10 {
        assert!(own.contains(&id.to_string()).expect("answered"));
        other.take().expect("an item");
        assert!(!own.contains(&id.to_string()).expect("answered"));
        other.put_many([item(1_000 + id), item(1_000 + id)]).expect("put");
        assert_eq!(own.remove(&(1_000 + id).to_string()).expect("answered"), 2);
    }
    assert_eq!(own.count().expect("read"), 290);
    assert_eq!(lists(&proxy), 2);
}

#[test]
fn contains_does_not_list_the_queue_after_some_items_with_its_id_have_gone() {
    let env = TestEnv::new();
    let (proxy, client) = counted(&env);
    let [own, other] = [&client, &env.client()].map(|zk| queue(zk).kind(QueueKind::Id));
    let items = |id: &str, count| vec![Item::new("x").id(id); count];
    let turns = (0..400).flat_map(|_| [items("a", 1), items("b", 1)]).flatten();
    let all = turns.chain(items("removed by another", 20)).chain(items("removed", 60));
    other.put_many(all).expect("put");
    assert_eq!(own.remove("removed").expect("answered"), 60);
    assert_eq!(lists(&proxy), 1);

    assert!(!own.contains("removed").expect("answered"));
    assert_eq!(other.remove("removed by another").expect("answered"), 20);
    assert!(!own.contains("removed by another").expect("answered"));
    assert_eq!(lists(&proxy), 1);
    for _ in 0..3 {
        assert_eq!(other.take_many(80).expect("items").len(), 80);
        proxy.reset_counts();
        assert!(own.contains("a").expect("answered"));
        // It reads the 40 names that are gone, and only a few items behind them.
        assert!(proxy.counts().to_server.requests() < 65, "{:?}", proxy.counts());
        assert_eq!(lists(&proxy), 0);
    }
}
