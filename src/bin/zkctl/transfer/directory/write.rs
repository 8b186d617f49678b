//! A directory as the target of a copy. Each file appears whole, or not at all.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use zookeeper_blocking::Acl;

use super::read::{self, Links};
use super::{ACL, COUNTER, DATA, Directory, EXCLUDE, INCOMPLETE, TEMPORARY};
use super::{at, children, invalid, is_empty, own_acl, own_file};
use crate::acl::AclList;
use crate::context::Context;
use crate::failure::Failure;
use crate::transfer::{Entries, Record, Scope, Selection, Source, Summary, Target};

pub(in crate::transfer) struct DirectoryTarget {
    directory: Directory,
    /// Whether the source has all nodes, apart from those that `excludes` name.
    is_complete: bool,
    excludes: Vec<String>,
    acl_above: Vec<Acl>,
    is_marked: bool,
    /// The nodes with a counter. It is stored at the end, if their children do not imply it.
    counters: Vec<(PathBuf, u32)>,
    /// The directories that may become files at the end.
    emptied: Vec<PathBuf>,
}

impl DirectoryTarget {
    pub(in crate::transfer) fn new(directory: Directory) -> Result<Self, Failure> {
        Ok(Self {
            acl_above: directory.acl_above()?.unwrap_or_else(|| vec![Acl::open()]),
            directory,
            is_complete: false,
            excludes: Vec::new(),
            is_marked: false,
            counters: Vec::new(),
            emptied: Vec::new(),
        })
    }

    /// Comes before each change.
    fn mark(&mut self) -> Result<(), Failure> {
        let root = &self.directory.path;
        if !std::mem::replace(&mut self.is_marked, true) {
            fs::create_dir_all(root).map_err(at(root))?;
            replace(&root.join(INCOMPLETE), b"")?;
        }
        Ok(())
    }

    /// Returns the ACL that a node has without a file for it.
    fn inherited(&self, mut path: &str) -> Result<Vec<Acl>, Failure> {
        while let Some((parent, _)) = path.rsplit_once('/') {
            if let Some(acl) = own_acl(&self.directory.place(parent))? {
                return Ok(acl);
            }
            path = parent;
        }
        Ok(self.acl_above.clone())
    }

    fn set_acl(&mut self, place: &Path, new: &Record) -> Result<(), Failure> {
        let (inherited, own) = (self.inherited(&new.path)?, own_acl(place)?);
        let current = own.as_ref().unwrap_or(&inherited);
        if *current != new.acl {
            self.mark()?;
            to_directory(place)?;
            // The children keep their ACL until it is their turn, which may never come.
            for child in children(place)? {
                if !child.is_symlink() && own_file(&child, ACL)?.is_none() {
                    to_directory(&child)?;
                    write_acl(&child, current)?;
                }
            }
            write_acl(place, &new.acl)?;
        }
        if new.acl == inherited && own.is_some() {
            remove(&place.join(ACL))?;
            self.emptied.push(place.to_owned());
        }
        Ok(())
    }

    fn store_counters(&mut self) -> Result<(), Failure> {
        for (place, counter) in std::mem::take(&mut self.counters) {
            let (file, text) = (place.join(COUNTER), format!("{counter}\n"));
            if place.is_dir() && children(&place)?.len() >= counter as usize {
                remove(&file)?;
            } else if fs::read(&file).ok().as_deref() != Some(text.as_bytes()) {
                to_directory(&place)?;
                replace(&file, text.as_bytes())?;
            }
        }
        Ok(())
    }
}

impl Target for DirectoryTarget {
    fn root(&self) -> &str {
        &self.directory.name
    }

