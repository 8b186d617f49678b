//! Additions to counters in the consume of an item.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use zookeeper_blocking::recipes::queue::HeldItem;
use zookeeper_blocking::recipes::{Counter, LockingQueue, NameStyle};
use zookeeper_blocking::{Client, Code, CreateMode, Error, RecipeError, Transaction};

use crate::fixtures::clients::patience;
use crate::fixtures::locks::{TestEnv, assert_code, assert_recipe_error};
use crate::support::wait::eventually;

fn counter(client: &Client, path: &str) -> Counter {
    Counter::new(client, path).expect("legal")
}

fn with_one_item(client: &Client) -> LockingQueue {
    let queue = LockingQueue::new(client, "/jobs").expect("legal");
    queue.put("1").expect("put");
    queue
}

#[test]
fn pools_run_and_count_each_item_once_with_two_counters_in_either_order() {
    const ITEMS: u8 = 100;
    let env = TestEnv::new();
    let client = env.client();
    let queue = LockingQueue::new(&client, "/jobs").expect("legal");
    queue.put_many((0..ITEMS).map(|number| vec![number])).expect("put");
    let runs = Arc::new(AtomicUsize::new(0));
    let _pools = [env.client(), env.client()].map(|client| {
        let counters = [counter(&client, "/x"), counter(&client, "/y")];
        let runs = runs.clone();
        let handler = move |item: &HeldItem| {
            runs.fetch_add(1, Ordering::SeqCst);
            let first = usize::from(item.data()[0] % 2);
            item.add_to_counter(&counters[first], 1)?;
            item.add_to_counter(&counters[1 - first], 1)
        };
        let queue = LockingQueue::new(&client, "/jobs").expect("legal");
        queue.consumer_pool(4, handler).start().expect("threads")
    });
    for _ in 0..20 {
        counter(&client, "/x").add(1_000).expect("added");
    }
    eventually("an empty queue", patience(), || queue.count().expect("answered") == 0);
    assert_eq!(["/x", "/y"].map(|path| counter(&client, path).get().expect("read")), [20_100, 100]);
    assert_eq!(runs.load(Ordering::SeqCst), usize::from(ITEMS));
}

#[test]
fn additions_add_up_and_create_their_counters_in_either_format() {
    let env = TestEnv::new();
    let client = env.client();
    let item = with_one_item(&client).get().expect("free");
    item.add_to_counter(&counter(&client, "/a/b/c"), 2).expect("legal");
    item.add_to_counter(&counter(&client, "/a/b/c"), 3).expect("legal");
    item.add_to_counter(&counter(&client, "/a").name_style(NameStyle::Curator), 7).expect("legal");
    item.consume().expect("held");
    assert_eq!(client.get_data("/a/b/c").expect("created").0, b"5");
    assert_eq!(client.get_data("/a").expect("created").0, 7_i64.to_be_bytes());
}

#[test]
fn item_that_is_not_consumed_counts_nothing() {
    let env = TestEnv::new();
    let client = env.client();
    let queue = with_one_item(&client);
    let counted = |path| {
        let item = queue.get().expect("it has returned");
        item.add_to_counter(&counter(&client, path), 1).expect("legal");
        item
    };
    counted("/done").release().expect("held");
    counted("/done").requeue().expect("held");
    let refused = counted("/done").consume_with(Transaction::new().check("/jobs", 99));
    assert_code(refused, Code::BadVersion);
    assert_eq!(client.exists("/done").expect("answered"), None);

    client.create("/text", "no number", CreateMode::Persistent).expect("created");
    assert_recipe_error(counted("/text").consume(), RecipeError::Unreadable);
    counter(&client, "/full").set(i64::MAX).expect("set");
    assert_recipe_error(counted("/full").consume(), RecipeError::Overflow);

    let far = counter(&client.with_chroot("/other").expect("legal"), "/done");
    assert!(matches!(counted("/done").add_to_counter(&far, 1), Err(Error::Invalid { .. })));
}
