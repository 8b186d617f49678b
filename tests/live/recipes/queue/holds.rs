//! Held items of a locking queue: who holds them, what happens if another client deletes them, and
//! several at once.

use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::HeldItem};
use zookeeper_blocking::{
    Acl, Applied, Client, Code, CreateMode, Error, Permissions, RecipeError, Result, Transaction,
    Version,
};

use crate::fixtures::clients::{is_late, patience};
use crate::fixtures::locks::TestEnv;
use crate::fixtures::nodes::{await_children, children};
use crate::support::proxy::{Pick, Way};
use crate::support::wait::eventually;
use crate::support::wire::op;

fn queue(client: &Client) -> LockingQueue {
    LockingQueue::new(client, "/queue").expect("legal")
}

fn get(queue: &LockingQueue) -> HeldItem {
    queue.get().expect("an item")
}

fn text(held: &HeldItem) -> String {
    String::from_utf8(held.data().to_vec()).expect("text")
}

#[track_caller]
fn assert_not_held(result: Result<()>) {
    match result {
        Err(Error::Recipe { why: RecipeError::NotHeld, .. }) => {}
        other => panic!("not NotHeld but {other:?}"),
    }
}

/// Deletes the only hold, as an admin would.
fn take_away(env: &TestEnv, client: &Client) {
    let holds = children(env, "/queue/taken");
    client.delete(&format!("/queue/taken/{}", holds[0]), Version::Any).expect("there");
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn item_that_another_holds_now_is_not_consumed_let_go_or_written_for() {
    let env = TestEnv::new();
    let (client, other) = (env.client(), env.client());
    queue(&client).put("item").expect("put");
    client.create("/result", "", CreateMode::Persistent).expect("new");
    // Of another session, and of the same.
    for rival in [queue(&other), queue(&client)] {
        let result = || Transaction::new().set_data("/result", "late", Version::Any);
        let consume: [&dyn Fn(HeldItem) -> Result<()>; 4] = [
            &|held| held.consume(),
            &|held| held.consume_with(result()),
            &|held| held.release(),
            &|held| {
                let set = held.transaction().set_data("/result", "late", Version::Any).commit();
                let refused = set.expect_err("not held");
                // After a heartbeat, the guard's watch has already reported the deletion.
                let is_refused = matches!(refused.code(), Some(Code::BadVersion | Code::NoNode));
                assert!(is_refused, "{refused}");
                Err(held.release().expect_err("not held"))
            },
        ];
        for act in consume {
            let late = get(&queue(&client));
            take_away(&env, &client);
            let held = get(&rival);
            assert!(held.fence() > late.fence());
            assert_not_held(act(late));
            // Nor does the drop of the late one take it away.
            client.sync("/").expect("served");
            thread::sleep(Duration::from_millis(30));
            assert_eq!(children(&env, "/queue/taken").len(), 1, "the rival's hold");
            held.transaction().check("/result", 0).commit().expect("held");
            held.release().expect("held");
        }
        // A drop alone.
        let late = get(&queue(&client));
        take_away(&env, &client);
        let held = get(&rival);
        drop(late);
        client.sync("/").expect("served");
        thread::sleep(Duration::from_millis(30));
        held.release().expect("held still");
    }
    let held = get(&queue(&other));
    held.consume().expect("held");
    assert_eq!(client.get_data("/result").expect("there").0, b"");
    assert_eq!(queue(&client).count().expect("answered"), 0);
}

/// Kazoo and Curator make holds that nobody wrote to, and do not write to the item.
#[test]
fn item_that_a_consumer_of_kazoo_holds_now_is_not_consumed() {
    let env = TestEnv::without_heartbeats();
    let (client, other) = (env.client(), env.client());
    queue(&client).put("item").expect("put");
    for act in [HeldItem::consume, HeldItem::release] {
        let late = get(&queue(&client));
        let hold = format!("/queue/taken/{}", children(&env, "/queue/taken")[0]);
        take_away(&env, &client);
        other.create(&hold, "Kazoo's", CreateMode::Ephemeral).expect("free");
        let checked = late.transaction().set_data("/queue", "", Version::Any).commit();
        assert!(matches!(checked, Err(Error::Transaction { index: 1, .. })), "{checked:?}");
        assert_not_held(act(late));
        assert_eq!(other.get_data(&hold).expect("still there").0, b"Kazoo's");
        other.delete(&hold, Version::Any).expect("there");
    }
    assert_eq!(text(&get(&queue(&client))), "item");
}

#[test]
fn item_that_was_changed_under_its_holder_is_not_consumed_and_comes_again_as_it_is() {
    let env = TestEnv::new();
    let client = env.client();
    queue(&client).put("old").expect("put");
    let late = get(&queue(&client));
    client.set_data(late.path(), "new", Version::Any).expect("there");
    assert_not_held(late.consume());
    await_children(&env, "/queue/taken", 0);
    let held = get(&queue(&client));
    assert_eq!(text(&held), "new");
    held.consume().expect("held");
}

/// Consumers may have no right to write the items, and need none.
#[test]
fn item_that_may_only_be_read_and_one_that_is_large_are_held_and_consumed() {
    let env = TestEnv::new();
    let client = env.client();
    let reader = queue(&client).acl([Acl::world(Permissions::READ)]);
    client.ensure_path("/queue/entries").expect("made");
    client.ensure_path("/queue/taken").expect("made");
    reader.put("read only").expect("put");
    let queue = queue(&client);
    queue.put(vec![b'x'; 100_000]).expect("put");
    let [small, large] = [get(&queue), get(&queue)];
    assert_eq!((text(&small), large.data().len()), ("read only".into(), 100_000));
    for held in [&small, &large] {
        held.transaction().check("/queue", Version::Any).commit().expect("held");
        let (_, stat) = client.get_data(held.path()).expect("there");
        assert_eq!(stat.version, 0, "not written");
    }
    small.consume().expect("held");
    take_away(&env, &client);
    assert_not_held(large.consume());
    get(&queue).consume().expect("held");
    assert_eq!(queue.count().expect("answered"), 0);
}

#[test]
fn several_items_are_held_at_once_each_for_itself() {
    let env = TestEnv::without_heartbeats();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let (queue, other) = (queue(&client), queue(&env.client()));
    assert!(queue.try_get_many(5).expect("answered").is_empty());
    other.put_many((0..7).map(|n| n.to_string())).expect("put");
    let taken = get(&other);
    let held = queue.try_get_many(4).expect("answered");
    assert_eq!(held.iter().map(text).collect::<Vec<_>>(), ["1", "2", "3", "4"]);
    assert!(queue.try_get_many(0).expect("nothing to do").is_empty());
    let rest = queue.get_many(9).expect("there are some");
    assert_eq!(rest.iter().map(text).collect::<Vec<_>>(), ["5", "6"]);
    assert!(queue.try_get_many(9).expect("answered").is_empty());
    let late = self::queue(&env.client().with_timeout(Duration::from_millis(30))).get_many(9);
    assert!(is_late(&late), "{late:?}");
    // A waiting consumer gets the first items that arrive.
    let own = queue.clone();
    let waiting = thread::spawn(move || {
        own.get_many(9).expect("given back").iter().map(text).collect::<Vec<_>>()
    });
    eventually("it waits", patience(), || client.watch_count() == 2);
    taken.release().expect("held");
    assert_eq!(waiting.join().expect("no panic"), ["0"]);
    let mut held = held.into_iter();
    held.next().expect("four").consume().expect("held");
    drop(held);
    drop(rest);
    await_children(&env, "/queue/taken", 0);
    assert_eq!(queue.count().expect("answered"), 6);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn several_items_are_held_once_when_answers_are_lost() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let client = env.through(&proxy).connect().expect("serves");
    let queue = queue(&client);
    queue.put_many((0..5).map(|n| n.to_string())).expect("put");
    // The directory of the holds is there: else what is lost is a refusal.
    get(&queue).release().expect("held");
    for code in [op::MULTI, op::GET_DATA, op::GET_CHILDREN2] {
        for lost in [true, false] {
            if lost {
                proxy.drop_reply_to(code)
            } else {
                proxy.drop_request(code)
            }
            let caught = proxy.caught().len();
            let held = queue.try_get_many(5).expect("answered");
            assert_eq!(proxy.caught().len(), caught + 1, "something was lost");
            assert_eq!(held.iter().map(text).collect::<Vec<_>>(), ["0", "1", "2", "3", "4"]);
            assert_eq!(children(&env, "/queue/taken").len(), 5);
            for held in held {
                held.release().expect("held, and once");
            }
            await_children(&env, "/queue/taken", 0);
        }
    }
}

/// A large item is not written when it is held, so all its holds have the same versions.
#[test]
fn release_whose_reply_is_lost_leaves_the_next_hold_of_a_large_item() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let other = queue(&env.client());
    other.put(vec![0; 70_000]).expect("put");
    let first = get(&queue(&env.through(&proxy).connect().expect("serves")));
    proxy.refuse();
    proxy.drop_reply_to(op::MULTI);
    let releasing = thread::spawn(move || first.release());
    let second = get(&other);
    proxy.accept();
    releasing.join().expect("no panic").expect("released");
    assert!(other.try_get().expect("answered").is_none(), "two hold the item");
    second.consume().expect("still held");
}