    fn read<'a>(&self, _: &'a Context, _: Scope) -> Result<Entries<'a>, Failure> {
        let root = &self.directory.path;
        // An empty directory is no node that could differ.
        let is_missing = !root.try_exists().map_err(at(root))?;
        match is_missing || (is_empty(root)? && own_file(root, ACL)?.is_none()) {
            true => Ok(Box::new(std::iter::empty())),
            false => read::entries(&self.directory, Links::Refuse),
        }
    }

    /// A copy that was killed may have made the root, but not its data.
    fn is_unfinished(&mut self, old: &Record, _: &Record) -> Result<bool, Failure> {
        let root = &self.directory.path;
        Ok(old.path.is_empty() && is_empty(root)? && root.join(INCOMPLETE).exists())
    }

    fn describe_source(&mut self, source: &dyn Source, selection: &Selection) {
        self.is_complete = selection.scope.recursive && source.is_complete();
        self.excludes = selection.excludes();
    }

    fn create(&mut self, new: Record) -> Result<(), Failure> {
        self.mark()?;
        let place = self.directory.place(&new.path);
        let needs_acl = new.has_acl && new.acl != self.inherited(&new.path)?;
        let fill = |directory: &Path| {
            if needs_acl {
                write_acl(directory, &new.acl)?;
            }
            if new.bytes().is_empty() {
                Ok(())
            } else {
                replace(&directory.join(DATA), new.bytes())
            }
        };
        match place.parent().filter(|_| !new.path.is_empty()) {
            None => fill(&place)?,
            Some(parent) => {
                to_directory(parent)?;
                if place.symlink_metadata().is_ok() {
                    let why = "this exists already, perhaps in another case or Unicode form";
                    return Err(invalid(&place, why));
                }
                if needs_acl || new.has_children {
                    let temporary = temporary(&place)?;
                    fs::create_dir(&temporary).map_err(at(&place))?;
                    fill(&temporary)?;
                    rename(&temporary, &place)?;
                } else {
                    replace(&place, new.bytes())?;
                }
            }
        }
        self.counters.extend((new.counter > 0).then_some((place, new.counter)));
        Ok(())
    }

    fn overwrite(&mut self, old: Record, new: Record) -> Result<(), Failure> {
        let (place, data) = (self.directory.place(&new.path), new.data.clone().unwrap_or_default());
        let is_same_data = old.bytes() == data;
        // The ACL first, so that no new secret has the old one.
        self.keep(old, new)?;
        if is_same_data {
            return Ok(());
        }
        self.mark()?;
        // Also if it is empty: without the file, a node would keep its data.
        replace(&if place.is_dir() { place.join(DATA) } else { place }, &data)
    }

    fn keep(&mut self, old: Record, new: Record) -> Result<(), Failure> {
        let place = self.directory.place(&new.path);
        if new.has_acl {
            self.set_acl(&place, &new)?;
        }
        if (old.has_children || old.counter > 0) && !new.has_children {
            self.emptied.push(place.clone());
        }
        // Also for a new counter of 0, which removes the old counter's file.
        if old.counter > 0 || new.counter > 0 {
            self.counters.push((place, new.counter));
        }
        Ok(())
    }

    fn delete(&mut self, old: Record) -> Result<(), Failure> {
        self.mark()?;
        let place = self.directory.place(&old.path);
        if !place.is_dir() {
            return remove(&place);
        }
        temporary(&place.join(DATA))?;
        [DATA, COUNTER, EXCLUDE, INCOMPLETE, ACL]
            .iter()
            .try_for_each(|own| remove(&place.join(own)))?;
        fs::remove_dir(&place).map_err(at(&place))
    }

    fn finish(
        &mut self,
        context: &Context,
        is_whole: bool,
        _: &mut Summary,
    ) -> Result<(), Failure> {
        if !is_whole {
            return Ok(());
        }
        self.store_counters()?;
        let root = &self.directory.path;
        self.emptied.iter().filter(|place| *place != root).try_for_each(|place| to_file(place))?;
        if !self.is_complete || context.has_reported() {
            return Ok(());
        }
        let patterns: String = self.excludes.iter().map(|pattern| format!("{pattern}\n")).collect();
        match patterns.is_empty() {
            true => remove(&root.join(EXCLUDE))?,
            false => replace(&root.join(EXCLUDE), patterns.as_bytes())?,
        }
        remove(&root.join(INCOMPLETE))
    }
}

/// Turns a file into a directory with that data.
fn to_directory(place: &Path) -> Result<(), Failure> {
    let file = place.metadata().map_err(at(place))?;
    if file.is_dir() {
        return Ok(());
    }
    let temporary = temporary(place)?;
    fs::create_dir(&temporary).map_err(at(place))?;
    if file.len() > 0 {
        rename(place, &temporary.join(DATA))?
    } else {
        remove(place)?
    }
    rename(&temporary, place)
}

/// Turns a directory into a file, if it has nothing but data.
fn to_file(place: &Path) -> Result<(), Failure> {
    let is_data = |file: io::Result<fs::DirEntry>| file.is_ok_and(|file| file.file_name() == DATA);
    if !place.read_dir().is_ok_and(|mut files| files.all(is_data)) {
        return Ok(());
    }
    let temporary = temporary(place)?;
    match own_file(place, DATA)? {
        Some(data) => rename(&data, &temporary)?,
        None => fs::write(&temporary, b"").map_err(at(place))?,
    }
    fs::remove_dir(place).map_err(at(place))?;
    rename(&temporary, place)
}

fn write_acl(directory: &Path, acl: &[Acl]) -> Result<(), Failure> {
    replace(&directory.join(ACL), format!("{}\n", AclList::text(acl)).as_bytes())
}

/// Writes a file in one step. An existing one keeps its permissions.
fn replace(file: &Path, data: &[u8]) -> Result<(), Failure> {
    let temporary = temporary(file)?;
    let write = || {
        let mut new = fs::File::create_new(&temporary)?;
        if let Ok(old) = file.metadata() {
            new.set_permissions(old.permissions())?;
        }
        io::Write::write_all(&mut new, data)
    };
    write().map_err(at(file))?;
    rename(&temporary, file)
}

/// Returns a free path beside a file. Removes what a copy that was killed has left there.
fn temporary(beside: &Path) -> Result<PathBuf, Failure> {
    let path = beside.with_file_name(TEMPORARY);
    match path.symlink_metadata() {
        Ok(left) if left.is_dir() => fs::remove_dir_all(&path).map_err(at(&path))?,
        Ok(_) => remove(&path)?,
        Err(_) => {}
    }
    Ok(path)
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
