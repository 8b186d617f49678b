//! Gives a turn to a caller that keeps losing a race, such as the race for a queue's first item.
//!
//! In such a race each caller reads, and then writes on a condition. A near caller can write many
//! times during one round trip of a far caller, so the far caller could lose for ever.
//!
//! ```text
//! starving caller:  6 conflicts ─▶ join the line ─▶ wait for those ahead ─▶ compete ─▶ leave
//! other callers:    list the line now and then ─▶ wait until the listed callers have left
//! ```
//!
//! The *line* is a node beside the contended node, with one ephemeral child for each starving
//! caller. It exists only while somebody starves. The line decides only who tries first; the
//! conditions of the writes keep the recipes correct. So a caller ignores a line that it cannot
//! use, or that does not move.

use std::mem;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::client::call::wait::WakeReason;
use crate::client::op::{self, CreateMode, Version};
use crate::client::protected::UniqueCreate;
use crate::client::rules::retry::Repeat;
use crate::client::task::background::Background;
use crate::client::transaction::{OpResult, Transaction};
use crate::deadline::Deadline;
use crate::error::{RecipeError, Result};
use crate::path;
use crate::proto::acl::{Acl, Permissions};
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::protected_node::{ProtectedNode, watch_other_node};
use crate::recipes::common::target::Target;

/// What the callers of one race compete for. Each race has its own line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Race {
    /// The first item of a queue.
    Take,
    /// The next write of a node, which depends on the node's version.
    Write,
}

impl Race {
    fn line_suffix(self) -> &'static str {
        match self {
            Self::Take => "__takers__",
            Self::Write => "__writers__",
        }
    }

    /// Returns what a caller waits for, as its error names it.
    pub(crate) fn awaited(self) -> &'static str {
        match self {
            Self::Take => "a moment without other consumers",
            Self::Write => "a moment without other writers",
        }
    }
}

/// Whether a node with this name is a line.
pub(crate) fn is_line(name: &str) -> bool {
    [Race::Take, Race::Write].iter().any(|race| name.ends_with(race.line_suffix()))
}

/// What a handle and its clones know about the line of one race.
#[derive(Debug)]
pub(crate) struct Turns {
    race: Race,
    call_count: AtomicU32,
    view: Mutex<LineView>,
}

/// What the listings of the line have shown. This sends no requests, and reads no clock.
#[derive(Debug, Default)]
struct LineView {
    /// The first caller in the line, and the time at which it was first seen there.
    head: Option<(String, Instant)>,
    /// The children that were in the line when it stopped moving. Nobody waits for them again.
    stalled_names: Vec<String>,
    /// The last time at which a `try_` call has stopped waiting for the line.
    last_overtaking: Option<Instant>,
}

/// One call's part in a race. Dropping it leaves the line.
pub(crate) struct Competitor<'a> {
    turns: &'a Turns,
    /// The contended node.
    target: &'a Target,
    /// Whether the call has been counted among the handle's calls.
    is_counted: bool,
    is_listing_due: bool,
    conflict_count: u32,
    first_conflict: Option<Instant>,
    turn: Option<Turn>,
    /// Whether the caller has failed to join the line, or is a `try_` call that has waited enough.
    ignores_line: bool,
    /// The time after which a `try_` call stops waiting for the line. The first wait sets it.
    end_of_try: Option<Deadline>,
}

/// A caller's node in the line.
struct Turn {
    node: ProtectedNode,
    /// The time at which the callers ahead had left.
    since: Instant,
}

/// Whether a caller has waited for others, so that its last read is out of date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Yielded {
    Yes,
    No,
}

impl Turns {
    pub(crate) fn new(race: Race) -> Self {
        Self { race, call_count: AtomicU32::new(0), view: Mutex::default() }
    }

    /// Enters the race for the node of `target`. Sends nothing.
    pub(crate) fn competitor<'a>(&'a self, target: &'a Target) -> Competitor<'a> {
        Competitor {
            turns: self,
            target,
            is_counted: false,
            is_listing_due: false,
            conflict_count: 0,
            first_conflict: None,
            turn: None,
            ignores_line: false,
            end_of_try: None,
        }
    }
}

