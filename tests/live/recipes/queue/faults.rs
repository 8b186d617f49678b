//! Each item is taken exactly once, for each kind of queue, while connections are cut all the time.
//!
//! The transaction log decides: each item was put once and deleted once. The consumer that deleted
//! an item received it, unless its call reported an unknown outcome.

use std::collections::HashSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use zookeeper_blocking::recipes::{LockingQueue, Queue, queue::Item, queue::QueueKind};
use zookeeper_blocking::{Applied, Client, Error};

use crate::ensemble::fault_injection::OverWhenDropped;
use crate::fixtures::clients::{doomed, expire, patience, ran_out};
use crate::fixtures::faults::figure;
use crate::fixtures::locks::{TestEnv, ms};
use crate::fixtures::queues::{BOUNDED, DELAY, ID, LOCKING, PLAIN, SEVERAL, Sort};
use crate::support::proxy::{Act, Pick, Way};
use crate::support::wait::{eventually, scaled};
use crate::support::wire::op;

const PATH: &str = "/a/queue";
/// Each of two producers puts so often, three at a time. Two such tests run side by side for each
/// sort, for a queue under cuts mostly waits.
const ROUNDS: usize = 30;

/// The items that consumers received, and the outcomes that are unknown.
#[derive(Default)]
struct Book {
    had: Mutex<Vec<String>>,
    unknown: Mutex<usize>,
    put: Mutex<(usize, usize)>,
}

impl Book {
    fn produce(&self, sort: &Sort, who: usize, client: &Client) {
        for n in 0..ROUNDS {
            let items: Vec<_> = (0..3).map(|part| format!("{who}-{n}-{part}")).collect();
            match (sort.put)(client, PATH, items) {
                Ok(count) => self.put.lock().expect("no panic").0 += count,
                Err(error) => {
                    assert_eq!(error.applied(), Applied::Unknown, "{error}");
                    self.put.lock().expect("no panic").1 += 3;
                }
            }
        }
    }

    /// Until nothing comes any more.
    fn consume(&self, sort: &Sort, who: usize, client: &Client, over: &AtomicBool) {
        loop {
            let mut count = 0;
            let mut had = |item| {
                count += 1;
                self.had.lock().expect("no panic").push(String::from_utf8(item).expect("text"));
            };
            let (taken, most) = match who % 2 {
                0 => ((sort.take)(client, PATH, scaled(ms(1_500)), &mut had), 1),
                _ => ((sort.try_take)(client, PATH, &mut had), SEVERAL),
            };
            match taken {
                Ok(()) => {
                    if count == 0 && over.load(Ordering::SeqCst) {
                        return;
                    }
                }
                Err(error) if ran_out(&error) && error.applied() == Applied::No => return,
                Err(error) => {
                    assert_eq!(error.applied(), Applied::Unknown, "{error}");
                    *self.unknown.lock().expect("no panic") += most - count;
                }
            }
        }
    }
}

fn each_item_is_had_once(sort: &Sort) {
    let env = TestEnv::new();
    let proxy = env.proxy();
    let connect = || env.through(&proxy).connect().expect("serves");
    let clients: Vec<_> = (0..4).map(|_| connect()).collect();
    let (book, over) = (Book::default(), AtomicBool::new(false));
    let start = Instant::now();
    thread::scope(|scope| {
        let (book, over, proxy) = (&book, &over, &proxy);
        let ended = OverWhenDropped(over);
        scope.spawn(move || {
            while !over.load(Ordering::SeqCst) {
                thread::sleep(ms(40));
                proxy.wait_replies(4, over);
                proxy.cut();
            }
        });
        let produce = |(who, client)| scope.spawn(move || book.produce(sort, who, client));
        let consume = |(who, client)| scope.spawn(move || book.consume(sort, who, client, over));
        let producers: Vec<_> = clients[..2].iter().enumerate().map(produce).collect();
        let consumers: Vec<_> = clients.iter().enumerate().map(consume).collect();
        for producer in producers {
            producer.join().expect("no panic");
        }
        // Those who wait end by their deadline, the others then.
        let (waiting, asking): (Vec<_>, Vec<_>) =
            consumers.into_iter().enumerate().partition(|(who, _)| who % 2 == 0);
        let join = |(_, consumer): (usize, thread::ScopedJoinHandle<'_, ()>)| {
            consumer.join().expect("no panic");
        };
        waiting.into_iter().for_each(join);
        drop(ended);
        asking.into_iter().for_each(join);
    });
    let Book { had, unknown, put } = book;
    let (had, unknown) =
        (had.into_inner().expect("no panic"), unknown.into_inner().expect("no panic"));
    let (confirmed, maybe) = put.into_inner().expect("no panic");
    let unique: HashSet<&String> = had.iter().collect();
    assert_eq!(unique.len(), had.len(), "had twice");
    let left = (sort.len)(&clients[0], PATH).expect("answered");
    let log = env.chroot.transactions();
    let changes = || log.iter().flat_map(|txn| &txn.changes);
    let begins = format!("{}{PATH}{}", env.chroot.path(), sort.mark);
    let of = |code: i32| changes().filter(|c| c.op == code && c.path.starts_with(&begins)).count();
    let (created, deleted) = (of(op::CREATE), of(op::DELETE));
    let figures = (start.elapsed(), created, deleted, left, had.len(), unknown);
    let what = format!("{}: time, created, deleted, left, had, of unknown outcome", sort.name);
    figure(&what, figures);
    assert!(confirmed <= created && created <= confirmed + maybe);
    assert_eq!(created, deleted + left);
    assert!(had.len() <= deleted && deleted <= had.len() + unknown);
    assert!(had.len() >= ROUNDS, "hardly any item came");
    let (mut now, mut largest) = (0_usize, 0);
    for txn in &log {
        for change in txn.changes.iter().filter(|change| change.path.starts_with(&begins)) {
            match change.op {
                op::CREATE => now += 1,
                op::DELETE => now -= 1,
                // Holders write to a node that they share.
                op::SET_DATA => {}
                other => panic!("{other}"),
            }
        }
        largest = largest.max(now);
    }
    figure(&format!("{}: the most items at a time", sort.name), largest);
    assert!(sort.most.is_none_or(|most| largest <= most), "{largest}");
}

/// Writes a module for each sort, with two tests in it.
macro_rules! sorts {
    ($($(#[$about:meta])* $name:ident: $sort:ident,)*) => {$(
        $(#[$about])*
        mod $name {
            #[test]
            fn each_item_is_had_once_under_cuts() {
                super::each_item_is_had_once(&super::$sort);
            }

            #[test]
            fn each_item_is_had_once_under_other_cuts() {
                super::each_item_is_had_once(&super::$sort);
            }
        }
    )*};
}

sorts! {
    plain: PLAIN,
    /// And none is too many.
    bounded: BOUNDED,
    /// And not before its time.
    delay: DELAY,
    id: ID,
    /// `consume` always knows its outcome unless the session ends, so nothing is unknown here.
    locking: LOCKING,
}

/// The two items of each node are taken one by one, also by different consumers: so a node is
/// written once, and deleted once.
#[test]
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
                thread::sleep(ms(40));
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
    eventually("all wait", patience(), || client.watch_count() == 5);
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
