//! Walks over a source and a target together, and yields the steps that make the target like the
//! source. Neither subtree is in memory.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::iter::Peekable;

use zookeeper_blocking::{Acl, path};

use super::inheritance::Inheritance;
use super::privacy::{adds_readers, hides_data};
use super::pruning::Pruning;
use super::record::{Entry, GIT_PATH_END, Origin, Record, is_below, order, place, same_entries};
use super::selection::{Filter, Presence, Selection};
use super::side::{Entries, Scope, Side};
use super::step::{Fields, Goal, Role, SkipReason, Step, Update};
use crate::context::Context;
use crate::failure::{EXISTS, Failure};
use crate::nodes::layouts::is_queue_item;

pub(super) struct Plan<'a> {
    source: Cursor<'a>,
    target: Cursor<'a>,
    filter: Filter<'a>,
    pruning: Pruning,
    scope: Scope,
    goal: Goal,
    has_source_login: bool,
    inheritance: Option<Inheritance>,
    check_absence: Option<AbsenceCheck<'a>>,
    /// The surplus nodes above the current path, the innermost last.
    surplus: Vec<SurplusNode>,
    /// The last excluded subtree that is searched for outdated nodes.
    searched: Option<String>,
    ready: VecDeque<Step>,
}

/// Fails if the source does not prove that the node at a path is absent.
pub(super) type AbsenceCheck<'a> = &'a dyn Fn(&str) -> Result<(), Failure>;

struct Cursor<'a> {
    side: &'a dyn Side,
    entries: Peekable<Entries<'a>>,
}

