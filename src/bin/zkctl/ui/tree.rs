//! The open part of the tree, and the selected node.

use std::time::{Duration, Instant};

use zookeeper_blocking::{Stat, path};

use super::order::{self, walk_order};
use crate::nodes::walk::is_below;

/// The visible rows of the tree. There is always at least one row, the root.
pub(super) struct Tree {
    /// In the order of a walk: each node before its children, siblings [sorted](order).
    rows: Vec<TreeRow>,
    selected: usize,
    /// The first row on the screen.
    first_row: usize,
}

/// A node. It is followed by its children if it is open.
pub(super) struct TreeRow {
    pub(super) path: String,
    /// `None` until a server has answered.
    pub(super) stat: Option<Stat>,
    pub(super) is_open: bool,
    /// Whether the list of its children has arrived.
    is_listed: bool,
    is_stat_requested: bool,
    highlighted: Option<Instant>,
}

/// How long a change is shown.
const HIGHLIGHT_TIME: Duration = Duration::from_secs(2);

impl TreeRow {
    fn new(path: String) -> Self {
        Self {
            path,
            stat: None,
            is_open: false,
            is_listed: false,
            is_stat_requested: false,
            highlighted: None,
        }
    }

    /// Whether the node, or a hidden descendant, was changed just now.
    pub(super) fn is_highlighted(&self) -> bool {
        self.highlighted.is_some_and(|since| since.elapsed() < HIGHLIGHT_TIME)
    }
}

impl Tree {
    pub(super) fn new(root: &str) -> Self {
        Self { rows: vec![TreeRow::new(root.to_owned())], selected: 0, first_row: 0 }
    }

    pub(super) fn selected(&self) -> &str {
        self.rows.get(self.selected).map_or("/", |row| &row.path)
    }

    pub(super) fn row(&self, path: &str) -> Option<&TreeRow> {
        self.rows.get(self.find(path).ok()?)
    }

    pub(super) fn row_mut(&mut self, path: &str) -> Option<&mut TreeRow> {
        let at = self.find(path).ok()?;
        self.rows.get_mut(at)
    }

    /// Moves the selection by this many rows.
    pub(super) fn move_selection(&mut self, rows: isize) {
        self.selected = self.selected.saturating_add_signed(rows).min(self.rows.len() - 1);
    }

    /// Selects a node, or its nearest visible ancestor.
    pub(super) fn select(&mut self, path: &str) {
        self.selected = self.nearest_visible(path);
    }

    /// Opens a node. Its children appear with [`Tree::set_children`].
    pub(super) fn open(&mut self, path: &str) {
        if let Some(row) = self.row_mut(path) {
            row.is_open = true;
        }
    }

    /// Selects a node that may not be visible yet, and returns the ancestors that this opens.
    pub(super) fn reveal(&mut self, path: &str) -> Vec<String> {
        let mut above: Vec<&str> =
            std::iter::successors(path::parent(path), |&above| path::parent(above))
                .take_while(|above| {
                    self.rows.first().is_some_and(|root| !is_below(&root.path, above))
                })
                .collect();
        above.reverse();
        let nodes = above.iter().copied().skip(1).chain([path]);
        for node in nodes {
            if let Err(at) = self.find(node) {
                self.rows.insert(at, TreeRow::new(node.to_owned()));
            }
        }
        above.iter().for_each(|above| self.open(above));
        self.select(path);
        above.into_iter().map(str::to_owned).collect()
    }

    /// Returns the paths of the rows on the screen that have no `Stat` yet. Each path is returned
    /// only once.
    pub(super) fn take_rows_without_stat(&mut self, height: usize) -> Vec<String> {
        let rows = self.rows.iter_mut().skip(self.first_row).take(height);
        let unknown = rows.filter(|row| row.stat.is_none() && !row.is_stat_requested);
        unknown
            .map(|row| {
                row.is_stat_requested = true;
                row.path.clone()
            })
            .collect()
    }

    /// Removes everything below a node.
    pub(super) fn close(&mut self, path: &str) {
        let Ok(at) = self.find(path) else { return };
        self.change(|rows| {
            let end = subtree_end(rows, at);
            rows.drain(at + 1..end);
            if let Some(row) = rows.get_mut(at) {
                row.is_open = false;
                row.is_listed = false;
            }
        });
    }

    /// Updates the children of a node, and highlights the new children.
    pub(super) fn set_children(&mut self, parent: &str, mut names: Vec<String>) {
        let Ok(at) = self.find(parent) else { return };
        order::sort(&mut names);
        self.change(|rows| {
            let end = subtree_end(rows, at);
            let Some(row) = rows.get_mut(at).filter(|row| row.is_open) else { return };
            // The children of the first listing are not new.
            let highlighted = if row.is_listed { Some(Instant::now()) } else { None };
            row.is_listed = true;
            let mut before = rows.split_off(at + 1);
            let after = before.split_off(end - at - 1);
            let mut before = before.into_iter().peekable();
            for name in names {
                let path = path::join(parent, &name);
                // Skip the deleted children and their descendants.
                while before.next_if(|row| walk_order(&row.path, &path).is_lt()).is_some() {}
                match before.next_if(|row| row.path == path) {
                    Some(row) => rows.push(row),
                    None => rows.push(TreeRow { highlighted, ..TreeRow::new(path.clone()) }),
                }
                while let Some(row) = before.next_if(|row| is_below(&row.path, &path)) {
                    rows.push(row);
                }
            }
            rows.extend(after);
        });
    }

    /// Highlights a changed node, or its nearest visible ancestor.
    pub(super) fn highlight(&mut self, path: &str) {
        let at = self.nearest_visible(path);
        if let Some(row) = self.rows.get_mut(at) {
            row.highlighted = Some(Instant::now());
        }
    }

