//! Random trees with odd names, ACLs and counters, and how they are put on a server and read back.

use std::collections::BTreeMap;

use fastrand::Rng;
use zookeeper_blocking::{Acl, Client, Permissions, Version, op};

/// For `$ZKCTL_AUTH`. This user may read all nodes of a random tree.
pub(crate) const OWNER: &str = "digest:owner:secret";

/// The nodes by their paths below the root, whose own path is empty. Parents come first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tree(pub(crate) BTreeMap<String, Node>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) data: Option<Vec<u8>>,
    pub(crate) acl: Vec<Acl>,
    /// The number of the next sequential child: at least as many as there are children.
    pub(crate) counter: i32,
}

/// Which ACLs the nodes of a tree have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Acls {
    Open,
    /// The owner may do everything.
    Writable,
    /// The owner may change them, but often nothing else.
    Owned,
    /// Also ACLs that nobody may change.
    Any,
}

/// Names that sort before a slash, that mean something to shells, JSON or file systems, or that
/// differ only in case or in the form of an accent.
const NAMES: [&str; 29] = [
    "a",
    "A",
    "a b",
    "a!",
    "a-b",
    "a.b",
    " ",
    "...",
    ".hidden",
    "-rf",
    "~",
    "*",
    "[x]",
    "$(x)",
    "#",
    "it's",
    "\"q\"",
    "back\\slash",
    "a:b",
    "%2F",
    "\u{e9}",
    "e\u{301}",
    "\u{65e5}\u{672c}",
    "\u{2028}",
    "zookeeper",
    ".git",
    "zknode.acl",
    "%zknode.acl",
    "item-0000000001",
];

/// Connects as the [`OWNER`].
pub(crate) fn owner(connect: &str) -> Client {
    let (scheme, credential) = OWNER.split_once(':').expect("a scheme");
    Client::builder(connect).auth(scheme, credential).connect().expect("a session")
}

impl Tree {
    /// Returns a tree of up to 40 nodes.
    pub(crate) fn random(dice: &mut Rng, acls: Acls) -> Self {
        let mut tree = Self::default();
        tree.0.insert(String::new(), Node::random(dice, acls));
        for _ in 0..dice.usize(5..40) {
            tree.grow(dice, acls);
        }
        tree
    }

    /// Returns what an earlier copy may look like by now: nodes are missing, changed and added.
    pub(crate) fn stale(&self, dice: &mut Rng, acls: Acls) -> Self {
        let mut tree = Self::default();
        for (path, node) in &self.0 {
            if parent(path).is_some_and(|parent| !tree.0.contains_key(parent) || dice.u8(..5) == 0)
            {
                continue;
            }
            let keeps_acl = dice.bool() && node.acl.iter().any(may_administer);
            let node = Node {
                data: if dice.bool() { node.data.clone() } else { Some(b"stale".to_vec()) },
                acl: if keeps_acl { node.acl.clone() } else { random_acl(dice, acls) },
                counter: 0,
            };
            tree.add(path.clone(), node);
        }
        for _ in 0..dice.usize(..8) {
            tree.grow(dice, Acls::Open);
        }
        tree
    }

    fn grow(&mut self, dice: &mut Rng, acls: Acls) {
        let parent = dice.choice(self.0.keys()).expect("a root");
        let path = format!("{parent}/{}", dice.choice(NAMES).expect("a name"));
        if !self.0.contains_key(&path) {
            self.add(path, Node::random(dice, acls));
        }
    }

    fn add(&mut self, path: String, node: Node) {
        if let Some(parent) = parent(&path) {
            self.0.get_mut(parent).expect("parents come first").counter += 1;
        }
        self.0.insert(path, node);
    }

    /// Creates the nodes at `root`, whose parent must exist.
    pub(crate) fn write(&self, client: &Client, root: &str) {
        let mut transaction = client.transaction();
        for (path, node) in &self.0 {
            let create = op::Create::new(format!("{root}{path}"));
            transaction = transaction.op(match &node.data {
                Some(data) => create.data(data.clone()),
                None => create.null_data(),
            });
            let children = self.0.keys().filter(|child| parent(child) == Some(path)).count();
            for _ in children..node.counter as usize {
                let gone = format!("{root}{path}/gone");
                transaction = transaction.create(gone.clone(), "").delete(gone, Version::Any);
            }
        }
        transaction.commit().expect("new nodes");
        let acls = self
            .0
            .iter()
            .map(|(path, node)| op::SetAcl::new(format!("{root}{path}"), node.acl.clone()));
        client.submit_all(acls).expect("sent").for_each(|set| _ = set.expect("an ACL"));
    }

    /// Reads the subtree at `root`. It is empty if there is none.
    pub(crate) fn read(client: &Client, root: &str) -> Self {
        let paths = client.subtree(root).expect("readable nodes");
        let data = client.submit_all(paths.iter().map(op::GetDataOrNull::new)).expect("sent");
        let acls = client.submit_all(paths.iter().map(op::GetAcl::new)).expect("sent");
        let nodes = paths.iter().zip(data.zip(acls)).map(|(path, (data, acl))| {
            let ((data, stat), (acl, _)) = (data.expect("data"), acl.expect("an ACL"));
            let counter = (stat.cversion + stat.num_children) / 2;
            (path[root.len()..].to_owned(), Node { data, acl, counter })
        });
        Self(nodes.collect())
    }
}

impl Node {
    fn random(dice: &mut Rng, acls: Acls) -> Self {
        let data = match dice.u8(..6) {
            0 => None,
            1 => Some(Vec::new()),
            2 => Some((0..dice.usize(1..300)).map(|_| dice.u8(..)).collect()),
            3 => Some("\u{feff}two\r\nlines \"\\\u{2028}\0\n".into()),
            _ => Some(format!("value {}", dice.u32(..)).into()),
        };
        let counter = if dice.u8(..4) == 0 { dice.i32(1..12) } else { 0 };
        Self { data, acl: random_acl(dice, acls), counter }
    }
}

fn random_acl(dice: &mut Rng, acls: Acls) -> Vec<Acl> {
    let owner = |letters: &str| Acl::digest("owner", "secret", letters.parse().expect("letters"));
    let kinds = match acls {
        Acls::Open => 1,
        Acls::Writable => 3,
        Acls::Owned => 6,
        Acls::Any => 7,
    };
    match dice.u8(..kinds) {
        0 => vec![Acl::open()],
        1 => vec![owner("cdrwa")],
        2 => vec![Acl::read_open(), owner("cdrwa")],
        3 => vec![owner("ra")],
        4 => vec![Acl::read_open(), owner("cra")],
        5 => vec![owner("rwa"), Acl::digest("other", "secret", Permissions::ALL)],
        _ => vec![Acl::read_open()],
    }
}

fn may_administer(entry: &Acl) -> bool {
    entry.permissions.contains(Permissions::ADMIN)
}

pub(crate) fn parent(path: &str) -> Option<&str> {
    path.rsplit_once('/').map(|(parent, _)| parent)
}
