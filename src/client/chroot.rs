//! The chroot: a prefix that is added to the paths of requests and removed from the paths of
//! replies.

use std::borrow::Cow;
use std::sync::Arc;

use crate::client::identities::Identities;
use crate::client::system_nodes::{self, WriteKind};
use crate::error::{Error, Result};
use crate::path;
use crate::proto::acl::Acl;

/// The settings of a handle that apply when a request is encoded: its path prefix, whether it may
/// write, its default ACL, and what limits its transactions.
#[derive(Clone, Debug)]
pub struct Chroot {
    prefix: Arc<str>,
    forbids_writes: bool,
    default_acl: Option<Arc<[Acl]>>,
    pub(crate) identities: Identities,
    /// The longest [record](super::log_record) that the servers read.
    pub(crate) max_log_record: usize,
}

impl Chroot {
    /// `prefix` is empty for no chroot; otherwise it is a valid path other than "/".
    pub(crate) fn new(prefix: &str) -> Self {
        Self {
            prefix: to_prefix(prefix),
            forbids_writes: false,
            default_acl: None,
            identities: Identities::default(),
            max_log_record: usize::MAX,
        }
    }

    pub(crate) fn set_default_acl(&mut self, acl: Arc<[Acl]>) {
        self.default_acl = Some(acl);
    }

    /// Returns the ACL of a node that is created without an ACL of its own.
    #[inline(always)]
    pub(crate) fn default_acl(&self) -> &[Acl] {
        match &self.default_acl {
            Some(acl) => acl,
            None => Acl::open_list(),
        }
    }

    pub(crate) fn forbid_writes(self, forbids_writes: bool) -> Self {
        Self { forbids_writes, ..self }
    }

    /// Fails if this handle may not write.
    pub(crate) fn check_writable(&self, op: &'static str, path: &str) -> Result<()> {
        if self.forbids_writes {
            return Err(Error::invalid(op, path, "writes are forbidden for this client"));
        }
        Ok(())
    }

    /// Checks that a write is valid and permitted, and converts its path to the server's path.
    #[inline(always)]
    pub(crate) fn to_server_path_for_write<'a>(
        &self,
        op: &'static str,
        path: &'a str,
        write: WriteKind,
        data: Option<&[u8]>,
    ) -> Result<Cow<'a, str>> {
        let invalid = |why| Error::invalid(op, path, why);
        let server_path = if write == WriteKind::CreateSequential {
            path::validate_sequential(path).map_err(invalid)?;
            self.to_sequential_server_path(path)
        } else {
            path::validate(path).map_err(invalid)?;
            self.to_server_path(path)
        };
        if self.forbids_writes || system_nodes::may_be_system_node(&server_path) {
            system_nodes::check(write, &server_path, data).map_err(invalid)?;
            self.check_writable(op, path)?;
        }
        Ok(server_path)
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns an empty chroot that keeps the other settings.
    pub(crate) fn without_prefix(&self) -> Self {
        Self { prefix: "".into(), ..self.clone() }
    }

    /// Returns the chroot that results from appending `path` to this chroot.
    pub(crate) fn nested(&self, path: &str) -> Self {
        Self { prefix: to_prefix(&self.to_server_path(path)), ..self.clone() }
    }

    /// Converts a path to the server's path. Writes use
    /// [`to_server_path_for_write`](Self::to_server_path_for_write).
    pub(crate) fn to_server_path<'a>(&self, path: &'a str) -> Cow<'a, str> {
        if path == "/" && !self.prefix.is_empty() {
            Cow::Owned(self.prefix.to_string())
        } else {
            self.to_sequential_server_path(path)
        }
    }

    /// Converts the path of a sequential create. Under `/app`, "/" becomes `/app/`: with `/app`,
    /// the appended number would make the node a sibling of the chroot.
    fn to_sequential_server_path<'a>(&self, path: &'a str) -> Cow<'a, str> {
        if self.prefix.is_empty() {
            Cow::Borrowed(path)
        } else {
            Cow::Owned(format!("{}{path}", self.prefix))
        }
    }

    /// Whether a server path is inside the chroot.
    pub(crate) fn contains(&self, path: &str) -> bool {
        path.strip_prefix(&*self.prefix)
            .is_some_and(|rest| self.prefix.is_empty() || rest.is_empty() || rest.starts_with('/'))
    }

    /// Converts a server path to the client's path. A path outside the chroot, such as
    /// `/zookeeper/config`, is returned unchanged. So is a path that only starts with the same
    /// characters, such as `/application` under `/app`.
    pub(crate) fn to_client_path<P: AsRef<str> + for<'a> From<&'a str>>(&self, path: P) -> P {
        if self.prefix.is_empty() {
            return path;
        }
        match path.as_ref().strip_prefix(&*self.prefix) {
            Some("") => "/".into(),
            Some(inside) if inside.starts_with('/') => inside.into(),
            _ => path,
        }
    }
}

fn to_prefix(path: &str) -> Arc<str> {
    if path == "/" { "" } else { path }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_is_what_it_was_made_of_and_none_for_the_root() {
        assert_eq!(Chroot::new("/app").prefix(), "/app");
        assert_eq!(Chroot::new("/").prefix(), "");
    }

    #[test]
    fn what_goes_down_comes_up_the_same() {
        for prefix in ["", "/", "/app", "/a/b"] {
            let chroot = Chroot::new(prefix);
            for path in ["/", "/x", "/x/y", "/app", "/zookeeper/config"] {
                let down = chroot.to_server_path(path).into_owned();
                assert_eq!(chroot.to_client_path(down), path, "under {prefix:?}");
            }
        }
    }

    #[test]
    fn a_path_outside_stays_as_it_is() {
        let chroot = Chroot::new("/app");
        for path in ["/zookeeper/config", "/application", "/ap"] {
            assert_eq!(chroot.to_client_path(path.to_owned()), path);
        }
    }

    #[test]
    fn a_chroot_holds_no_path_that_merely_begins_alike() {
        let chroot = Chroot::new("/app");
        assert!(chroot.contains("/app") && chroot.contains("/app/a"));
        assert!(!chroot.contains("/application") && !chroot.contains("/"));
        assert!(Chroot::new("").contains("/a"));
    }

    #[test]
    fn chroots_stack() {
        let chroot = Chroot::new("/a").nested("/b");
        assert_eq!(chroot.to_server_path("/c"), "/a/b/c");
        assert_eq!(chroot.nested("/").to_server_path("/c"), "/a/b/c");
    }
}
