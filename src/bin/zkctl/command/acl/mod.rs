use std::cell::Cell;
use std::slice;

use clap::{Args, Subcommand};
use serde::Serialize;
use zookeeper_blocking::{Acl as Entry, Client, Code, Error, Stat, Version, op};

mod subtree;

use crate::context::Context;
use crate::failure::{Failure, NOT_ALLOWED};
use crate::nodes::acl::{AclList, check_hashes, check_single_entry};
use crate::request::{Request, Submit};
use crate::text::path_argument::LenientPath;

/// Show or change a node's permissions (its ACL)
///
/// An entry is SCHEME:ID:PERMISSIONS. The permissions are letters: c create children, d delete
/// children, r read, w write, a change the ACL. Examples: world:anyone:r, auth::cdrwa,
/// digest:USER:HASH:rw, ip:10.0.0.0/8:r, sasl:USER:rw
///
/// auth:: stands for the user who sets the entry, so it needs credentials. The HASH of another user is
/// the output of `printf %s USER:PASSWORD | openssl dgst -sha1 -binary | base64`. You keep access
/// only if the new ACL includes you.
///
/// Commas separate the entries. The name of a certificate may contain commas too: x509:CN=a,O=b:r.
/// zkctl rejects an entry that could also be several entries with a typo. It does so in files too.
/// To restore a node that really had such an entry, pass --exact to `cp`, `mirror` or `import`.
///
/// Only the super user may change /zookeeper/config. If another user runs -R on the root, zkctl
/// changes the rest of the tree, names that node, and exits with 7.
#[derive(Args, Debug)]
pub(crate) struct Acl {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Action {
    /// Print the entries, one per line
    Get {
        /// The node
        path: LenientPath,
    },
    /// Replace all entries
    Set(Change),
    /// Add entries, or change the permissions of those that exist
    Add(Change),
    /// Remove entries, whatever permissions they have
    ///
    /// Write each entry as `acl get` prints it. It is not an error if a node lacks the entry.
    Rm(Change),
}

#[derive(Args, Debug)]
pub(crate) struct Change {
    /// The node
    pub(crate) path: String,

    /// One or more entries, separated by commas
    pub(crate) acl: AclList,

    /// Change the whole subtree, children first
    ///
    /// A node that is created during the run is changed too, if its parent has not been changed
    /// yet. If the new ACL keeps zkctl from listing such a node, zkctl names the parent and fails.
    ///
    /// While clients create or delete a node's children without a pause, a server can keep using
    /// the node's old ACL. No client can prevent that. So on a busy tree, pause the writers and run
    /// the command again. Run it as a user whom the new ACL allows to list and change the nodes.
    ///
    /// In ZooKeeper, a new child does not inherit its parent's ACL. So first change the programs
    /// that may still create nodes.
    #[arg(short = 'R', visible_short_alias = 'r', long)]
    pub(crate) recursive: bool,

    /// Change the ACL only if it has this version
    #[arg(short = 'v', long, value_name = "VERSION", conflicts_with = "recursive")]
    pub(crate) version: Option<i32>,
}

#[derive(Serialize)]
struct AclRecord<'a> {
    scheme: &'a str,
    id: &'a str,
    permissions: String,
}

impl Acl {
    pub(super) fn only_prints(&self) -> bool {
        matches!(self.action, Action::Get { .. })
    }

    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        match self.action {
            Action::Get { path } => get(context, &path),
            Action::Set(change) => change.set(context),
            Action::Add(change) => {
                change.acl.check()?;
                change.apply(context, |acl, entry| {
                    acl.retain(|old| !is_same_identity(old, entry));
                    acl.push(entry.clone());
                })
            }
            Action::Rm(change) => change.remove(context),
        }
    }
}

pub(crate) fn get(context: &Context, path: &str) -> Result<(), Failure> {
    let (acl, _) = context.client()?.get_acl(&context.path(path))?;
    for entry in &acl {
        let permissions = entry.permissions.to_string();
        let record = AclRecord { scheme: &entry.scheme, id: &entry.id, permissions };
        context.output.record(&record, entry)?;
    }
    Ok(())
}

