//! Reads the settings of `env` as they were at one moment, so that none mix two transactions.

use std::collections::BTreeMap;
use std::panic::RefUnwindSafe;

use zookeeper_blocking::{Client, Error};

use crate::context::Context;
use crate::failure::{CHANGED, Failure};
use crate::moment::{ChangeWatch, ChangedNode, MAX_WALKS};
use crate::walk::refused_path;

/// The data of a node, or why it is unreadable.
type Node = Result<Vec<u8>, Error>;

/// Returns the nodes in the order of a walk. Nothing is read below an excluded node.
pub(super) fn read_at_one_moment(
    context: &Context,
    root: &str,
    is_excluded: impl Fn(&str) -> bool + Clone + Send + Sync + RefUnwindSafe + 'static,
) -> Result<Vec<(String, Node)>, Failure> {
    let client = context.client()?;
    let mut changing = root.to_owned();
    for _ in 0..MAX_WALKS {
        let Some(watch) = ChangeWatch::start(context, client, root, is_excluded.clone())? else {
            return read_until_equal(client, root, is_excluded);
        };
        let mut nodes = walk(client, root, is_excluded.clone())?.nodes;
        let Some(moment) = watch.settle(false)? else { continue };
        if let Some(path) = moment.in_doubt.first() {
            changing = path.to_string();
            break;
        }
        for (path, node) in moment.changed {
            match node {
                ChangedNode::Absent => nodes.remove(&*path),
                ChangedNode::Present(state) => {
                    nodes.insert(path.to_string(), Ok(state.data.clone().unwrap_or_default()))
                }
                ChangedNode::Refused(error) => nodes.insert(path.to_string(), Err(error)),
            };
        }
        return Ok(in_walk_order(nodes));
    }
    Err(keeps_changing(&changing))
}

/// For servers without persistent watches: two equal walks show the moment between them.
fn read_until_equal(
    client: &Client,
    root: &str,
    is_excluded: impl Fn(&str) -> bool + Clone + Send + Sync + RefUnwindSafe + 'static,
) -> Result<Vec<(String, Node)>, Failure> {
    let mut last = walk(client, root, is_excluded.clone())?;
    for _ in 0..MAX_COMPARISONS {
        let next = walk(client, root, is_excluded.clone())?;
        if next.zxids == last.zxids {
            return Ok(in_walk_order(next.nodes));
        }
        last = next;
    }
    Err(keeps_changing(root))
}

#[derive(Default)]
struct Walk {
    nodes: BTreeMap<String, Node>,
    /// The last write of each node that is not excluded.
    zxids: Vec<(String, i64)>,
}

fn walk(
    client: &Client,
    root: &str,
    is_excluded: impl Fn(&str) -> bool + Clone + Send + Sync + RefUnwindSafe + 'static,
) -> Result<Walk, Failure> {
    let mut walk = Walk::default();
    for node in client.walk(root).prune(is_excluded.clone()) {
        let (path, node) = match node {
            Ok((path, data, stat)) => {
                walk.zxids.extend((!is_excluded(&path)).then(|| (path.clone(), stat.mzxid)));
                (path, Ok(data))
            }
            Err(error) => match unreadable_path(&error).filter(|path| *path != root) {
                Some(path) => (path.to_owned(), Err(error)),
                None => return Err(error.into()),
            },
        };
        walk.nodes.insert(path, node);
    }
    Ok(walk)
}

fn in_walk_order(nodes: BTreeMap<String, Node>) -> Vec<(String, Node)> {
    let mut nodes = Vec::from_iter(nodes);
    nodes.sort_by(|(one, _), (other, _)| one.split('/').cmp(other.split('/')));
    nodes
}

/// Returns the path of the node if the error lets a walk continue.
fn unreadable_path(error: &Error) -> Option<&str> {
    match error {
        Error::TooLarge { .. } => error.at().map(|at| &*at.path),
        _ => refused_path(error),
    }
}

fn keeps_changing(path: &str) -> Failure {
    let why =
        format!("{path}: it keeps changing, so the values could mix two states; see --exclude");
    Failure::Refused { code: CHANGED, why }
}

const MAX_COMPARISONS: usize = 20;
