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

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::call::Call;
use crate::client::call::wait::WakeReason;
use crate::client::op::{self, CreateMode, Version};
use crate::client::task::background::Background;
use crate::client::transaction::Transaction;
use crate::deadline::Deadline;
use crate::error::Result;
use crate::path;
use crate::recipes::common::name_style::NameStyle;
use crate::recipes::common::protected_node::{NodeOptions, ProtectedNode, watch_other_node};
use crate::recipes::common::target::Target;

/// What the callers of one race compete for. Each race has its own line.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Race {
    /// The first item of a queue.
    Take,
    /// The next write of a node, which depends on the node's version.
    Write,
}

/// What a handle and its clones know about the line of one race.
#[derive(Debug)]
pub(crate) struct Turns {
    race: Race,
    attempt_count: AtomicU32,
    /// The children that were in the line when it stopped moving. Nobody waits for them again.
    stalled_names: Mutex<Vec<String>>,
}

/// One call's part in a race. Dropping it leaves the line.
pub(crate) struct Competitor<'a> {
    turns: &'a Turns,
    /// The contended node.
    target: &'a Target,
    conflict_count: u32,
    first_conflict: Option<Instant>,
    place: Place,
    /// The time after which a `try_` call waits for nobody. Its first wait sets it.
    end_of_try: Option<Deadline>,
}

/// A caller's relation to the line.
enum Place {
    Outside,
    /// The caller has this node in the line, and has waited for the callers ahead.
    First(ProtectedNode),
    /// The caller has failed to join, for example for lack of permission.
    Refused,
}

/// Whether a caller has waited for others, so that its last read is out of date.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Yielded {
    Yes,
    No,
}

impl Turns {
    pub(crate) fn new(race: Race) -> Self {
        Self { race, attempt_count: AtomicU32::new(0), stalled_names: Mutex::default() }
    }

    /// Enters the race for the node of `target`. Sends nothing.
    pub(crate) fn competitor<'a>(&'a self, target: &'a Target) -> Competitor<'a> {
        Competitor {
            turns: self,
            target,
            conflict_count: 0,
            first_conflict: None,
            place: Place::Outside,
            end_of_try: None,
        }
    }
}

