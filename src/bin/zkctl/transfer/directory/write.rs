//! Applies the steps of a plan to a directory.
//!
//! However the copy ends, the ACL of a node lets nobody read data that it was not meant for. ACLs
//! are inherited, so a directory with a stated ACL gets another one only after its children.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;

use zookeeper_blocking::{Acl, path};

use super::acl_file::{DirectoryAcls, OPEN_BACKUP, same_acl};
use super::files::{Content, Files};
use super::layout::{ACL, COUNTER, DATA, Directory, EXCLUDE, INCOMPLETE, TEMPORARY};
use super::layout::{child_names, invalid, list, node_file};
use super::lock::TargetLock;
use super::{exclude_file, read};
use crate::context::Context;
use crate::failure::Failure;
use crate::nodes::input::max_data;
use crate::output::counted;
use crate::transfer::nodes_in_doubt::NodesInDoubt;
use crate::transfer::privacy::{adds_readers, hides_data};
use crate::transfer::record::{Record, is_below};
use crate::transfer::side::{Ending, Purpose, WriteOptions, Writer};
use crate::transfer::step::{Goal, SkipReason, Step, Update};
use crate::transfer::summary::Summary;

pub(super) const LINK_STAYS: &str = "a symbolic link is neither changed nor deleted";

pub(super) struct DirectoryWriter<'a> {
    directory: &'a Directory,
    lock: &'a TargetLock,
    files: Files<'a>,
    goal: Goal,
    /// The root, and the nodes that earlier copies have marked as incomplete.
    marked: Vec<PathBuf>,
    acls_above: DirectoryAcls,
    /// Whether the root of the source is open. Its step may state that, or the opposite.
    has_open_root: bool,
    /// The last node that was created or updated, and its ancestors; the root first.
    open: Vec<OpenNode>,
    /// The symbolic links among the nodes, each with the hash of the data that it is to have. A
    /// link changes with its file, so it is compared at the end.
    links: Vec<(PathBuf, u64)>,
    /// The first excluded node of the source that the directory has anyway.
    excluded_file: Option<PathBuf>,
    /// Whether a node of the source could not be copied.
    lacks_nodes: bool,
    /// Whether the directory is whole without a copy of the root's children.
    needs_only_root: bool,
    changed_counters: usize,
    /// Whether to say so if only counters have changed.
    notes_counters: bool,
}

/// A node whose children may still follow.
struct OpenNode {
    path: String,
    place: PathBuf,
    inherited: InheritedAcl,
    /// What the node's own `zknode.acl` has now.
    acl_file: Option<DirectoryAcls>,
    /// The ACLs that hold in the node now, and those that are to hold.
    acls: DirectoryAcls,
    wanted_acls: DirectoryAcls,
    may_be_protected: bool,
    /// New data, until the node has its new ACL.
    pending_data: Option<Vec<u8>>,
    old_counter: u32,
    counter: u32,
    /// In the source, where they may be ephemeral or excluded.
    has_children: bool,
    copied_children: u32,
    /// The children that need their `zknode.acl` only until this node has its new ACL.
    heirs: Vec<PathBuf>,
    /// Whether the node may have lost its last reason to be a directory.
    may_become_file: bool,
}

/// The ACL that a node has without a file for it.
struct InheritedAcl {
    now: Option<Vec<Acl>>,
    /// When the parent has its new ACL.
    later: Option<Vec<Acl>>,
}

impl<'a> DirectoryWriter<'a> {
    pub(super) fn new(
        directory: &'a Directory,
        lock: &'a TargetLock,
        options: WriteOptions<'_>,
    ) -> Result<Self, Failure> {
        Ok(Self {
            directory,
            lock,
            files: Files::new(&directory.path, options.source_root),
            goal: options.goal,
            marked: vec![directory.path.clone()],
            acls_above: DirectoryAcls::above(directory, Purpose::Target)?,
            has_open_root: options.has_open_root,
            open: Vec::new(),
            links: Vec::new(),
            excluded_file: None,
            lacks_nodes: false,
            changed_counters: 0,
            notes_counters: !options.is_quiet,
            needs_only_root: !directory.path.join(INCOMPLETE).exists(),
        })
    }

