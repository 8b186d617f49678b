//! The identities that a client has logged in with. A `NoAuth` error names them.

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::secret::Secret;

/// The identities of a client, shared by all its handles. Contains no secrets.
#[derive(Clone, Default)]
pub(crate) struct Identities(Arc<Mutex<Vec<String>>>);

impl Identities {
    pub(crate) fn add(&self, identity: String) {
        let mut all = self.0.lock();
        if !all.contains(&identity) {
            all.push(identity);
        }
    }

    /// Records the identity that these credentials give: the scheme, plus the user name for
    /// `digest`.
    pub(crate) fn add_auth(&self, scheme: &str, credential: &Secret) {
        let credential = credential.expose();
        let user = credential.iter().position(|b| *b == b':').and_then(|end| credential.get(..end));
        self.add(match (scheme, user) {
            ("digest", Some(user)) => format!("digest:{}", String::from_utf8_lossy(user)),
            (other, _) => other.to_owned(),
        });
    }
}

impl fmt::Display for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.0.lock();
        if all.is_empty() {
            return f.write_str(" without credentials");
        }
        write!(f, " as {}", all.join(", "))
    }
}

impl fmt::Debug for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.lock().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identities_are_named_without_their_secrets() {
        let identities = Identities::default();
        assert_eq!(identities.to_string(), " without credentials");
        identities.add_auth("digest", &"bob:tiger".into());
        identities.add_auth("digest", &"bob:tiger".into());
        identities.add_auth("token", &"tiger".into());
        assert_eq!(identities.to_string(), " as digest:bob, token");
    }
}
