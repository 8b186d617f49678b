//! The nodes of a subtree or of a directory, read without zkctl.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use zookeeper_blocking::{Acl, Client};

use super::trees::Tree;

/// The nodes by their paths below the root.
pub(super) type Snapshot = BTreeMap<String, NodeState>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeState {
    /// `None` for a directory without `zknode.data`.
    pub(super) data: Option<Vec<u8>>,
    /// `None` if no file of a directory states an ACL.
    pub(super) acl: Option<String>,
    /// Changes with each write: versions on a server, and inodes and times of files.
    pub(super) stamp: String,
}

impl NodeState {
    pub(super) fn bytes(&self) -> &[u8] {
        self.data.as_deref().unwrap_or_default()
    }

    pub(super) fn acl_or_open(&self) -> &str {
        self.acl.as_deref().unwrap_or("world:anyone:cdrwa")
    }
}

pub(super) fn of_subtree(client: &Client, root: &str) -> Snapshot {
    client.sync("/").expect("a reply");
    let state = |(path, node): (String, super::trees::Node)| {
        let stat = client.exists(&format!("{root}{path}")).expect("a reply").expect("the node");
        let state = NodeState {
            data: Some(node.data.unwrap_or_default()),
            acl: Some(node.acl.iter().map(Acl::to_string).collect::<Vec<_>>().join(",")),
            stamp: format!("{} {}", stat.mzxid, stat.aversion),
        };
        (path, state)
    };
    Tree::read(client, root).0.into_iter().map(state).collect()
}

pub(super) fn of_directory(root: &Path) -> Snapshot {
    let mut snapshot = Snapshot::new();
    if root.exists() {
        add_file(&mut snapshot, root, String::new(), None);
    }
    snapshot
}

fn add_file(snapshot: &mut Snapshot, file: &Path, path: String, inherited: Option<String>) {
    if file.is_file() {
        let data = Some(fs::read(file).expect("a file"));
        snapshot.insert(path, NodeState { data, acl: inherited, stamp: stamp(file) });
        return;
    }
    let acl_file = fs::read_to_string(file.join("zknode.acl")).unwrap_or_default();
    // The file of a backup of open nodes begins with an empty line, and states no ACL.
    let own = acl_file.lines().next().filter(|line| !line.is_empty());
    let acl = own.map(str::to_owned).or(inherited);
    let mut own_files = Vec::new();
    for child in fs::read_dir(file).expect("a directory") {
        let child = child.expect("a file");
        let file_name = child.file_name().into_string().expect("UTF-8");
        let name = match file_name.strip_prefix('%') {
            Some(name) if is_reserved(name) => name,
            _ if is_reserved(&file_name) => {
                own_files.push(format!("{file_name} {}", stamp(&child.path())));
                continue;
            }
            _ => &file_name,
        };
        let prefix = format!("{}: ", serde_json::Value::from(name));
        let exception = acl_file.lines().find_map(|line| line.strip_prefix(&prefix));
        let acl = exception.or(acl.as_deref()).map(str::to_owned);
        add_file(snapshot, &child.path(), format!("{path}/{name}"), acl);
    }
    own_files.sort();
    let data = fs::read(file.join("zknode.data")).ok();
    snapshot.insert(path, NodeState { data, acl, stamp: format!("{own_files:?}") });
}

fn stamp(file: &Path) -> String {
    let file = file.metadata().expect("a file");
    format!("{} {}.{}", file.ino(), file.mtime(), file.mtime_nsec())
}

fn is_reserved(name: &str) -> bool {
    let name = name.trim_start_matches('%');
    name == ".git" || name.starts_with("zknode.")
}

/// Returns the file of a node.
pub(super) fn place(root: &Path, path: &str) -> PathBuf {
    path.split('/').skip(1).fold(root.to_owned(), |place, name| {
        place.join(if is_reserved(name) { format!("%{name}") } else { name.to_owned() })
    })
}