impl LineView {
    /// Records a listing. Returns the callers to wait for, in their order.
    fn update(&mut self, mut line: Vec<String>, now: Instant) -> Vec<String> {
        self.stalled_names.retain(|name| line.contains(name));
        line.retain(|name| !self.stalled_names.contains(name));
        line.sort_by_cached_key(|name| path::sequence(name));
        match &self.head {
            Some((head, since)) if line.first() == Some(head) => {
                if now.saturating_duration_since(*since) >= MAX_TURN_TIME {
                    self.stalled_names.append(&mut line);
                    self.head = None;
                }
            }
            _ => self.head = line.first().map(|head| (head.clone(), now)),
        }
        line
    }

    /// Returns whether a `try_` call that has waited enough may ignore the line. One thread's calls
    /// always may, so a loop that empties a queue does not end early. If many threads did, the
    /// callers in the line would lose again.
    fn try_overtake(&mut self, now: Instant) -> bool {
        let is_allowed = self.last_overtaking.is_none_or(|last| last + MAX_TRY_WAIT <= now);
        if is_allowed {
            self.last_overtaking = Some(now);
        }
        is_allowed
    }

    /// Returns the time at which the line counts as stalled, unless it moves. `None` if the line
    /// was empty.
    fn stalls_at(&self) -> Option<Instant> {
        self.head.as_ref().map(|(_, since)| *since + MAX_TURN_TIME)
    }
}

