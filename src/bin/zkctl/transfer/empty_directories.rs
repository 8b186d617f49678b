//! The directories of a source that prove no node absent, because they have no file at any depth.
//! Such a directory is more likely a missing submodule, or a volume that is not mounted.

use std::cell::OnceCell;
use std::collections::HashSet;

use super::plan::Plan;
use super::record::{Record, is_below, place};
use super::selection::Selection;
use super::side::{EmptySide, Side};
use super::step::{Goal, Step};
use crate::context::Context;
use crate::failure::Failure;

pub(super) struct EmptyDirectories<'a> {
    context: &'a Context,
    source: &'a dyn Side,
    selection: &'a Selection,
    /// Found when the first node is to be deleted.
    paths: OnceCell<HashSet<String>>,
}

impl<'a> EmptyDirectories<'a> {
    pub(super) fn new(
        context: &'a Context,
        source: &'a dyn Side,
        selection: &'a Selection,
    ) -> Self {
        Self { context, source, selection, paths: OnceCell::new() }
    }

    /// Whether no selected file is below the root.
    pub(super) fn is_root_empty(&self) -> Result<bool, Failure> {
        // A new file system has this directory.
        let is_inside = |path: &str| path.split('/').nth(1).is_some_and(|it| it != "lost+found");
        for step in self.plan()? {
            if matches!(step?, Step::Create(new) if !new.is_bare_directory && is_inside(&new.path))
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Fails if the parent of a surplus node is an empty directory below the root.
    pub(super) fn check_absence(&self, target_root: &str, path: &str) -> Result<(), Failure> {
        let Some((parent, _)) = path.rsplit_once('/').filter(|(it, _)| !it.is_empty()) else {
            return Ok(());
        };
        let paths = match self.paths.get() {
            Some(paths) => paths,
            None => {
                let paths = self.find()?;
                self.paths.get_or_init(|| paths)
            }
        };
        if !paths.contains(parent) {
            return Ok(());
        }
        Err(Failure::usage(format!(
            "{}: not deleted, since {} has no file that is not excluded; add an empty zknode.data there, or --allow-incomplete",
            place(target_root, path),
            place(self.source.root(), parent)
        )))
    }

    fn find(&self) -> Result<HashSet<String>, Failure> {
        let mut paths = HashSet::new();
        // The ancestors of the current path in which nothing was found so far.
        let mut open: Vec<String> = Vec::new();
        for step in self.plan()? {
            let Step::Create(Record { path, is_bare_directory, .. }) = step? else { continue };
            let kept = open.iter().take_while(|above| is_below(&path, above)).count();
            paths.extend(open.drain(kept..));
            if is_bare_directory { open.push(path) } else { open.clear() }
        }
        paths.extend(open);
        Ok(paths)
    }

    fn plan(&self) -> Result<Plan<'a>, Failure> {
        Plan::new(self.context, self.source, &EmptySide, self.selection, Goal::Merge)
    }
}