impl Competitor<'_> {
    /// Call this before each attempt to write. Now and then it lists the line, and waits for the
    /// callers in it.
    pub(crate) fn yield_to_line(&mut self, call: &Call<'_>) -> Result<Yielded> {
        let attempt = self.turns.attempt_count.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        let is_due = attempt % ATTEMPTS_PER_LISTING == 0 || self.conflict_count >= 2;
        let has_used_up_try = self.end_of_try.is_some_and(Deadline::is_over);
        if !is_due || self.has_turn() || has_used_up_try {
            return Ok(Yielded::No);
        }
        let line = self.list_line(call)?;
        if line.is_empty() {
            return Ok(Yielded::No);
        }
        self.wait_for(line, call)?;
        // A caller that only ever yields would starve too.
        self.note_conflict(call)?;
        Ok(Yielded::Yes)
    }

    /// Records that another caller was faster. If this caller starves, joins the line and waits for
    /// its turn. Ends a `try_` call after too many conflicts.
    pub(crate) fn note_conflict(&mut self, call: &Call<'_>) -> Result<()> {
        call.set_awaited(Some(match self.turns.race {
            Race::Take => "a moment without other consumers",
            Race::Write => "a moment without other writers",
        }));
        call.check()?;
        self.conflict_count = self.conflict_count.saturating_add(1);
        if self.conflict_count >= MAX_TRY_CONFLICTS {
            call.check_may_wait()?;
        }
        let waited = self.first_conflict.get_or_insert_with(Instant::now).elapsed();
        let is_starving = self.conflict_count >= STARVING_CONFLICTS
            && (waited >= STARVING_TIME || call.is_try_only());
        if is_starving && matches!(self.place, Place::Outside) {
            self.join_line(call)?;
        }
        Ok(())
    }

    /// Like [`note_conflict`](Self::note_conflict), and then backs off unless the caller has the
    /// turn. `attempt_time` is the duration of the failed attempt.
    pub(crate) fn back_off(&mut self, attempt_time: Duration, call: &Call<'_>) -> Result<()> {
        self.note_conflict(call)?;
        if self.has_turn() {
            return Ok(());
        }
        call.back_off_after_conflicts(self.conflict_count, attempt_time)
    }

    /// Whether the other callers yield to this caller. Then it must not back off.
    pub(crate) fn has_turn(&self) -> bool {
        matches!(self.place, Place::First(_))
    }

    /// Leaves the line, and forgets the conflicts.
    pub(crate) fn reset(&mut self) {
        self.conflict_count = 0;
        self.first_conflict = None;
        if let Place::First(node) = std::mem::replace(&mut self.place, Place::Outside) {
            node.delete_in_background();
            // The servers refuse this while another caller is in the line.
            let delete_line = Transaction::new().delete(self.line_path(), Version::Any);
            Background::of(&node.session).commit(delete_line, |_, _| {});
        }
    }

    fn join_line(&mut self, call: &Call<'_>) -> Result<()> {
        let options = NodeOptions {
            parent: &self.line_path(),
            parent_data: &[],
            unique_name: NameStyle::Kazoo.unique_name("__turn__"),
            mode: CreateMode::EphemeralSequential,
            data: &[],
            acl: &self.target.acl,
        };
        let session = call.session(&self.target.client)?;
        let Ok(node) = ProtectedNode::create_unlisted(&session, &options, call) else {
            self.place = Place::Refused;
            return call.check();
        };
        let own_number = path::sequence(node.name());
        self.place = Place::First(node);
        let mut line = self.list_line(call)?;
        line.retain(|name| path::sequence(name) < own_number);
        self.wait_for(line, call)
    }

    /// Waits until the callers with these names have left the line, or the line has stalled.
    fn wait_for(&mut self, mut names: Vec<String>, call: &Call<'_>) -> Result<()> {
        let mut max_time = MAX_TURN_TIME;
        if call.is_try_only() {
            max_time = MAX_TRY_WAIT;
            self.end_of_try.get_or_insert_with(|| Deadline::after(MAX_TRY_WAIT));
        }
        let end_of_try = self.end_of_try.unwrap_or(Deadline::NEVER);
        while let Some(last) = names.last() {
            let until = Deadline::after(max_time).min(end_of_try);
            let reason = match watch_other_node(&self.target.client, &self.line_path(), last, call) {
                Ok(Some((_, watch))) => call.wait_for_until(&[&watch], until)?,
                Ok(None) => WakeReason::Event,
                Err(_) => return call.check(),
            };
            if end_of_try.is_over() || reason == WakeReason::Event && names.len() == 1 {
                break;
            }
            let line = self.list_line(call)?;
            let count_before = names.len();
            names.retain(|name| line.contains(name));
            if reason == WakeReason::Deadline && names.len() == count_before {
                self.turns.stalled_names.lock().append(&mut names);
            }
        }
        Ok(())
    }

    /// Returns the names of the callers in the line, in their order, without the stalled callers. A
    /// line that cannot be read counts as empty.
    fn list_line(&self, call: &Call<'_>) -> Result<Vec<String>> {
        let list = call.submit(&self.target.client, op::GetChildren::new(self.line_path()));
        let children = match list.and_then(|list| call.wait(list)) {
            Ok(children) => children,
            Err(error) if error.is_no_node() => return Ok(Vec::new()),
            Err(_) => return call.check().map(|()| Vec::new()),
        };
        let mut line: Vec<_> = children.iter().map(str::to_owned).collect();
        let mut stalled_names = self.turns.stalled_names.lock();
        stalled_names.retain(|name| line.contains(name));
        line.retain(|name| !stalled_names.contains(name));
        line.sort_by_cached_key(|name| path::sequence(name));
        Ok(line)
    }

    fn line_path(&self) -> String {
        let suffix = match self.turns.race {
            Race::Take => "__takers__",
            Race::Write => "__writers__",
        };
        format!("{}{suffix}", self.target.path)
    }
}

impl Drop for Competitor<'_> {
    fn drop(&mut self) {
        self.reset();
    }
}

/// A handle without conflicts lists the line before one attempt in this many. That bounds the turns
/// that it can take from a starving caller, and costs about 3 % of its time.
const ATTEMPTS_PER_LISTING: u32 = 16;

/// A caller starves after this many conflicts, once [`STARVING_TIME`] has passed.
const STARVING_CONFLICTS: u32 = 6;

/// Among equal callers, each soon wins by chance. That is cheaper than a turn, which costs about
/// four round trips.
const STARVING_TIME: Duration = Duration::from_secs(1);

/// If no caller leaves the line for this long, the line has stalled. The first caller may be
/// paused, or may wait for something else.
const MAX_TURN_TIME: Duration = Duration::from_secs(2);

/// A `try_` call ends after this many conflicts. It joins the line before that.
const MAX_TRY_CONFLICTS: u32 = 14;

/// How long a `try_` call waits for the callers in the line, in all.
const MAX_TRY_WAIT: Duration = Duration::from_millis(500);
