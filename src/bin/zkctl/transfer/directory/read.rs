//! The nodes that the files of a directory stand for.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use zookeeper_blocking::{Acl, path};

use super::{COUNTER, DATA, Directory, GIT, at, invalid, meant, node_name, own_acl, own_file};
use crate::failure::Failure;
use crate::input::MAX_DATA;
use crate::text_file;
use crate::transfer::{Entries, Entry, Record, Why};

/// What a symbolic link is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Links {
    /// The file that it leads to, if that is inside the directory.
    Follow,
    Refuse,
}

/// Returns the entries. A directory is listed before its own entry is returned.
pub(super) fn entries(directory: &Directory, links: Links) -> Result<Entries<'static>, Failure> {
    let root = &directory.path;
    let real_root = root.canonicalize().map_err(at(root))?;
    let above = Level { acl: directory.acl_above()?, children: Vec::new() };
    let mut walk = Walk { real_root, links, levels: vec![above] };
    let first = walk.directory(root, String::new())?;
    Ok(Box::new(std::iter::once(Entry::Node(first)).chain(walk).map(Ok)))
}

struct Walk {
    real_root: PathBuf,
    links: Links,
    /// The directories that the walk is in.
    levels: Vec<Level>,
}

struct Level {
    acl: Option<Vec<Acl>>,
    /// The paths of the remaining children with their files, the last one first.
    children: Vec<(String, PathBuf)>,
}

/// Ends the path of git's directory, so that it is that of no node.
const NO_NODE: char = '\0';

impl Walk {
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
            let is_inside = |real: PathBuf| real.starts_with(&self.real_root) && real.is_file();
            if self.links == Links::Refuse {
                return Err(invalid(file, "a symbolic link is neither changed nor deleted"));
            } else if !file.canonicalize().is_ok_and(is_inside) {
                return Err(invalid(file, "the symbolic link leads to no file in the directory"));
            }
        } else if !kind.is_file() {
            return Err(invalid(file, "this is neither a regular file nor a directory"));
        }
        Ok(record(path, Some(data(file)?), self.acl()))
    }

    fn directory(&mut self, directory: &Path, path: String) -> Result<Record, Failure> {
        let mut children = Vec::new();
        for file in fs::read_dir(directory).map_err(at(directory))? {
            let file = file.map_err(at(directory))?;
            let name = file.file_name().to_string_lossy().into_owned();
            match node_name(&name) {
                Some(name) => children.push((format!("{path}/{name}"), file.path())),
                None if name == GIT => children.push((format!("{path}/{NO_NODE}"), file.path())),
                None => {}
            }
        }
        children.sort_unstable_by(|one, other| other.cmp(one));
        let acl = own_acl(directory)?.or_else(|| self.acl());
        let data = own_file(directory, DATA)?.map(|file| data(&file)).transpose()?;
        let counter = own_file(directory, COUNTER)?.map_or(Ok(0), |file| counter(&file))?;
        let has_children = children.iter().any(|(path, _)| !path.ends_with(NO_NODE));
        self.levels.push(Level { acl: acl.clone(), children });
        Ok(Record { has_children, counter, ..record(path, data, acl) })
    }

    fn acl(&self) -> Option<Vec<Acl>> {
        self.levels.last()?.acl.clone()
    }
}

impl Iterator for Walk {
    type Item = Entry;

    fn next(&mut self) -> Option<Entry> {
        let (path, file) = loop {
            match self.levels.last_mut()?.children.pop() {
                Some(child) => break child,
                None => self.levels.pop(),
            };
        };
        if path.ends_with(NO_NODE) {
            return Some(Entry::LeftOut { path, why: Why::Excluded });
        }
        Some(match self.node(&file, path.clone()) {
            Ok(record) => Entry::Node(record),
            Err(failure) => Entry::LeftOut { path, why: Why::Unreadable(failure) },
        })
    }
}

fn record(path: String, data: Option<Vec<u8>>, acl: Option<Vec<Acl>>) -> Record {
    Record {
        has_data: data.is_some(),
        data: Some(data.unwrap_or_default()),
        has_acl: acl.is_some(),
        acl: acl.unwrap_or_else(|| vec![Acl::open()]),
        ..Record::new(path)
    }
}

fn data(path: &Path) -> Result<Vec<u8>, Failure> {
    let (file, mut data) = (File::open(path).map_err(at(path))?, Vec::new());
    file.take(MAX_DATA as u64 + 1).read_to_end(&mut data).map_err(at(path))?;
    match data.len() > MAX_DATA {
        true => Err(invalid(path, &format!("the file is larger than {} MiB", MAX_DATA >> 20))),
        false => Ok(data),
    }
}

fn counter(path: &Path) -> Result<u32, Failure> {
    let text = text_file::read(path)?;
    let lines: Vec<&str> = meant(&text).collect();
    let number = lines.join(" ").parse::<i32>().ok().and_then(|number| number.try_into().ok());
    number.ok_or_else(|| invalid(path, "this must be one number from 0 to 2147483647"))
}
