//! Reads a small file that a user names, such as settings or a password, as a whole.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use zeroize::Zeroizing;

use crate::failure::Failure;
use crate::text::home::expand;
use crate::text::lines::TextLines;

/// Reads a small file, which may be secret. Each line of the result ends with LF.
pub(crate) fn read(path: impl AsRef<Path>) -> Result<Zeroizing<String>, Failure> {
    let path = expand(path);
    decode(&path, &read_bytes(&path)?)
}

pub(crate) fn decode(path: &Path, bytes: &[u8]) -> Result<Zeroizing<String>, Failure> {
    // Enough for any input, because a reallocation would leave a copy of a secret.
    let mut text = Zeroizing::new(String::with_capacity(2 * bytes.len() + 1));
    for line in TextLines::new(bytes) {
        let line = line.map_err(|error| Failure::usage(format!("{}: {error}", path.display())));
        let line = Zeroizing::new(line?.1);
        text.extend([&line, "\n"]);
    }
    Ok(text)
}

pub(crate) fn read_bytes(path: &Path) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let failed = |error| Failure::io(path.display(), error);
    let file = File::open(path).map_err(failed)?;
    let len = file.metadata().map_err(failed)?.len().min(MAX_FILE);
    // A pipe has no length.
    let mut bytes =
        Zeroizing::new(Vec::with_capacity(if len == 0 { 1 << 16 } else { len as usize + 1 }));
    if file.take(MAX_FILE + 1).read_to_end(&mut bytes).map_err(failed)? as u64 > MAX_FILE {
        let limit = MAX_FILE >> 20;
        return Err(Failure::usage(format!(
            "{}: the file is larger than {limit} MiB",
            path.display()
        )));
    }
    Ok(bytes)
}

/// The limit for a file that is read whole: settings, credentials and certificates.
const MAX_FILE: u64 = 16 << 20;
