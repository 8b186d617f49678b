//! Whether two subtrees overlap, however their servers and paths are written.

use zookeeper_blocking::{Client, Code};

use super::subtree::Subtree;
use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::record::is_below;

pub(in crate::transfer) fn overlap(
    context: &Context,
    one: &Subtree,
    other: &Subtree,
) -> Result<bool, Failure> {
    let [path, other_path] = [one, other].map(|Subtree { ensemble, root, .. }| {
        let names = [ensemble.client.chroot(), root];
        names.map(|names| names.trim_end_matches('/')).concat()
    });
    let is_inside =
        path == other_path || is_below(&path, &other_path) || is_below(&other_path, &path);
    Ok(is_inside && is_one_ensemble(context, one, other)?)
}

/// Names and addresses prove nothing, and neither do the nodes, since ensembles are cloned. But the
/// servers of one ensemble count the same transactions, and a new session is one.
fn is_one_ensemble(context: &Context, one: &Subtree, other: &Subtree) -> Result<bool, Failure> {
    let client = &one.ensemble.client;
    let other = &other.ensemble.client;
    for round in 0..3 {
        if round > 0 {
            let connection = &one.ensemble.connection;
            let session = connection.builder(connection.servers())?.connect()?;
            context.signals.close_at_exit(&session);
            session.close()?;
        }
        if ![zxid(client)?, zxid(other)?, zxid(client)?].is_sorted() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns the number of the ensemble's latest transaction.
fn zxid(client: &Client) -> Result<i64, Failure> {
    match client.sync("/") {
        Err(error) if error.code() != Some(Code::NotReadOnly) => Err(error.into()),
        _ => Ok(client.last_zxid()),
    }
}
