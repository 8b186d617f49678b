//! The directory of `--data`.
//!
//! The directory has one file. Numbers are big-endian, and checksums are CRC-32.
//!
//! ```text
//! file   = "zkctl serve\n"  version: u32  record...
//! record = length: u64  checksum of the length: u32  checksum of the bytes: u32  bytes
//! ```
//!
//! The first record is a snapshot, and the other records are the transactions after it. A snapshot
//! starts a new file, which replaces the old file when it is complete. So a killed process leaves
//! at most an incomplete last transaction, which no client has seen. The length has its own
//! checksum, so that a damaged length is not mistaken for an incomplete transaction.

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use zookeeper_blocking::testing::Record;

use crate::context::Context;
use crate::failure::Failure;
use crate::text::home;

const FILE_NAME: &str = "zkctl.data";
const NEW_FILE_NAME: &str = "zkctl.data.new";
const MAGIC: &[u8; 12] = b"zkctl serve\n";
const FORMAT_VERSION: u32 = 1;
const FILE_HEADER_LEN: usize = MAGIC.len() + 4;
const RECORD_HEADER_LEN: usize = 16;

/// How long to wait for the lock. A server that was just killed still holds the lock for a moment.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// A directory that no other server uses.
pub(super) struct DataDir {
    path: PathBuf,
    /// The open directory, which holds the lock until this process ends.
    _lock: File,
    /// The data file. `None` until the first snapshot is written.
    log: Option<File>,
}

pub(super) struct StoredTree {
    pub(super) snapshot: Vec<u8>,
    pub(super) transactions: Vec<Vec<u8>>,
    /// Whether an incomplete record follows the transactions.
    is_torn: bool,
}

impl DataDir {
    /// Creates the directory if needed, and locks it.
    pub(super) fn lock(path: &Path) -> Result<Self, Failure> {
        let path = home::expand(path);
        match open_locked(&path) {
            Ok(locked) => Ok(Self { path, _lock: locked, log: None }),
            Err(error) => Err(Failure::io(path.display(), error)),
        }
    }

    pub(super) fn file(&self) -> PathBuf {
        self.path.join(FILE_NAME)
    }

    /// Returns the tree that an earlier server has stored, if any.
    pub(super) fn read(&self, context: &Context) -> Result<Option<StoredTree>, Failure> {
        let path = self.file();
        let stored = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => {
                return Ok(None);
            }
            file => file.and_then(|file| decode(BufReader::new(file))),
        };
        let stored = stored.map_err(|error| Failure::io(path.display(), error))?;
        if stored.is_torn {
            let name = path.display();
            context.note(format_args!("{name}: the last change is incomplete, and is dropped"))?;
        }
        Ok(Some(stored))
    }

    /// Stores a record. When this returns, the record survives the end of the process.
    pub(super) fn write(&mut self, record: Record<'_>) -> io::Result<()> {
        let written = match (record, &mut self.log) {
            (Record::Snapshot(bytes), _) => self.replace(bytes),
            (Record::Transaction(bytes), Some(log)) => {
                log.write_all(&[&record_header(bytes), bytes].concat())
            }
            (Record::Transaction(_), None) => Err(io::Error::other("it has no snapshot")),
        };
        written.map_err(|error| {
            io::Error::new(error.kind(), format!("cannot write {}: {error}", self.file().display()))
        })
    }

    fn replace(&mut self, snapshot: &[u8]) -> io::Result<()> {
        let new = self.path.join(NEW_FILE_NAME);
        // A killed server may have left this file. If it cannot be removed, creating it fails.
        let _ = fs::remove_file(&new);
        let file = write_snapshot(&new, snapshot).map_err(|error| {
            // On a full disk, the partial file would take the space that the next start needs.
            let _ = fs::remove_file(&new);
            let bytes = FILE_HEADER_LEN + RECORD_HEADER_LEN + snapshot.len();
            let why =
                format!("{error}; its new copy needs {bytes} free bytes, and nothing is lost");
            io::Error::new(error.kind(), why)
        })?;
        fs::rename(new, self.file())?;
        self.log = Some(file);
        Ok(())
    }
}

fn write_snapshot(path: &Path, snapshot: &[u8]) -> io::Result<File> {
    // The file has the passwords of the sessions, and data that ACLs protect.
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(
        &[&MAGIC[..], &FORMAT_VERSION.to_be_bytes(), &record_header(snapshot)].concat(),
    )?;
    file.write_all(snapshot)?;
    // Otherwise a power failure could lose the whole tree, and not just the latest changes.
    file.sync_data()?;
    Ok(file)
}

fn open_locked(path: &Path) -> io::Result<File> {
    if path.exists() && !path.is_dir() {
        return Err(io::Error::other("this is not a directory"));
    }
    if has_files_of_apache(path)? || has_files_of_apache(&path.join("version-2"))? {
        return Err(io::Error::other(
            "this directory has data of Apache's server, which zkctl cannot read; choose another \
             with --data, and move the nodes with `zkctl export` and --import",
        ));
    }
    fs::create_dir_all(path)?;
    let directory = File::open(path)?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match flock(&directory, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) if Instant::now() < deadline => {
                thread::sleep(Duration::from_millis(10));
            }
            Err(Errno::WOULDBLOCK) => {
                return Err(io::Error::other("another `zkctl serve` uses this directory"));
            }
            locked => return Ok(locked.map(|()| directory)?),
        }
    }
}