#[test]
fn consumer_does_not_try_each_item_of_a_batch_that_another_one_got_first() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), queue(&env.client()));
    let slow = queue(&env.through(&proxy).connect().expect("serves"));
    other.put_many(vec!["job"; 201]).expect("put");
    let (keep, _batch) = std::sync::mpsc::channel();
    proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 1, move || {
        keep.send(other.get_many(200).expect("items")).expect("kept");
    });
    let _held = get(&slow);
    let requests = proxy.counts().to_server.requests();
    assert!(requests < 50, "{requests} requests");
}

#[test]
fn cancel_ends_a_consumer_that_loses_its_item_to_another_one() {
    // Several times, because the wait for a slow reply notices the cancel too.
    (0..10).for_each(|_| cancel_while_the_item_is_lost());
}

fn cancel_while_the_item_is_lost() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), queue(&env.client()));
    let slow = queue(&env.through(&proxy).connect().expect("serves"));
    other.put_many(["first", "second"]).expect("put");
    let cancelled = slow.clone();
    proxy.before(Way::ToServer, Pick::Op(op::GET_DATA), 1, move || {
        get(&other).consume().expect("held");
        cancelled.cancel();
    });
    assert_eq!(slow.get().expect_err("cancelled").recipe(), Some(&RecipeError::Cancelled));
}

