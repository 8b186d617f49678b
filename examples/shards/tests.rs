//! Each item has one owner at a time, and only the items that move stop.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::Server;
use zookeeper_blocking::{Acl, Client, Loss, Permissions, Session, Version};

use crate::member::{Member, assignee};

#[test]
fn deployment_stops_only_the_items_that_move() {
    let mut fleet = Fleet::new();
    for name in ["old-1", "old-2", "old-3"] {
        fleet.join(name, &fleet.server.client().unwrap());
    }
    for (old, new) in [("old-1", "new-1"), ("old-2", "new-2"), ("old-3", "new-3")] {
        fleet.join(new, &fleet.server.client().unwrap());
        fleet.members.remove(old).unwrap().stop().unwrap();
        fleet.check_change_of(old);
    }
    fleet.stop();
}

#[test]
#[ignore = "takes long; use scripts/test"]
fn items_of_an_expired_member_move_away_and_back() {
    let mut fleet = Fleet::new();
    let network = fleet.server.proxy().unwrap();
    let zk = network.client().unwrap();
    let first_session = zk.session_id();
    fleet.join("ann", &zk);
    for name in ["bob", "eve"] {
        fleet.join(name, &fleet.server.client().unwrap());
    }

    network.partition();
    let ann = fleet.members.remove("ann").unwrap();
    fleet.check_change_of("ann");

    network.heal();
    fleet.members.insert("ann".into(), ann);
    fleet.check_change_of("ann");
    assert_ne!(zk.session_id(), first_session);
    fleet.stop();
}

#[test]
fn fleet_works_again_after_its_members_were_unreadable() {
    // With the second permissions, the members cannot even delete their nodes.
    for (permissions, nodes_left) in [
        (Permissions::CREATE | Permissions::DELETE | Permissions::ADMIN, 0),
        (Permissions::ADMIN, 2),
    ] {
        let mut fleet = Fleet::new();
        let network = fleet.server.proxy().unwrap();
        for name in ["ann", "bob"] {
            fleet.join(name, &network.client().unwrap());
        }
        let operator = fleet.server.client().unwrap();
        operator.set_acl("/shards/members", [Acl::world(permissions)], Version::Any).unwrap();
        // After a reconnect, the members read the list at once.
        network.cut();
        let have_left = || {
            fleet.log.lock().unwrap().working.is_empty()
                && fleet.server.children("/shards/members").unwrap().len() == nodes_left
        };
        fleet.server.wait_until(Duration::from_secs(60), have_left).unwrap();

        let repaired = operator.set_acl("/shards/members", [Acl::open()], Version::Any).unwrap();
        let has_joined = |name| {
            let node = fleet.server.node(&format!("/shards/members/{name}"));
            node.is_some_and(|node| node.stat.czxid > repaired.pzxid)
        };
        let have_joined = || has_joined("ann") && has_joined("bob");
        fleet.server.wait_until(Duration::from_secs(60), have_joined).unwrap();
        fleet.owners.clear();
        fleet.check_change_of("ann");
        fleet.stop();
    }
}

#[test]
fn item_that_fails_is_repeated_and_stops_no_other() {
    static STARTS: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];
    let server = Server::start().unwrap();
    let member = Member::start(&server.client().unwrap(), "/shards", "ann", 0..2, |item, hold| {
        let earlier_starts = STARTS[item.parse::<usize>().unwrap()].fetch_add(1, SeqCst);
        if item == "0" && earlier_starts == 0 {
            return hold.step_down("a bad item");
        }
        hold.wait_stop(Duration::MAX);
    });
    let starts = || STARTS.each_ref().map(|count| count.load(SeqCst));
    server.wait_until(Duration::from_secs(60), || starts() == [2, 1]).unwrap();
    member.unwrap().stop().unwrap();
    assert_eq!(starts(), [2, 1]);
}

struct Fleet {
    /// The members that should have a share.
    members: BTreeMap<String, Member>,
    log: Arc<Mutex<Log>>,
    /// The owners after the last change.
    owners: Vec<Owner>,
    server: Server,
}

#[derive(Default)]
struct Log {
    working: Vec<Owner>,
    overlaps: Vec<[Owner; 2]>,
}

#[derive(Clone, Debug)]
struct Owner {
    item: String,
    name: &'static str,
    fence: i64,
    session: Session,
}

impl Fleet {
    fn new() -> Self {
        let server = Server::start().unwrap();
        Self { members: BTreeMap::new(), log: Arc::default(), owners: Vec::new(), server }
    }

    fn join(&mut self, name: &'static str, zk: &Client) {
        let log = self.log.clone();
        let member = Member::start(zk, "/shards", name, 0..ITEMS, move |item, hold| {
            let fence = hold.fence();
            let owner = Owner { item: item.into(), name, fence, session: hold.session().clone() };
            log.lock().unwrap().start(owner);
            hold.wait_stop(Duration::MAX);
            // The last step, for which the next owner has to wait.
            thread::sleep(Duration::from_millis(10));
            log.lock().unwrap().working.retain(|owner| owner.fence != fence);
        });
        self.members.insert(name.into(), member.unwrap());
        self.check_change_of(name);
    }

    /// Waits until all items are with their assignees. Only items to or from `name` may have stopped.
    fn check_change_of(&mut self, name: &str) {
        let names: Vec<_> = self.members.keys().cloned().collect();
        let is_assignee = |owner: &Owner| assignee(&owner.item, &names).unwrap() == owner.name;
        let mut owners = Vec::new();
        let has_settled = || {
            owners = self.log.lock().unwrap().working.clone();
            owners.len() == ITEMS && owners.iter().all(is_assignee)
        };
        self.server.wait_until(Duration::from_secs(60), has_settled).unwrap();

        assert!(names.iter().all(|name| owners.iter().any(|owner| owner.name == name)));
        for old in &self.owners {
            let new = owners.iter().find(|new| new.item == old.item).unwrap();
            if old.name == name || new.name == name {
                assert!(new.fence > old.fence, "{old:?} has not moved");
            } else {
                assert_eq!(new.fence, old.fence, "{old:?} has stopped");
            }
        }
        self.owners = owners;
    }

    fn stop(self) {
        for member in self.members.into_values() {
            member.stop().unwrap();
        }
        let log = self.log.lock().unwrap();
        assert!(log.overlaps.is_empty(), "{:?}", log.overlaps);
        assert!(log.working.is_empty(), "{:?}", log.working);
    }
}

impl Log {
    fn start(&mut self, new: Owner) {
        for old in &self.working {
            // Nobody can wait for an owner that is cut off. Its guard must have reported the loss.
            if old.item == new.item && old.session.loss() != Some(Loss::Silence) {
                self.overlaps.push([old.clone(), new.clone()]);
            }
        }
        self.working.push(new);
    }
}

const ITEMS: usize = 16;
