//! The private folder of a seed.
//!
//! Its real path differs between runs, so that two runs of one seed can happen at the same time. A
//! path that differs would change the run, for example as the key of a `HashMap`. So the seed gets
//! a path through a descriptor, in `/proc/self/fd`.

use std::fs::{self, DirBuilder, File};
use std::hash::{BuildHasher, RandomState};
use std::os::fd::RawFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{self, Path, PathBuf};
use std::sync::OnceLock;
use std::{env, io, process};

use crate::{sys, thread_mode};

/// Above the descriptors that a program may inherit, and below the usual limits of open files.
const MIN_FD: RawFd = 200;

/// The real folder. The seeds of a worker use it one after another.
static REAL_PATH: OnceLock<PathBuf> = OnceLock::new();
/// The path that the seed gets, or why the folder cannot be created.
static SEED_PATH: OnceLock<Result<PathBuf, String>> = OnceLock::new();

/// Chooses the real path. A worker calls it before its first seed.
pub(crate) fn choose_path() {
    real_path();
}

/// Returns the folder of the running seed, and creates it at the first call.
pub(crate) fn get() -> Result<&'static Path, &'static String> {
    let created = SEED_PATH.get_or_init(|| {
        // The length of the real path must not move the addresses of the simulated heap.
        thread_mode::leave();
        let real = real_path();
        let created =
            create(real).map_err(|why| format!("cannot create {}: {why}", real.display()));
        thread_mode::enter();
        created
    });
    created.as_deref()
}

/// Removes the folder, if there is one. A worker calls it after each seed, even after a crash.
pub(crate) fn remove() -> Result<(), String> {
    let real = real_path();
    match fs::remove_dir_all(real) {
        Err(why) if real.exists() => Err(format!("cannot remove {}: {why}", real.display())),
        _ => Ok(()),
    }
}

fn real_path() -> &'static Path {
    REAL_PATH.get_or_init(|| {
        let random = RandomState::new().hash_one(process::id());
        let path = env::temp_dir().join(format!("zookeeper-sim-{random:016x}"));
        // A seed may change its working directory.
        path::absolute(&path).unwrap_or(path)
    })
}

fn create(real: &Path) -> io::Result<PathBuf> {
    DirBuilder::new().mode(0o700).create(real)?;
    let fd = sys::keep_open(&File::open(real)?, MIN_FD)?;
    // A subfolder, because the entry in `/proc` is a link, which some calls do not follow.
    let path = PathBuf::from(format!("/proc/self/fd/{fd}/seed"));
    fs::create_dir(&path)?;
    Ok(path)
}
