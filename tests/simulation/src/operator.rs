//! The operator: a super user who changes the tree while the processes work.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use zookeeper_blocking::testing::{Direction, NodeInfo, NodeKind};
use zookeeper_blocking::{Acl, Client, CreateMode, Permissions, Version};

use crate::world::{World, millis, secs};

pub const USER: &str = "operator";
pub const PASSWORD: &str = "secret";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Takes some permissions on a node away from everybody, and gives them back later.
    Acl,
    /// Deletes a node that has no children.
    Delete,
    /// Deletes a node with all below it.
    DeleteTree,
    /// Creates the root as a persistent node, before the recipes do, or after it was deleted.
    CreateRoot,
    /// Overwrites the data of a node with up to 600 KB.
    Grow,
    /// Sets the counter for the sequential children of a node to just before its end.
    Exhaust,
    /// Takes a copy of all data, and restores it later.
    Restore,
}

/// An action that has begun. It may take effect much later, or never.
#[derive(Clone, Debug)]
pub struct Act {
    pub action: Action,
    pub path: String,
}

pub fn is_within(path: &str, root: &str) -> bool {
    path.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Starts a client of the operator. The checks recognise it by its session timeout.
pub fn client(world: World) -> Client {
    Client::builder(&world.zk.connect_string())
        .session_timeout(secs(40))
        .call_timeout(secs(2))
        .auth("digest", format!("{USER}:{PASSWORD}"))
        .start()
        .unwrap()
}

/// Whether the operator has set this ACL.
fn is_restricted(acl: &[Acl]) -> bool {
    acl.contains(&own_entry())
}

fn own_entry() -> Acl {
    Acl::digest(USER, PASSWORD, Permissions::ALL)
}

struct Operator {
    world: World,
    root: String,
    client: Option<Client>,
    /// The ACL that each node had, and when it gets it back.
    restricted: BTreeMap<String, (Vec<Acl>, Duration)>,
    /// The czxids of the nodes whose counter was set.
    exhausted: BTreeSet<i64>,
    copy: Option<Vec<u8>>,
}

/// Acts until the time `end`. In about a third of the seeds it does nothing.
pub fn run(world: World, root: &str, allowed: &[Action], end: Duration) {
    let share = world.choose(&[0.0, 0.4, 0.4, 0.8]);
    let actions: Vec<_> = allowed.iter().copied().filter(|_| world.chance(share)).collect();
    if actions.is_empty() {
        return;
    }
    let (gap, root) = (world.choose(&[secs(1), secs(6), secs(30)]), root.to_owned());
    let (restricted, exhausted) = Default::default();
    let mut operator = Operator { world, root, client: None, restricted, exhausted, copy: None };
    if actions.contains(&Action::CreateRoot) {
        operator.act(Action::CreateRoot);
    }
    while world.now() < end {
        let next = end.min(world.now() + millis(world.random(0..=gap.as_millis() as u64)));
        while world.now() < next {
            let due =
                operator.restricted.values().map(|(_, due)| *due).filter(|due| *due > world.now());
            thread::sleep(due.fold(next, Duration::min).saturating_sub(world.now()));
            operator.put_back(world.now());
        }
        // Between two requests of a process.
        let patience = gap.min(end.saturating_sub(world.now()));
        let messages = world.random(1..=8) as u32;
        let sender = world.chance(0.5).then(|| world.wait_for_messages(messages, patience));
        let action = world.choose(&actions);
        if world.now() >= end {
            break;
        }
        if let Some(process) = sender.flatten().filter(|it| world.fault("Overtake", it)) {
            process.hold(Direction::ToServer, millis(150).min(end.saturating_sub(world.now())));
        }
        operator.act(action);
    }
    // Once that is answered, none of its earlier requests can take effect any more.
    thread::sleep(end.saturating_sub(world.now()));
    world.eventually("the operator reaches a server", secs(300), || operator.client().sync("/"));
    world.eventually("the operator can give the permissions back", secs(300), || {
        operator.note_requeued_items();
        operator.put_back(Duration::MAX);
        !world.zk.tree().values().any(|node| is_restricted(&node.acl))
    });
    // `Lock::acquire` and `queue`: the renewal of a node may bring back the ACL that it had.
    if !operator.restricted.is_empty() {
        thread::spawn(move || {
            loop {
                thread::sleep(secs(15));
                operator.note_requeued_items();
                operator.put_back(Duration::MAX);
            }
        });
    }
}

impl Operator {
    fn client(&mut self) -> &Client {
        self.client.get_or_insert_with(|| client(self.world))
    }

    /// Gives back the permissions that are due. A restore may take them away again, and a write
    /// may arrive late, so it forgets nothing.
    fn put_back(&mut self, now: Duration) {
        let due = self.restricted.clone().into_iter().filter(|(_, (_, due))| *due <= now);
        for (path, (acl, _)) in due {
            if let Some(node) = self.world.zk.node(&path).filter(|node| is_restricted(&node.acl)) {
                let _ = self.client().set_acl(&path, acl, node.stat.aversion);
            }
        }
    }

    /// A requeued item has its restricted ACL under a new name.
    fn note_requeued_items(&mut self) {
        let parent = |path: &str| path.rsplit_once('/').map(|(parent, _)| parent.to_owned());
        for (path, _) in self.world.zk.tree().iter().filter(|(_, node)| is_restricted(&node.acl)) {
            let sibling = self.restricted.iter().find(|(other, _)| parent(other) == parent(path));
            if let Some(former) = sibling.map(|(_, former)| former.clone()) {
                self.restricted.entry(path.clone()).or_insert(former);
            }
        }
    }

    fn act(&mut self, action: Action) {
        let world = self.world;
        let fits = |node: &NodeInfo| match action {
            Action::Acl => !is_restricted(&node.acl),
            Action::Delete => node.stat.num_children == 0,
            Action::Exhaust => {
                !matches!(node.kind, NodeKind::Ephemeral(_))
                    && !self.exhausted.contains(&node.stat.czxid)
            }
            _ => true,
        };
        let mut nodes = Vec::from_iter(world.zk.tree());
        nodes.retain(|(path, node)| is_within(path, &self.root) && fits(node));
        let (number, permissions) =
            (world.random(0..=1 << 20) as usize, world.random(0..=30) as i32);
        let (time, size) = (world.duration(millis(30)..=secs(40)), 600_000 >> world.random(0..=9));
        let (path, node) = match action {
            Action::CreateRoot | Action::Restore => (self.root.clone(), None),
            _ if nodes.is_empty() => return,
            _ => {
                let (path, node) = nodes.swap_remove(number % nodes.len());
                (path, Some(node))
            }
        };
        if action == Action::Restore && self.copy.is_none() {
            self.copy = Some(world.zk.snapshot());
            return;
        }
        // Most often the permission to read goes, which hides events too.
        let permissions =
            Permissions::from_bits(if number % 3 == 0 { permissions } else { permissions & !1 });
        let what = match action {
            Action::Acl => format!("{path} has only {permissions:?} for {time:?}"),
            _ => path.clone(),
        };
        if !world.fault(&format!("{action:?}"), what) {
            return;
        }
        world.acts.lock().push(Act { action, path: path.clone() });
        // Each of these may fail because of another fault.
        match (action, node) {
            (Action::Acl, Some(node)) => {
                self.restricted.insert(path.clone(), (node.acl, world.now() + time));
                let acl = [own_entry(), Acl::world(permissions)];
                let _ = self.client().set_acl(&path, acl, node.stat.aversion);
            }
            (Action::Delete, _) => _ = self.client().delete(&path, Version::Any),
            (Action::DeleteTree, _) => _ = self.client().delete_recursive(&path),
            (Action::CreateRoot, _) => {
                _ = self.client().ensure_path_with(&path, CreateMode::Persistent, &[Acl::open()]);
            }
            (Action::Grow, _) => _ = self.client().set_data(&path, vec![b'#'; size], Version::Any),
            (Action::Exhaust, Some(node)) => {
                self.exhausted.insert(node.stat.czxid);
                _ = world.zk.set_sequence(&path, i32::MAX - (number % 6) as i32);
            }
            (Action::Restore, _) => {
                world.zk.restore(&self.copy.take().unwrap_or_default()).unwrap();
                // Its client may be ahead of the servers now.
                self.client.take().map(|client| client.close_timeout(Duration::ZERO));
            }
            (Action::Acl | Action::Exhaust, None) => {}
        }
    }
}
