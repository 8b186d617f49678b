//! A directory as the source or the target of a copy.

use std::cell::OnceCell;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use super::acl_file::DirectoryAcls;
use super::layout::{ACL, DATA, Directory, EXCLUDE, FileAbove, INCOMPLETE, TEMPORARY};
use super::layout::{at, child_names, directories, invalid, node_file};
use super::lock::TargetLock;
use super::write::{DirectoryWriter, LINK_STAYS, is_backup, is_open_root};
use super::{exclude_file, mark, read};
use crate::context::Context;
use crate::failure::Failure;
use crate::files::text_file;
use crate::nodes::input::max_data;
use crate::transfer::nodes_in_doubt::NodesInDoubt;
use crate::transfer::pruning::{PathTest, Pruning};
use crate::transfer::record::Record;
use crate::transfer::side::{Completeness, Entries, OuterExcludes, Purpose, Scope};
use crate::transfer::side::{Side, Target, WriteOptions, Writer};
use crate::transfer::step::Update;

pub(in crate::transfer) struct DirectorySide {
    directory: Directory,
    purpose: Purpose,
    lock: TargetLock,
    marks: OnceCell<(Completeness, NodesInDoubt)>,
}

impl DirectorySide {
    pub(in crate::transfer) fn new(name: &str, purpose: Purpose) -> Self {
        Self {
            directory: Directory::new(name),
            purpose,
            lock: TargetLock::default(),
            marks: OnceCell::new(),
        }
    }

    /// Returns what the marks in the directory and above it say.
    fn marks(&self) -> &(Completeness, NodesInDoubt) {
        self.marks.get_or_init(|| {
            let mut in_doubt = NodesInDoubt::default();
            let Ok(root) = self.directory.real_path() else {
                return (Completeness::CutOff, in_doubt);
            };
            let places = root.ancestors().skip(1).map(Path::to_owned).chain(directories(&root));
            let mut marks = places.map(|place| place.join(INCOMPLETE)).filter(|it| it.exists());
            let unfinished = marks.find(|file| {
                !file.is_file()
                    || !text_file::read(file)
                        .is_ok_and(|text| mark::add_nodes_in_doubt(&text, &mut in_doubt))
            });
            let completeness = match unfinished {
                Some(file) => Completeness::Marked(file.display().to_string()),
                None if root.join(DATA).exists() => Completeness::Complete,
                None => Completeness::CompleteUnlessEmpty,
            };
            (completeness, in_doubt)
        })
    }
}

impl Side for DirectorySide {
    fn root(&self) -> &str {
        &self.directory.name
    }

