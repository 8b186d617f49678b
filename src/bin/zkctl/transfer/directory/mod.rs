//! A local directory as a subtree.
//!
//! A file is a node, and a directory is a node with its children. What else a node has is in files
//! of its directory, so a node without children becomes a directory if it needs one of them:
//!
//! | file | content | without it |
//! |---|---|---|
//! | `zknode.data` | the data, as with Solr's `downconfig` | existing nodes keep theirs |
//! | `zknode.acl` | the ACL, also of all below that have no such file | that of the parent |
//! | `zknode.counter` | the number of the next sequential child | the number of children |
//! | `zknode.incomplete` | nothing: a copy to here has not finished | |
//!
//! No name leads out of the directory: a node's name has no slash and is neither `.` nor `..`, and
//! no symbolic link is written through.

mod read;
mod write;

use std::io;
use std::path::{Path, PathBuf};

use zookeeper_blocking::Acl;

pub(super) use self::write::DirectoryTarget;
use super::{Entries, Scope, Source};
use crate::acl::AclList;
use crate::context::Context;
use crate::failure::Failure;
use crate::text_file;

const DATA: &str = "zknode.data";
const ACL: &str = "zknode.acl";
const COUNTER: &str = "zknode.counter";
const INCOMPLETE: &str = "zknode.incomplete";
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
        let short = Some(name.trim_end_matches('/')).filter(|short| !short.is_empty());
        let name = short.unwrap_or("/").to_owned();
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

    /// Returns the file or directory of a node.
    fn place(&self, path: &str) -> PathBuf {
        path.split('/').skip(1).fold(self.path.clone(), |place, name| match is_reserved(name) {
            true => place.join(format!("%{name}")),
            false => place.join(name),
        })
    }
}

impl Source for Directory {
    fn root(&self) -> &str {
        &self.name
    }

    fn read<'a>(&self, _: &'a Context, _: Scope) -> Result<Entries<'a>, Failure> {
        read::entries(&self.path, read::Links::Follow)
    }

    /// An empty directory is more likely a volume that is not mounted.
    fn is_complete(&self) -> bool {
        let is_marked =
            |path: PathBuf| path.ancestors().any(|directory| directory.join(INCOMPLETE).exists());
        self.real_path().is_ok_and(|path| !is_marked(path))
            && self.path.read_dir().is_ok_and(|mut files| files.next().is_some())
    }
}

/// Whether the file of a node with this name gets one more `%` in front. Some file systems ignore
/// the case.
fn is_reserved(name: &str) -> bool {
    let name = name.trim_start_matches('%');
    [DATA, ACL, COUNTER, INCOMPLETE, TEMPORARY, GIT]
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
