//! What an ACL lets this user do, and how it is widened while a copy needs more.
//!
//! An ACL applies from the moment a node is created, so the children of a read-only node could not
//! be copied. Such a node also grants all permissions to the user's login until it is written. A
//! user without a login gets a [temporary one](super::temporary_login).

use std::cell::{Cell, OnceCell};

use zeroize::Zeroizing;
use zookeeper_blocking::{Acl, Code, Error, Permissions, digest_id};

use super::servers::Ensemble;
use super::temporary_login::{PasswordFile, USER};
use crate::connection::retry::repeated;
use crate::failure::{Failure, NOT_ALLOWED};
use crate::transfer::record::{place, same_entries};

pub(super) struct Access {
    ensemble: Ensemble,
    /// Requested when it is first needed, and before the temporary login.
    login: OnceCell<Login>,
    password_file: PasswordFile,
    /// The entry that names the temporary login, once the client has it.
    temporary_entry: OnceCell<Acl>,
    /// Whether an earlier copy has left that login.
    has_resumed: Cell<bool>,
}

/// Which login the entry `auth` would name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LoginKind {
    Usable,
    Anonymous,
    /// A `digest` credential without a password, which an ACL would publish.
    Weak,
    /// The servers do not tell.
    Unknown,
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
    pub(super) fn new(ensemble: Ensemble, root: &str) -> Self {
        let password_file = PasswordFile::of_target(&place(ensemble.client.chroot(), root));
        let (login, temporary_entry, has_resumed) = Default::default();
        Self { ensemble, login, password_file, temporary_entry, has_resumed }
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
        if needed.is_empty() || grants_all_to_everybody(acl) {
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

    /// Whether the entry names this user's login.
    pub(super) fn is_own(&self, entry: &Acl) -> Result<bool, Error> {
        Ok(self.login()?.has_logged_in_as(entry))
    }

    pub(super) fn is_anonymous(&self) -> Result<bool, Error> {
        Ok(self.login()?.kind() == LoginKind::Anonymous)
    }

    pub(super) fn needs_temporary_login(&self) -> Result<bool, Error> {
        // Keeper may close the connection at the request for the identities.
        Ok(!self.ensemble.client.is_keeper()
            && matches!(self.login()?.kind(), LoginKind::Anonymous | LoginKind::Weak))
    }

    /// Returns the entry that gives this client all permissions, if there can be one.
    pub(super) fn own_entry(&self) -> Result<Option<Acl>, Failure> {
        if !self.needs_temporary_login()? {
            return Ok((self.login()?.kind() == LoginKind::Usable).then(Acl::creator_all));
        }
        if self.temporary_entry.get().is_none() {
            let password = self.password_file.create()?;
            // No node names this login yet, and the file would fail the next copy too.
            self.log_in(&password).map_err(|error| {
                self.password_file.remove();
                refused_login(error, "authenticate with --auth-file, or pass --no-acl")
            })?;
        }
        Ok(self.temporary_entry.get().cloned())
    }

    /// Takes the temporary login of a copy to the same root that has not finished.
    pub(super) fn resume_login(&self) -> Result<(), Failure> {
        let Some(password) = self.password_file.read() else { return Ok(()) };
        if self.temporary_entry.get().is_none() && self.needs_temporary_login()? {
            // The file stays, because it may belong to a copy to other servers.
            self.log_in(&password).map_err(|error| {
                let file = self.password_file.name();
                refused_login(error, &format!("an earlier copy to this path has left it in {file}; remove that file unless the copy is to be continued on other servers"))
            })?;
            self.has_resumed.set(true);
        }
        Ok(())
    }

    /// Call this when this copy has narrowed its ACLs. The password of an earlier copy stays, since
    /// that copy may have gone to other servers.
    pub(super) fn forget_login(&self) {
        if self.temporary_entry.get().is_some() && !self.has_resumed.get() {
            self.password_file.remove();
        }
    }

    fn log_in(&self, password: &str) -> Result<(), Error> {
        // Servers may use another hash, so they get to compute it where that is possible.
        let entry = match self.is_anonymous()? {
            true => Acl::creator_all(),
            false => Acl::digest(USER, password, Permissions::ALL),
        };
        let credential = Zeroizing::new(format!("{USER}:{password}"));
        self.ensemble.client.add_auth("digest", credential.as_str())?;
        self.temporary_entry.get_or_init(|| entry);
        Ok(())
    }

    /// Whether `stored` is `acl` as a copy has widened it. Releases up to 0.1.23 have added the
    /// machine's address.
    pub(super) fn is_widened(&self, acl: &[Acl], stored: &[Acl]) -> Result<bool, Error> {
        let login = self.login()?;
        let is_added = |entry: &&Acl| {
            let is_temporary = entry.scheme == "digest" && digest_user(&entry.id) == USER;
            let is_machine = entry.scheme == "ip" && login.has(entry, DigestMatch::User);
            entry.permissions == Permissions::ALL
                && (is_temporary || is_machine)
                && !acl.contains(entry)
        };
        let rest: Vec<Acl> = stored.iter().filter(|entry| !is_added(entry)).cloned().collect();
        Ok(same_entries(acl, &rest)
            || self.expands(acl, &rest)?
            || self.expands(&[acl, &[Acl::creator_all()]].concat(), stored)?)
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
    fn kind(&self) -> LoginKind {
        let is_weak = |(scheme, user): &(String, String)| {
            let without_password = digest_id(user, "");
            scheme == "digest"
                && (self.digests.contains(&without_password)
                    || self.digests.iter().all(|id| digest_user(id) != user))
        };
        if self.identities.iter().any(is_weak) {
            LoginKind::Weak
        } else if !self.digests.is_empty() || self.identities.iter().any(|(it, _)| it != "ip") {
            LoginKind::Usable
        } else if self.identities.is_empty() {
            LoginKind::Unknown
        } else {
            LoginKind::Anonymous
        }
    }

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

fn refused_login(error: Error, advice: &str) -> Failure {
    if !matches!(error, Error::AuthFailed { .. }) {
        return error.into();
    }
    let why = format!(
        "the servers reject the temporary digest credentials with which zkctl writes below protected nodes; {advice}"
    );
    Failure::Refused { code: NOT_ALLOWED, why }
}

pub(super) fn digest_user(id: &str) -> &str {
    id.split_once(':').map_or(id, |(user, _)| user)
}

fn grants_all_to_everybody(acl: &[Acl]) -> bool {
    acl.iter().any(|entry| entry.scheme == "world" && entry.permissions.contains(Permissions::ALL))
}

/// Whether nobody may change the ACL, so that a copy that stops below the node cannot be continued.
pub(super) fn is_sealed(acl: &[Acl]) -> bool {
    !acl.iter().any(|entry| entry.permissions.contains(Permissions::ADMIN))
}
