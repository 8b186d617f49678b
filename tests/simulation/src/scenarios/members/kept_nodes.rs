//! Parties, a group, and each kind of `PersistentNode`. Each client has up to four of them, and a
//! live list of the party.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use zookeeper_blocking::recipes::membership::{KeptNode, MemberEvent, MemberEvents, Membership};
use zookeeper_blocking::recipes::{GroupMember, Party, PersistentNode, ShallowParty};
use zookeeper_blocking::testing::{Change, NodeInfo, Release};
use zookeeper_blocking::{Applied, Client, Result};
use zookeeper_sim::{Fault, Process, Sim};

use super::{RECOVERY, chaos_time, require, timeout};
use crate::operator::Action::*;
use crate::world::{Shared, World, millis, secs};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Party,
    Shallow,
    Group,
    Ephemeral,
    Persistent,
    Ttl(Duration),
}

enum Handle {
    Member(Membership),
    Node(KeptNode),
}

impl Deref for Handle {
    type Target = KeptNode;

    fn deref(&self) -> &KeptNode {
        match self {
            Self::Member(member) => member,
            Self::Node(node) => node,
        }
    }
}

struct Kept {
    process: Process,
    client: Client,
    kind: Kind,
    handle: Handle,
    /// The first data, which no other handle has. All later data begins with it.
    name: String,
    /// The last data that was confirmed, and the later data whose fate is unknown.
    values: Vec<String>,
}

#[derive(Default)]
struct Book {
    names: u32,
    /// Whether each data was written, according to its call.
    results: Vec<(String, bool)>,
    /// How many handles were started for each path that several may have.
    uses: BTreeMap<String, u32>,
    /// The paths at which a `keep` has failed that may have found a node.
    abandoned: BTreeSet<String>,
    /// The clients and the handles of the processes that will do nothing more.
    clients: Vec<Client>,
    kept: Vec<Arc<Kept>>,
    lists: Vec<Arc<List>>,
}

/// The members of the party, according to the events of a `MemberCache`.
struct List {
    process: Process,
    events: MemberEvents,
    nodes: Shared<BTreeSet<String>>,
}

impl List {
    fn start(world: World, client: &Client) -> Option<Self> {
        let events = Party::new(client, "/app/party").unwrap().start_cache().ok()?.subscribe();
        Some(Self { process: world.current_process()?, events, nodes: Shared::default() })
    }

    fn replay(&self, world: World) {
        while let Some(event) = self.events.try_recv().unwrap() {
            let mut nodes = self.nodes.lock();
            let follows = match &event {
                MemberEvent::Joined(member) => nodes.insert(member.node.clone()),
                MemberEvent::Changed(member) => nodes.contains(&member.node),
                MemberEvent::Left(member) => nodes.remove(&member.node),
                _ => true,
            };
            ensure!(world, "a member joins and leaves in turn", follows, "{event:?}");
        }
    }
}

pub fn run(sim: Sim) {
    let (world, book) = (World::new(sim), Shared::<Book>::default());
    let mut all = vec![Kind::Party, Kind::Shallow, Kind::Group, Kind::Ephemeral, Kind::Persistent];
    all.extend((world.release != Release::V3_4).then_some(Kind::Ttl(secs(sim.random(4..=12)))));
    let (kinds, count) = ([(); 4].map(|()| sim.choose(&all)), sim.random(1..=3));
    let last_slot = sim.choose(&[1, 3]);
    world.processes(count, move |number| {
        let (client, longest) = (world.client(), sim.choose(&[secs(4), secs(30)]));
        let mut slots = [None, None, None, None];
        let list = world.chance(0.5).then(|| List::start(world, &client)).flatten();
        while !world.is_healed() {
            let slot = sim.random(0..=last_slot) as usize;
            slots[slot] = match slots[slot].take() {
                None => keep(world, book, &client, kinds[slot], number, slot),
                Some(kept) => step(world, book, kept),
            };
            thread::sleep(sim.duration(sim.choose(&[millis(1), secs(1)])..=longest));
        }
        let mut book = book.lock();
        book.kept.extend(slots.into_iter().flatten().map(Arc::new));
        book.lists.extend(list.map(Arc::new));
        book.clients.push(client);
    });
    let faults = [Fault::USUAL, &[Fault::Expire]].concat();
    world.chaos(chaos_time(world), &faults, "/app", &[Acl, Delete, DeleteTree, CreateRoot]);

    sim.eventually("each call ends", RECOVERY, || book.lock().clients.len() == count as usize);
    let book = std::mem::take(&mut *book.lock());
    sim.eventually("each node belongs to a live handle", RECOVERY, || {
        let _ = world.zk.sweep();
        let mut nodes = world.zk.tree().into_iter().filter(|(it, _)| it.matches('/').count() == 3);
        nodes.try_for_each(|(path, node)| {
            let is_kept = book.kept.iter().any(|kept| kept.has(&path, &node));
            require(is_kept || may_stay(world, &book, &path), || format!("{path} stays"))
        })
    });
    sim.eventually("each kept node exists, with its last data", RECOVERY, || {
        book.kept.iter().try_for_each(|kept| kept.check(world, &book))
    });
    check_lists(world, &book);
    check_results(world, &book);
}

