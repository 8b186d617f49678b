//! Queues after 2^31 items.

use std::time::Duration;

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::Item};
use zookeeper_blocking::{Acl, Client, Error, Permissions, RecipeError, Result, Version};

use crate::fixtures::clients;
use crate::support::forge::{AUTO, Forge};
use crate::support::server::Place;
use crate::support::wait::eventually;

/// Puts an item, and removes one.
type Uses = (fn(&Client, Item) -> Result<String>, fn(&Client) -> Result<()>);

#[test]
fn numbers_that_run_out_are_reported_and_start_anew_once_the_queue_is_empty() {
    const LAST: i32 = i32::MAX - 2;
    let log = Forge::new()
        .create("/plain", b"data", AUTO)
        .create("/plain/x", b"", LAST)
        .delete("/plain/x")
        .create("/locking", b"", AUTO)
        .create("/locking/entries", b"", AUTO)
        .create("/locking/entries/x", b"", LAST)
        .delete("/locking/entries/x");
    let server = Place::start_with_log(log.finish());
    let client = clients::connect(&server.connect_string()).expect("serves");
    let uses: [(&str, Uses); 2] = [
        (
            "/plain",
            (
                |client, item| Queue::new(client, "/plain")?.put(item),
                |client| Queue::new(client, "/plain")?.take().map(drop),
            ),
        ),
        (
            "/locking/entries",
            (
                |client, item| LockingQueue::new(client, "/locking")?.put(item),
                |client| LockingQueue::new(client, "/locking")?.get()?.consume(),
            ),
        ),
    ];
    for (path, (put, take)) in uses {
        let before = client.get_data(path).expect("forged");
        for left in [2, 1, 0] {
            let name = put(&client, Item::new("x")).expect("a number is left");
            assert!(name.ends_with(&(i32::MAX - left).to_string()), "{name}");
        }
        match put(&client, Item::new("x")) {
            Err(Error::Recipe { why: RecipeError::SequenceExhausted, .. }) => {}
            other => panic!("{path}: {other:?}"),
        }
        for _ in 0..3 {
            take(&client).expect("an item");
        }
        eventually("the queue has a new node", Duration::from_secs(10), || {
            client.get_data(path).is_ok_and(|(_, stat)| stat.czxid > before.1.czxid)
        });
        assert_eq!(client.get_data(path).expect("there").0, before.0);
        assert!(put(&client, Item::new("x")).expect("room").ends_with("0000000000"));
        take(&client).expect("an item");
    }
}

#[test]
fn new_node_of_a_queue_locks_nobody_out() {
    let log = Forge::new().create("/q", b"", AUTO).create("/q/x", b"", i32::MAX - 9).delete("/q/x");
    let server = Place::start_with_log(log.finish());
    let login = |user: &str| {
        let builder = Client::builder(&server.connect_string());
        builder.auth("digest", format!("{user}:secret")).connect().expect("serves")
    };
    let (admin, worker) = (login("admin"), login("worker"));
    // Without ADMIN, the worker reads the ACL without its hashes.
    let work = Permissions::READ | Permissions::WRITE | Permissions::CREATE | Permissions::DELETE;
    let acl =
        [Acl::digest("worker", "secret", work), Acl::digest("admin", "secret", Permissions::ALL)];
    let before = admin.set_acl("/q", acl.clone(), Version::Any).expect("allowed");
    let use_queue = |client: &Client| {
        let queue = Queue::new(client, "/q").expect("legal").acl(acl.clone());
        queue.put("x").expect("allowed");
        queue.take().expect("allowed");
    };
    use_queue(&worker);
    // Its background requests have ended when it detaches.
    worker.detach().expect("connected");
    assert_eq!(admin.get_acl("/q").expect("allowed").0, acl);
    use_queue(&admin);
    eventually("the queue has a new node", Duration::from_secs(10), || {
        admin.get_data("/q").is_ok_and(|(_, stat)| stat.czxid > before.czxid)
    });
    assert_eq!(admin.get_acl("/q").expect("allowed").0, acl);
}