struct SurplusNode {
    path: String,
    has_data: bool,
    is_spared: bool,
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        context: &'a Context,
        source: &'a dyn Side,
        target: &'a dyn Side,
        selection: &'a Selection,
        goal: Goal,
    ) -> Result<Self, Failure> {
        let pruning = selection.pruning();
        Ok(Self {
            target: Cursor::new(context, target, selection.scope, &pruning)?,
            source: Cursor::new(context, source, selection.scope, &pruning)?,
            filter: selection.filter(),
            pruning,
            scope: selection.scope,
            goal,
            has_source_login: source.has_login(),
            inheritance: if selection.inherits_acls {
                Some(Inheritance::new(source))
            } else {
                None
            },
            check_absence: None,
            surplus: Vec::new(),
            searched: None,
            ready: VecDeque::new(),
        })
    }

    pub(super) fn deleting_only_after(self, check: Option<AbsenceCheck<'a>>) -> Self {
        Self { check_absence: check, ..self }
    }

    /// Adds the steps for the next path. Returns false after the last path.
    fn advance(&mut self) -> Result<bool, Failure> {
        let order = match (self.target.entries.peek(), self.source.entries.peek()) {
            (Some(Ok(old)), Some(Ok(new))) => order(old.path(), new.path()),
            (Some(Err(_)), _) | (Some(_), None) => Ordering::Less,
            (_, Some(Err(_))) | (None, Some(_)) => Ordering::Greater,
            (None, None) => Ordering::Equal,
        };
        let old = if order.is_le() { self.target.entries.next().transpose()? } else { None };
        let new = if order.is_ge() { self.source.entries.next().transpose()? } else { None };
        let Some(path) = new.as_ref().or(old.as_ref()).map(Entry::path) else {
            self.leave_surplus(None);
            return Ok(false);
        };
        self.leave_surplus(Some(path));
        let presence = Presence { source: new.is_some(), target: old.is_some() };
        match self.filter.excludes(path, presence) {
            Some(SkipReason::ExcludedBy(Role::Target)) => {
                self.find_outdated(path.to_owned(), old, new)
            }
            Some(reason) => self.skip(path.to_owned(), reason, presence.source),
            None => self.compare(old, new)?,
        }
        Ok(true)
    }

    /// Skips a path that only the target excludes. If the target has the node anyway, it looks like
    /// a copy, so it is compared. It is never written: it may stand in for a secret.
    fn find_outdated(&mut self, path: String, old: Option<Entry>, new: Option<Entry>) {
        let is_top = !self.searched.as_ref().is_some_and(|top| is_below(&path, top));
        // An excluded subtree counts once.
        let is_in_source = is_top && new.is_some();
        let mut reason = SkipReason::ExcludedBy(Role::Target);
        let (Some(Entry::Node(old)), Some(Entry::Node(new))) = (old, new) else {
            return self.skip(path, reason, is_in_source);
        };
        self.filter.enter(&path, &new.excludes, &[]);
        let is_only_parent = old.has_children && old.bytes().is_empty();
        if new.data_origin == Origin::Stated && new.bytes() != old.bytes() && !is_only_parent {
            reason = if self.target.side.is_checkout() {
                SkipReason::Placeholder { file: place(self.target.side.root(), &path) }
            } else {
                SkipReason::Outdated
            };
        }
        if is_top {
            self.searched = Some(path.clone());
        }
        self.ready.push_back(Step::Skip { path, reason, is_in_source });
    }

    /// Adds the steps for the entries of both sides at one selected path.
    fn compare(&mut self, old: Option<Entry>, new: Option<Entry>) -> Result<(), Failure> {
        use Entry::{Ephemeral, Foreign, Node, Unreadable};
        match (old, new) {
            (_, Some(Ephemeral(path))) if path.is_empty() => {
                let root = self.source.side.root();
                return Err(Failure::usage(format!("{root}: an ephemeral node has no copy")));
            }
            // It counts as absent: a persistent node of the same name is not its copy.
            (old, Some(Ephemeral(path))) => {
                let reason = SkipReason::Ephemeral(Role::Source);
                self.ready.push_back(Step::Skip { path, reason, is_in_source: false });
                self.compare(old, None)?;
            }
            (old, Some(Unreadable(path, failure))) => {
                if let Some(Unreadable(path, failure)) = old {
                    self.skip(path, SkipReason::Failed(failure), true);
                }
                self.skip(path, SkipReason::Failed(failure), true);
            }
            (Some(Unreadable(path, failure)), new) => {
                self.skip(path, SkipReason::Failed(failure), new.is_some());
            }
            (Some(Foreign(path)), _) | (_, Some(Foreign(path))) if path.ends_with(GIT_PATH_END) => {
                self.skip(path, SkipReason::Excluded, false);
            }
            (_, Some(Foreign(path))) => self.skip(path, SkipReason::Store(Role::Source), false),
            (Some(Foreign(path)), _) => self.skip(path, SkipReason::Store(Role::Target), false),
            (Some(Ephemeral(path)), Some(Node(_))) => self.skip(path, SkipReason::Occupied, true),
            (Some(Ephemeral(path)), None) => {
                self.skip(path, SkipReason::Ephemeral(Role::Target), false);
            }
            (Some(Node(old)), Some(Node(new))) => self.update(old, new)?,
            (None, Some(Node(new))) => self.create(new),
            (Some(Node(old)), None) => self.enter_surplus(old),
            (None, None) => {}
        }
        Ok(())
    }

    fn create(&mut self, mut new: Record) {
        new.excludes = self.filter.enter(&new.path, &new.excludes, &[]);
        self.select_fields(&mut new);
        let target = self.target.side;
        let inherited = self.inheritance.as_mut().map_or(Ok(()), |it| it.create(target, &mut new));
        match inherited.and_then(|()| target.check_create(&new)) {
            Ok(()) => self.ready.push_back(Step::Create(new)),
            Err(failure) => self.skip(new.path, SkipReason::Failed(failure), true),
        }
    }

    fn update(&mut self, old: Record, mut new: Record) -> Result<(), Failure> {
        new.excludes = self.filter.enter(&new.path, &new.excludes, &old.excludes);
        self.select_fields(&mut new);
        if let Some(inheritance) = &mut self.inheritance {
            inheritance.update(&old, &new);
        }
        let is_other_data = new.bytes() != old.bytes();
        let is_other_acl = !self.is_same_acl(&old.acl, &new.acl)?;
        if is_other_acl && new.acl_origin == Origin::Empty {
            new.acl_origin = Origin::Omitted;
        }
        let differing = |origin: Origin| Fields {
            data: is_other_data && new.data_origin == origin,
            acl: is_other_acl && new.acl_origin == origin,
        };
        let mut changed = differing(Origin::Stated);
        let mut kept = differing(Origin::Omitted);
        // The source's ACL is not meant for data that the source does not have.
        let keeps_data = is_other_data && !changed.data && !old.bytes().is_empty();
        if keeps_data && changed.acl && adds_readers(&old.acl, &new.acl) {
            changed.acl = false;
            kept.acl = true;
        }
        if changed.any()
            && let Err(failure) = self.check_update(&new, changed)
        {
            // The old data must not get the new ACL. The children are still copied.
            changed = Fields::default();
            let path = new.path.clone();
            let reason = SkipReason::Failed(failure);
            self.ready.push_back(Step::Skip { path, reason, is_in_source: true });
        }
        if is_other_data && !changed.data {
            new.data.clone_from(&old.data);
        }
        if !changed.acl {
            new.acl.clone_from(&old.acl);
        }
        if self.goal == Goal::Merge {
            new.counter = new.counter.max(old.counter);
        }
        self.ready.push_back(Step::Update(Update { old, new, changed, kept }));
        Ok(())
    }

    /// A merge loses no item of a queue. No queue changes an item's data, so other data means
    /// another item with the same number, as in a queue that was created again.
    fn check_update(&self, new: &Record, changed: Fields) -> Result<(), Failure> {
        let target = self.target.side;
        let is_live = self.goal == Goal::Merge && !target.is_directory();
        if is_live && changed.data && is_queue_item(path::name(&new.path)) {
            let path = place(target.root(), &new.path);
            let why = format!("{path}: not copied, since the queue has another item of this name");
            return Err(Failure::Refused { code: EXISTS, why });
        }
        target.check_update(new, changed)
    }

    fn is_same_acl(&self, old: &[Acl], new: &[Acl]) -> Result<bool, Failure> {
        Ok(same_entries(old, new)
            || self.target.side.expands_acl(new, old)?
            || self.source.side.expands_acl(old, new)?)
    }

    /// Removes the fields that are outside of the scope.
    fn select_fields(&self, new: &mut Record) {
        new.may_be_protected = !self.scope.acl && (self.has_source_login || hides_data(&new.acl));
        if !self.scope.acl && (new.acl_origin != Origin::Unknown || new.acl != [Acl::open()]) {
            new.acl = vec![Acl::open()];
            new.acl_origin = Origin::Unknown;
        }
        if !self.scope.recursive || (new.counter > 0 && self.filter.excludes_counter()) {
            new.counter = 0;
        }
    }

    fn enter_surplus(&mut self, old: Record) {
        self.filter.enter(&old.path, &[], &old.excludes);
        if self.goal == Goal::Merge {
            return;
        }
        let proven = self.check_absence.map_or(Ok(()), |check| check(&old.path));
        if let Err(failure) = proven.and_then(|()| self.target.side.check_delete(&old.path)) {
            return self.skip(old.path, SkipReason::Failed(failure), false);
        }
        self.surplus.push(SurplusNode {
            path: old.path.clone(),
            has_data: !old.bytes().is_empty(),
            is_spared: false,
        });
        self.ready.push_back(Step::Surplus(old.path));
    }

    /// Decides on the surplus nodes that the path `next` is not below.
    fn leave_surplus(&mut self, next: Option<&str>) {
        while let Some(node) = self.surplus.pop() {
            if next.is_some_and(|next| is_below(next, &node.path)) {
                return self.surplus.push(node);
            }
            if node.is_spared {
                self.spare_parent();
                self.ready.push_back(Step::Spare { path: node.path, has_data: node.has_data });
            } else {
                self.ready.push_back(Step::Delete(node.path));
            }
        }
    }

    fn spare_parent(&mut self) {
        if let Some(parent) = self.surplus.last_mut() {
            parent.is_spared = true;
        }
    }

    /// Leaves both sides as they are at this path and below it.
    fn skip(&mut self, path: String, reason: SkipReason, is_in_source: bool) {
        self.pruning.skip(&path);
        self.target.skip_below(&path);
        self.source.skip_below(&path);
        self.spare_parent();
        self.ready.push_back(Step::Skip { path, reason, is_in_source });
    }
}

impl Iterator for Plan<'_> {
    type Item = Result<Step, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.ready.is_empty() {
            match self.advance() {
                Ok(true) => {}
                Ok(false) => break,
                Err(failure) => return Some(Err(failure)),
            }
        }
        self.ready.pop_front().map(Ok)
    }
}

impl<'a> Cursor<'a> {
    fn new(
        context: &'a Context,
        side: &'a dyn Side,
        scope: Scope,
        pruning: &Pruning,
    ) -> Result<Self, Failure> {
        let mut entries = side.read(context, scope, pruning)?;
        if !scope.recursive {
            entries = Box::new(entries.take(1));
        }
        Ok(Self { side, entries: entries.peekable() })
    }

    fn skip_below(&mut self, path: &str) {
        let is_inside = |entry: &Entry| is_below(entry.path(), path);
        while self.entries.next_if(|entry| entry.as_ref().is_ok_and(is_inside)).is_some() {}
    }
}