#[test]
fn changed_item_returns_to_the_queue_though_the_first_release_is_lost() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), env.client());
    let client = env.through(&proxy).connect().expect("serves");
    queue(&other).put("old").expect("put");
    let held = get(&queue(&client));
    other.set_data(held.path(), "new", Version::Any).expect("set");
    proxy.drop_request(op::MULTI);
    let released = held.release();
    assert_eq!(queue(&other).get_timeout(patience()).expect("returned").data(), b"new");
    assert_eq!(released.expect_err("changed").recipe(), Some(&RecipeError::NotHeld));
}

#[test]
fn lost_consumption_of_an_item_that_somebody_deleted_is_no_success() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), env.client());
    let client = env.through(&proxy).connect().expect("serves");
    queue(&other).put("item").expect("put");
    let held = get(&queue(&client));
    other.delete(held.path(), Version::Any).expect("there");
    proxy.drop_request(op::MULTI);
    assert_not_held(held.consume_with(Transaction::new().set_data("/queue", "done", Version::Any)));
    await_children(&env, "/queue/taken", 0);
}

/// The servers delete an empty queue if it is a container. Then its names start again.
#[test]
fn consumption_whose_reply_is_lost_leaves_the_next_item_of_the_same_name() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), env.client());
    let client = env.through(&proxy).connect().expect("serves");
    queue(&other).put("old").expect("put");
    let held = get(&queue(&client));
    proxy.refuse();
    proxy.drop_reply_to(op::MULTI);
    let consumed = thread::spawn(move || held.consume());
    proxy.wait_caught(1);
    other.delete("/queue/entries", Version::Any).expect("empty");
    queue(&other).put("new").expect("put");
    let next = get(&queue(&other));
    proxy.accept();
    consumed.join().expect("no panic").expect("consumed");
    assert_eq!(queue(&other).count().expect("listed"), 1, "the new item is lost");
    next.consume().expect("still held");
}

#[test]
fn take_whose_reply_is_lost_does_not_mistake_the_next_item_of_the_same_name() {
    let env = TestEnv::new();
    let (proxy, other) = (env.proxy(), env.client());
    let client = env.through(&proxy).connect().expect("serves");
    let plain = |client: &Client| Queue::new(client, "/queue").expect("legal");
    plain(&other).put("old").expect("put");
    proxy.refuse();
    proxy.drop_reply_to(op::MULTI);
    let taken = thread::spawn(move || plain(&client).take());
    proxy.wait_caught(1);
    other.delete("/queue", Version::Any).expect("empty");
    plain(&other).put("new").expect("put");
    proxy.accept();
    let error = taken.join().expect("no panic").expect_err("the old item is lost");
    assert_eq!(error.applied(), Applied::Unknown);
}

#[test]
fn put_many_takes_whatever_put_takes() {
    fn put_generic(
        queue: &LockingQueue,
        jobs: Vec<impl Into<zookeeper_blocking::recipes::queue::Item>>,
    ) -> usize {
        queue.put_many(jobs).expect("put").len()
    }

    let env = TestEnv::new();
    let client = env.client();
    let texts = vec![String::from("a")];
    let bytes = vec![vec![b'b']];
    let shared = [std::sync::Arc::<[u8]>::from(&b"c"[..])];
    let queue = LockingQueue::new(&client, "/jobs").expect("legal");
    queue.put_many(&texts).expect("put");
    queue.try_put_many(&bytes).expect("put");
    queue.put_many(&shared).expect("put");
    assert_eq!(put_generic(&queue, vec!["d"]), 1);
    let held = queue.get_many(4).expect("free");
    assert_eq!(Vec::from_iter(held.iter().flat_map(|item| item.data().to_vec())), b"abcd");

    let plain = Queue::new(&client, "/mail").expect("legal");
    plain.put_many(&texts).expect("put");
    plain.try_put_many(&bytes).expect("put");
    assert_eq!(plain.count().expect("answered"), 2);
}

#[test]
fn debug_of_a_held_item_shows_the_item_and_not_the_client() {
    let env = TestEnv::new();
    let queue = LockingQueue::new(&env.client(), "/jobs").expect("legal");
    queue.put("job").expect("put");
    let held = queue.get().expect("free");
    let text = format!("{held:?}");
    assert!(text.contains(held.path()) && text.contains(&format!("{:?}", held.item())), "{text}");
    assert!(text.len() < 300, "{text}");
}