    /// A missing root is created, and so can be locked, only when the source has shown a node.
    fn create_locked_root(&self) -> Result<(), Failure> {
        let root = &self.directory.path;
        self.lock.acquire(self.directory)?;
        if list(root)?.iter().any(|file| file.file_name() != TEMPORARY) {
            self.lock.was_created_meanwhile.set(true);
            return Err(invalid(root, "another process has created this meanwhile"));
        }
        Ok(())
    }

    fn create(&mut self, new: &Record) -> Result<(), Failure> {
        if let Some(parent) = self.open.last().filter(|parent| parent.copied_children == 0) {
            self.files.make_directory(&parent.place)?;
        }
        self.needs_only_root &= !new.has_children;
        let mut node = self.enter(new);
        node.want_acl(new.stated_acl());
        node.acl_file = node.wanted_acl_file();
        node.acls = node.wanted_acls.clone();
        if new.path.is_empty() {
            self.state_open_root()?;
        }

        let acl_text = node.acl_file.as_ref().map(DirectoryAcls::to_text);
        let data = Content { bytes: new.bytes(), is_private: node.is_private() };
        if acl_text.is_none() && !new.has_children && !new.path.is_empty() {
            self.files.write_data(&node.place, data)?;
        } else {
            let mut node_files = Vec::new();
            let is_private = node.acls.has_hash();
            node_files
                .extend(acl_text.as_ref().map(|text| (ACL, Content { is_private, ..text.into() })));
            if !new.bytes().is_empty() {
                node_files.push((DATA, data));
            }
            self.files.create_directory(&node.place, &node_files)?;
        }
        self.add_excludes(&node, new)?;
        self.open.push(node);
        Ok(())
    }

    fn update(&mut self, Update { old, new, changed, .. }: Update) -> Result<(), Failure> {
        let mut node = self.enter(&new);
        if !new.path.is_empty() && node.place.is_symlink() {
            self.update_link(node, &new);
            return Ok(());
        }
        if node_file(&node.place, INCOMPLETE)?.is_some() {
            self.marked.push(node.place.clone());
            self.files.resume();
        }
        self.add_excludes(&node, &new)?;
        node.acl_file = DirectoryAcls::read(&node.place, Purpose::Target)?;
        if let Some(acls) = &node.acl_file {
            node.acls = acls.clone();
            node.wanted_acls = acls.clone();
        }
        node.want_acl(new.stated_acl());
        if changed.acl && hides_data(&new.acl) && !hides_data(&old.acl) {
            self.files.restrict_data(&node.place)?;
        }
        // Without its ACL, nothing shows that the node has become protected since the last copy.
        if changed.data && node.may_be_protected {
            self.files.restrict_data(&node.place)?;
        }
        node.old_counter = old.counter;
        node.may_become_file = (old.has_children || old.counter > 0) && !new.has_children;
        if changed.data && adds_readers(&old.acl, &new.acl) {
            // The old data must not get the new readers, nor the new data keep the old readers.
            let is_safe = !adds_readers(&new.acl, &old.acl);
            let bytes = if is_safe { new.bytes() } else { b"" };
            let is_private = node.is_private();
            self.files.write_data(&node.place, Content { bytes, is_private })?;
            if !is_safe {
                node.pending_data = Some(new.data.unwrap_or_default());
            }
        } else if changed.data {
            node.pending_data = Some(new.data.unwrap_or_default());
        }
        match node.acls.own.clone() {
            Some(old_acl) if old.has_children && node.acls.own != node.wanted_acls.own => {
                // Each child keeps the old ACL, unless a step changes it.
                for name in child_names(&node.place)? {
                    node.wanted_acls.exceptions.entry(name).or_insert_with(|| old_acl.clone());
                }
            }
            _ => node.write_acl_and_data(&mut self.files)?,
        }
        self.open.push(node);
        Ok(())
    }

