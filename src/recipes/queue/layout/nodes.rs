//! How the nodes of a queue are arranged, and their fixed names. **This is a stored format.**
//!
//! | node | Kazoo's layout | Curator's layout |
//! |---|---|---|
//! | an [item](super::kind) | `<path>/entries/<item>` | `<path>/<item>` |
//! | its hold | `<path>/taken/<item>` | `<lock_path>/<item>` |
//! | the hold's [marker](super::hold_marker) | `<path>/taken/<id>__hold__<item>` | `<lock_path>/<id>__hold__<item>` |
//! | a claim token | `<path>/taken/<id>__claim__` | `<lock_path>/<id>__claim__` |
//! | a place in the line | `<path>/idle/<id>__idle__<sequence>` | `<lock_path>/__idle__/<id>__idle__<sequence>` |
//!
//! An `<id>` has 32 hex digits. A plain queue has only items, as in Curator's layout.

/// How the nodes of a queue are arranged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    Plain,
    /// A locking queue whose items and holds have their parents below the queue's node.
    Kazoo,
    /// A locking queue whose holds have a path of their own.
    Curator,
}

pub(crate) const KAZOO_ITEMS: &str = "entries";
pub(crate) const KAZOO_HOLDS: &str = "taken";
pub(crate) const KAZOO_LINE: &str = "idle";
pub(crate) const CURATOR_LINE: &str = "__idle__";

pub(crate) const CLAIM_INFIX: &str = "__claim__";
pub(crate) const LINE_INFIX: &str = "__idle__";
pub(crate) const MARKER_INFIX: &str = "__hold__";
