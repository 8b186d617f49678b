//! ACLs, quotas, logins, and what a user may not read or write.

mod acl_typos;
mod basics;
mod no_writes;
mod private_nodes;
