//! Which file stands for which node.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags};

use crate::failure::Failure;
use crate::text::home;

pub(super) const DATA: &str = "zknode.data";
pub(super) const ACL: &str = "zknode.acl";
pub(super) const COUNTER: &str = "zknode.counter";
pub(super) const INCOMPLETE: &str = "zknode.incomplete";
pub(super) const EXCLUDE: &str = "zknode.exclude";
/// The files that describe the node of their directory.
pub(super) const NODE_FILES: [&str; 5] = [DATA, COUNTER, EXCLUDE, INCOMPLETE, ACL];
/// What is written here is renamed when it is whole. In the root, it is the lock of the copy.
pub(super) const TEMPORARY: &str = "zknode.tmp";
/// Git's own files are neither copied nor deleted, and no node may become one: git runs some.
pub(super) const GIT: &str = ".git";

/// The stores of Mercurial and Subversion, each with a file by which it differs from a node.
const STORES: [(&str, &str); 2] = [(".hg", "requires"), (".svn", "wc.db")];

#[derive(Clone)]
pub(in crate::transfer) struct Directory {
    /// As it was typed, without a slash at the end.
    pub(super) name: String,
    pub(super) path: PathBuf,
}

/// One of the [`NODE_FILES`] in a directory above the root.
pub(super) struct FileAbove {
    pub(super) directory: PathBuf,
    /// The path of nodes from that directory to the root.
    pub(super) path_to_root: String,
}

impl Directory {
    pub(in crate::transfer) fn new(name: &str) -> Self {
        let name = name.trim_end_matches('/').to_owned();
        Self { path: home::expand(&name), name }
    }

    /// Returns the path without symbolic links, also if its end does not exist yet.
    pub(in crate::transfer) fn real_path(&self) -> Result<PathBuf, Failure> {
        let path = std::path::absolute(&self.path).map_err(at(&self.path))?;
        let real = path.ancestors().find_map(|start| {
            Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?))
        });
        let real = real.unwrap_or(path);
        if real.components().any(|name| name == Component::ParentDir) {
            return Err(invalid(&self.path, "a directory before the .. does not exist"));
        }
        Ok(real)
    }

    /// Whether `other` is this directory or lies in it, by any path: a bind mount gives a second one.
    pub(in crate::transfer) fn contains(&self, other: &Self) -> Result<bool, Failure> {
        let (root, other) = (self.real_path()?, other.real_path()?);
        let identity = |path: &Path| {
            path.metadata().ok().filter(fs::Metadata::is_dir).map(|it| (it.dev(), it.ino()))
        };
        let nearest = other.ancestors().find_map(identity);
        Ok(other.starts_with(&root)
            || directories(&root).any(|inner| nearest.is_some() && identity(&inner) == nearest))
    }

    pub(super) fn is_in_checkout(&self) -> bool {
        let is_top = |top: &Path| [GIT, ".hg", ".svn"].iter().any(|it| top.join(it).exists());
        self.real_path().is_ok_and(|root| root.ancestors().any(is_top))
    }

    /// Returns the files with this name above the root, the nearest first.
    pub(super) fn files_above(&self, name: &str) -> Result<Vec<FileAbove>, Failure> {
        let root = self.real_path()?;
        let mut path_to_root = String::new();
        let mut files = Vec::new();
        for directory in root.ancestors() {
            let file = directory.join(name);
            if directory != root && file.symlink_metadata().is_ok() {
                check_owner(&file, directory, &root)?;
                let path_to_root = path_to_root.clone();
                files.push(FileAbove { directory: directory.to_owned(), path_to_root });
            }
            let file_name = directory.file_name().unwrap_or_default().to_string_lossy();
            path_to_root = format!("/{}{path_to_root}", node_name(&file_name).unwrap_or(GIT));
        }
        Ok(files)
    }

    /// Returns the file or directory of a node.
    pub(super) fn place(&self, path: &str) -> PathBuf {
        let mut place = self.path.clone();
        for name in path.split('/').skip(1) {
            if is_reserved(name) {
                place.push(format!("%{name}"));
            } else {
                place.push(name);
            }
        }
        place
    }
}

