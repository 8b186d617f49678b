//! Queues shared with Kazoo 2.11.

use std::thread;

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::HeldItem, queue::Item};
use zookeeper_blocking::{Client, RecipeError};

use crate::fixtures::clients::{is_late, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, assert_recipe_error, ms};
use crate::fixtures::nodes::{await_children, children, whole};
use crate::interop::kazoo::Kazoo;
use crate::interop::victim::{Victim, play};
use crate::support::process::test_name;
use crate::support::wait::eventually;

fn kazoo(env: &TestEnv) -> Kazoo {
    Kazoo::start(&env.chroot.connect_string())
}

fn queue(client: &Client) -> Queue {
    Queue::new(client, "/queue").expect("legal")
}

fn locking(client: &Client) -> LockingQueue {
    LockingQueue::new(client, "/queue").expect("legal")
}

fn text(data: &[u8]) -> String {
    String::from_utf8(data.to_vec()).expect("text")
}

fn take(queue: &Queue) -> String {
    text(&queue.take().expect("an item").data)
}

fn get(queue: &LockingQueue) -> HeldItem {
    queue.get().expect("an item")
}

/// What is wanted of the one who works on an item: each once, in the order of the names.
fn sorted(items: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut items: Vec<_> = items.into_iter().filter(|item| !item.is_empty()).collect();
    items.sort_unstable();
    items
}

fn numbered(who: &str, count: usize) -> impl Iterator<Item = String> + '_ {
    (0..count).map(move |number| format!("{who} {number:02}"))
}

/// Puts from both sides, in turn; returns the items in the order in which they are to be served.
fn put_all_sorts(python: &Kazoo, name: &str, put: impl Fn(&str, i32)) -> Vec<String> {
    let mut items = Vec::new();
    for (number, priority) in [100, 999, 0, 100, 0, 999, 7, 100].into_iter().enumerate() {
        let theirs = format!("python {number}");
        assert_eq!(python.ask(&["put", name, &theirs, &priority.to_string()]), "None");
        let ours = format!("rust {number}");
        put(&ours, priority);
        items.extend([(priority, theirs), (priority, ours)]);
    }
    // Stable: within a priority, in the order in which they were put.
    items.sort_by_key(|(priority, _)| *priority);
    items.into_iter().map(|(_, item)| item).collect()
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn items_of_both_come_by_priority_then_in_the_order_of_putting() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let ours = queue(&env.client());
    python.make("q", "queue", &["/queue"]);
    assert_eq!(python.ask(&["get", "q"]), "None");
    let put = |item: &str, priority| {
        ours.put(Item::new(item).priority(priority)).expect("put");
    };
    let expected = put_all_sorts(&python, "q", put);
    assert_eq!(ours.count().expect("answered"), expected.len());
    assert_eq!(python.ask(&["len", "q"]), expected.len().to_string());
    // In turn, which Kazoo's list of old times has to stand.
    for pair in expected.chunks(2) {
        assert_eq!(take(&ours), pair[0]);
        assert_eq!(python.ask(&["get", "q"]), pair[1]);
    }
    assert_eq!(python.ask(&["get", "q"]), "None");
    assert!(ours.try_take().expect("answered").is_none());
    // Several put at once are in Kazoo's order too.
    ours.put_many(["one", "two", "three"].map(|item| Item::new(item).priority(5))).expect("put");
    assert_eq!(python.ask(&["put", "q", "four", "5"]), "None");
    assert_eq!(python.ask(&["drain", "q"]), "one,two,three,four");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn item_that_kazoo_puts_wakes_ours() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let ours = queue(&env.client());
    python.make("q", "queue", &["/queue"]);
    let waiting = thread::spawn(move || take(&ours));
    eventually("its node is there", patience(), || {
        let mut raw = env.raw();
        let there = raw.exists(&whole(&env, "/queue")).is_ok();
        raw.close();
        there
    });
    assert!(!waiting.is_finished());
    assert_eq!(python.ask(&["put", "q", "gr\u{fc}n", "100"]), "None");
    assert_eq!(waiting.join().expect("no panic"), "gr\u{fc}n");
    assert_eq!(children(&env, "/queue"), <[String; 0]>::default());
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn each_item_is_taken_once_while_both_take() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let ours = queue(&env.client());
    ours.put_many(numbered("rust", 60)).expect("put");
    python.make("q", "queue", &["/queue"]);
    let asked = python.begin(&["drain", "q"]);
    let mut taken = Vec::new();
    while let Some(item) = ours.try_take().expect("answered") {
        taken.push(text(&item.data));
    }
    let theirs = asked.answer();
    figure("interop: of 60 items ours took", taken.len());
    let all = taken.into_iter().chain(theirs.split(',').map(str::to_owned));
    assert_eq!(sorted(all), numbered("rust", 60).collect::<Vec<_>>());
}