impl Competitor<'_> {
    /// Call this before each attempt. Now and then it lists the line, and waits for the callers in
    /// it.
    pub(crate) fn yield_to_line(&mut self, call: &Call<'_>) -> Result<Yielded> {
        self.yield_and_report(call, || {})
    }

    /// Makes the next [`yield_to_line`](Self::yield_to_line) list the line.
    pub(crate) fn expect_rivals(&mut self) {
        self.is_listing_due = true;
    }

    /// Like [`yield_to_line`](Self::yield_to_line), and calls `before_wait` before each wait.
    pub(crate) fn yield_and_report(
        &mut self,
        call: &Call<'_>,
        before_wait: impl Fn(),
    ) -> Result<Yielded> {
        if !mem::replace(&mut self.is_counted, true) {
            let earlier_calls = self.turns.call_count.fetch_add(1, Ordering::Relaxed);
            self.is_listing_due |= earlier_calls % CALLS_PER_LISTING == CALLS_PER_LISTING - 1;
        }
        let mut yielded = Yielded::No;
        while !self.has_turn() && !self.ignores_line {
            // While the line has callers, every attempt of every thread lists it.
            let had_callers = self.turns.view.lock().head.is_some();
            if !mem::take(&mut self.is_listing_due) && !had_callers {
                break;
            }
            let line = self.list_line(call)?;
            if line.is_empty() {
                break;
            }
            before_wait();
            self.wait_for(line, call)?;
            // A caller that only ever yields would starve too.
            self.note_conflict(call)?;
            yielded = Yielded::Yes;
        }
        Ok(yielded)
    }

    /// Records that another caller was faster. If this caller starves, joins the line and waits for
    /// its turn. Ends a `try_` call after too many conflicts.
    pub(crate) fn note_conflict(&mut self, call: &Call<'_>) -> Result<()> {
        call.set_awaited(Some(self.turns.race.awaited()));
        call.check()?;
        self.conflict_count = self.conflict_count.saturating_add(1);
        self.is_listing_due |= self.conflict_count >= 2;
        if self.conflict_count >= MAX_TRY_CONFLICTS {
            call.check_may_wait()?;
        }
        let waited = self.first_conflict.get_or_insert_with(Instant::now).elapsed();
        let must_join = match &self.turn {
            _ if self.ignores_line => false,
            None => {
                self.conflict_count >= STARVING_CONFLICTS
                    && (waited >= STARVING_TIME || call.is_try_only())
            }
            // By now the others may take the line for stalled. They respect a new node.
            Some(turn) => turn.since.elapsed() >= MAX_TURN_TIME,
        };
        if must_join { self.join_line(call) } else { Ok(()) }
    }

    /// Like [`note_conflict`](Self::note_conflict), and then backs off unless the caller has the
    /// turn. `attempt_time` is the duration of the failed attempt.
    pub(crate) fn back_off(&mut self, attempt_time: Duration, call: &Call<'_>) -> Result<()> {
        self.note_conflict(call)?;
        if self.has_turn() && self.conflict_count <= MAX_EAGER_CONFLICTS {
            return Ok(());
        }
        call.back_off_after_conflicts(self.conflict_count, attempt_time)
    }

    /// Whether the other callers yield to this caller. Then it need not back off.
    pub(crate) fn has_turn(&self) -> bool {
        self.turn.is_some()
    }

    /// Leaves the line, and forgets the conflicts.
    pub(crate) fn reset(&mut self) {
        self.conflict_count = 0;
        self.first_conflict = None;
        if let Some(turn) = self.turn.take() {
            turn.node.delete_in_background();
            self.delete_line_if_empty();
        }
    }

    /// Adds a node at the end of the line, in place of any older node, and waits for the turn.
    fn join_line(&mut self, call: &Call<'_>) -> Result<()> {
        let Ok(node) = self.create_node(call) else {
            self.ignores_line = true;
            return call.check();
        };
        let own_number = path::sequence(node.name());
        if let Some(old) = self.turn.replace(Turn { node, since: Instant::now() }) {
            old.node.delete_in_background();
        }
        let mut line = self.list_line(call)?;
        line.retain(|name| path::sequence(name) < own_number);
        self.wait_for(line, call)?;
        if let Some(turn) = &mut self.turn {
            turn.since = Instant::now();
        }
        Ok(())
    }

    /// Creates the caller's node. If the line is missing, the same transaction creates the line,
    /// because other callers delete an empty line.
    ///
    /// This sends only requests that ZooKeeper 3.4 knows. That server closes the connection at any
    /// other request, and other threads would lose their replies.
    fn create_node(&self, call: &Call<'_>) -> Result<ProtectedNode> {
        let session = call.session(&self.target.client)?;
        let line = self.line_path();
        let acl = line_acl(&self.target.acl);
        let name = NameStyle::Kazoo.unique_name("__turn__");
        // After a lost reply, this deletes the node in the background.
        let attempts = UniqueCreate::begin(&session, &line, &name);
        let mut has_line = self.turns.view.lock().head.is_some();
        loop {
            let mut creates = Transaction::new();
            if !has_line {
                creates = creates.op(op::Create::new(&*line).acl(acl.iter().cloned()));
            }
            let own = op::Create::new(path::join(&line, &name)).acl(acl.iter().cloned());
            creates = creates.op(own.mode(CreateMode::EphemeralSequential));
            match call.auxiliary().write(&session, creates, Repeat::IfNotApplied) {
                Ok(results) => {
                    let own = results.last().and_then(OpResult::created);
                    let own = own.ok_or_else(|| call.error(RecipeError::Unreadable))?;
                    attempts.finish();
                    let path = own.path.clone();
                    return Ok(ProtectedNode { session: session.clone(), path, fence: own.zxid });
                }
                Err(error) if has_line && error.is_no_node() => has_line = false,
                Err(error) if !has_line && error.is_node_exists() => has_line = true,
                Err(error) => return Err(error),
            }
        }
    }

    fn delete_line_if_empty(&self) {
        let delete = Transaction::new().delete(self.line_path(), Version::Any);
        Background::of(&self.target.client).commit(delete, |_, _| {});
    }

    /// Waits until the callers with these names have left the line, or the line has stalled. After
    /// [`MAX_TRY_WAIT`], a `try_` call ignores the line or ends.
    fn wait_for(&mut self, mut names: Vec<String>, call: &Call<'_>) -> Result<()> {
        call.set_awaited(Some(self.turns.race.awaited()));
        let max_wait = if call.is_try_only() { MAX_TRY_WAIT } else { Duration::MAX };
        let end_of_try = *self.end_of_try.get_or_insert_with(|| Deadline::after(max_wait));
        while let Some(last) = names.last() {
            if end_of_try.is_over() {
                self.ignores_line = self.turns.view.lock().try_overtake(Instant::now());
                return if self.ignores_line { Ok(()) } else { call.check_may_wait() };
            }
            let stall = Deadline(self.turns.view.lock().stalls_at());
            let until = stall.min(Deadline::after(MAX_TURN_TIME)).min(end_of_try);
            let watched = watch_other_node(&self.target.client, &self.line_path(), last, call);
            let reason = match watched {
                Ok(Some((_, watch))) => call.wait_for_until(&[&watch], until)?,
                Ok(None) => WakeReason::Event,
                Err(_) => return call.check(),
            };
            if reason == WakeReason::Event && names.len() == 1 {
                break;
            }
            let line = self.list_line(call)?;
            names.retain(|name| line.contains(name));
        }
        Ok(())
    }

    /// Returns the names of the callers in the line, in their order, without the stalled callers. A
    /// line that cannot be read counts as empty.
    fn list_line(&self, call: &Call<'_>) -> Result<Vec<String>> {
        let list = call.submit(&self.target.client, op::GetChildren::new(self.line_path()));
        let line = match list.and_then(|list| call.wait(list)) {
            // Its last caller has died, or is just leaving.
            Ok(children) if children.is_empty() => {
                self.delete_line_if_empty();
                Vec::new()
            }
            Ok(children) => children.iter().map(str::to_owned).collect(),
            Err(error) if error.is_no_node() => Vec::new(),
            Err(_) => call.check().map(|()| Vec::new())?,
        };
        Ok(self.turns.view.lock().update(line, Instant::now()))
    }

    fn line_path(&self) -> String {
        format!("{}{}", self.target.path, self.turns.race.line_suffix())
    }
}

