//! All changes that a copy makes in a directory.
//!
//! Each method changes the file or the directory of one node, and none of its children. Each file
//! appears whole or not at all. The root is marked as incomplete before the first change.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use super::layout::{
    ACL, DATA, INCOMPLETE, NODE_FILES, TEMPORARY, at, invalid, node_file, open_directory,
};
use super::mark::{self, InDoubtLine};
use super::unsynced::{Unsynced, sync_file};
use crate::failure::Failure;
use crate::files::text_file;
use crate::transfer::nodes_in_doubt::NodesInDoubt;
use crate::transfer::privacy::{private_mode, restrict, restricted_mode};
use crate::transfer::step::Goal;

/// What a file is to have.
#[derive(Clone, Copy)]
pub(super) struct Content<'a> {
    pub(super) bytes: &'a [u8],
    /// Whether other users must not read it.
    pub(super) is_private: bool,
}

impl<'a> From<&'a String> for Content<'a> {
    fn from(text: &'a String) -> Self {
        Self { bytes: text.as_bytes(), is_private: false }
    }
}

pub(super) struct Files<'a> {
    root: &'a Path,
    /// The line of this copy in the mark.
    source: String,
    is_marked: bool,
    unsynced: Unsynced,
}

impl<'a> Files<'a> {
    pub(super) fn new(root: &'a Path, source_root: &str) -> Self {
        Self {
            root,
            source: source_root.trim().escape_debug().to_string(),
            is_marked: false,
            unsynced: Unsynced::Places(BTreeSet::new()),
        }
    }

    /// Marks the root as incomplete.
    pub(super) fn mark(&mut self) -> Result<(), Failure> {
        if !self.is_marked {
            let lines = format!("{}{}\n", self.other_sources()?, self.source);
            self.replace(&self.root.join(INCOMPLETE), (&lines).into())?;
            sync_file(self.root)?;
            self.is_marked = true;
        }
        Ok(())
    }

    fn begin_change(&mut self, place: &Path) -> Result<(), Failure> {
        self.unsynced.add(place);
        self.mark()
    }

    /// Takes over from an interrupted copy, of which any file may not be on the disk yet.
    pub(super) fn resume(&mut self) {
        self.unsynced = Unsynced::FileSystem;
    }

    /// Waits until all changes are on the disk. Comes before a mark is removed.
    pub(super) fn sync(&self) -> Result<(), Failure> {
        self.unsynced.sync(self.root)
    }

    /// Removes this copy from the root's mark, or leaves only its nodes in doubt. A merge does not
    /// complete the copy of another source, but a mirror replaces it.
    pub(super) fn unmark(self, goal: Goal, in_doubt: &NodesInDoubt) -> Result<(), Failure> {
        let mark = self.root.join(INCOMPLETE);
        let mut lines = if goal == Goal::Merge { self.other_sources()? } else { String::new() };
        if !in_doubt.is_empty() {
            lines.extend([&InDoubtLine::text(&self.source, in_doubt), "\n"]);
        }
        if lines.is_empty() { remove(&mark) } else { self.replace(&mark, (&lines).into()) }
    }

    /// Removes the mark of a node, whichever sources it names.
    pub(super) fn remove_mark(&self, place: &Path) -> Result<(), Failure> {
        remove(&place.join(INCOMPLETE))
    }

    /// Returns the lines of the root's mark that name other sources.
    fn other_sources(&self) -> Result<String, Failure> {
        let Some(file) = node_file(self.root, INCOMPLETE)? else { return Ok(String::new()) };
        Ok(mark::without_source(&text_file::read(file)?, &self.source))
    }

