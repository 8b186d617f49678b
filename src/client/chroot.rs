//! The chroot: a prefix that is added to the paths of requests and removed from the paths of
//! replies.

use std::borrow::Cow;
use std::sync::Arc;

/// A handle's path prefix.
#[derive(Clone, Debug)]
pub(crate) struct Chroot {
    prefix: Arc<str>,
}

impl Chroot {
    /// `prefix` is empty or "/" for no chroot; otherwise it is a valid path.
    pub(crate) fn new(prefix: &str) -> Self {
        Self { prefix: if prefix == "/" { "" } else { prefix }.into() }
    }

    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the chroot that results from appending `path` to this chroot.
    pub(crate) fn nested(&self, path: &str) -> Self {
        Self::new(&self.to_server_path(path))
    }

    /// Converts a path to the server's path. Writes use
    /// `RequestOptions::to_server_path_for_write`.
    pub(crate) fn to_server_path<'a>(&self, path: &'a str) -> Cow<'a, str> {
        if path == "/" && !self.prefix.is_empty() {
            Cow::Owned(self.prefix.to_string())
        } else {
            self.to_sequential_server_path(path)
        }
    }

    /// Converts the path of a sequential create. Under `/app`, "/" becomes `/app/`: with `/app`,
    /// the appended number would make the node a sibling of the chroot.
    pub(super) fn to_sequential_server_path<'a>(&self, path: &'a str) -> Cow<'a, str> {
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
