//! Compares the calls on a queue with the server's history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use zookeeper_blocking::recipes::queue::{Item, QueueKind};

use super::history::{self, Actor, Call, NEVER, Node, Outcome, count_at, unexplained};
use super::user::{HOLDS, How, Setup, What, number_in};
use crate::operator::Action;
use crate::world::World;

struct Judge<'a> {
    world: World,
    setup: &'a Setup,
    calls: Vec<(Call, What)>,
    /// The items as they were put, by number.
    specs: Vec<Item>,
    /// The nodes of all items, in the order of their creation.
    items: Vec<&'a Node>,
    /// The nodes of each item. It gets a new one when it is requeued.
    nodes_of: Vec<Vec<&'a Node>>,
    holds: Vec<&'a Node>,
    /// The parent of the items, and those that have replaced it.
    directories: Vec<&'a Node>,
    /// The items that a consumer may have taken for others of the same name.
    confused: BTreeSet<usize>,
}

pub fn judge(setup: &Setup) {
    let world = setup.world;
    let (nodes, calls, specs) = world.atomically(|| {
        (history::nodes(world), setup.calls.all.lock().clone(), setup.items.lock().clone())
    });
    let items: Vec<_> = nodes.iter().filter(|node| node.is_in(setup.directory)).collect();
    let mut nodes_of = vec![Vec::new(); specs.len()];
    for node in &items {
        nodes_of[number_in(&node.data)].push(*node);
    }
    let holds = nodes.iter().filter(|node| node.is_in(HOLDS)).collect();
    let directories = nodes.iter().filter(|node| node.path == setup.directory).collect();
    let confused = BTreeSet::new();
    let mut judge =
        Judge { world, setup, calls, specs, items, nodes_of, holds, directories, confused };
    judge.find_confused();
    judge.check_directories();
    for (call, what) in &judge.calls {
        match what {
            What::Put { items, was_full } => judge.check_put(call, items.clone(), *was_full),
            _ if !call.is_done() => {}
            What::Take { items, clock } => judge.check_take(call, items, *clock),
            What::Finish { item, name, fence, how } => {
                judge.check_finish(call, *item, name, *fence, *how);
            }
            What::Remove { id, count } => judge.check_remove(call, id, *count),
            What::Contains { id, found } => judge.check_contains(call, id, *found),
        }
    }
    judge.check_removals();
}

impl<'a> Judge<'a> {
    /// `queue`, "Deleting a queue that is in use" and "When the numbers run out": the cases in which
    /// a name is used again, and consumers cannot always notice it.
    fn find_confused(&mut self) {
        let actions = [Action::Acl, Action::Delete, Action::DeleteTree];
        let is_disturbed = actions.into_iter().any(|action| self.world.has_begun(action));
        let mut last = BTreeMap::new();
        for new in &self.items {
            let Some(old) = last.insert(&new.path, *new) else { continue };
            let is_between = |it: &&&Node| (old.created..new.created).contains(&it.deleted);
            let mut deleted = self.directories.iter().filter(is_between);
            let is_purged = deleted.any(|it| it.deleter != Actor::Server);
            self.world.sometimes("a name repeats in one directory", !is_purged);
            if is_purged || is_disturbed && has_last_number(new) {
                let namesakes = self.items.iter().filter(|it| it.path == new.path);
                self.confused.extend(namesakes.map(|it| number_in(&it.data)));
            }
        }
    }

    fn is_confused(&self, node: &Node) -> bool {
        self.confused.contains(&number_in(&node.data))
    }

