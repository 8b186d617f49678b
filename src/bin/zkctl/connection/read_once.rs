//! Keeps the files of the connection's settings, which may be secret, for the life of the process.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use zookeeper_blocking::Secret;

use crate::failure::Failure;
use crate::files::text_file::read_bytes;

/// Returns the same bytes for each further client, because a pipe can be read only once. A failure
/// is repeated too: a client that read no settings would use no TLS.
pub(super) fn read_once(path: &Path) -> Result<Secret, Failure> {
    static FILES: Mutex<BTreeMap<PathBuf, Result<Secret, String>>> = Mutex::new(BTreeMap::new());
    let mut files = FILES.lock();
    if let Some(known) = files.get(path) {
        return known.clone().map_err(Failure::usage);
    }
    let read = read_bytes(path).map(|bytes| Secret::from(bytes.as_slice()));
    let kept = read.as_ref().cloned().map_err(|failure| failure.cause().unwrap_or_default());
    files.insert(path.to_owned(), kept);
    read
}
