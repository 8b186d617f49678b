//! The nodes that the files of a directory stand for.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use zookeeper_blocking::{Acl, path};

use super::acl_file::DirectoryAcls;
use super::exclude_file;
use super::layout::{COUNTER, DATA, Directory, GIT, NODE_FILES};
use super::layout::{at, content_lines, invalid, is_store, leads_into, list, node_file, node_name};
use crate::failure::Failure;
use crate::files::text_file;
use crate::transfer::pruning::Pruning;
use crate::transfer::record::{Entry, GIT_PATH_END, Origin, Record};
use crate::transfer::side::{Entries, Purpose};

/// Returns the entries. A directory is listed before its own entry is returned.
pub(super) fn entries(
    directory: &Directory,
    purpose: Purpose,
    pruning: Pruning,
    max_data: usize,
) -> Result<Entries<'static>, Failure> {
    let root = &directory.path;
    let real_root = root.canonicalize().map_err(at(root))?;
    let above = Level { acls: DirectoryAcls::above(directory, purpose)?, children: Vec::new() };
    let mut walk = DirectoryWalk { real_root, purpose, pruning, max_data, levels: vec![above] };
    let link = |path: &Path| Some((path.to_owned(), path.read_link().ok()?));
    let links: Vec<_> = root.ancestors().filter_map(link).collect();
    let first = walk.directory(root, String::new())?;
    // Kubernetes swaps such a link for a new version of a ConfigMap, and empties the old one.
    let checked = move |entry| match links.iter().find(|old| link(&old.0).as_ref() != Some(old)) {
        Some((link, _)) => Err(invalid(link, "the link has changed during the copy; run it again")),
        None => Ok(entry),
    };
    Ok(Box::new(std::iter::once(Entry::Node(first)).chain(walk).map(checked)))
}

struct DirectoryWalk {
    real_root: PathBuf,
    purpose: Purpose,
    pruning: Pruning,
    max_data: usize,
    /// The directories that the walk is in.
    levels: Vec<Level>,
}

struct Level {
    acls: DirectoryAcls,
    /// The paths of the remaining children with their files, the last child first.
    children: Vec<(String, PathBuf)>,
}

impl DirectoryWalk {
    fn node(&mut self, file: &Path, path: String) -> Result<Record, Failure> {
        if file.file_name().is_some_and(|name| name.to_str().is_none()) {
            return Err(invalid(file, "the name is not UTF-8"));
        }
        path::validate(&path).map_err(|why| invalid(file, why))?;
        let kind = file.symlink_metadata().map_err(at(file))?;
        if kind.is_dir() {
            return self.directory(file, path);
        }
        if kind.is_symlink() {
            if file.ends_with("..data") && file.is_dir() {
                let why = format!("to read a mounted ConfigMap, write @{}", file.display());
                return Err(invalid(file, &format!("the symbolic link is not followed; {why}")));
            }
            if !leads_into(file, &self.real_root) {
                return Err(invalid(file, "the symbolic link leads to no file in the directory"));
            }
        } else if !kind.is_file() {
            return Err(invalid(file, "this is neither a regular file nor a directory"));
        }
        let acl = self.inherited_acl(&path);
        Ok(self.record(path, Some(data(file, self.max_data)?), acl))
    }

    fn directory(&mut self, directory: &Path, path: String) -> Result<Record, Failure> {
        let children = children(directory, &path, self.purpose)?;
        let acl_file = DirectoryAcls::read(directory, self.purpose)?;
        let has_acl_file = acl_file.is_some();
        let acls = acl_file.unwrap_or_else(|| DirectoryAcls::new(self.inherited_acl(&path)));
        let data =
            node_file(directory, DATA)?.map(|file| data(&file, self.max_data)).transpose()?;
        let counter_file = node_file(directory, COUNTER)?;
        let is_bare = data.is_none() && !has_acl_file && counter_file.is_none();
        let mut record = self.record(path, data, acls.own.clone());
        record.is_bare_directory = is_bare;
        record.has_children = children.iter().any(|(path, file)| !is_foreign(path, file));
        if let Some(file) = counter_file {
            record.counter = counter(&file)?;
        }
        // The patterns of the root are among the side's outer patterns.
        if !record.path.is_empty() {
            record.excludes = exclude_file::read(directory)?;
        }
        self.levels.push(Level { acls, children });
        Ok(record)
    }

