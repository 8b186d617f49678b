//! What an ACL lets this user do, and how it is widened while a copy needs more.
//!
//! An ACL applies from the moment a node is created, so the children of a read-only node could not
//! be copied. Such a node also grants all permissions to this machine until it is written.

use zookeeper_blocking::{Acl, Client, Code, Error, Permissions};

use super::ensemble::Ensemble;
use super::retry::repeated;

pub(super) struct Access {
    client: Client,
    /// The ids of the scheme `digest`, with their hashes: the server reports only the users.
    digests: Vec<String>,
    /// The schemes and ids that the server sees. `None` until they were requested.
    identities: Option<Vec<(String, String)>>,
}

impl Access {
    pub(super) fn new(ensemble: &Ensemble) -> Self {
        let digests = ensemble.connection.digest_ids();
        Self { client: ensemble.client.clone(), digests, identities: None }
    }

    /// Whether the ACL is known to give this user all of these permissions.
    pub(super) fn allows(&mut self, acl: &[Acl], needed: &[Permissions]) -> Result<bool, Error> {
        self.grants(acl, needed, false)
    }

    /// The same, if the passwords in the ACL are those of the login. That is to be expected of a
    /// node at the target, but not of one from elsewhere.
    pub(super) fn may_allow(&mut self, acl: &[Acl], needed: &[Permissions]) -> Result<bool, Error> {
        self.grants(acl, needed, true)
    }

    fn grants(
        &mut self,
        acl: &[Acl],
        needed: &[Permissions],
        by_name: bool,
    ) -> Result<bool, Error> {
        if needed.is_empty() || is_open(acl) {
            return Ok(true);
        }
        self.identities()?;
        let identities = self.identities.as_deref().unwrap_or_default();
        let is_own =
            |scheme: &str, id: &str| identities.iter().any(|own| own.0 == scheme && own.1 == id);
        let is_mine = |entry: &Acl| match &*entry.scheme {
            "world" => true,
            "digest" if by_name => {
                entry.id.split_once(':').is_some_and(|(user, _)| is_own("digest", user))
            }
            "digest" => self.digests.iter().any(|id| entry.id == **id),
            scheme => is_own(scheme, &entry.id),
        };
        let mine = || acl.iter().filter(|entry| is_mine(entry));
        Ok(needed.iter().all(|needed| mine().any(|entry| entry.permissions.contains(*needed))))
    }

    /// Returns the ACL with all permissions for this machine. It stays as it is for servers before
    /// ZooKeeper 3.7, which do not report the machine's address.
    pub(super) fn widened(&mut self, acl: &[Acl]) -> Result<Vec<Acl>, Error> {
        let machine = self.identities()?.iter().filter(|(scheme, _)| scheme == "ip");
        let machine = machine.map(|(_, address)| Acl::ip(address, Permissions::ALL));
        Ok(acl.iter().cloned().chain(machine).collect())
    }

    fn identities(&mut self) -> Result<&[(String, String)], Error> {
        if self.identities.is_none() {
            let identities = match repeated(|| self.client.who_am_i()) {
                Err(error) if error.code() == Some(Code::Unimplemented) => Vec::new(),
                identities => identities?,
            };
            self.identities = Some(identities.into_iter().map(|id| (id.scheme, id.user)).collect());
        }
        Ok(self.identities.as_deref().unwrap_or_default())
    }
}

fn is_open(acl: &[Acl]) -> bool {
    acl.iter().any(|entry| entry.scheme == "world" && entry.permissions.contains(Permissions::ALL))
}

/// Whether nobody may change the ACL, so that a copy that stops below the node cannot be continued.
pub(super) fn is_sealed(acl: &[Acl]) -> bool {
    !acl.iter().any(|entry| entry.permissions.contains(Permissions::ADMIN))
}