/// The processes compete for the names of group members and of ephemeral nodes.
fn keep(
    world: World,
    book: Shared<Book>,
    client: &Client,
    kind: Kind,
    number: usize,
    slot: usize,
) -> Option<Kept> {
    let path = match kind {
        Kind::Party => "/app/party".to_owned(),
        Kind::Shallow => "/app/shallow".to_owned(),
        Kind::Group => format!("/app/group/{slot}"),
        Kind::Ephemeral => format!("/app/ephemeral/{slot}"),
        Kind::Persistent => format!("/app/persistent/{number}-{slot}"),
        Kind::Ttl(_) => format!("/app/ttl/{number}-{slot}"),
    };
    let (name, uses) = {
        let mut book = book.lock();
        book.names += 1;
        (
            format!("{}:", book.names),
            *book.uses.entry(path.clone()).and_modify(|it| *it += 1).or_insert(1),
        )
    };
    let (node, waits) =
        (PersistentNode::new(client, &path).unwrap().data(&name), world.chance(0.7));
    let starts = world.chance(0.3);
    let keep = |node: PersistentNode| {
        let kept = match (starts, waits) {
            (true, _) => node.start().map(Some),
            (_, true) => node.keep_timeout(timeout(world)).map(Some),
            _ => node.try_keep(),
        };
        Ok(kept?.map(Handle::Node))
    };
    let impatient = client.with_timeout(timeout(world));
    let client_now = world.choose(&[client, client, &impatient]);
    let joined = |member: Result<Membership>| member.map(|it| Some(Handle::Member(it)));
    let handle = match kind {
        Kind::Party => {
            let party = Party::new(client_now, &path).unwrap().identifier(&name);
            joined(if starts { party.start() } else { party.join() })
        }
        Kind::Shallow => joined(ShallowParty::new(client_now, &path, &name).unwrap().join()),
        Kind::Group => {
            let group =
                GroupMember::new(client, "/app/group", &slot.to_string()).unwrap().data(&name);
            if starts {
                joined(group.start())
            } else if waits {
                joined(group.join_timeout(timeout(world)))
            } else {
                group.try_join().map(|it| it.map(Handle::Member))
            }
        }
        Kind::Ephemeral => keep(node),
        Kind::Persistent => keep(node.persistent()),
        Kind::Ttl(ttl) => keep(node.ttl(ttl)),
    };
    let Ok(Some(handle)) = handle else {
        book.lock().abandoned.extend((uses > 1).then_some(path));
        return None;
    };
    if starts {
        // It may be dropped before it has taken a node over.
        book.lock().abandoned.extend((uses > 1).then_some(path));
    } else {
        book.lock().results.push((name.clone(), true));
    }
    let (process, client) = (world.current_process()?, client.clone());
    Some(Kept { process, client, kind, handle, values: vec![name.clone()], name })
}

fn step(world: World, book: Shared<Book>, mut kept: Kept) -> Option<Kept> {
    world.sometimes("a node is created again", kept.handle.presence().made > 1);
    world.sometimes("a keeper is refused", kept.handle.failure().is_some());
    match (world.random(0..=5), kept.handle) {
        (0, Handle::Member(member)) => _ = member.leave(),
        (0, Handle::Node(node)) => _ = node.close(),
        (1, _) => {}
        (2 | 3, handle) => return Some(Kept { handle, ..kept }),
        (_, handle) => {
            let value = format!("{}{:?}", kept.name, world.now());
            let result = handle.set_data(&value).map_err(|error| error.applied());
            world.sometimes("new data is refused", result == Err(Applied::No));
            if result.is_ok() {
                kept.values.clear();
            }
            if result != Err(Applied::No) {
                kept.values.push(value.clone());
            }
            if result != Err(Applied::Unknown) {
                book.lock().results.push((value, result.is_ok()));
            }
            return Some(Kept { handle, ..kept });
        }
    }
    None
}