/// Refuses a stranger's file in a sticky directory, such as /tmp. A user who can add a file to any
/// other directory can also replace all that is below it, so the owner does not matter there.
fn check_owner(file: &Path, directory: &Path, root: &Path) -> Result<(), Failure> {
    const STICKY: u32 = 0o1000;
    let owner = file.symlink_metadata().map_err(at(file))?.uid();
    let is_trusted = directory.metadata().map_err(at(directory))?.mode() & STICKY == 0
        || owner == rustix::process::geteuid().as_raw()
        || root.ancestors().any(|above| above.metadata().is_ok_and(|it| it.uid() == owner));
    if is_trusted {
        return Ok(());
    }
    Err(invalid(
        file,
        "this would apply, but belongs to another user of a shared directory; remove it, or use a directory elsewhere",
    ))
}

/// Follows no link that another user may have put in the directory's place.
pub(super) fn open_directory(path: &Path) -> io::Result<fs::File> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::empty())?.into())
}

pub(super) fn list(directory: &Path) -> Result<Vec<fs::DirEntry>, Failure> {
    directory.read_dir().and_then(Iterator::collect::<io::Result<_>>).map_err(at(directory))
}

/// Returns `root` and the directories of all nodes below it, as far as they can be listed.
pub(super) fn directories(root: &Path) -> impl Iterator<Item = PathBuf> {
    let mut remaining = vec![root.to_owned()];
    std::iter::from_fn(move || {
        let directory = remaining.pop()?;
        for file in list(&directory).unwrap_or_default() {
            let is_node = node_name(&file.file_name().to_string_lossy()).is_some();
            if is_node
                && file.file_type().is_ok_and(|kind| kind.is_dir())
                && !is_store(&file.path())
            {
                remaining.push(file.path());
            }
        }
        Some(directory)
    })
}

/// Returns the names of the nodes in a directory.
pub(super) fn child_names(directory: &Path) -> Result<Vec<String>, Failure> {
    let name = |file: fs::DirEntry| node_name(&file.file_name().to_string_lossy()).map(Into::into);
    Ok(list(directory)?
        .into_iter()
        .filter(|file| !is_store(&file.path()))
        .filter_map(name)
        .collect())
}

/// Whether this is the store of a checkout of Mercurial or Subversion.
pub(super) fn is_store(path: &Path) -> bool {
    STORES.iter().any(|(name, file)| path.ends_with(name) && path.join(file).is_file())
}

/// Whether the file of a node with this name gets one more `%` in front. Some file systems ignore
/// the case.
fn is_reserved(name: &str) -> bool {
    let name = name.trim_start_matches('%');
    NODE_FILES.iter().chain(&[TEMPORARY, GIT]).any(|reserved| reserved.eq_ignore_ascii_case(name))
}

/// Returns the name of the node that a file stands for, if it stands for one.
pub(super) fn node_name(file: &str) -> Option<&str> {
    if is_reserved(file) { file.strip_prefix('%') } else { Some(file) }
}

/// Returns the path of one of the [`NODE_FILES`], if the node has it.
pub(super) fn node_file(place: &Path, name: &str) -> Result<Option<PathBuf>, Failure> {
    use io::ErrorKind::{NotADirectory, NotFound};
    let path = place.join(name);
    match path.symlink_metadata() {
        Ok(file) if file.is_file() || leads_into(&path, place) => Ok(Some(path)),
        Ok(_) => {
            Err(invalid(&path, "this must be a regular file, or a link to one beside or below it"))
        }
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        Err(error) => Err(at(&path)(error)),
    }
}

/// Whether a link leads to a file in the directory or below it, and into no checkout's store.
pub(super) fn leads_into(link: &Path, directory: &Path) -> bool {
    let (Ok(file), Ok(top)) = (link.canonicalize(), directory.canonicalize()) else { return false };
    let Ok(below) = file.strip_prefix(&top) else { return false };
    file.is_file()
        && !below.iter().any(|name| name.eq_ignore_ascii_case(GIT))
        && !file.ancestors().take_while(|above| *above != top).any(is_store)
}

/// Returns the trimmed lines that are neither empty nor comments, with their numbers.
pub(super) fn content_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = (1..).zip(text.lines().map(str::trim));
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::io(path.display(), error)
}

pub(super) fn invalid(path: &Path, why: &str) -> Failure {
    Failure::usage(format!("{}: {why}", path.display()))
}