    /// Lets a backup of open nodes say so, unless a file says it already.
    fn state_open_root(&mut self) -> Result<(), Failure> {
        if !self.has_open_root || DirectoryAcls::has_file_for_root(self.directory)? {
            return Ok(());
        }
        let content = Content { bytes: OPEN_BACKUP.as_bytes(), is_private: false };
        self.files.write_node_file(&self.directory.path, ACL, content)
    }

    /// The node's patterns move to the root: they must hold if the node comes back.
    fn delete(&mut self, path: &str) -> Result<(), Failure> {
        let place = self.directory.place(path);
        let excludes: Vec<_> =
            exclude_file::read(&place)?.iter().map(|it| it.above(path)).collect();
        if !excludes.is_empty() {
            let root = &self.directory.path;
            self.files.write_node_file(
                root,
                EXCLUDE,
                (&exclude_file::extended(root, &excludes)?).into(),
            )?;
        }
        self.files.delete(&place)
    }

    /// A link can have no file for its ACL, so its parent's file names it.
    fn update_link(&mut self, mut link: OpenNode, new: &Record) {
        link.want_acl(new.stated_acl());
        let acl = link.wanted_acls.own;
        if let Some(parent) = self.open.last_mut()
            && !same_acl(acl.as_deref(), link.inherited.later.as_deref())
        {
            let name = path::name(&new.path).to_owned();
            parent.wanted_acls.exceptions.insert(name, acl.unwrap_or_else(|| vec![Acl::open()]));
        }
        self.links.push((link.place, hash(new.bytes())));
    }

    /// Begins with a node. If its ACL changes, it loses its exception in the parent's file.
    fn enter(&mut self, new: &Record) -> OpenNode {
        let inherited = match self.open.last_mut() {
            Some(parent) => {
                let name = path::name(&new.path);
                parent.copied_children = parent.copied_children.saturating_add(1);
                let acl = new.stated_acl();
                if acl.is_some() && !same_acl(acl, parent.wanted_acls.of_child(name)) {
                    parent.wanted_acls.exceptions.remove(name);
                }
                InheritedAcl {
                    now: parent.acls.of_child(name).map(<[Acl]>::to_vec),
                    later: parent.wanted_acls.of_child(name).map(<[Acl]>::to_vec),
                }
            }
            None => {
                self.has_open_root = is_open_root(new, self.has_open_root);
                let acl = &self.acls_above.own;
                InheritedAcl { now: acl.clone(), later: acl.clone() }
            }
        };
        OpenNode {
            path: new.path.clone(),
            place: self.directory.place(&new.path),
            acl_file: None,
            acls: DirectoryAcls::new(inherited.now.clone()),
            wanted_acls: DirectoryAcls::new(inherited.now.clone()),
            inherited,
            may_be_protected: new.may_be_protected,
            pending_data: None,
            old_counter: 0,
            counter: new.counter,
            has_children: new.has_children,
            copied_children: 0,
            heirs: Vec::new(),
            may_become_file: false,
        }
    }

    fn add_excludes(&mut self, node: &OpenNode, new: &Record) -> Result<(), Failure> {
        if new.excludes.is_empty() {
            return Ok(());
        }
        self.notes_counters = false;
        let text = exclude_file::extended(&node.place, &new.excludes)?;
        self.files.write_node_file(&node.place, EXCLUDE, (&text).into())
    }