    fn check_directories(&self) {
        for (index, new) in self.directories.iter().enumerate() {
            let (before, so_far) = (&self.directories[..index], &self.directories[..=index]);
            let is_kept = new.writes.iter().all(|data| so_far.iter().any(|it| it.data == *data));
            ensure!(self.world, "the queue's node keeps its data", is_kept, "{new:?}");
            let is_renewed = before.last().is_some_and(|old| old.deleted == new.created);
            if index > 0 {
                self.world.sometimes("a queue's node is renewed", is_renewed);
            }
            // `queue`, "When the numbers run out": it may copy what was changed meanwhile.
            let had_acl =
                |it: &&Node| it.acl == new.acl || it.acls.iter().any(|(_, a)| *a == new.acl);
            let is_copy = before.iter().any(had_acl) && before.iter().any(|it| it.data == new.data);
            let check = !is_renewed || is_copy;
            ensure!(self.world, "a renewal keeps the ACL and the data", check, "{new:?}");
        }
    }

    fn check_put(&self, call: &Call, items: std::ops::Range<usize>, was_full: bool) {
        let world = self.world;
        let is_requeued = |pair: &[&Node]| pair[0].deleted == pair[1].created;
        for item in items.clone().filter(|item| !self.confused.contains(item)) {
            let nodes = &self.nodes_of[item];
            ensure!(world, "no item is put twice", nodes.windows(2).all(is_requeued), "{nodes:?}");
            let is_kept = nodes.iter().all(|it| it.writes.iter().all(|data| *data == it.data));
            ensure!(world, "an item keeps its content", is_kept, "{nodes:?}");
        }
        let created = |item: usize| self.nodes_of[item].first().map(|node| node.created);
        let landed = created(items.start);
        let is_whole = items.clone().all(|item| created(item) == landed);
        ensure!(world, "a put is applied whole", is_whole, "{items:?}");
        let is_true = match landed {
            Some(zxid) => call.explains(zxid) && !was_full,
            None => !call.is_done() || was_full,
        };
        ensure!(world, "a put is applied as it says", is_true, "{items:?}: {call:x?}, {landed:x?}");
        if call.outcome == Outcome::Unknown {
            world.sometimes("a put is applied after it has failed", landed > Some(call.to));
        }
        let Some(limit) = self.setup.limit else { return };
        let is_full = || call.most_at_once(&self.items) + items.len() > limit;
        ensure!(world, "only a full queue refuses", !was_full || is_full(), "{items:?}: {call:x?}");
        let Some(landed) = landed.filter(|zxid| count_at(&self.items, *zxid) > limit) else {
            return;
        };
        // `queue`, "Bounded queues": its node is deleted during a put, or 1,000 items arrive during
        // this put or during one that it has not seen.
        let is_meanwhile = |zxid: i64| call.from < zxid && zxid <= landed;
        let is_overtaken = |(other, what): &(Call, What)| {
            let arrived =
                self.items.iter().filter(|it| (other.from + 1..=landed).contains(&it.created));
            matches!(what, What::Put { items, .. } if created(items.start).is_some_and(is_meanwhile))
                && arrived.count() >= 1_000
        };
        let is_excused = self.directories.iter().any(|it| is_meanwhile(it.deleted))
            || self.calls.iter().any(is_overtaken);
        ensure!(world, "a put keeps the limit", is_excused, "{items:?} at {landed:#x}");
    }

