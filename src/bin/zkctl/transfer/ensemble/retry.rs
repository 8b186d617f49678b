//! When the writes of a copy are sent again.

use zookeeper_blocking::{Acl, Client, Code, Error, op};

/// A path, and an ACL for it.
pub(super) type NodeAcl = (String, Vec<Acl>);

/// Whether the request or its answer was lost.
pub(super) fn is_lost(error: &Error) -> bool {
    error.is_transient() || matches!(error, Error::SessionExpired { .. })
}

/// Repeats a step whose answer was lost. It must have the same effect if it is performed twice.
pub(super) fn repeated<T>(mut step: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 1..MAX_TRIES {
        match step() {
            Err(error) if is_lost(&error) => {}
            result => return result,
        }
    }
    step()
}

/// Sets ACLs, and returns each node with its result, in any order.
///
/// An ACL may take away the permission to set it, so a second try may be refused because the first
/// has succeeded.
pub(super) fn set_acls(
    client: &Client,
    mut left: Vec<NodeAcl>,
) -> Vec<(NodeAcl, Result<(), Error>)> {
    let mut done = Vec::new();
    let mut tries = 0;
    while !left.is_empty() {
        tries += 1;
        let sets = left.iter().map(|(path, acl)| op::SetAcl::new(path, acl.clone()));
        let results: Vec<_> = match client.submit_all(sets) {
            Ok(results) => results.map(|set| set.map(drop)).collect(),
            Err(error) => vec![Err(error); left.len()],
        };
        for (node, result) in std::mem::take(&mut left).into_iter().zip(results) {
            match result {
                Err(error) if is_lost(&error) && tries < MAX_TRIES => left.push(node),
                Err(error) if is_no_auth(&error) && tries > 1 && has_acl(client, &node) => {
                    done.push((node, Ok(())));
                }
                result => done.push((node, result)),
            }
        }
    }
    done
}

/// Whether a node that this user could read has got the ACL, as far as the server shows it.
fn has_acl(client: &Client, (path, acl): &NodeAcl) -> bool {
    let is_same = |(shown, entry): (&Acl, &Acl)| {
        let hidden = shown.id.strip_suffix(":x").zip(entry.id.split_once(':'));
        (&shown.scheme, shown.permissions) == (&entry.scheme, entry.permissions)
            && (shown.id == entry.id || hidden.is_some_and(|(shown, (user, _))| shown == user))
    };
    match repeated(|| client.get_acl(path)) {
        Ok((shown, _)) => shown.len() == acl.len() && shown.iter().zip(acl).all(is_same),
        Err(error) => is_no_auth(&error),
    }
}

fn is_no_auth(error: &Error) -> bool {
    error.code() == Some(Code::NoAuth)
}

/// Each try waits for a connection, up to the timeout.
pub(super) const MAX_TRIES: u32 = 5;
