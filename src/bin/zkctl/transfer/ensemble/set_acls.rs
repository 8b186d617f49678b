//! Sets the ACLs of a copy, also through lost connections.

use zookeeper_blocking::{Acl, Client, Code, Error, op};

use super::access::digest_user;
use crate::connection::retry::{MAX_TRIES, is_retryable, repeated};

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
                Err(error) if is_retryable(&error) && tries < MAX_TRIES => left.push(node),
                Err(error)
                    if is_no_auth(&error) && tries > 1 && has_acl(client, &node.0, &node.1) =>
                {
                    done.push((node, Ok(())));
                }
                result => done.push((node, result)),
            }
        }
    }
    done
}

/// Whether a node that this user could read has got the ACL, as far as the server shows it.
pub(super) fn has_acl(client: &Client, path: &str, acl: &[Acl]) -> bool {
    let is_same = |shown: &Acl, entry: &Acl| {
        let is_same_id = shown.id == entry.id
            || (shown.has_hidden_hash() && digest_user(&shown.id) == digest_user(&entry.id));
        let is_login = entry.scheme == "auth" && !matches!(&*shown.scheme, "world" | "ip");
        shown.permissions == entry.permissions
            && (is_login || (shown.scheme == entry.scheme && is_same_id))
    };
    match repeated(|| client.get_acl(path)) {
        Ok((shown, _)) => {
            shown.iter().all(|shown| acl.iter().any(|entry| is_same(shown, entry)))
                && acl.iter().all(|entry| shown.iter().any(|shown| is_same(shown, entry)))
        }
        Err(error) => is_no_auth(&error) || error.is_no_node(),
    }
}

fn is_no_auth(error: &Error) -> bool {
    error.code() == Some(Code::NoAuth)
}