    /// Checks that some call accounts for each item that a recipe has removed.
    fn check_removals(&self) {
        let world = self.world;
        let (mut taken, mut removers) = (BTreeSet::new(), Vec::new());
        let mut reported_count = 0;
        for (call, what) in &self.calls {
            match what {
                What::Take { items, .. } if !self.setup.is_locking => {
                    for item in items.iter().filter(|item| !self.confused.contains(item)) {
                        ensure!(world, "no item is taken twice", taken.insert(*item), "<{item}>");
                    }
                    removers.extend((!call.is_done()).then_some(*call));
                }
                What::Remove { id, count } => {
                    reported_count += count;
                    removers.extend(self.transactions_of_remove(call, id, *count));
                }
                _ => {}
            }
        }
        // The transaction of each item that has left the queue without reaching a consumer.
        let mut removals = Vec::new();
        for node in
            self.items.iter().filter(|it| it.deleter == Actor::Recipe && !self.is_confused(it))
        {
            let item = number_in(&node.data);
            let hold = self.holds_of(node).find(|it| it.exists_at(node.deleted - 1));
            let Some(hold) = hold else {
                removals.extend((!taken.contains(&item)).then_some(node.deleted));
                continue;
            };
            let is_requeued = self.nodes_of[item].iter().any(|it| it.created == node.deleted);
            let done = if is_requeued { How::Requeue } else { How::Consume };
            let is_by_holder = self.calls.iter().any(|(call, what)| {
                matches!(what, What::Finish { item: own, fence, how, .. }
                    if (*own, *fence, *how) == (item, hold.created, done))
                    && call.explains(node.deleted)
            });
            // `HeldItem`: it cannot distinguish two holds of an item that may not be written.
            let is_excused = self.is_broken(hold) && world.has_begun(Action::Acl);
            let check = is_by_holder || is_excused;
            ensure!(world, "only its holder removes an item, and says so", check, "{node:x?}");
        }
        let is_counted = removals.len() <= reported_count
            || removers.iter().any(|call| call.outcome == Outcome::Unknown);
        ensure!(world, "each removed item is counted", is_counted, "{removals:x?}");
        let lost = unexplained(BTreeSet::from_iter(removals).into_iter().collect(), removers);
        ensure!(world, "no item is lost", lost.is_none(), "see the transaction {lost:x?}");
    }

    /// Returns one call for each transaction that this `remove` may have sent.
    fn transactions_of_remove(&self, call: &Call, id: &str, count: usize) -> Vec<Call> {
        let confirmed = Call { outcome: Outcome::Done, ..*call };
        let max_len = self.deletions_of_id(&confirmed, id).len();
        match call.outcome {
            Outcome::Done => vec![confirmed; max_len.min(count)],
            Outcome::NotApplied => Vec::new(),
            // Only its last transaction can arrive after its return.
            Outcome::Unknown => [vec![confirmed; max_len], vec![*call]].concat(),
        }
    }

    /// Returns the transactions that `call` may explain, and how many items with this id each has
    /// deleted.
    fn deletions_of_id(&self, call: &Call, id: &str) -> BTreeMap<i64, usize> {
        let mut deletions = BTreeMap::new();
        for node in self.items.iter().filter(|it| self.has_id(it, id) && call.explains(it.deleted))
        {
            *deletions.entry(node.deleted).or_insert(0) += 1;
        }
        deletions
    }

    fn check_take(&self, call: &Call, items: &[usize], clock: Option<SystemTime>) {
        if items.iter().any(|item| self.confused.contains(item)) {
            return;
        }
        let is_got = |node: &Node| match self.setup.is_locking {
            true => self
                .holds_of(node)
                .any(|it| call.explains(it.created) && node.exists_at(it.created)),
            false => node.deleter == Actor::Recipe && call.explains(node.deleted),
        };
        let mut last = None;
        for item in items {
            let node = self.nodes_of[*item].iter().filter(|node| is_got(node));
            // It may have been held under two names meanwhile.
            let place = node.map(|node| self.place(node)).min();
            ensure!(self.world, "a take gets its item", place.is_some(), "<{item}>: {call:x?}");
            let is_in_order = last < place || clock.is_none() || self.has_run_out(call);
            ensure!(self.world, "items are taken in order", is_in_order, "{items:?}");
            last = place;
        }
        let Some(clock) = clock else { return };
        let now = clock.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
        let is_before = |node: &Node| match last {
            Some(last) => self.place(node) < last && !self.has_run_out(call),
            None => self.setup.kind != QueueKind::Delay || self.place(node).0 <= now,
        };
        let passed = self.free_throughout(call, is_before);
        let got = format!("{call:x?} got {items:?}");
        ensure!(
            self.world,
            "a take gets the first item",
            passed.is_none(),
            "{got}, not {passed:x?}"
        );
    }

