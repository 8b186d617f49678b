//! Calls that decide something from a read, through a server that lags. In each case the write of
//! another client has returned before the call begins.

use std::sync::mpsc::channel;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::queue::{Item, QueueKind};
use zookeeper_blocking::recipes::value::Codec;
use zookeeper_blocking::recipes::{Counter, LockingQueue, Modeled, Queue};
use zookeeper_blocking::{Client, CreateMode, Version};

use crate::fixtures::clients::{catch_up, connect};
use crate::fixtures::zones::Zones;
use crate::support::server::Options;

/// An ensemble, with a client of the leader and one of a follower.
struct Lagging {
    zones: Zones,
    near: Client,
    far: Client,
}

impl Lagging {
    fn start() -> Self {
        let zones = Zones::start(Options::new());
        let [near, far] = [zones.leader(), zones.distant()]
            .map(|server| connect(&server.connect_string()).expect("serves"));
        Self { zones, near, far }
    }

    /// Calls `write` with the leader's client, and then `call` with the follower's. The follower
    /// learns of the writes only after `call` has returned, or has waited for a while. Afterwards,
    /// the leader's client sees what `call` has written.
    fn after<T>(&self, write: impl FnOnce(&Client), call: impl FnOnce(&Client) -> T) -> T {
        // An earlier test may have failed while it was cut off.
        self.zones.cut(false);
        self.far.sync("/").expect("serves");
        self.zones.cut(true);
        write(&self.near);
        let result = thread::scope(|scope| {
            let (_calling, has_returned) = channel::<()>();
            scope.spawn(move || {
                let _ = has_returned.recv_timeout(Duration::from_millis(300));
                self.zones.cut(false);
            });
            call(&self.far)
        });
        catch_up(&self.near).expect("a quorum");
        result
    }
}

fn servers() -> MutexGuard<'static, Lagging> {
    static SERVERS: OnceLock<Mutex<Lagging>> = OnceLock::new();
    let servers = SERVERS.get_or_init(|| Mutex::new(Lagging::start()));
    servers.lock().unwrap_or_else(PoisonError::into_inner)
}

#[test]
fn delete_recursive_deletes_a_subtree_that_was_just_created() {
    let servers = servers();
    let create = |zk: &Client| zk.ensure_path("/tree/a/b").expect("made");
    assert_eq!(servers.after(create, |zk| zk.delete_recursive("/tree")).expect("deleted"), 3);
    // The root of a chroot stays, so no refused delete shows that its list was old.
    servers.near.ensure_path("/tree/old").expect("made");
    let empty = |zk: &Client| zk.with_chroot("/tree")?.delete_recursive("/");
    assert_eq!(servers.after(create, empty).expect("deleted"), 3);
}

#[test]
fn update_leaves_only_the_current_data_as_it_is() {
    let servers = servers();
    let off = |zk: &Client| zk.update("/flag", |old| (old != b"off").then(|| b"off".to_vec()));
    let create = |zk: &Client| drop(zk.create("/flag", "on", CreateMode::Persistent).expect("new"));
    assert_eq!(servers.after(create, off).expect("it exists").version, 1);
    let on = |zk: &Client| assert!(zk.set_data("/flag", "on", Version::Any).is_ok());
    assert_eq!(servers.after(on, off).expect("it exists").version, 3);
    assert_eq!(servers.near.get_data("/flag").expect("there").0, b"off");
}

#[test]
fn update_of_a_value_fails_only_for_the_current_data() {
    let servers = servers();
    let counter = |zk: &Client| Counter::<i64>::new(zk, "/counter").expect("legal");
    counter(&servers.near).set(i64::MAX).expect("written");
    let reset = |zk: &Client| counter(zk).set(0).expect("written");
    assert_eq!(servers.after(reset, |zk| counter(zk).add(1)).expect("no overflow").after, 1);
}

#[test]
fn update_of_a_modeled_node_fails_only_for_the_current_data() {
    let servers = servers();
    let node = |zk: &Client| Modeled::<u32>::new(zk, "/modeled", Codec::text()).expect("legal");
    let put = |zk: &Client| node(zk).put(&1).expect("written");
    let add = |zk: &Client| node(zk).update(|number| Some(number + 1));
    servers.after(put, add).expect("it exists");
    servers.near.set_data("/modeled", "no number", Version::Any).expect("there");
    servers.after(put, add).expect("it is a number");
    assert_eq!(node(&servers.near).get().expect("read").0, 2);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn try_put_finds_a_queue_full() {
    let servers = servers();
    let queue = |zk: &Client| Queue::new(zk, "/bounded").expect("legal").max_items(1_001);
    servers.near.ensure_path("/bounded").expect("made");
    let fill =
        |zk: &Client| (0..13).for_each(|_| drop(queue(zk).put_many(["x"; 77]).expect("room")));
    assert_eq!(servers.after(fill, |zk| queue(zk).try_put("y")).expect("answered"), None);
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn urgent_item_is_served_first() {
    type Take = fn(&Client) -> Vec<u8>;
    fn plain(zk: &Client) -> Queue {
        Queue::new(zk, "/jobs/entries").expect("legal")
    }
    fn locking(zk: &Client) -> LockingQueue {
        LockingQueue::new(zk, "/jobs").expect("legal")
    }
    let takes: [Take; 4] = [
        |zk| plain(zk).take().expect("an item").data,
        |zk| plain(zk).try_take().expect("answered").expect("an item").data,
        |zk| locking(zk).get().expect("an item").data().to_owned(),
        |zk| locking(zk).try_get().expect("answered").expect("an item").data().to_owned(),
    ];
    let servers = servers();
    for take in takes {
        servers.near.delete_recursive("/jobs").expect("deleted");
        plain(&servers.near).put("routine").expect("put");
        let put = |zk: &Client| drop(plain(zk).put(Item::new("urgent").priority(1)).expect("put"));
        assert_eq!(servers.after(put, take), b"urgent");
    }
}

#[test]
fn queue_contains_an_item_that_was_just_put() {
    let servers = servers();
    let queue = |zk: &Client| Queue::new(zk, "/ids").expect("legal").kind(QueueKind::Id);
    servers.near.ensure_path("/ids").expect("made");
    let put = |zk: &Client| drop(queue(zk).put(Item::new("x").id("7")).expect("put"));
    assert!(servers.after(put, |zk| queue(zk).contains("7")).expect("answered"));
}
