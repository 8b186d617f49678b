//! Keeps two copies from writing the same files.
//!
//! A copy has an exclusive `flock` on its root, and a shared lock on each directory above. So it
//! waits for a copy to a part or to a parent, but not for a copy to a sibling.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::escape::Stderr;
use crate::failure::Failure;

/// Holds the locks until it is dropped.
pub(super) struct DirectoryLock {
    _directories: Vec<File>,
}

impl DirectoryLock {
    /// Locks from the top down, so that two copies cannot deadlock. `root` has no symbolic links.
    pub(super) fn acquire(root: &Path) -> Result<Self, Failure> {
        let deadline = Instant::now() + MAX_WAIT;
        let paths: Vec<&Path> = root.ancestors().collect();
        let mut _directories = Vec::new();
        for path in paths.into_iter().rev() {
            // A user may be allowed to pass through a directory, but not to open it.
            let Ok(directory) = File::open(path) else { continue };
            let operation = if path == root {
                FlockOperation::NonBlockingLockExclusive
            } else {
                FlockOperation::NonBlockingLockShared
            };
            // Any other error means that the file system has no locks.
            let is_busy = || flock(&directory, operation) == Err(Errno::WOULDBLOCK);
            if is_busy() && !is_inherited(&directory) && !is_held_by_ancestor(&directory) {
                wait(path, deadline, is_busy)?;
            }
            _directories.push(directory);
        }
        Ok(Self { _directories })
    }
}

fn wait(path: &Path, deadline: Instant, is_busy: impl Fn() -> bool) -> Result<(), Failure> {
    let path = path.display();
    Stderr::print(format_args!("zkctl: {path}: waiting for another process that has locked it\n"));
    while is_busy() {
        if Instant::now() >= deadline {
            let error = io::Error::new(ErrorKind::TimedOut, "still locked; nothing is copied");
            return Err(Failure::io(path, error));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Whether this process has a second descriptor of the directory, as under `flock DIRECTORY zkctl`.
/// The lock is then the caller's, which waits for zkctl.
fn is_inherited(directory: &File) -> bool {
    let Ok(own) = directory.metadata() else { return false };
    let descriptors = fs::read_dir("/dev/fd").into_iter().flatten().flatten();
    let files = descriptors.filter_map(|descriptor| fs::metadata(descriptor.path()).ok());
    files.filter(|file| file.dev() == own.dev() && file.ino() == own.ino()).count() > 1
}

/// Whether Linux lists a process above zkctl as the holder. `sudo` and `flock -o` pass on no
/// descriptor. After `flock 9` in a shell, only the shell's descriptor shows the holder.
fn is_held_by_ancestor(directory: &File) -> bool {
    let Ok(own) = directory.metadata() else { return false };
    let parent = |pid: &String| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        Some(status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().to_owned())
    };
    let ancestors: Vec<String> = std::iter::successors(parent(&"self".into()), parent).collect();
    let inode = format!(":{}", own.ino());
    let descriptors = ancestors.iter().flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fdinfo")));
    let files = descriptors.flatten().flatten().map(|descriptor| descriptor.path());
    let is_their_lock = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["lock:", _, "FLOCK", _, _, _, file, ..] => file.ends_with(&inode),
        [_, "FLOCK", _, _, pid, file, ..] => {
            pid != "0" && ancestors.iter().any(|ancestor| ancestor == pid) && file.ends_with(&inode)
        }
        _ => false,
    };
    let mut texts = files.chain(["/proc/locks".into()]).flat_map(fs::read_to_string);
    texts.any(|text| text.lines().any(is_their_lock))
}

const MAX_WAIT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
