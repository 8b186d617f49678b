//! Access control lists on the command line: `world:anyone:r,auth::cdrwa`.

use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zookeeper_blocking::{Acl, Permissions};

use crate::failure::Failure;

/// The entries of one argument, separated by commas.
#[derive(Clone, Debug)]
pub(crate) struct AclList(Vec<Acl>);

impl AclList {
    pub(crate) fn entries(&self) -> impl Iterator<Item = Acl> + '_ {
        self.0.iter().cloned()
    }

    pub(crate) fn check_hashes(&self) -> Result<(), Failure> {
        check_hashes(&self.0).map_err(Failure::usage)
    }

    pub(crate) fn into_entries(self) -> Vec<Acl> {
        self.0
    }

    /// Formats the entries so that they can be parsed again.
    pub(crate) fn text(entries: &[Acl]) -> String {
        entries.iter().map(Acl::to_string).collect::<Vec<_>>().join(",")
    }
}

/// Refuses passwords in place of their hashes: no client could match such an entry.
pub(crate) fn check_hashes(acl: &[Acl]) -> Result<(), String> {
    // SHA-1, and the longer hashes that a server may be configured to use.
    let is_hash = |hash: Vec<u8>| matches!(hash.len(), 20 | 28 | 32 | 48 | 64);
    for entry in acl.iter().filter(|entry| entry.scheme == "digest") {
        let (user, hash) = entry.id.split_once(':').unwrap_or((&entry.id, ""));
        if !STANDARD.decode(hash).is_ok_and(is_hash) {
            return Err(format!(
                "digest:{user} needs the hash of a password; for your own, log in with --auth-file and use auth::{}",
                entry.permissions
            ));
        }
    }
    Ok(())
}

impl FromStr for AclList {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut entries = Vec::new();
        let mut entry = String::new();
        for part in text.split(',') {
            entry += part;
            // The ids of certificates contain commas too: only permissions end an entry.
            let permissions = part.rsplit_once(':').map(|(_, end)| end.parse::<Permissions>());
            match permissions {
                Some(Ok(_)) => entries.push(std::mem::take(&mut entry).parse::<Acl>()),
                _ => entry.push(','),
            }
        }
        if !entry.is_empty() {
            entries.push(entry.trim_end_matches(',').parse());
        }
        let entries: Result<_, _> = entries.into_iter().collect();
        entries.map(Self).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::AclList;

    #[test]
    fn entries_are_separated_by_commas_that_ids_may_contain() {
        let acl: AclList = "world:anyone:r,x509:CN=a,O=b:rw,ip:::1:a".parse().expect("an ACL");
        let entries: Vec<String> = acl.entries().map(|entry| entry.to_string()).collect();
        assert_eq!(entries, ["world:anyone:r", "x509:CN=a,O=b:rw", "ip:::1:a"]);
        for wrong in ["", "world:anyone", "world:anyone:r,", "world:anyone:r,x", "world:anyone:z"] {
            assert!(wrong.parse::<AclList>().is_err(), "{wrong}");
        }
    }
}
