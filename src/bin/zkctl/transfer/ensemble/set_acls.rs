//! Sets the ACLs of a copy, also through lost connections.

use zookeeper_blocking::{Acl, Client, Code, Error, op};

use crate::retry::{MAX_TRIES, is_lost, repeated};

/// A path, and an ACL for it.
pub(super) type NodeAcl = (String, Vec<Acl>);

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
