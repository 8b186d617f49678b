//! Keeps two copies from writing the same files.
//!
//! A copy creates the directory `zknode.tmp` in its root, and holds an `flock` on it. The user's own
//! directories are never locked. Then it looks for such locks above and below its root. If two
//! copies see each other, the lower copy releases its lock, so they cannot deadlock.

use std::cell::{Cell, OnceCell};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, Mode, fchmod, flock};
use rustix::io::Errno;
use rustix::process::umask;

use super::files::keep_owner;
use super::layout::{Directory, TEMPORARY, at, directories, open_directory};
use crate::failure::Failure;
use crate::text::escape::Stderr;

/// The lock of a target, which may not exist yet.
#[derive(Default)]
pub(super) struct TargetLock {
    held: OnceCell<DirectoryLock>,
    pub(super) was_created_meanwhile: Cell<bool>,
}

impl TargetLock {
    /// Creates the directory if it is missing, and keeps other copies out until this is dropped.
    pub(super) fn acquire(&self, directory: &Directory) -> Result<(), Failure> {
        if !self.is_held() {
            let lock = DirectoryLock::acquire(&directory.real_path()?)?;
            self.held.get_or_init(|| lock);
        }
        Ok(())
    }

    pub(super) fn is_held(&self) -> bool {
        self.held.get().is_some()
    }
}

struct DirectoryLock {
    path: PathBuf,
    /// `None` if the root is not writable. Then the copy cannot write its mark, nor anything else.
    directory: Option<File>,
}

impl DirectoryLock {
    /// `root` has no symbolic links.
    fn acquire(root: &Path) -> Result<Self, Failure> {
        let mut waiting_since = None;
        let mut wait = || {
            let root = root.display();
            if waiting_since.is_none() {
                let what = "waiting for another process that writes these files";
                Stderr::print(format_args!("zkctl: {root}: {what}\n"));
            }
            if waiting_since.get_or_insert_with(Instant::now).elapsed() >= MAX_WAIT {
                return Err(Failure::io(root, io::Error::other("still locked; nothing is copied")));
            }
            thread::sleep(POLL_INTERVAL);
            Ok(())
        };
        let is_free_above = |root: &Path| !root.ancestors().skip(1).any(is_locked);
        let path = root.join(TEMPORARY);
        let lock = loop {
            if is_free_above(root) {
                fs::create_dir_all(root).map_err(at(root))?;
                let real_root = root.canonicalize().map_err(at(root))?;
                match Self::try_acquire(&path, root).map_err(at(&path))? {
                    Some(lock) if is_free_above(&real_root) => break lock,
                    _ => {}
                }
            }
            wait()?;
        };
        for part in directories(root).skip(1) {
            while is_locked(&part) {
                wait()?;
            }
        }
        Ok(lock)
    }

    fn try_acquire(path: &Path, root: &Path) -> io::Result<Option<Self>> {
        use ErrorKind::{AlreadyExists, PermissionDenied, ReadOnlyFilesystem};
        // A killed copy may have left a file, or a directory that nobody holds.
        let _ = fs::remove_file(path);
        if let Some(_leftover) = try_lock(path)? {
            fs::remove_dir_all(path)?;
        }
        let new = |directory| Self { path: path.to_owned(), directory };
        match create_locked(path, &root.metadata()?) {
            Ok(locked) => Ok(locked.map(|directory| new(Some(directory)))),
            Err(error) => match error.kind() {
                AlreadyExists => Ok(None),
                PermissionDenied | ReadOnlyFilesystem => Ok(Some(new(None))),
                _ => Err(error),
            },
        }
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        if self.directory.is_some() {
            // The next copy removes it if this fails.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

/// Whoever can enter the root can test the lock, and whoever can write the root can clear it.
fn create_locked(path: &Path, root: &fs::Metadata) -> io::Result<Option<File>> {
    // A later chmod could clear the inherited setgid bit. No other thread creates files now.
    let mask = umask(Mode::empty());
    let created = fs::DirBuilder::new().mode((root.mode() & 0o1777) | 0o755).create(path);
    umask(mask);
    created?;
    let Some(lock) = try_lock(path)? else { return Ok(None) };
    keep_owner(&lock, root);
    if lock.metadata()?.gid() != root.gid() && root.mode() & 0o002 == 0 {
        // Another group must not get the right to write. Some file systems have no modes.
        let _ = fchmod(&lock, Mode::from_raw_mode(0o755));
    }
    Ok(Some(lock))
}

/// Returns `None` if the directory is locked or gone. Its holder removes it before unlocking it.
fn try_lock(path: &Path) -> io::Result<Option<File>> {
    let directory = match open_directory(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };
    let inode = directory.metadata()?.ino();
    // Any other error means that the file system has no locks.
    let is_held = flock(&directory, FlockOperation::NonBlockingLockExclusive) != BUSY
        && path.symlink_metadata().is_ok_and(|current| current.ino() == inode);
    Ok(if is_held { Some(directory) } else { None })
}

fn is_locked(root: &Path) -> bool {
    open_directory(&root.join(TEMPORARY))
        .is_ok_and(|lock| flock(lock, FlockOperation::NonBlockingLockShared) == BUSY)
}

const BUSY: Result<(), Errno> = Err(Errno::WOULDBLOCK);
const MAX_WAIT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
