//! The paths of nodes, as arguments write them.

use std::ops::Deref;

/// A path argument that may have empty names: `/a/` and `/a//b` mean `/a` and `/a/b`.
///
/// Such a name often comes from a variable without a value, so it is rejected in a path of any other
/// type. This type is for the commands that only read, and for those that write only nodes of their
/// own, such as `lock`, where an error would stop working jobs. `find` does not use it, because
/// what it prints is often deleted next.
#[derive(Clone, Debug)]
pub(crate) struct LenientPath(pub(crate) String);

impl From<String> for LenientPath {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl Deref for LenientPath {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

/// Resolves `argument` against `directory`, and removes empty names, `.` and `..`.
pub(crate) fn absolute_path(directory: &str, argument: &str) -> String {
    let mut names: Vec<&str> = Vec::new();
    for name in directory.split('/').chain(argument.split('/')) {
        match name {
            "" | "." => {}
            ".." => drop(names.pop()),
            name => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}
