//! A local directory as a subtree.
//!
//! A file is a node, and a directory is a node with its children. What else a node has is in files
//! of its directory, so a node without children becomes a directory if it needs one of them:
//!
//! | file | content | without it |
//! |---|---|---|
//! | `zknode.data` | the data, as with Solr's `downconfig` | none; `cp` leaves that of an existing node |
//! | `zknode.acl` | the ACL, also of all below that have no such file | that of the parent |
//! | `zknode.counter` | the number of the next sequential child | the number of children |
//! | `zknode.incomplete` | nothing: a copy to here has not finished | |
//! | `zknode.exclude` | the patterns that the last copy to here has left out | none |
//!
//! No name leads out of the directory: a node's name has no slash and is neither `.` nor `..`, and
//! no symbolic link is written through.

mod read;
mod write;

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use zookeeper_blocking::Acl;

pub(super) use self::write::DirectoryTarget;
use super::selection::Exclude;
use super::{Entries, Entry, Scope, Source};
use crate::acl::AclList;
use crate::context::Context;
use crate::failure::Failure;
use crate::text_file;

const DATA: &str = "zknode.data";
const ACL: &str = "zknode.acl";
const COUNTER: &str = "zknode.counter";
const INCOMPLETE: &str = "zknode.incomplete";
const EXCLUDE: &str = "zknode.exclude";
/// What is written here is renamed when it is whole.
const TEMPORARY: &str = "zknode.tmp";
/// Git's own files are neither copied nor deleted, and no node may become one: git runs some.
const GIT: &str = ".git";

pub(super) struct Directory {
    /// As it was typed, without a slash at the end.
    name: String,
    path: PathBuf,
}

impl Directory {
    pub(super) fn new(name: &str) -> Self {
        let name = name.trim_end_matches('/').to_owned();
        Self { path: text_file::expand(&name), name }
    }

    /// Returns the path without symbolic links, also if its end does not exist yet.
    pub(super) fn real_path(&self) -> Result<PathBuf, Failure> {
        let path = std::path::absolute(&self.path).map_err(at(&self.path))?;
        let real = path.ancestors().find_map(|start| {
            Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?))
        });
        Ok(real.unwrap_or(path))
    }

    /// Returns the ACL that the root gets from the directories around it. Those of other users,
    /// such as /tmp, do not count.
    fn acl_above(&self) -> Result<Option<Vec<Acl>>, Failure> {
        let (path, mut owner) = (self.real_path()?, None);
        for directory in path.ancestors() {
            let Ok(uid) = directory.metadata().map(|directory| directory.uid()) else { continue };
            if *owner.get_or_insert(uid) != uid {
                break;
            }
            let is_owned = directory.join(ACL).metadata().is_ok_and(|file| file.uid() == uid);
            if is_owned && directory != path {
                return own_acl(directory);
            }
        }
        Ok(None)
    }

    /// Returns the file or directory of a node.
    fn place(&self, path: &str) -> PathBuf {
        path.split('/').skip(1).fold(self.path.clone(), |place, name| match is_reserved(name) {
            true => place.join(format!("%{name}")),
            false => place.join(name),
        })
    }
}

pub(super) struct DirectorySource {
    directory: Directory,
    excludes: Vec<Exclude>,
    /// Whether a directory without a file for its data stands for empty data, or for any.
    is_exact: bool,
}

impl DirectorySource {
    pub(super) fn open(directory: Directory, is_exact: bool) -> Result<Self, Failure> {
        let mut excludes = Vec::new();
        if let Some(file) = own_file(&directory.path, EXCLUDE)? {
            for line in text_file::read(&file)?.lines().filter(|line| !line.is_empty()) {
                excludes.push(line.parse().map_err(|why: String| invalid(&file, &why))?);
            }
        }
        Ok(Self { directory, excludes, is_exact })
    }
}

impl Source for DirectorySource {
    fn root(&self) -> &str {
        &self.directory.name
    }

    fn read<'a>(&self, _: &'a Context, _: Scope) -> Result<Entries<'a>, Failure> {
        let is_exact = self.is_exact;
        let entries = read::entries(&self.directory, read::Links::Follow)?;
        Ok(Box::new(entries.map(move |mut entry| {
            if let Ok(Entry::Node(record)) = &mut entry {
                record.has_data |= is_exact;
            }
            entry
        })))
    }

    /// An empty directory is more likely a volume that is not mounted, or a new repository.
    fn is_complete(&self) -> bool {
        let Ok(root) = self.directory.real_path() else { return false };
        let is_marked = |directory: &Path| directory.join(INCOMPLETE).exists();
        if is_empty(&root).unwrap_or(true) || root.ancestors().any(is_marked) {
            return false;
        }
        // What cannot be listed is left out anyway.
        let mut files = children(&root).unwrap_or_default();
        while let Some(file) = files.pop() {
            if file.symlink_metadata().is_ok_and(|file| file.is_dir()) {
                if is_marked(&file) {
                    return false;
                }
                files.extend(children(&file).unwrap_or_default());
            }
        }
        true
    }

    fn excludes(&self) -> &[Exclude] {
        &self.excludes
    }
}

/// Returns the files of a directory that stand for nodes.
fn children(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let files = directory.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let files = files.map_err(at(directory))?.into_iter();
    let is_node = |file: &fs::DirEntry| node_name(&file.file_name().to_string_lossy()).is_some();
    Ok(files.filter(is_node).map(|file| file.path()).collect())
}

/// Whether a directory has neither children nor data.
fn is_empty(directory: &Path) -> Result<bool, Failure> {
    Ok(children(directory)?.is_empty() && own_file(directory, DATA)?.is_none())
}

/// Whether the file of a node with this name gets one more `%` in front. Some file systems ignore
/// the case.
fn is_reserved(name: &str) -> bool {
    let name = name.trim_start_matches('%');
    [DATA, ACL, COUNTER, INCOMPLETE, EXCLUDE, TEMPORARY, GIT]
        .iter()
        .any(|own| own.eq_ignore_ascii_case(name))
}

/// Returns the name of the node that a file stands for, if it stands for one.
fn node_name(file: &str) -> Option<&str> {
    if is_reserved(file) { file.strip_prefix('%') } else { Some(file) }
}

/// Returns the path of one of the files above, if the directory has it.
fn own_file(directory: &Path, name: &str) -> Result<Option<PathBuf>, Failure> {
    use io::ErrorKind::{NotADirectory, NotFound};
    let path = directory.join(name);
    match path.symlink_metadata() {
        Ok(file) if file.is_file() => Ok(Some(path)),
        Ok(_) => Err(invalid(&path, "this must be a regular file")),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        Err(error) => Err(at(&path)(error)),
    }
}

fn own_acl(directory: &Path) -> Result<Option<Vec<Acl>>, Failure> {
    let Some(path) = own_file(directory, ACL)? else { return Ok(None) };
    let text = text_file::read(&path)?;
    let lines: Vec<&str> = meant(&text).collect();
    let acl: AclList = lines.join(",").parse().map_err(|why: String| invalid(&path, &why))?;
    Ok(Some(acl.into_entries()))
}

/// Returns the lines that are neither empty nor comments.
fn meant(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn at(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::io(path.display(), error)
}

fn invalid(path: &Path, why: &str) -> Failure {
    Failure::usage(format!("{}: {why}", path.display()))
}
