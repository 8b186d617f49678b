//! A subtree of an ensemble as the source or the target of a copy.

mod access;
mod acl_reader;
mod changes;
mod counters;
mod overlap;
mod read;
mod sender;
mod servers;
mod set_acls;
mod snapshot;
mod spool_format;
mod subtree;
mod temporary_login;
mod widened;
mod write;

pub(super) use overlap::overlap;
pub(super) use servers::Ensemble;
pub(super) use subtree::Subtree;
