//! What an ACL lets this user do, and how it is widened while a copy needs more.
//!
//! An ACL applies from the moment a node is created, so the children of a read-only node could not
//! be copied. Such a node also grants all permissions to this machine until it is written.

use std::cell::OnceCell;

use zookeeper_blocking::{Acl, Code, Error, Permissions};

use super::servers::Ensemble;
use crate::retry::repeated;

pub(super) struct Access {
    ensemble: Ensemble,
    /// Requested when it is first needed.
    login: OnceCell<Login>,
}

struct Login {
    /// The ids of the scheme `digest`, with their hashes: the server reports only the users.
    digests: Vec<String>,
    /// The schemes and users that the server sees. Servers before ZooKeeper 3.7 report none.
    identities: Vec<(String, String)>,
}

/// How an entry of the scheme `digest` is matched with the login.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DigestMatch {
    UserAndHash,
    User,
}

impl Access {
    pub(super) fn new(ensemble: Ensemble) -> Self {
        Self { ensemble, login: OnceCell::new() }
    }

    /// Whether the ACL is known to give this user all of these permissions.
    pub(super) fn allows(&self, acl: &[Acl], needed: &[Permissions]) -> Result<bool, Error> {
        self.grants(acl, needed, DigestMatch::UserAndHash)
    }

    /// The same, if the passwords in the ACL are the login's passwords. That is to be expected of a
    /// node at the target, but not of a node from elsewhere.
    pub(super) fn may_allow(&self, acl: &[Acl], needed: &[Permissions]) -> Result<bool, Error> {
        self.grants(acl, needed, DigestMatch::User)
    }

    fn grants(&self, acl: &[Acl], needed: &[Permissions], by: DigestMatch) -> Result<bool, Error> {
        if needed.is_empty() || is_open(acl) {
            return Ok(true);
        }
        let login = self.login()?;
        if login.is_super_user() {
            return Ok(true);
        }
        let applies =
            |entry: &&Acl| matches!(&*entry.scheme, "world" | "auth") || login.has(entry, by);
        let is_granted = |needed: &Permissions| {
            acl.iter().filter(applies).any(|entry| entry.permissions.contains(*needed))
        };
        Ok(needed.iter().all(is_granted))
    }

    /// Whether the server stores `written` as `stored`. It replaces each entry of the scheme `auth`
    /// with the identities that the client has logged in with.
    pub(super) fn expands(&self, written: &[Acl], stored: &[Acl]) -> Result<bool, Error> {
        if written.iter().all(|entry| entry.scheme != "auth") {
            return Ok(false);
        }
        let login = self.login()?;
        let replaces = |auth: &Acl, entry: &Acl| {
            auth.scheme == "auth"
                && auth.permissions == entry.permissions
                && login.has_logged_in_as(entry)
        };
        let corresponds = |written: &Acl, entry: &Acl| written == entry || replaces(written, entry);
        Ok(written.iter().all(|written| stored.iter().any(|entry| corresponds(written, entry)))
            && stored.iter().all(|entry| written.iter().any(|written| corresponds(written, entry))))
    }

    /// Returns the ACL with all permissions for this machine. It stays as it is for servers before
    /// ZooKeeper 3.7, which do not report the machine's address.
    pub(super) fn widened(&self, acl: &[Acl]) -> Result<Vec<Acl>, Error> {
        let machine = self.login()?.identities.iter().filter(|(scheme, _)| scheme == "ip");
        let machine = machine.map(|(_, address)| Acl::ip(address, Permissions::ALL));
        Ok(acl.iter().cloned().chain(machine).collect())
    }

    fn login(&self) -> Result<&Login, Error> {
        if let Some(login) = self.login.get() {
            return Ok(login);
        }
        let identities = match repeated(|| self.ensemble.client.who_am_i()) {
            Err(error) if error.code() == Some(Code::Unimplemented) => Vec::new(),
            identities => identities?,
        };
        let identities = identities.into_iter().map(|id| (id.scheme, id.user)).collect();
        let digests = self.ensemble.connection.digest_ids();
        Ok(self.login.get_or_init(|| Login { digests, identities }))
    }
}

impl Login {
    /// Servers check no ACL for a client that has an identity of this scheme.
    ///
    /// Source: ZooKeeper `ZooKeeperServer.checkACL`.
    fn is_super_user(&self) -> bool {
        self.identities.iter().any(|(scheme, _)| scheme == "super")
    }

    fn has(&self, entry: &Acl, by: DigestMatch) -> bool {
        let is_seen = |user: &str| {
            self.identities.iter().any(|(scheme, seen)| *scheme == entry.scheme && seen == user)
        };
        match (&*entry.scheme, by) {
            ("digest", DigestMatch::UserAndHash) => self.digests.contains(&entry.id),
            ("digest", DigestMatch::User) => is_seen(digest_user(&entry.id)),
            _ => is_seen(&entry.id),
        }
    }

    /// An address is no login. The hash is unknown for credentials without a colon.
    fn has_logged_in_as(&self, entry: &Acl) -> bool {
        let knows_hash = self.digests.iter().any(|id| digest_user(id) == digest_user(&entry.id));
        let by = if knows_hash { DigestMatch::UserAndHash } else { DigestMatch::User };
        entry.scheme != "ip" && self.has(entry, by)
    }
}

fn digest_user(id: &str) -> &str {
    id.split_once(':').map_or(id, |(user, _)| user)
}

fn is_open(acl: &[Acl]) -> bool {
    acl.iter().any(|entry| entry.scheme == "world" && entry.permissions.contains(Permissions::ALL))
}

/// Whether nobody may change the ACL, so that a copy that stops below the node cannot be continued.
pub(super) fn is_sealed(acl: &[Acl]) -> bool {
    !acl.iter().any(|entry| entry.permissions.contains(Permissions::ADMIN))
}
