//! Queues while connections are cut and sessions expire.

use std::collections::HashSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::Item, queue::QueueKind};
use zookeeper_blocking::{Applied, Client, Error};

use crate::fixtures::clients::{doomed, expire, patience};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, ms};
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::{OverWhenDropped, eventually};
use crate::support::wire::op;

const PATH: &str = "/a/queue";

/// The two items of each node are taken one by one, also by different consumers: so a node is
/// written once, and deleted once.
#[test]
#[ignore = "takes long; use scripts/test"]
fn each_item_of_a_shared_node_is_had_once_under_cuts() {
    fn queue(client: &Client) -> Queue {
        Queue::new(client, PATH).expect("legal").kind(QueueKind::CuratorPriority)
    }
    // What Curator's putMulti writes.
    fn packed(items: &[String]) -> Vec<u8> {
        let mut packed = vec![0, 1, 0, 1];
        for item in items {
            packed.extend([1, 0, 0, 0, item.len() as u8]);
            packed.extend(item.as_bytes());
        }
        packed.push(2);
        packed
    }
    let env = TestEnv::new();
    let (proxy, quiet) = (env.proxy(), env.client());
    quiet.ensure_path(PATH).expect("made");
    for n in 0..60 {
        let items: Vec<_> = (0..3).map(|part| format!("{n}-{part}")).collect();
        let node = format!("{PATH}/queue-");
        let mode = zookeeper_blocking::CreateMode::PersistentSequential;
        quiet.create(&node, packed(&items), mode).expect("made");
    }
    let (had, unknown, over) = (Mutex::new(Vec::new()), Mutex::new(0), AtomicBool::new(false));
    thread::scope(|scope| {
        let (had, unknown, over, proxy) = (&had, &unknown, &over, &proxy);
        let _ended = OverWhenDropped(over);
        scope.spawn(move || {
            while !over.load(Ordering::SeqCst) {
                // A take needs several replies on one connection. So one must succeed between two
                // cuts, or the consumers on a busy machine would never get an item.
                let count = || had.lock().expect("no panic").len();
                let before = count();
                while count() == before && !over.load(Ordering::SeqCst) {
                    thread::sleep(ms(1));
                }
                proxy.wait_replies(4, over);
                proxy.cut();
            }
        });
        let consumers: Vec<_> = (1..4)
            .map(|most| {
                let client = env.through(proxy).connect().expect("serves");
                scope.spawn(move || {
                    let queue = queue(&client);
                    loop {
                        match queue.try_take_many(most) {
                            Ok(items) if items.is_empty() => return,
                            Ok(items) => {
                                let data = items.into_iter().map(|item| item.data);
                                had.lock().expect("no panic").extend(data);
                            }
                            Err(error) => {
                                assert_eq!(error.applied(), Applied::Unknown, "{error}");
                                *unknown.lock().expect("no panic") += most;
                            }
                        }
                    }
                })
            })
            .collect();
        for consumer in consumers {
            consumer.join().expect("no panic");
        }
    });
    let (had, unknown) =
        (had.into_inner().expect("no panic"), unknown.into_inner().expect("no panic"));
    figure("shared nodes: had, of unknown outcome at most", (had.len(), unknown));
    let unique: HashSet<&Vec<u8>> = had.iter().collect();
    assert_eq!(unique.len(), had.len(), "had twice");
    assert!(had.len() <= 180 && 180 <= had.len() + unknown, "lost");
    assert_eq!(queue(&quiet).count().expect("answered"), 0);
}

/// The transaction that consumes is sent, its reply is lost, and the session ends before the client
/// can check. The call must report an unknown outcome.
#[test]
fn consumption_whose_session_ends_before_its_outcome_is_known_is_unknown() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let queue = LockingQueue::new(&client, "/queue").expect("legal");
    queue.put("item").expect("put");
    let held = queue.get().expect("an item");
    let caught = proxy.caught().len();
    proxy.once(Way::ToClient, Pick::Op(op::MULTI), 1, Act::Hold);
    let consuming = thread::spawn(move || held.consume());
    proxy.wait_caught(caught + 1);
    expire(&proxy, env.chroot.server(), &session);
    proxy.heal();
    let error = consuming.join().expect("no panic").expect_err("not known");
    assert!(matches!(error, Error::SessionExpired { sent: true, .. }), "{error:?}");
    let other = LockingQueue::new(&env.client(), "/queue").expect("legal");
    assert_eq!(other.count().expect("answered"), 0, "it was consumed");
}

/// Curator `TestLongNetworkPartition`.
#[test]
fn waits_go_on_in_the_next_session() {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let (client, session) = doomed(|| env.through(&proxy));
    let text = |data: &[u8]| String::from_utf8(data.to_vec()).expect("text");
    let queue = |client: &Client| Queue::new(client, "/queue").expect("legal");
    let delays =
        |client: &Client| Queue::new(client, "/delays").expect("legal").kind(QueueKind::Delay);
    let ids = |client: &Client| Queue::new(client, "/ids").expect("legal").kind(QueueKind::Id);
    let locking = |client: &Client| LockingQueue::new(client, "/locking").expect("legal");
    delays(&client).put(Item::new("never").delay(Duration::from_secs(3_600))).expect("put");
    let waiting = [
        thread::spawn({
            let own = queue(&client);
            move || text(&own.take().expect("an item").data)
        }),
        thread::spawn({
            let own = delays(&client);
            move || text(&own.take().expect("an item").data)
        }),
        thread::spawn({
            let own = ids(&client);
            move || text(&own.take().expect("an item").data)
        }),
        thread::spawn({
            let own = locking(&client);
            move || {
                let held = own.get().expect("an item");
                let data = text(held.data());
                held.consume().expect("held by the next session");
                data
            }
        }),
    ];
    eventually("all wait", patience(), || client.watch_count() == 4);
    expire(&proxy, env.chroot.server(), &session);
    eventually("a new session", patience(), || {
        client.session().is_ok_and(|next| next.id() != session.id())
    });
    let other = env.client();
    queue(&other).put("one").expect("put");
    delays(&other).put(Item::new("two").delay(ms(10))).expect("put");
    ids(&other).put(Item::new("three").id("id")).expect("put");
    locking(&other).put("four").expect("put");
    let had = waiting.map(|waiting| waiting.join().expect("no panic"));
    assert_eq!(had, ["one", "two", "three", "four"]);
    eventually("no watch left", patience(), || client.watch_count() == 0);
}