// ---- LockingQueue ----

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn item_that_one_holds_is_passed_over_by_the_other() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let ours = locking(&env.client());
    for name in ["a", "b"] {
        python.make(name, "locking", &["/queue"]);
    }
    assert_eq!(python.ask(&["get", "a", "0.05"]), "None");
    let put = |item: &str, priority| {
        ours.put(Item::new(item).priority(priority)).expect("put");
    };
    let expected = put_all_sorts(&python, "a", put);
    let first = get(&ours);
    assert_eq!(text(first.data()), expected[0]);
    assert_eq!(python.ask(&["get", "a", "10"]), expected[1]);
    let third = get(&ours);
    assert_eq!((text(third.data()), third.item().priority), (expected[2].clone(), Some(0)));
    assert_eq!(python.ask(&["get", "b", "10"]), expected[3]);
    // Held items are in the queue for both.
    assert_eq!(ours.count().expect("answered"), expected.len());
    assert_eq!(python.ask(&["len", "a"]), expected.len().to_string());
    // A released item returns to its old position, for the first consumer that asks.
    first.release().expect("held");
    assert_eq!(python.ask(&["release", "a"]), "True");
    assert_eq!(python.ask(&["get", "a", "10"]), expected[0]);
    let second = get(&ours);
    assert_eq!(text(second.data()), expected[1]);
    // What is consumed does not.
    assert_eq!(python.ask(&["consume", "a"]), "True");
    assert_eq!(python.ask(&["consume", "b"]), "True");
    second.consume().expect("held");
    third.consume().expect("held");
    assert_eq!(ours.count().expect("answered"), expected.len() - 4);
    assert_eq!(python.ask(&["get", "a", "10"]), expected[4]);
    assert_eq!(python.ask(&["holds", "a"]), "True");
    assert_eq!(text(get(&ours).data()), expected[5]);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn item_that_is_put_or_let_go_wakes_whoever_waits() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let client = env.client();
    let ours = locking(&client);
    for name in ["a", "b"] {
        python.make(name, "locking", &["/queue"]);
    }
    // Put by this crate.
    let asked = python.begin(&["get", "a", "60"]);
    await_children(&env, "/queue", 2);
    ours.put("first").expect("put");
    assert_eq!(asked.answer(), "first");
    // Let go by Kazoo.
    let own = ours.clone();
    let waiting = thread::spawn(move || get(&own));
    thread::sleep(ms(50));
    assert!(!waiting.is_finished(), "it is held");
    assert_eq!(python.ask(&["release", "a"]), "True");
    let held = waiting.join().expect("no panic");
    assert_eq!(text(held.data()), "first");
    // Let go by this crate.
    let asked = python.begin(&["get", "b", "60"]);
    thread::sleep(ms(50));
    assert!(asked.is_answered().is_none(), "it is held");
    held.release().expect("held");
    assert_eq!(asked.answer(), "first");
    // Put by Kazoo.
    let waiting = thread::spawn(move || get(&ours));
    thread::sleep(ms(50));
    assert_eq!(python.ask(&["put", "a", "second", "100"]), "None");
    assert_eq!(text(waiting.join().expect("no panic").data()), "second");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn hold_that_somebody_deleted_is_lost_for_its_holder_and_the_item_for_nobody() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let ours = locking(&env.client());
    for name in ["a", "b"] {
        python.make(name, "locking", &["/queue"]);
    }
    ours.put("item").expect("put");
    let delete_hold = || {
        let mut raw = env.raw();
        let holds = children(&env, "/queue/taken");
        raw.delete(&whole(&env, &format!("/queue/taken/{}", holds[0])), -1).expect("there");
        raw.close();
    };
    let held = get(&ours);
    delete_hold();
    assert_recipe_error(held.consume(), RecipeError::NotHeld);
    assert_eq!(python.ask(&["get", "a", "10"]), "item");
    assert_eq!(python.ask(&["holds", "a"]), "True");
    delete_hold();
    assert_eq!(python.ask(&["consume", "a"]), "NoNodeError");
    // Nor can this crate consume what Kazoo holds now.
    for act in [HeldItem::consume, HeldItem::release] {
        let late = get(&ours);
        delete_hold();
        assert_eq!(python.ask(&["get", "b", "10"]), "item");
        assert_recipe_error(act(late), RecipeError::NotHeld);
        assert_eq!(python.ask(&["holds", "b"]), "True");
        assert_eq!(python.ask(&["release", "b"]), "True");
    }
    let held = get(&ours);
    // Kazoo finds another's mark.
    assert_eq!(python.ask(&["holds", "a"]), "False");
    assert_eq!(python.ask(&["consume", "a"]), "False");
    held.consume().expect("held");
    assert_eq!(ours.count().expect("answered"), 0);
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn killed_consumer_of_kazoo_gives_its_item_back_to_ours() {
    let env = TestEnv::new();
    let mut python = kazoo(&env);
    let ours = locking(&env.client());
    ours.put("item").expect("put");
    python.make("a", "locking", &["/queue"]);
    assert_eq!(python.ask(&["get", "a", "10"]), "item");
    assert!(ours.try_get().expect("answered").is_none());
    assert!(is_late(&ours.get_timeout(ms(50))));
    python.kill();
    let held = ours.get_timeout(patience()).expect("given back in time");
    assert_eq!(text(held.data()), "item");
    held.consume().expect("held");
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn killed_consumer_of_ours_gives_its_item_back_to_kazoo() {
    if play(|client| get(&locking(client))) {
        return;
    }
    let env = TestEnv::new();
    let python = kazoo(&env);
    python.make("a", "locking", &["/queue"]);
    assert_eq!(python.ask(&["put", "a", "item", "100"]), "None");
    let name = test_name!("killed_consumer_of_ours_gives_its_item_back_to_kazoo");
    let mut ours = Victim::start(name, &env.chroot.connect_string());
    await_children(&env, "/queue/taken", 1);
    assert_eq!(python.ask(&["get", "a", "0.05"]), "None");
    let asked = python.begin(&["get", "a", "60"]);
    ours.kill();
    assert_eq!(asked.answer(), "item");
    assert_eq!(python.ask(&["consume", "a"]), "True");
    assert_eq!(children(&env, "/queue/entries"), <[String; 0]>::default());
}

#[test]
#[ignore = "needs other client libraries; use scripts/test"]
fn each_item_is_consumed_once_while_both_work() {
    let env = TestEnv::new();
    let python = kazoo(&env);
    let ours = locking(&env.client());
    ours.put_many(numbered("rust", 40)).expect("put");
    for name in ["a", "b"] {
        python.make(name, "locking", &["/queue"]);
    }
    let asked = ["a", "b"].map(|name| python.begin(&["work", name, "0.5"]));
    let mut done = Vec::new();
    eventually("nothing is left", patience(), || {
        while let Some(held) = ours.try_get().expect("answered") {
            let item = text(held.data());
            held.consume().expect("held");
            done.push(item);
        }
        ours.count().expect("answered") == 0
    });
    figure("interop: of 40 items ours consumed", done.len());
    let theirs: Vec<_> = asked.iter().map(|asked| asked.answer()).collect();
    let theirs = theirs.iter().flat_map(|items| items.split(',')).map(str::to_owned);
    assert_eq!(sorted(done.into_iter().chain(theirs)), numbered("rust", 40).collect::<Vec<_>>());
    assert_eq!(children(&env, "/queue/taken"), <[String; 0]>::default());
}