    /// Finishes the open nodes that the path `next` is not below.
    fn leave(&mut self, next: Option<&str>) -> Result<(), Failure> {
        while let Some(mut node) = self.open.pop() {
            if next.is_some_and(|next| is_below(next, &node.path)) {
                self.open.push(node);
                break;
            }
            node.drop_needless_exceptions(self.directory)?;
            node.write_acl_and_data(&mut self.files)?;
            for heir in &node.heirs {
                self.files.remove_node_file(heir, ACL)?;
                self.files.make_file(heir)?;
            }
            self.changed_counters += usize::from(node.write_counter(&mut self.files)?);
            if node.may_become_file {
                self.files.make_file(&node.place)?;
            }
            if node.copied_children == 0 && node.has_children {
                self.files.fill_if_empty(&node.place)?;
            }
            if node.inherited.changes()
                && node.could_inherit(node.inherited.later.as_deref())
                && let Some(parent) = self.open.last_mut()
            {
                parent.heirs.push(node.place);
            }
        }
        Ok(())
    }
}

impl Writer for DirectoryWriter<'_> {
    fn apply(&mut self, step: Step) -> Result<(), Failure> {
        if !self.lock.is_held() && !matches!(step, Step::Skip { .. }) {
            self.create_locked_root()?;
        }
        self.leave(Some(step.path()))?;
        match step {
            Step::Create(new) => self.create(&new),
            Step::Update(update) => self.update(update),
            Step::Delete(path) => self.delete(&path),
            Step::Skip { reason: SkipReason::Failed(_), is_in_source: true, path } => {
                self.lacks_nodes = true;
                // Without its root, the source gives no reason to create the directory.
                if path.is_empty() { Ok(()) } else { self.files.mark() }
            }
            Step::Skip { reason: SkipReason::Excluded, is_in_source: true, path } => {
                if self.excluded_file.is_none() {
                    self.excluded_file =
                        Some(self.directory.place(&path)).filter(|file| file.exists());
                }
                Ok(())
            }
            Step::Surplus(_) | Step::Spare { .. } | Step::Skip { .. } => Ok(()),
        }
    }

    fn finish(
        mut self: Box<Self>,
        context: &Context,
        ending: Ending,
        summary: &mut Summary,
    ) -> Result<(), Failure> {
        if ending == Ending::Failed {
            return Ok(());
        }
        let has_root = !self.open.is_empty();
        self.leave(None)?;
        if has_root && is_backup(self.directory, self.goal) {
            self.state_open_root()?;
        }
        if let Some(file) = &self.excluded_file {
            context
                .note(format_args!("{}: excluded, but still in the directory", file.display()))?;
        }
        let changed_nodes = summary.created + summary.changed + summary.deleted;
        if self.changed_counters > 0 && changed_nodes == 0 && self.notes_counters {
            let root = &self.directory.name;
            let counters = counted(self.changed_counters, "sequence counter");
            context.note(format_args!("{root}: only {counters} changed"))?;
        }
        for (link, wanted) in &self.links {
            if !read::data(link, max_data(context)).is_ok_and(|data| hash(&data) == *wanted) {
                let why = format!("this differs from its node, but {LINK_STAYS}");
                context.report(&invalid(link, &why))?;
            }
        }
        let in_doubt = match ending {
            _ if self.lacks_nodes => return Ok(()),
            Ending::Complete => NodesInDoubt::default(),
            Ending::RootOnly if self.needs_only_root => NodesInDoubt::default(),
            Ending::InDoubt(in_doubt) => in_doubt,
            Ending::RootOnly | Ending::Partial | Ending::Failed => return Ok(()),
        };
        // Without any mark, the directory was whole, and this copy has changed nothing.
        if !self.marked.iter().any(|place| place.join(INCOMPLETE).exists()) {
            return Ok(());
        }
        self.files.sync()?;
        if self.goal == Goal::Mirror {
            self.files.mark()?;
            let below_root = self.marked.iter().filter(|place| **place != self.directory.path);
            below_root.rev().try_for_each(|place| self.files.remove_mark(place))?;
        }
        self.files.unmark(self.goal, &in_doubt)
    }
}

impl OpenNode {
    /// Whether other users must not read the file of the node's new data.
    fn is_private(&self) -> bool {
        self.may_be_protected || self.wanted_acls.hides_data()
    }

