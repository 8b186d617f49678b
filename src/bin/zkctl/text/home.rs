//! Paths in the user's home directory.

use std::path::{Path, PathBuf};

/// Expands a leading `~`. No shell has expanded it in a profile, in a script or after `@`.
pub(crate) fn expand(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    match (path.strip_prefix("~"), std::env::var_os("HOME").filter(|home| !home.is_empty())) {
        (Ok(rest), Some(home)) if !path.exists() => Path::new(&home).join(rest),
        _ => path.to_owned(),
    }
}

/// Returns `~/.local/state/zkctl`, which may not exist yet.
pub(crate) fn state_directory() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    let home = || Some(variable("HOME")?.join(".local/state"));
    Some(variable("XDG_STATE_HOME").or_else(home)?.join("zkctl"))
}