    fn check_finish(&self, call: &Call, item: usize, name: &str, fence: i64, how: How) {
        let hold = self.holds.iter().find(|it| it.created == fence && it.name() == name);
        let node = self.nodes_of[item].iter().find(|it| it.exists_at(fence) && it.name() == name);
        let is_true = match (hold, node) {
            (Some(hold), _) if how == How::Release => hold.deleted <= call.to,
            _ if self.confused.contains(&item) => true,
            // `HeldItem::consume`: not if the reply is lost, and others delete the hold and the item.
            (Some(hold), Some(node)) if self.is_broken(hold) => node.deleted <= call.to,
            (Some(hold), Some(node)) => call.explains(node.deleted) && hold.deleted == node.deleted,
            _ => false,
        };
        ensure!(
            self.world,
            "a hold ends as it says",
            is_true,
            "{how:?} {call:x?}: {hold:x?}, {node:x?}"
        );
    }

    fn check_remove(&self, call: &Call, id: &str, count: usize) {
        let left = self.free_throughout(call, |node| self.has_id(node, id));
        // `Queue::remove`: it may need several transactions.
        let mut sums = BTreeSet::from([0]);
        for len in self.deletions_of_id(call, id).values() {
            sums.extend(sums.clone().into_iter().map(|sum| sum + len));
        }
        let is_true = left.is_none() && sums.contains(&count);
        ensure!(self.world, "a removal is as it says", is_true, "{count} by {call:x?}: {left:x?}");
    }

    fn check_contains(&self, call: &Call, id: &str, found: bool) {
        let mut nodes = self.items.iter().filter(|node| self.has_id(node, id));
        let is_true = match found {
            true => nodes.any(|node| node.exists_during(call)),
            false => !nodes.any(|node| node.exists_throughout(call)),
        };
        ensure!(self.world, "`contains` is up to date", is_true, "{found} for {id}: {call:x?}");
    }

    fn has_id(&self, node: &Node, id: &str) -> bool {
        node.name().split('|').nth(1) == Some(id)
    }

    fn holds_of(&self, item: &'a Node) -> impl Iterator<Item = &'a Node> {
        self.holds.iter().copied().filter(|hold| hold.name() == item.name())
    }

    /// Whether the operator has deleted a hold of this name.
    fn is_broken(&self, hold: &Node) -> bool {
        self.holds.iter().any(|it| it.path == hold.path && it.deleter == Actor::Operator)
    }

    /// Returns a wanted item that was there and not held from the start of a call to its end.
    fn free_throughout(&self, call: &Call, is_wanted: impl Fn(&Node) -> bool) -> Option<&'a Node> {
        let is_free = |item: &&'a Node| !self.holds_of(item).any(|hold| hold.exists_during(call));
        let items = self.items.iter().copied().filter(|item| item.exists_throughout(call));
        items.filter(|item| is_wanted(item)).filter(is_free).find(|item| !self.is_confused(item))
    }

    /// Returns the priority or time of an item, and then when it was put.
    fn place(&self, node: &Node) -> (i64, i64, usize) {
        let item = number_in(&node.data);
        let priority = self.specs[item].priority.map(i64::from);
        let rank = match self.setup.kind {
            QueueKind::Priority => priority.unwrap_or(100),
            // A requeue may change the time.
            QueueKind::Delay => {
                i64::from_str_radix(node.name().split('|').nth(1).unwrap(), 16).unwrap()
            }
            _ => priority.unwrap_or(-NEVER),
        };
        (rank, node.created, item)
    }

    /// `queue`, "When the numbers run out": the last numbers are in no order.
    fn has_run_out(&self, call: &Call) -> bool {
        self.items.iter().filter(|it| has_last_number(it) && it.exists_during(call)).count() > 1
    }
}

/// Whether the node has the last number, or one that has overflowed.
fn has_last_number(node: &Node) -> bool {
    let (rest, digits) = node.path.split_at(node.path.len() - 10);
    let is_negative = rest.strip_suffix('-').is_some_and(|prefix| match prefix {
        _ if prefix.ends_with(['-', '|']) => true,
        // Curator's priorities end without a separator.
        _ => prefix.len() - prefix.rfind('-').unwrap_or(prefix.len()) == 10,
    });
    digits == "2147483647" || is_negative
}
