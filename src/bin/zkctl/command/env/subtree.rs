//! Reads the settings of `env` as they were at one moment, so that none mix two transactions.

use std::collections::BTreeMap;
use std::panic::RefUnwindSafe;

use zookeeper_blocking::Error;

use crate::context::Context;
use crate::failure::{CHANGED, Failure};
use crate::nodes::moment::{self, ChangedNode, Moment};
use crate::nodes::walk::refused_path;

/// The data of a node, or why it is unreadable.
type Node = Result<Vec<u8>, Error>;

/// Returns the nodes in the order of a walk. Nothing is read below an excluded node.
pub(super) fn read_at_one_moment(
    context: &Context,
    root: &str,
    is_excluded: impl Fn(&str) -> bool + Clone + Send + Sync + RefUnwindSafe + 'static,
) -> Result<Vec<(String, Node)>, Failure> {
    let client = context.client()?;
    let read = || {
        let mut walk = Walk::default();
        for node in client.walk(root).prune(is_excluded.clone()) {
            let (path, node) = match node {
                Ok((path, data, stat)) => {
                    walk.zxids.extend((!is_excluded(&path)).then(|| (path.clone(), stat.mzxid)));
                    (path, Ok(data))
                }
                Err(error) => match unreadable_path(&error).filter(|path| *path != root) {
                    Some(path) => (path.to_owned(), Err(error)),
                    None => return Err(error),
                },
            };
            walk.nodes.insert(path, node);
        }
        Ok(walk)
    };
    let mut last = Walk::default();
    let walk = || {
        last = read()?;
        Ok(true)
    };
    match moment::find(context, client, root, is_excluded.clone(), false, walk)? {
        Some(Moment { in_doubt, changed }) => {
            in_doubt.first().map_or(Ok(()), |path| Err(keeps_changing(path)))?;
            changed.into_iter().for_each(|(path, node)| last.apply(&path, node));
        }
        // Without events, two equal walks show the moment between them.
        None => {
            let mut comparisons = 1..MAX_COMPARISONS;
            while std::mem::replace(&mut last, read()?).zxids != last.zxids {
                comparisons.next().ok_or_else(|| keeps_changing(root))?;
            }
        }
    }
    let mut nodes = Vec::from_iter(last.nodes);
    nodes.sort_by(|(one, _), (other, _)| one.split('/').cmp(other.split('/')));
    Ok(nodes)
}

#[derive(Default)]
struct Walk {
    nodes: BTreeMap<String, Node>,
    /// The last write of each node that is not excluded.
    zxids: Vec<(String, i64)>,
}

impl Walk {
    fn apply(&mut self, path: &str, node: ChangedNode) {
        match node {
            ChangedNode::Absent => self.nodes.remove(path),
            ChangedNode::Present(state) => {
                self.nodes.insert(path.into(), Ok(state.data.clone().unwrap_or_default()))
            }
            ChangedNode::Refused(error) => self.nodes.insert(path.into(), Err(error)),
        };
    }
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