    fn read<'a>(
        &self,
        context: &'a Context,
        _: Scope,
        pruning: &Pruning,
    ) -> Result<Entries<'a>, Failure> {
        let root = &self.directory.path;
        if self.purpose == Purpose::Target {
            let is_missing = !root.try_exists().map_err(at(root))?;
            // An empty directory is no node that could differ.
            if is_missing || (is_empty(root)? && DirectoryAcls::read(root, self.purpose)?.is_none())
            {
                return Ok(Box::new(std::iter::empty()));
            }
        }
        read::entries(&self.directory, self.purpose, pruning.clone(), max_data(context))
    }

    fn is_checkout(&self) -> bool {
        self.directory.is_in_checkout()
    }

    fn has_open_root(&self) -> bool {
        self.purpose.is_exact() || DirectoryAcls::is_open_backup(&self.directory)
    }

    fn is_directory(&self) -> bool {
        true
    }

    fn may_have(&self) -> PathTest {
        let directory = self.directory.clone();
        Arc::new(move |path| directory.place(path).symlink_metadata().is_ok())
    }

    fn has_invalid_acl(&self) -> bool {
        directories(&self.directory.path).any(|place| {
            matches!(DirectoryAcls::read(&place, self.purpose), Err(Failure::Usage(_)))
        })
    }

    fn completeness(&self) -> Completeness {
        self.marks().0.clone()
    }

    fn nodes_in_doubt(&self) -> NodesInDoubt {
        self.marks().1.clone()
    }

    fn outer_excludes(&self) -> Result<Vec<OuterExcludes>, Failure> {
        let mut files = self.directory.files_above(EXCLUDE)?;
        files.push(FileAbove {
            directory: self.directory.path.clone(),
            path_to_root: String::new(),
        });
        let read = |FileAbove { directory, path_to_root }| {
            let file = directory.join(EXCLUDE).display().to_string();
            Ok(OuterExcludes { file, path_to_root, excludes: exclude_file::read(&directory)? })
        };
        files.into_iter().map(read).collect()
    }

    fn check_create(&self, new: &Record) -> Result<(), Failure> {
        let Some((parent, _)) = new.path.rsplit_once('/') else { return Ok(()) };
        if self.purpose != Purpose::Target {
            return Ok(());
        }
        let place = self.directory.place(&new.path);
        if place.file_name().is_some_and(|name| name.len() > MAX_NAME_LEN) {
            let why = format!("the name of a file may have at most {MAX_NAME_LEN} bytes");
            return Err(invalid(&place, &why));
        }
        if place.as_os_str().len() > MAX_PATH_LEN {
            let why = format!("the path of a file may have at most {MAX_PATH_LEN} bytes");
            return Err(invalid(&place, &why));
        }
        if !parent.is_empty() && self.directory.place(parent).is_symlink() {
            return Err(invalid(&place, LINK_STAYS));
        }
        match place.symlink_metadata() {
            Ok(_) => {
                Err(invalid(&place, "this exists already, perhaps in another case or Unicode form"))
            }
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                Ok(())
            }
            Err(error) => Err(at(&place)(error)),
        }
    }

    fn check_delete(&self, path: &str) -> Result<(), Failure> {
        let place = self.directory.place(path);
        if self.purpose == Purpose::Target && place.is_symlink() {
            return Err(invalid(&place, LINK_STAYS));
        }
        Ok(())
    }
}

impl Target for DirectorySide {
    fn side(&self) -> &dyn Side {
        self
    }

    fn prepare(&self) -> Result<(), Failure> {
        if self.directory.path.is_dir() { self.lock.acquire(&self.directory) } else { Ok(()) }
    }

    fn was_created_meanwhile(&self) -> bool {
        self.lock.was_created_meanwhile.get()
    }

    /// A copy that was killed may have made the root, but not its data.
    fn is_unfinished(&self, update: &Update) -> Result<bool, Failure> {
        let root = &self.directory.path;
        Ok(update.old.path.is_empty() && is_empty(root)? && root.join(INCOMPLETE).exists())
    }

    fn new_acl_file(
        &self,
        root: &Record,
        options: WriteOptions<'_>,
    ) -> Result<Option<String>, Failure> {
        let is_added = is_open_root(root, options.has_open_root)
            && is_backup(&self.directory, options.goal)
            && !DirectoryAcls::has_file_for_root(&self.directory)?;
        Ok(is_added.then(|| format!("{}/{ACL}", self.directory.name)))
    }

    fn writer(
        &self,
        _: &Context,
        options: WriteOptions<'_>,
    ) -> Result<Box<dyn Writer + '_>, Failure> {
        Ok(Box::new(DirectoryWriter::new(&self.directory, &self.lock, options)?))
    }
}

/// Whether a directory has neither children nor data.
fn is_empty(directory: &Path) -> Result<bool, Failure> {
    Ok(child_names(directory)?.is_empty() && node_file(directory, DATA)?.is_none())
}

/// The limit of Linux and of most file systems.
const MAX_NAME_LEN: usize = 255;
/// Linux's limit, less the longest path of a file that is written for a node.
const MAX_PATH_LEN: usize = 4095 - 2 - TEMPORARY.len() - INCOMPLETE.len();
