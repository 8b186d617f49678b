//! Queues whose node is deleted and created again, so that the names of their items repeat.

use zookeeper_blocking::recipes::{LockingQueue, Queue};
use zookeeper_blocking::{Acl, Client, CreateMode, Permissions, RecipeError, op};

use crate::fixtures::clients::{connect, patience};
use crate::fixtures::locks::TestEnv;
use crate::fixtures::queues::{LOCKING, PLAIN, Sort};
use crate::support::proxy::{Pick, Way};
use crate::support::server::Server;
use crate::support::wait::eventually;
use crate::support::wire::op as ops;

/// Each sort with the node of its items.
const SORTS: [(Sort, &str); 2] = [(PLAIN, "/q"), (LOCKING, "/q/entries")];

fn put(sort: Sort, client: &Client, item: &str) {
    (sort.put)(client, "/q", vec![item.to_owned()]).expect("put");
}

fn take(sort: Sort, client: &Client) -> String {
    let mut taken = String::new();
    let mut had = |item| taken = String::from_utf8(item).expect("text");
    (sort.take)(client, "/q", patience(), &mut had).expect("an item");
    taken
}

/// Takes an item. After the consumer has read "A", `remove` removes the queue, and "B" is put.
fn take_overtaken(env: &TestEnv, sort: Sort, remove: impl FnOnce(&Client) + Send + 'static) {
    let (proxy, other) = (env.proxy(), env.client());
    let slow = env.through(&proxy).connect().expect("serves");
    put(sort, &other, "A");
    proxy.before(Way::ToServer, Pick::Op(ops::MULTI), 1, move || {
        remove(&other);
        put(sort, &other, "B");
    });
    assert_eq!(take(sort, &slow), "B", "{}", sort.name);
}

#[test]
fn node_of_the_items_is_no_container() {
    for (sort, directory) in SORTS {
        let env = TestEnv::new();
        let client = env.client().with_container_parents();
        put(sort, &client, "A");
        assert_eq!(take(sort, &client), "A");
        // The server has removed every empty container when it has removed two levels of them.
        client.create_with_parents(op::Create::new("/a/b/c")).expect("new");
        client.delete_recursive("/a/b/c").expect("there");
        eventually("containers go", patience(), || client.exists("/a").expect("read").is_none());
        assert!(client.exists(directory).expect("read").is_some(), "{}", sort.name);
    }
}

#[test]
fn delayed_consumer_loses_no_item_of_a_container_that_another_program_created() {
    for (sort, directory) in SORTS {
        let env = TestEnv::new();
        let created = env.client().with_container_parents().ensure_path(directory);
        created.expect("made");
        take_overtaken(&env, sort, move |other| {
            assert_eq!(take(sort, other), "A");
            eventually("it goes", patience(), || other.exists(directory).expect("read").is_none());
        });
    }
}

#[test]
fn delayed_consumer_loses_no_item_after_a_purge() {
    for (sort, _) in SORTS {
        let purge = |other: &Client| assert!(other.delete_recursive("/q").is_ok());
        take_overtaken(&TestEnv::new(), sort, purge);
    }
}

#[test]
fn holder_of_a_purged_item_does_not_consume_the_next_of_that_name() {
    // The versions of a hold depend on zxids, which other tests must not move.
    let server = Server::start();
    let client = connect(&server.connect_string()).expect("serves");
    let queue = LockingQueue::new(&client, "/q").expect("legal");
    queue.put("A").expect("put");
    let purged = queue.get().expect("an item");
    client.delete_recursive("/q").expect("there");
    queue.put("B").expect("put");
    let next = queue.get().expect("an item");
    assert_eq!(next.path(), purged.path());
    assert_eq!(purged.consume().expect_err("lost").recipe(), Some(&RecipeError::NotHeld));
    next.consume().expect("still held");
}

#[test]
fn consumers_keep_the_data_of_the_node_and_need_no_permission_to_write_it() {
    let env = TestEnv::new();
    let client = env.client();
    client.create("/described", "jobs", CreateMode::Persistent).expect("new");
    let acl = Acl::world(Permissions::READ | Permissions::CREATE | Permissions::DELETE);
    client.call(op::Create::new("/closed").data("jobs").acl([acl])).expect("new");
    for path in ["/described", "/closed"] {
        let queue = Queue::new(&client, path).expect("legal");
        queue.put_many(["1", "2"]).expect("put");
        assert_eq!([(); 2].map(|()| queue.take().expect("an item").data), [b"1", b"2"]);
        assert_eq!(client.get_data(path).expect("there").0, b"jobs");
    }
}
