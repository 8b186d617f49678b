//! Visits each node of a subtree: parents before their children, siblings sorted by name.

use zookeeper_blocking::{Code, Error, Stat};

use crate::connection::existence::is_private;
use crate::context::Context;
use crate::failure::Failure;

/// The most names that a path to be written may have. Each parent needs a request with its whole
/// path.
pub(crate) const MAX_DEPTH: usize = 10_000;

/// A node of a subtree.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) path: String,
    /// Empty if the node may not be read, or if the walk does not ask for [`Content::Data`].
    pub(crate) data: Vec<u8>,
    /// `None` if the node may not be read, and the server refuses its `Stat` too. May also be
    /// `None` if the walk asks only for [`Content::Paths`].
    pub(crate) stat: Option<Stat>,
    /// If false, the nodes below it are not visited.
    pub(crate) is_readable: bool,
}

/// What a command needs to know of each node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Paths,
    Stats,
    /// The data and the `Stat`.
    Data,
}

/// Calls `visit` for each node of a subtree, down to this many levels below its root.
///
/// The walk continues after a node that may not be read: `visit` gets the node without its data,
/// and the refusal is reported to the user, as `find` and `du` do.
pub(crate) fn for_each(
    context: &Context,
    root: &str,
    levels: Option<usize>,
    content: Content,
    mut visit: impl FnMut(Entry) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let client = context.client()?;
    let walk = client.walk(root).max_depth(levels.unwrap_or(usize::MAX));
    let entry = |path, data, stat| Entry { path, data, stat, is_readable: true };
    let entries: &mut dyn Iterator<Item = Result<Entry, Error>> = match (content, levels) {
        (Content::Paths, None) => &mut walk.paths().map(|path| Ok(entry(path?, Vec::new(), None))),
        // A walk of paths does not read its last level, so it would miss the refusals there.
        (Content::Paths | Content::Stats, _) => {
            &mut walk.stats().map(|node| node.map(|(path, it)| entry(path, Vec::new(), Some(it))))
        }
        (Content::Data, _) => &mut walk
            .into_iter()
            .map(|node| node.map(|(path, data, stat)| entry(path, data, Some(stat)))),
    };
    for node in entries {
        let error = match node {
            Ok(entry) => {
                visit(entry)?;
                continue;
            }
            Err(error) => error,
        };
        let Some(path) = refused_path(&error) else { return Err(error.into()) };
        let stat = match client.exists(path) {
            Ok(None) => continue,
            Err(error) if is_private(&error) => None,
            stat => stat?,
        };
        visit(Entry { path: path.to_owned(), data: Vec::new(), stat, is_readable: false })?;
        context.report(&error.into())?;
    }
    Ok(())
}

/// Returns the path of a node that may not be read, if that is the error. The walk continues after
/// it.
pub(crate) fn refused_path(error: &Error) -> Option<&str> {
    if error.code() != Some(Code::NoAuth) {
        return None;
    }
    error.at().map(|at| &*at.path)
}

/// Whether a node is somewhere below another one. The root is `/`, or the empty text.
pub(crate) fn is_below(path: &str, other: &str) -> bool {
    path != other && path.strip_prefix(other).is_some_and(|it| other == "/" || it.starts_with('/'))
}

/// Returns how many names a path has.
pub(crate) fn depth(path: &str) -> usize {
    path.split('/').filter(|name| !name.is_empty()).count()
}