/// Whether the directory has a file such as `log.1f`, `snapshot.0` or `snapshot.0.gz`.
fn has_files_of_apache(directory: &Path) -> io::Result<bool> {
    if !directory.is_dir() {
        return Ok(false);
    }
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        let mut parts = name.to_str().unwrap_or_default().split('.');
        if let (Some("log" | "snapshot"), Some(zxid)) = (parts.next(), parts.next())
            && u64::from_str_radix(zxid, 16).is_ok()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum().to_be_bytes()
}

fn record_header(bytes: &[u8]) -> Vec<u8> {
    let length = (bytes.len() as u64).to_be_bytes();
    [&length[..], &checksum(&length), &checksum(bytes)].concat()
}

fn decode(mut file: impl Read) -> io::Result<StoredTree> {
    let invalid = |why: String| io::Error::new(ErrorKind::InvalidData, why);
    let header = read_up_to(&mut file, FILE_HEADER_LEN as u64)?;
    let version = header.strip_prefix(MAGIC).and_then(|version| version.try_into().ok());
    match version.map(u32::from_be_bytes) {
        Some(FORMAT_VERSION) => {}
        None | Some(0) => return Err(invalid("this is not a file of `zkctl serve`".into())),
        Some(newer) => {
            return Err(invalid(format!(
                "its format has version {newer}, which needs a newer zkctl; this one reads \
                 version {FORMAT_VERSION}"
            )));
        }
    }
    let ReadOutcome::Record(snapshot) = next_record(&mut file)? else {
        return Err(invalid("its snapshot is damaged or incomplete".into()));
    };
    let mut offset = FILE_HEADER_LEN + RECORD_HEADER_LEN + snapshot.len();
    let mut transactions = Vec::new();
    loop {
        match next_record(&mut file)? {
            ReadOutcome::Record(bytes) => {
                offset += RECORD_HEADER_LEN + bytes.len();
                transactions.push(bytes);
            }
            ReadOutcome::End { is_torn } => {
                return Ok(StoredTree { snapshot, transactions, is_torn });
            }
            ReadOutcome::Damaged => {
                return Err(invalid(format!(
                    "the change at byte {offset} is damaged: its checksum is wrong. To give up \
                     the changes from there on, truncate the file to {offset} bytes"
                )));
            }
        }
    }
}

enum ReadOutcome {
    Record(Vec<u8>),
    End { is_torn: bool },
    Damaged,
}

fn next_record(file: &mut impl Read) -> io::Result<ReadOutcome> {
    let header = read_up_to(file, RECORD_HEADER_LEN as u64)?;
    let (length, checksums) = match header.split_first_chunk() {
        Some(parts) if header.len() == RECORD_HEADER_LEN => parts,
        _ => return Ok(ReadOutcome::End { is_torn: !header.is_empty() }),
    };
    if !checksums.starts_with(&checksum(length)) {
        return Ok(ReadOutcome::Damaged);
    }
    let length = u64::from_be_bytes(*length);
    let bytes = read_up_to(file, length)?;
    if bytes.len() as u64 != length {
        return Ok(ReadOutcome::End { is_torn: true });
    }
    if !checksums.ends_with(&checksum(&bytes)) {
        return Ok(ReadOutcome::Damaged);
    }
    Ok(ReadOutcome::Record(bytes))
}

/// Reads `length` bytes, or fewer at the end of the file. Allocates only for the bytes that exist,
/// whatever `length` claims.
fn read_up_to(file: &mut impl Read, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(length.min(1 << 16) as usize);
    file.take(length).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORDS: [&[u8]; 3] = [b"a snapshot", b"first", b"second"];

    /// Returns a file, and the offset of the end of each record.
    fn file() -> (Vec<u8>, Vec<usize>) {
        let mut file = [&MAGIC[..], &FORMAT_VERSION.to_be_bytes()].concat();
        let ends = RECORDS.map(|record| {
            file.extend([&record_header(record), record].concat());
            file.len()
        });
        (file, ends.into())
    }

    #[test]
    fn file_that_ends_at_any_byte_keeps_its_whole_records() {
        let (file, ends) = file();
        for len in 0..=file.len() {
            let whole = ends.iter().filter(|end| **end <= len).count();
            let Ok(stored) = decode(&file[..len]) else {
                assert_eq!(whole, 0, "{len} bytes");
                continue;
            };
            assert_eq!(stored.snapshot, RECORDS[0]);
            assert_eq!(stored.transactions, RECORDS[1..whole]);
            assert_eq!(stored.is_torn, !ends.contains(&len));
        }
    }

    #[test]
    fn any_flipped_bit_is_refused() {
        for bit in 0..8 * file().0.len() {
            let (mut file, _) = file();
            file[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(file.as_slice()).is_err(), "bit {bit}");
        }
    }
}