    /// Creates a node as a directory with these files of its own. The root may exist.
    pub(super) fn create_directory(
        &mut self,
        place: &Path,
        node_files: &[(&str, Content<'_>)],
    ) -> Result<(), Failure> {
        self.begin_change(place)?;
        let fill = |directory: &Path| {
            node_files
                .iter()
                .try_for_each(|(name, content)| self.replace(&directory.join(name), *content))
        };
        if place == self.root {
            return fill(place);
        }
        let temporary = self.temporary_beside(place)?;
        fs::create_dir(&temporary).map_err(at(place))?;
        fill(&temporary)?;
        rename(&temporary, place)
    }

    /// Writes the data of a node. A missing node is created as a file.
    pub(super) fn write_data(&mut self, place: &Path, data: Content<'_>) -> Result<(), Failure> {
        self.begin_change(place)?;
        if place.is_dir() {
            // Also if it is empty: without the file, `cp` would leave a node's data.
            self.replace(&place.join(DATA), data)
        } else {
            self.replace(place, data)
        }
    }

    /// Makes the data of a node that has become protected private.
    pub(super) fn restrict_data(&mut self, place: &Path) -> Result<(), Failure> {
        let file = if place.is_dir() { node_file(place, DATA)? } else { Some(place.to_owned()) };
        let Some(file) = file else { return Ok(()) };
        self.begin_change(place)?;
        let opened = fs::File::options().read(true).custom_flags(NO_FOLLOW).open(&file);
        opened.and_then(|file| restrict(&file)).map_err(at(&file))
    }

    /// Gives a directory without files one, so that git keeps it, and `mirror` trusts it.
    pub(super) fn fill_if_empty(&mut self, place: &Path) -> Result<(), Failure> {
        if place == self.root || !place.read_dir().is_ok_and(|mut files| files.next().is_none()) {
            return Ok(());
        }
        self.write_data(place, Content { bytes: b"", is_private: false })
    }

    pub(super) fn write_node_file(
        &mut self,
        place: &Path,
        name: &str,
        content: Content<'_>,
    ) -> Result<(), Failure> {
        self.make_directory(place)?;
        self.begin_change(place)?;
        self.replace(&place.join(name), content)
    }

    pub(super) fn remove_node_file(&mut self, place: &Path, name: &str) -> Result<(), Failure> {
        let Some(file) = node_file(place, name)? else { return Ok(()) };
        self.begin_change(place)?;
        remove(&file)
    }

    /// Deletes a node that has no children.
    pub(super) fn delete(&mut self, place: &Path) -> Result<(), Failure> {
        self.begin_change(place)?;
        if !place.is_dir() {
            return remove(place);
        }
        self.temporary_beside(&place.join(DATA))?;
        NODE_FILES.iter().try_for_each(|name| remove(&place.join(name)))?;
        fs::remove_dir(place).map_err(at(place))
    }

    /// Turns a file into a directory with that data.
    pub(super) fn make_directory(&mut self, place: &Path) -> Result<(), Failure> {
        if place == self.root {
            return Ok(());
        }
        let file = place.symlink_metadata().map_err(at(place))?;
        if file.is_dir() {
            return Ok(());
        }
        if !file.is_file() {
            return Err(invalid(place, "this is neither a regular file nor a directory"));
        }
        self.begin_change(place)?;
        let temporary = self.temporary_beside(place)?;
        fs::create_dir(&temporary).map_err(at(place))?;
        keep_owner(&open_directory(&temporary).map_err(at(place))?, &file);
        let data = temporary.join(DATA);
        if file.len() > 0 && fs::hard_link(place, &data).is_err() {
            rename(place, &data)?;
        } else if exchange(&temporary, place).is_ok() {
            return remove(&temporary);
        } else {
            remove(place)?;
        }
        rename(&temporary, place)
    }

    /// Turns a directory other than the root into a file, if it has nothing but data.
    pub(super) fn make_file(&mut self, place: &Path) -> Result<(), Failure> {
        let is_data = |file: io::Result<fs::DirEntry>| file.is_ok_and(|it| it.file_name() == DATA);
        if place == self.root || !place.read_dir().is_ok_and(|mut files| files.all(is_data)) {
            return Ok(());
        }
        self.begin_change(place)?;
        let temporary = self.temporary_beside(place)?;
        let data = place.join(DATA);
        if node_file(place, DATA)?.is_none() {
            let empty = fs::File::create_new(&temporary).map_err(at(place))?;
            keep_owner(&empty, &place.metadata().map_err(at(place))?);
        } else if fs::hard_link(&data, &temporary).is_err() {
            rename(&data, &temporary)?;
        }
        if exchange(&temporary, place).is_ok() {
            return fs::remove_dir_all(&temporary).map_err(at(place));
        }
        remove(&data)?;
        fs::remove_dir(place).map_err(at(place))?;
        rename(&temporary, place)
    }

    /// Writes a file in one step. An existing file keeps its owner and its group. It also keeps its
    /// permissions, unless it gets its first private content or an ACL with a hash.
    fn replace(&self, file: &Path, content: Content<'_>) -> Result<(), Failure> {
        let temporary = self.temporary_beside(file)?;
        let write = || {
            let old = file.metadata().ok();
            let first_mode = match old {
                Some(_) => 0o600,
                None if content.is_private => private_mode(),
                None => 0o666,
            };
            let mut new = fs::File::options()
                .write(true)
                .create_new(true)
                .mode(first_mode)
                .open(&temporary)?;
            if let Some(old) = old {
                let is_restricted = content.is_private && (old.len() == 0 || file.ends_with(ACL));
                let mode = if is_restricted { restricted_mode(&old) } else { old.mode() };
                // Without CAP_FOWNER, only the owner sets a mode. A new owner clears the setuid bit.
                new.set_permissions(fs::Permissions::from_mode(mode & 0o777))?;
                keep_owner(&new, &old);
                let _ = new.set_permissions(fs::Permissions::from_mode(mode));
            }
            new.write_all(content.bytes)?;
            fs::rename(&temporary, file)
        };
        write().map_err(|error| {
            // The next copy removes it if this fails too.
            let _ = fs::remove_file(&temporary);
            at(file)(error)
        })
    }

    /// Returns a free path beside a file. Removes what a copy that was killed has left there.
    fn temporary_beside(&self, file: &Path) -> Result<PathBuf, Failure> {
        let mut path = file.with_file_name(TEMPORARY);
        if file.parent() == Some(self.root) {
            // This is the lock. If it could not be created, the cause shows here.
            fs::create_dir_all(&path).map_err(at(file))?;
            path.push(TEMPORARY);
        }
        match path.symlink_metadata() {
            Ok(left) if left.is_dir() => fs::remove_dir_all(&path).map_err(at(&path))?,
            Ok(_) => remove(&path)?,
            Err(_) => {}
        }
        Ok(path)
    }
}

/// Only root may give a file away. Other users keep the group, if they are in it.
pub(super) fn keep_owner(new: &fs::File, old: &fs::Metadata) {
    if fchown(new, Some(old.uid()), Some(old.gid())).is_err() {
        let _ = fchown(new, None, Some(old.gid()));
    }
}

const NO_FOLLOW: i32 = rustix::fs::OFlags::NOFOLLOW.bits() as i32;

/// Swaps two names in one step, so that a copy that is killed loses neither file.
#[cfg(any(target_os = "linux", target_os = "macos"))]
fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    use rustix::fs::{CWD, RenameFlags, renameat_with};
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
fn exchange(_: &Path, _: &Path) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

fn rename(from: &Path, to: &Path) -> Result<(), Failure> {
    fs::rename(from, to).map_err(at(to))
}

fn remove(file: &Path) -> Result<(), Failure> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(at(file)(error)),
        _ => Ok(()),
    }
}
