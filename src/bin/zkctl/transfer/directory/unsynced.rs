//! The changes that must be on the disk before a directory counts as whole.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::layout::{NODE_FILES, at};
use crate::failure::Failure;

/// A few files are synced one by one, which does not wait for the writes of other programs.
pub(super) enum Unsynced {
    /// The places of the changed nodes, and of their parents.
    Places(BTreeSet<PathBuf>),
    FileSystem,
}

impl Unsynced {
    pub(super) fn add(&mut self, place: &Path) {
        let Self::Places(places) = self else { return };
        places.extend(place.ancestors().take(2).map(|place| Path::new(".").join(place)));
        if places.len() > MAX_PLACES {
            *self = Self::FileSystem;
        }
    }

    pub(super) fn sync(&self, root: &Path) -> Result<(), Failure> {
        let Self::Places(places) = self else { return sync_file_system(root).map_err(at(root)) };
        for place in places {
            NODE_FILES.iter().try_for_each(|name| sync_file(&place.join(name)))?;
            sync_file(place)?;
        }
        Ok(())
    }
}

/// Syncs a file or a directory, if it exists, may be opened, and its file system can sync it.
pub(super) fn sync_file(path: &Path) -> Result<(), Failure> {
    use ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    if !path.metadata().is_ok_and(|file| file.is_file() || file.is_dir()) {
        return Ok(());
    }
    match File::open(path).and_then(|file| file.sync_all()) {
        Err(error) if matches!(error.kind(), InvalidInput | PermissionDenied | Unsupported) => {
            Ok(())
        }
        synced => synced.map_err(at(path)),
    }
}

#[cfg(target_os = "linux")]
fn sync_file_system(root: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(File::open(root)?)?)
}

#[cfg(not(target_os = "linux"))]
fn sync_file_system(root: &Path) -> io::Result<()> {
    rustix::fs::sync();
    File::open(root)?.sync_all()
}

const MAX_PLACES: usize = 256;
