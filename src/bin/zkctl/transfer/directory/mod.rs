//! A local directory as a subtree.
//!
//! A file is a node, and a directory is a node with its children. What else a node has is in files
//! of its directory, so a node without children becomes a directory if it needs one of them:
//!
//! | file | content | without it |
//! |---|---|---|
//! | `zknode.data` | the data, as with Solr's `downconfig` | empty data; `cp` leaves an existing node's data |
//! | `zknode.acl` | the ACL, also of all nodes below that have no such file: see [`acl_file`] | the parent's ACL |
//! | `zknode.counter` | the number of the next sequential child | the number of children |
//! | `zknode.incomplete` | the sources whose copies to here are not whole: see [`mark`] | |
//! | `zknode.exclude` | the patterns that copies have left out below here, one in a line | none |
//!
//! A directory that would be empty gets an empty `zknode.data`, because git drops it otherwise.
//!
//! All but the data and the counter also hold for a subtree that begins further down.
//!
//! No name leads out of the directory: a node's name has no slash and is neither `.` nor `..`, and
//! no symbolic link is written through.

mod acl_file;
mod exclude_file;
mod files;
mod layout;
mod lock;
mod mark;
mod read;
mod side;
mod unsynced;
mod write;

pub(super) use layout::Directory;
pub(super) use side::DirectorySide;
