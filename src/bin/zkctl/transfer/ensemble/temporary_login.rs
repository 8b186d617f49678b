//! The login with which a user who has none writes below protected nodes.
//!
//! Its password is in the state directory until the copy has narrowed all ACLs again, so that a
//! second run can finish a copy that was killed. After such a kill, it stays there.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use zeroize::Zeroizing;
use zookeeper_blocking::digest_id;

use crate::failure::Failure;
use crate::text::home::state_directory;

/// The name of the `digest` user.
pub(super) const USER: &str = "zkctl-restore";

pub(super) struct PasswordFile(Option<PathBuf>);

impl PasswordFile {
    /// The name depends only on the whole path, because servers have many names.
    pub(super) fn of_target(path: &str) -> Self {
        let name = digest_id("restore", path).replace([':', '/'], "-");
        Self(state_directory().map(|directory| directory.join(name)))
    }

    pub(super) fn name(&self) -> String {
        self.0.as_ref().map(|path| path.display().to_string()).unwrap_or_default()
    }

    /// Returns the password that an unfinished copy has left.
    pub(super) fn read(&self) -> Option<Zeroizing<String>> {
        let password = fs::read_to_string(self.0.as_ref()?).ok()?;
        (!password.is_empty()).then(|| password.into())
    }

    /// Returns a new password. If it cannot be stored, only this run has it.
    pub(super) fn create(&self) -> Result<Zeroizing<String>, Failure> {
        const RANDOM: &str = "/dev/urandom";
        let mut bytes = Zeroizing::new([0; 24]);
        let read = File::open(RANDOM).and_then(|mut random| random.read_exact(&mut *bytes));
        read.map_err(|error| Failure::io(RANDOM, error))?;
        let password = Zeroizing::new(URL_SAFE_NO_PAD.encode(*bytes));
        let store = |path: &PathBuf| {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
            file.write_all(password.as_bytes()).and_then(|()| file.sync_all())
        };
        if let Some(Err(error)) = self.0.as_ref().map(store) {
            log::debug!("storing the password of a restore: {error}");
        }
        Ok(password)
    }

    pub(super) fn remove(&self) {
        if let Some(Err(error)) = self.0.as_ref().map(fs::remove_file) {
            log::debug!("removing the password of a restore: {error}");
        }
    }
}