impl Change {
    pub(crate) fn set(self, context: &Context) -> Result<(), Failure> {
        self.acl.check()?;
        let version = self.version.map_or(Version::Any, Version::from);
        self.for_each(context, |client, path| {
            Ok(client.set_acl(path, self.acl.entries(), version)?)
        })
    }

    fn remove(&self, context: &Context) -> Result<(), Failure> {
        self.check_removal(context)?;
        let has_login_matched = Cell::new(false);
        self.apply(context, |acl, entry| {
            if is_login(entry) && acl.iter().any(|old| is_same_identity(old, entry)) {
                has_login_matched.set(true);
            }
            acl.retain(|old| !is_same_identity(old, entry));
        })?;
        if self.acl.entries().any(|entry| is_login(&entry)) && !has_login_matched.get() {
            context.note(
                "an entry with `auth`, or with a password in place of its hash, has matched \
                 nothing; `acl get` shows the stored entries",
            )?;
        }
        Ok(())
    }

    /// An entry that can be read in two ways is clear if the node has it.
    fn check_removal(&self, context: &Context) -> Result<(), Failure> {
        for entry in self.acl.entries() {
            let Err(why) = check_single_entry(&entry) else { continue };
            let (acl, _) = context.client()?.get_acl(&context.path(&self.path))?;
            if !acl.iter().any(|old| is_same_identity(old, &entry)) {
                return Err(Failure::usage(why));
            }
        }
        Ok(())
    }

    /// Applies `change` to the ACL for each given entry. Retries if another client has changed the
    /// ACL meanwhile.
    fn apply(
        &self,
        context: &Context,
        change: impl Fn(&mut Vec<Entry>, &Entry),
    ) -> Result<(), Failure> {
        self.for_each(context, |client, path| {
            loop {
                let (mut acl, stat) = client.get_acl(path)?;
                let was_open = acl == [Entry::open()];
                self.acl.entries().for_each(|entry| change(&mut acl, &entry));
                // Keeper does that before September 2026, and its handshake has no version.
                if client.is_keeper() && was_open && acl.len() > 1 && acl.contains(&Entry::open()) {
                    return Err(Failure::usage(format!(
                        "{path}: ClickHouse Keeper may drop world:anyone:cdrwa beside other \
                         entries, which locks everybody else out; \
                         give the whole list to `acl set`"
                    )));
                }
                if acl.is_empty() && self.recursive && client.is_system_node(path) {
                    let why = format!(
                        "{path}: this system node keeps its ACL, because no entry would remain"
                    );
                    context.report(&Failure::Refused { code: NOT_ALLOWED, why })?;
                    return Ok(stat);
                }
                let version = match self.version {
                    Some(version) => Version::from(version),
                    // `/zookeeper/config` starts at -1, which on the wire means any version.
                    None if stat.aversion == -1 => Version::Any,
                    None => Version::from(stat.aversion),
                };
                match client.set_acl(path, acl, version) {
                    Err(error) if is_version_conflict(&error) && self.version.is_none() => {}
                    set => return Ok(set?),
                }
            }
        })
    }

    fn for_each(
        &self,
        context: &Context,
        change: impl Fn(&Client, &str) -> Result<Stat, Failure>,
    ) -> Result<(), Failure> {
        let client = context.client()?;
        let path = context.path(&self.path);
        if self.recursive {
            subtree::change_all(context, &path, &|node| change(client, node))
        } else {
            change(client, &path).map(drop)
        }
    }
}

impl Submit for Change {
    /// Replaces all entries of one node.
    fn submit(&self, context: &Context) -> Result<Request, Failure> {
        self.acl.check()?;
        let version = self.version.map_or(Version::Any, Version::from);
        let write = op::SetAcl::new(context.path(&self.path), self.acl.entries()).version(version);
        Request::send(context, write, Request::NO_DATA_SIZE, |_, _| Ok(()))
    }
}

fn is_version_conflict(error: &Error) -> bool {
    error.code() == Some(Code::BadVersion)
}

/// Whether an entry names a user as a login does, and not as a server stores that user.
fn is_login(entry: &Entry) -> bool {
    entry.scheme == "auth" || check_hashes(slice::from_ref(entry)).is_err()
}

/// Whether two entries are for the same identity.
fn is_same_identity(one: &Entry, other: &Entry) -> bool {
    one.scheme == other.scheme && one.id == other.id
}