impl Kept {
    fn has(&self, path: &str, node: &NodeInfo) -> bool {
        let is_of_session = node.stat.ephemeral_owner == self.client.session_id();
        self.handle.path() == path && (is_of_session || !node.stat.is_ephemeral())
    }

    fn check(&self, world: World, book: &Book) -> Result<(), String> {
        let path = self.handle.path();
        let node = world.zk.node(path).ok_or_else(|| format!("{path} is missing"))?;
        // `PersistentNode`: it waits while another session has the name.
        let czxid = self.has(path, &node).then_some(node.stat.czxid);
        let presence = self.process.inspect(|| self.handle.presence());
        require(presence.czxid == czxid, || format!("{path} has {czxid:?}, not {presence:?}"))?;
        let said = self.process.inspect(|| (self.handle.is_present(), self.handle.is_fresh()));
        require(said == (czxid.is_some(), true), || format!("{path}: present, fresh: {said:?}"))?;
        let data = String::from_utf8(node.data.unwrap_or_default()).unwrap();
        // `PersistentNode`: what others write stays.
        let is_foreign = !data.starts_with(&self.name) && book.uses.get(path) > Some(&1);
        // `set_data`: a write goes on after a timeout, but may be refused.
        let is_last = match world.has_begun(Acl) {
            true => self.values.contains(&data),
            false => self.values.last() == Some(&data),
        };
        let is_right = is_last || is_foreign || world.has_late_write(path);
        require(is_right, || format!("{path} has {data}, not {:?}", self.values))
    }
}

/// `PersistentNode::persistent`: the node stays if the session ends first, and if `keep` has found
/// it and fails.
fn may_stay(world: World, book: &Book, path: &str) -> bool {
    let creates = |change: &Change| matches!(change, Change::Create { path: it, .. } if it == path);
    let has_lost_session = || {
        let creation = world.zk.history().into_iter().rfind(|it| it.changes.iter().any(creates));
        let session = creation.map(|creation| creation.session);
        !book.clients.iter().any(|client| Some(client.session_id()) == session)
    };
    path.starts_with("/app/persistent/") && (book.abandoned.contains(path) || has_lost_session())
}

fn check_lists(world: World, book: &Book) {
    let Some(client) = book.clients.first() else { return };
    let party = Party::new(client, "/app/party").unwrap();
    let shallow = ShallowParty::new(client, "/app/shallow", "").unwrap();
    let group = GroupMember::new(client, "/app/group", "0").unwrap();
    world.eventually("each member is listed once", RECOVERY, || {
        for kind in [Kind::Party, Kind::Shallow, Kind::Group] {
            let kept = book.kept.iter().filter(|kept| kept.kind == kind);
            let joined = BTreeSet::from_iter(kept.map(|kept| match kind {
                Kind::Shallow => &kept.name,
                _ => kept.handle.path().rsplit('/').next().unwrap(),
            }));
            let listed = match kind {
                Kind::Shallow => shallow.members(),
                Kind::Party => party.members().map(|it| it.into_iter().map(|it| it.node).collect()),
                _ => group.members().map(|it| it.into_iter().map(|it| it.node).collect()),
            };
            let mut listed = listed.map_err(|error| error.to_string())?;
            listed.sort();
            require(listed.iter().eq(&joined), || format!("{listed:?} are not {joined:?}"))?;
            for list in book.lists.iter().filter(|_| kind == Kind::Party) {
                list.process.inspect(|| list.replay(world));
                let nodes = list.nodes.lock().clone();
                require(nodes.iter().eq(&listed), || format!("events show {nodes:?}"))?;
            }
        }
        Ok::<(), String>(())
    });
}

fn check_results(world: World, book: &Book) {
    let changes = world.zk.history().into_iter().flat_map(|transaction| transaction.changes);
    let written = BTreeSet::from_iter(changes.filter_map(|change| match change {
        Change::Create { data, .. } | Change::SetData { data, .. } => data,
        _ => None,
    }));
    for (value, said) in &book.results {
        let is_true = written.contains(value.as_bytes()) == *said;
        ensure!(world, "data is written as its call says", is_true, "{value}: it says {said}");
    }
}
