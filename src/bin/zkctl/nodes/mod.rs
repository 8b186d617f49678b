//! What several commands need in order to read and write nodes.
//!
//! | module | what it does |
//! |---|---|
//! | [`acl`], [`inherited_acl`] | ACLs on the command line, and the ACL of a new node below a protected one |
//! | [`input`], [`draft`] | the data to write: from an argument, a file or stdin, or from a text editor |
//! | [`layouts`] | finds the nodes of another recipe or style at a path |
//! | [`fleet`] | the members and items of `Shards`, and hints at the path of a fleet |
//! | [`walk`], [`moment`] | visits each node of a subtree; takes a consistent snapshot while others write |

pub(crate) mod acl;
pub(crate) mod draft;
pub(crate) mod fleet;
pub(crate) mod inherited_acl;
pub(crate) mod input;
pub(crate) mod layouts;
pub(crate) mod moment;
pub(crate) mod walk;