    fn is_pruned(&self, child: &str) -> bool {
        child.rsplit_once('/').is_some_and(|(parent, _)| self.pruning.contains(parent))
    }

    fn inherited_acl(&self, path: &str) -> Option<Vec<Acl>> {
        self.levels.last()?.acls.of_child(path::name(path)).map(<[Acl]>::to_vec)
    }

    fn record(&self, path: String, data: Option<Vec<u8>>, acl: Option<Vec<Acl>>) -> Record {
        let mut record = Record::new(path);
        let is_omitted = data.is_none() && matches!(self.purpose, Purpose::Copy { .. });
        record.data_origin = if is_omitted { Origin::Omitted } else { Origin::Stated };
        record.data = Some(data.unwrap_or_default());
        if acl.as_ref().is_some_and(Vec::is_empty) {
            record.acl_origin = Origin::Empty;
        } else if let Some(acl) = acl {
            record.acl = acl;
            record.acl_origin = Origin::Stated;
        }
        record
    }
}

impl Iterator for DirectoryWalk {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        let (path, file) = loop {
            match self.levels.last_mut()?.children.pop() {
                Some(child) if !self.is_pruned(&child.0) => break child,
                _ => self.levels.pop(),
            };
        };
        if is_foreign(&path, &file) {
            return Some(Entry::Foreign(path));
        }
        Some(match self.node(&file, path.clone()) {
            Ok(record) => Entry::Node(record),
            Err(failure) => Entry::Unreadable(path, failure),
        })
    }
}

fn is_foreign(path: &str, file: &Path) -> bool {
    path.ends_with(GIT_PATH_END) || is_store(file)
}

/// Returns the paths of a directory's children with their files, the last child first.
fn children(
    directory: &Path,
    path: &str,
    purpose: Purpose,
) -> Result<Vec<(String, PathBuf)>, Failure> {
    let files = list(directory)?;
    let mut children = Vec::new();
    for file in &files {
        let file_name = file.file_name().to_string_lossy().into_owned();
        if let Some(name) = node_name(&file_name) {
            children.push((format!("{path}/{name}"), file.path()));
        } else if file_name.eq_ignore_ascii_case(GIT) {
            children.push((format!("{path}/{GIT_PATH_END}"), file.path()));
        } else if let Some(meant) = NODE_FILES.iter().find(|it| it.eq_ignore_ascii_case(&file_name))
        {
            if purpose == Purpose::Target && file.path().is_symlink() {
                return Err(invalid(&file.path(), "in a target, this must be a regular file"));
            }
            // A file system that ignores the case finds the file under both names.
            let is_found = *meant == file_name
                || (directory.join(meant).exists()
                    && files.iter().all(|file| file.file_name() != *meant));
            if !is_found {
                let why = format!("rename this to {meant}, or to %{file_name} for a node");
                return Err(invalid(&file.path(), &why));
            }
        }
    }
    children.sort_unstable_by(|one, other| other.cmp(one));
    Ok(children)
}

pub(super) fn data(path: &Path, max_data: usize) -> Result<Vec<u8>, Failure> {
    let file = File::open(path).map_err(at(path))?;
    let mut data = Vec::new();
    file.take(max_data as u64 + 1).read_to_end(&mut data).map_err(at(path))?;
    if data.len() > max_data {
        let why = format!("the file is larger than {} MiB (see --max-buffer)", max_data >> 20);
        return Err(invalid(path, &why));
    }
    Ok(data)
}

fn counter(path: &Path) -> Result<u32, Failure> {
    let text = text_file::read(path)?;
    let lines: Vec<&str> = content_lines(&text).map(|(_, line)| line).collect();
    let number = lines.join(" ").parse::<i32>().ok().and_then(|number| number.try_into().ok());
    number.ok_or_else(|| invalid(path, "this must be one number from 0 to 2147483647"))
}