    fn want_acl(&mut self, acl: Option<&[Acl]>) {
        if acl.is_some() && !same_acl(acl, self.acls.own.as_deref()) {
            self.wanted_acls.own = acl.map(<[Acl]>::to_vec);
        }
    }

    /// Whether the node needs no `zknode.acl` below a parent with this ACL.
    fn could_inherit(&self, acl: Option<&[Acl]>) -> bool {
        self.wanted_acls.exceptions.is_empty() && same_acl(self.wanted_acls.own.as_deref(), acl)
    }

    fn wanted_acl_file(&self) -> Option<DirectoryAcls> {
        let InheritedAcl { now, later } = &self.inherited;
        if self.could_inherit(now.as_deref()) && self.could_inherit(later.as_deref()) {
            return None;
        }
        Some(self.wanted_acls.clone())
    }

    /// Drops the exceptions for children that are gone or have the same ACL without one.
    fn drop_needless_exceptions(&mut self, directory: &Directory) -> Result<(), Failure> {
        for (name, acl) in std::mem::take(&mut self.wanted_acls.exceptions) {
            let path = format!("{}/{name}", self.path);
            if path::validate(&path).is_err() || name.contains('/') {
                continue;
            }
            let place = directory.place(&path);
            let has_own_file = matches!(DirectoryAcls::read(&place, Purpose::Target), Ok(Some(_)));
            let is_inherited = same_acl(Some(&acl), self.wanted_acls.own.as_deref());
            if place.symlink_metadata().is_ok() && !has_own_file && !is_inherited {
                self.wanted_acls.exceptions.insert(name, acl);
            }
        }
        Ok(())
    }

    /// The ACL comes first, so that no new secret has the old ACL.
    fn write_acl_and_data(&mut self, files: &mut Files<'_>) -> Result<(), Failure> {
        if self.acls != self.wanted_acls || self.inherited.changes() {
            let wanted = self.wanted_acl_file();
            match &wanted {
                _ if wanted == self.acl_file => {}
                Some(acls) => {
                    let text = acls.to_text();
                    let content = Content { is_private: acls.has_hash(), ..(&text).into() };
                    files.write_node_file(&self.place, ACL, content)?;
                }
                None => {
                    files.remove_node_file(&self.place, ACL)?;
                    self.may_become_file = true;
                }
            }
            self.acl_file = wanted;
            self.acls = self.wanted_acls.clone();
        }
        match self.pending_data.take() {
            Some(data) => files
                .write_data(&self.place, Content { bytes: &data, is_private: self.is_private() }),
            None => Ok(()),
        }
    }

    /// Without a file, the counter is the number of children that a copy creates. Returns whether
    /// the file has changed.
    fn write_counter(&self, files: &mut Files<'_>) -> Result<bool, Failure> {
        let needs_file = self.counter > self.copied_children;
        if needs_file && self.counter != self.old_counter {
            files.write_node_file(&self.place, COUNTER, (&format!("{}\n", self.counter)).into())?;
        } else if !needs_file && self.old_counter > 0 {
            files.remove_node_file(&self.place, COUNTER)?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }
}

impl InheritedAcl {
    fn changes(&self) -> bool {
        !same_acl(self.now.as_deref(), self.later.as_deref())
    }
}

/// Whether the root of a copy is open. `by_default` applies if the source states no ACL for it.
pub(super) fn is_open_root(root: &Record, by_default: bool) -> bool {
    root.stated_acl().map_or(by_default, |acl| same_acl(Some(acl), None))
}

/// Whether an existing directory is a backup. A checkout is none, because people edit its settings.
pub(super) fn is_backup(directory: &Directory, goal: Goal) -> bool {
    goal == Goal::Mirror && !directory.is_in_checkout()
}

fn hash(data: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    data.hash(&mut hasher);
    hasher.finish()
}