    /// Whether any row is still highlighted.
    pub(super) fn is_highlighted(&self) -> bool {
        self.rows.iter().any(TreeRow::is_highlighted)
    }

    /// The paths of all open nodes.
    pub(super) fn open_paths(&self) -> Vec<String> {
        self.rows.iter().filter(|row| row.is_open).map(|row| row.path.clone()).collect()
    }

    /// The rows that fit on the screen, and which of them is selected.
    pub(super) fn window(&mut self, height: usize) -> (&[TreeRow], usize) {
        // A terminal can be too small for any row.
        let height = height.max(1);
        self.first_row =
            self.first_row.min(self.selected).max((self.selected + 1).saturating_sub(height));
        let end = (self.first_row + height).min(self.rows.len());
        (self.rows.get(self.first_row..end).unwrap_or_default(), self.selected - self.first_row)
    }

    fn find(&self, path: &str) -> Result<usize, usize> {
        self.rows.binary_search_by(|row| walk_order(&row.path, path))
    }

    /// Returns the row index of a node, or of its nearest visible ancestor.
    fn nearest_visible(&self, path: &str) -> usize {
        let mut path = path;
        loop {
            match (self.find(path), path::parent(path)) {
                (Ok(at), _) => return at,
                (Err(_), Some(parent)) => path = parent,
                (Err(_), None) => return 0,
            }
        }
    }

    /// Changes the rows, and keeps the selection. If the selected node is gone, selects its nearest
    /// ancestor.
    fn change(&mut self, change: impl FnOnce(&mut Vec<TreeRow>)) {
        let selected = self.selected().to_owned();
        change(&mut self.rows);
        self.selected = self.find(&selected).unwrap_or_else(|_| self.nearest_visible(&selected));
    }
}

fn subtree_end(rows: &[TreeRow], at: usize) -> usize {
    let Some(root) = rows.get(at) else { return at };
    let below = rows.iter().skip(at + 1).take_while(|row| is_below(&row.path, &root.path));
    at + 1 + below.count()
}

#[cfg(test)]
mod tests {
    use super::Tree;

    fn names(list: &[&str]) -> Vec<String> {
        list.iter().map(ToString::to_string).collect()
    }

    fn paths(tree: &mut Tree) -> Vec<String> {
        tree.window(100).0.iter().map(|row| row.path.clone()).collect()
    }

    /// `/`, with `/a` open.
    fn tree() -> Tree {
        let mut tree = Tree::new("/");
        tree.open("/");
        tree.set_children("/", names(&["b", "a", "a-b"]));
        tree.open("/a");
        tree.set_children("/a", names(&["x", "y"]));
        tree
    }

    #[test]
    fn children_follow_their_parents() {
        let mut tree = tree();
        assert_eq!(paths(&mut tree), ["/", "/a", "/a/x", "/a/y", "/a-b", "/b"]);
        tree.close("/a");
        assert_eq!(paths(&mut tree), ["/", "/a", "/a-b", "/b"]);
        // An answer that comes late.
        tree.set_children("/a", names(&["z"]));
        assert_eq!(paths(&mut tree), ["/", "/a", "/a-b", "/b"]);
    }

    #[test]
    fn new_children_light_up_and_open_ones_stay_open() {
        let mut tree = tree();
        assert!(!tree.is_highlighted());
        tree.set_children("/", names(&["a", "c"]));
        assert_eq!(paths(&mut tree), ["/", "/a", "/a/x", "/a/y", "/c"]);
        let highlighted: Vec<bool> =
            tree.window(100).0.iter().map(super::TreeRow::is_highlighted).collect();
        assert_eq!(highlighted, [false, false, false, false, true]);
        tree.highlight("/a/x/deep/below");
        assert!(tree.row("/a/x").is_some_and(super::TreeRow::is_highlighted));
    }

    #[test]
    fn selection_stays_at_its_node_or_goes_to_the_parent() {
        let mut tree = tree();
        tree.select("/a/y");
        tree.set_children("/a", names(&["new", "x", "y"]));
        assert_eq!(tree.selected(), "/a/y");
        tree.set_children("/a", names(&["x"]));
        assert_eq!(tree.selected(), "/a");
        tree.move_selection(-5);
        assert_eq!(tree.selected(), "/");
        tree.move_selection(50);
        assert_eq!(tree.selected(), "/b");
    }

    #[test]
    fn revealed_nodes_are_there_before_their_siblings() {
        let mut tree = tree();
        assert_eq!(tree.reveal("/b/c/d"), ["/", "/b", "/b/c"]);
        assert_eq!(paths(&mut tree), ["/", "/a", "/a/x", "/a/y", "/a-b", "/b", "/b/c", "/b/c/d"]);
        assert_eq!(tree.selected(), "/b/c/d");
        tree.set_children("/b", names(&["a", "c"]));
        assert_eq!(tree.selected(), "/b/c/d");
        assert!(!tree.is_highlighted(), "they are not new");
        let mut below = Tree::new("/app");
        assert_eq!(below.reveal("/app/x/y"), ["/app", "/app/x"]);
        assert_eq!(paths(&mut below), ["/app", "/app/x", "/app/x/y"]);
        assert_eq!(below.reveal("/app"), [""; 0]);
    }

    #[test]
    fn window_contains_the_selected_row() {
        let mut tree = tree();
        tree.select("/a-b");
        let (rows, selected) = tree.window(2);
        assert_eq!((rows.len(), selected), (2, 1));
        tree.select("/a/y");
        assert_eq!(tree.window(2).1, 0, "the window moves only if it must");
        tree.select("/");
        assert_eq!(tree.window(2).1, 0);
        assert_eq!(tree.window(0).1, 0);
    }
}
