//! Who may read a node, and which files of a backup other users must not read.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::sync::OnceLock;

use rustix::fs::Mode;
use zookeeper_blocking::{Acl, Permissions};

/// Whether not everybody may read the node.
pub(super) fn hides_data(acl: &[Acl]) -> bool {
    !acl.iter().any(|it| it.scheme == "world" && it.permissions.contains(Permissions::READ))
}

/// Whether the ACL certainly lets all whom the entry names read the node.
pub(super) fn lets_read(acl: &[Acl], named: &Acl) -> bool {
    let is_same = |entry: &Acl| entry.scheme == named.scheme && entry.id == named.id;
    !hides_data(acl) || readers(acl).any(is_same)
}

/// Whether somebody may read a node with the ACL `new` who may not with `old`. The scheme `auth`
/// names the user of the copy, who has read the node.
pub(super) fn adds_readers(old: &[Acl], new: &[Acl]) -> bool {
    readers(new).any(|entry| entry.scheme != "auth" && !lets_read(old, entry))
}

fn readers(acl: &[Acl]) -> impl Iterator<Item = &Acl> {
    acl.iter().filter(|entry| entry.permissions.contains(Permissions::READ))
}

/// Whether the ACL has the hash of a password.
pub(super) fn has_hash(acl: &[Acl]) -> bool {
    acl.iter().any(|entry| entry.scheme == "digest")
}

const OTHERS_READ: u32 = 0o004;

/// Returns the mode with which a private file is created. A umask that shuts out others decides
/// alone, because it may be meant to let a group in.
pub(super) fn private_mode() -> u32 {
    static MODE: OnceLock<u32> = OnceLock::new();
    *MODE.get_or_init(|| {
        let umask = rustix::process::umask(Mode::RWXG | Mode::RWXO);
        rustix::process::umask(umask);
        if umask.contains(Mode::ROTH) { 0o666 } else { 0o600 }
    })
}

/// Returns the mode of a file that becomes private, by the same rule.
pub(super) fn restricted_mode(file: &Metadata) -> u32 {
    let mode = file.permissions().mode();
    if mode & OTHERS_READ == 0 { mode } else { mode & !0o077 }
}

/// Makes a file private, if it is a regular one.
pub(super) fn restrict(file: &File) -> io::Result<()> {
    let metadata = file.metadata()?;
    let mode = restricted_mode(&metadata);
    if !metadata.is_file() || mode == metadata.permissions().mode() {
        return Ok(());
    }
    file.set_permissions(PermissionsExt::from_mode(mode))
}