/// Returns the ACL for the line of a node with `acl`. Whoever may change that node may use the
/// line.
fn line_acl(acl: &[Acl]) -> Vec<Acl> {
    let changes = [Permissions::WRITE, Permissions::CREATE, Permissions::DELETE];
    let mut acl = acl.to_vec();
    for entry in &mut acl {
        if changes.iter().any(|change| entry.permissions.contains(*change)) {
            entry.permissions |= Permissions::READ | Permissions::CREATE | Permissions::DELETE;
        }
    }
    acl
}

impl Drop for Competitor<'_> {
    fn drop(&mut self) {
        self.reset();
    }
}

/// A handle without conflicts lists the line in one call of this many. That bounds the turns
/// that it can take from a starving caller, and costs about 3 % of its time.
const CALLS_PER_LISTING: u32 = 16;

/// A caller starves after this many conflicts, once [`STARVING_TIME`] has passed.
const STARVING_CONFLICTS: u32 = 6;

/// Among equal callers, each soon wins by chance. That is cheaper than a turn, which costs about
/// four round trips.
const STARVING_TIME: Duration = Duration::from_secs(1);

/// If the same caller is first for this long, the line has stalled. The first caller may be
/// paused, or may wait for something else.
const MAX_TURN_TIME: Duration = Duration::from_secs(2);

/// After this many conflicts, a caller with the turn backs off too, because its rivals ignore the
/// line.
const MAX_EAGER_CONFLICTS: u32 = 32;

/// A `try_` call ends after this many conflicts. It joins the line before that.
const MAX_TRY_CONFLICTS: u32 = 14;

/// How long a `try_` call waits for the callers in the line, in all.
const MAX_TRY_WAIT: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use super::*;

    fn names(numbers: &[u32]) -> Vec<String> {
        numbers.iter().map(|number| format!("{}__turn__{number:010}", 9 - number)).collect()
    }

    #[test]
    fn line_stalls_only_if_its_first_caller_stays() {
        let mut view = LineView::default();
        let start = Instant::now();
        for (turn_times, listed, awaited) in [
            (0, &[2, 1, 3][..], &[1, 2, 3][..]),
            (1, &[2, 3], &[2, 3]),
            (2, &[2, 3], &[]),
            (3, &[2, 3, 4], &[4]),
            (4, &[], &[]),
        ] {
            let now = start + turn_times * MAX_TURN_TIME;
            assert_eq!(view.update(names(listed), now), names(awaited), "{listed:?}");
            assert_eq!(view.stalls_at(), awaited.first().map(|_| now + MAX_TURN_TIME));
        }
        assert!(view.stalled_names.is_empty());
    }
}
