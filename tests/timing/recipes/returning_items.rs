//! What a consumer gets while its item returns to the queue in the background.

use std::thread;

use zookeeper_blocking::recipes::{LockingQueue, queue::HeldItem};
use zookeeper_blocking::testing::Direction;
use zookeeper_blocking::{Acl, Client, Permissions, Transaction, Version};

use super::env::{TestEnv, ms, patience};
use crate::in_virtual_time;

/// Takes the first of `items`, lets `give_back` return it, and returns what `try_get` gets next.
fn next_after(env: &TestEnv, items: &[&str], give_back: fn(HeldItem)) -> Option<Vec<u8>> {
    let network = env.zk.proxy().expect("a port");
    network.delay(Direction::ToClient, ms(200));
    let path = format!("/queue-{}", env.zk.history().len());
    let queue = LockingQueue::new(&network.client().expect("serves"), &path).expect("legal");
    queue.put_many(items.iter().copied()).expect("put");
    give_back(queue.get().expect("the first item"));
    let next = queue.try_get().expect("serves");
    if next.as_ref().is_none_or(|item| item.data() != items[0].as_bytes()) {
        thread::sleep(patience());
        assert_eq!(queue.get().expect("it has returned").data(), items[0].as_bytes());
    }
    next.map(|item| item.data().to_vec())
}

fn refuse(item: HeldItem) {
    item.consume_with(Transaction::new().check("/missing", Version::Any)).expect_err("refused");
}

#[test]
fn item_keeps_its_turn_after_a_drop_or_a_refused_consume() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        for give_back in [drop, refuse] {
            assert_eq!(next_after(&env, &["one", "two"], give_back).expect("an item"), b"one");
        }
    });
}

/// The hold of a large item has the same versions as the next one.
#[test]
fn former_holder_of_an_item_neither_commits_nor_ends_the_next_hold() {
    let ends: [fn(HeldItem); 3] = [
        drop,
        |item| assert!(item.consume().expect_err("not held").is_lost()),
        |item| assert!(item.release().expect_err("not held").is_lost()),
    ];
    for (len, end) in [1, 100_000].into_iter().flat_map(|len| ends.map(|end| (len, end))) {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let [queue, other] =
                [(); 2].map(|()| LockingQueue::new(&env.client(), "/queue").unwrap());
            queue.put(vec![0; len]).expect("put");
            let former = queue.get().expect("free");
            let hold = former.path().replace("/entries/", "/taken/");
            env.client().delete(&hold, Version::Any).expect("there");
            let next = other.get().expect("free again");
            thread::sleep(ms(100));
            assert!(former.transaction().create("/result", "").commit().unwrap_err().is_lost());
            end(former);
            thread::sleep(patience());
            next.consume_with(Transaction::new().create("/result", "")).expect("held");
        });
    }
}

#[test]
fn same_item_comes_again_after_a_release() {
    in_virtual_time(|sim| {
        let release = |item: HeldItem| item.release().expect("serves");
        let next = next_after(&TestEnv::new(sim), &["one", "two"], release);
        assert_eq!(next.expect("an item"), b"one");
    });
}

#[test]
fn requeued_item_stays_private() {
    let without_admin =
        Permissions::READ | Permissions::WRITE | Permissions::DELETE | Permissions::CREATE;
    // The permissions of the consumer, whether its handle has the ACL, and whether the item moves.
    for (rights, has_acl, moves) in [
        (Permissions::ALL, false, true),
        (without_admin, true, true),
        (without_admin, false, false),
    ] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let zk = Client::builder(&env.zk.connect_string()).auth("digest", "shop:word");
            let open = LockingQueue::new(&zk.connect().expect("serves"), "/queue").expect("legal");
            let private = open.clone().acl([Acl::digest("shop", "word", rights)]);
            private.put_many(["one", "two"]).expect("put");
            let consumer = if has_acl { &private } else { &open };
            assert_eq!(consumer.get().expect("free").requeue().is_ok(), moves);

            let items = consumer.get_many(2).expect("both are free");
            assert_eq!(items[usize::from(moves)].data(), b"one");
            let stranger = env.client();
            assert!(items.iter().all(|item| stranger.get_data(item.path()).is_err()));
        });
    }
}
