//! What a consumer gets while its item returns to the queue in the background.

use std::thread;

use zookeeper_blocking::recipes::{LockingQueue, queue::HeldItem};
use zookeeper_blocking::testing::Direction;
use zookeeper_blocking::{Acl, Client, Error, Permissions, Transaction, Version};

use super::env::{TestEnv, children, ms, patience};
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
            for first in ["one".to_owned(), "x".repeat(100_000)] {
                let next = next_after(&env, &[&first, "two"], give_back).expect("an item");
                assert!(next == first.as_bytes());
            }
        }
    });
}

/// A hold does not write a large item, so the item's version does not tell two holds apart.
#[test]
fn former_holder_of_an_item_neither_commits_nor_ends_the_next_hold() {
    let ends: [fn(HeldItem); 4] = [
        drop,
        |item| assert!(item.transaction().create("/result", "").commit().unwrap_err().is_lost()),
        |item| assert!(item.consume().expect_err("not held").is_lost()),
        |item| assert!(item.release().expect_err("not held").is_lost()),
    ];
    for (len, end) in [1, 100_000].into_iter().flat_map(|len| ends.map(|end| (len, end))) {
        for is_event_late in [false, true] {
            in_virtual_time(|sim| {
                let env = TestEnv::new(sim);
                let network = env.zk.proxy().expect("a port");
                let [queue, other] = [network.client().expect("serves"), env.client()]
                    .map(|client| LockingQueue::new(&client, "/queue").unwrap());
                queue.put(vec![0; len]).expect("put");
                let former = queue.get().expect("free");
                assert!(former.is_held());
                if is_event_late {
                    network.delay(Direction::ToClient, ms(3_000));
                }
                break_hold(&env, &former);
                let next = other.get().expect("free again");
                thread::sleep(ms(100));
                end(former);
                thread::sleep(patience());
                let results = next.transaction().create("/result", "").commit().expect("held");
                assert_eq!(results.len(), 3);
                next.consume().expect("held");
                assert!(children(&env, "/queue/taken").is_empty());
            });
        }
    }
}

/// The check of a large item's hold comes after the caller's operations, which may fail first.
#[test]
fn former_holder_that_has_never_polled_gets_its_loss_and_not_a_conflict() {
    let ends: [fn(HeldItem) -> Error; 2] = [
        |item| item.transaction().create("/result", "").commit().unwrap_err(),
        |item| item.consume_with(Transaction::new().create("/result", "")).unwrap_err(),
    ];
    for (len, end) in [1, 100_000].into_iter().flat_map(|len| ends.map(|end| (len, end))) {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let [queue, other] =
                [(); 2].map(|()| LockingQueue::new(&env.client(), "/queue").unwrap());
            queue.put(vec![0; len]).expect("put");
            let former = queue.get().expect("free");
            break_hold(&env, &former);
            let next = other.get().expect("free again");
            next.transaction().create("/result", "").commit().expect("held");
            thread::sleep(ms(100));
            let error = end(former);
            assert!(error.is_lost(), "{len} bytes: {error}");
        });
    }
}

#[test]
fn former_holder_cannot_commit_although_the_next_holder_may_not_write_the_item() {
    in_virtual_time(|sim| {
        let env = TestEnv::new(sim);
        let owner = Client::builder(&env.zk.connect_string()).auth("digest", "shop:word");
        let owner = owner.connect().expect("serves");
        let queue = LockingQueue::new(&owner, "/queue").expect("legal");
        ["/queue/entries", "/queue/taken"].iter().for_each(|it| owner.ensure_path(it).unwrap());
        queue.clone().acl([Acl::creator_all(), Acl::read_open()]).put("one").expect("put");
        let former = queue.get().expect("free");
        // The transaction is complete before its holder can learn of the deletion.
        let late = former.transaction().create("/result", "");
        break_hold(&env, &former);
        let next = LockingQueue::new(&env.client(), "/queue").unwrap().get().expect("free again");
        assert!(late.commit().unwrap_err().is_lost());
        next.consume().expect("held");
    });
}

fn break_hold(env: &TestEnv, item: &HeldItem) {
    let hold = item.path().replace("/entries/", "/taken/");
    env.client().delete(&hold, Version::Any).expect("there");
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
    let shop = |rights| Acl::digest("shop", "word", rights);
    // The permissions of the consumer, the ACL of its handle, and whether the item moves.
    for (rights, own_acl, moves) in [
        (Permissions::ALL, vec![Acl::open()], true),
        (without_admin, vec![shop(without_admin)], true),
        (without_admin, vec![Acl::open()], false),
        (without_admin, vec![shop(without_admin), Acl::read_open()], false),
        (without_admin, vec![shop(Permissions::ALL)], false),
        (
            without_admin,
            vec![shop(without_admin), Acl::digest("other", "word", without_admin)],
            false,
        ),
        (without_admin, vec![Acl::creator_all()], false),
    ] {
        in_virtual_time(|sim| {
            let env = TestEnv::new(sim);
            let zk = Client::builder(&env.zk.connect_string()).auth("digest", "shop:word");
            let open = LockingQueue::new(&zk.connect().expect("serves"), "/queue").expect("legal");
            let private = open.clone().acl([shop(rights)]);
            private.put_many(["one", "two"]).expect("put");
            // The parent of the holds gets the ACL of the first consumer.
            private.get().expect("free").release().expect("held");
            let consumer = open.acl(own_acl.clone());
            assert_eq!(consumer.get().expect("free").requeue().is_ok(), moves);

            let items = consumer.get_many(2).expect("both are free");
            assert_eq!(items[usize::from(moves)].data(), b"one");
            let stranger = env.client();
            assert!(items.iter().all(|item| stranger.get_data(item.path()).is_err()));
        });
    }
}
