//! Finds and reads the first items of a queue, for one call.
//!
//! ```text
//! no view, or a short one:   sync, list ─────────────────▶ read the first items
//!                                  ▲ no
//! a kept view:               sync, read the first items, stat ─▶ is the view complete?
//! ```
//!
//! Each group of requests is one round trip. With holds, their list is a part of it.

use std::time::{Duration, Instant};

use crate::backoff::jittered;
use crate::client::Client;
use crate::client::call::Call;
use crate::client::op;
use crate::client::session::Session;
use crate::client::transaction::Transaction;
use crate::client::watch::Watch;
use crate::error::{Error, Result};
use crate::proto::stat::Stat;
use crate::recipes::common::clock;
use crate::recipes::common::target::Target;
use crate::recipes::queue::items::{Items, MOST_AT_ONCE};
use crate::recipes::queue::kind::{Entry, QueueKind};
use crate::recipes::queue::view::View;

/// One call's access to the items. [`refresh`](super::refresh) has its lists, and
/// [`wait`](super::wait) its waits.
pub(crate) struct Front<'a> {
    pub(super) items: &'a Items,
    /// The parent of the holds, if held items are passed over.
    pub(super) holds: Option<&'a Target>,
    pub(super) client: &'a Client,
    pub(super) call: &'a Call<'a>,
    pub(super) view: &'a mut View,
    pub(super) state: State,
    /// One-shot watches that are older than what the view shows.
    pub(super) on_items: Option<Watch>,
    pub(super) on_holds: Option<Watch>,
    /// Whether the view must show all that happened before the call. A server that lags lacks the
    /// newest items, and with priorities or times, one of them may be the first. It may also show
    /// an item as held that was given back.
    pub(super) syncs: bool,
    /// The connection on which a `sync` has succeeded.
    pub(super) synced_on: Option<u64>,
}

/// How the view compares with the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It is from before the call, or from before a wait.
    Old,
    /// It has the first items as of some moment since then.
    Confirmed,
    /// The queue has just been listed.
    Listed,
}

/// Which items a call looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wanted<'a> {
    /// Those that can be taken now.
    Ready,
    Any,
    Id(&'a str),
}

/// The first items, with what it takes to remove or hold them.
pub(crate) struct Batch {
    /// The session that has read them. The next one may begin much later, when somebody has removed
    /// the queue and filled it again: then other items have the same names.
    pub(crate) session: Session,
    /// See [`Directory::check`](super::directory::Directory::check).
    pub(crate) check: Transaction<'static>,
    /// In their order, and without gaps. There may be spares beyond those that were asked for.
    pub(crate) items: Vec<(Entry, Reply)>,
}

/// The reply to the read of a node.
pub(crate) type Reply = Result<(Vec<u8>, Stat)>;

impl<'a> Front<'a> {
    pub(crate) fn new(
        items: &'a Items,
        holds: Option<&'a Target>,
        client: &'a Client,
        view: &'a mut View,
        call: &'a Call<'a>,
    ) -> Self {
        let syncs = holds.is_some() || items.kind.is_ranked();
        let (state, on_items, on_holds, synced_on) = (State::Old, None, None, None);
        Self { items, holds, client, call, view, state, on_items, on_holds, syncs, synced_on }
    }

    /// Sets whether the next result must show all that happened before the call.
    pub(crate) fn set_syncs(&mut self, syncs: bool) {
        (self.syncs, self.state) = (syncs, State::Old);
    }

    /// Reads the first `most` items that are ready; `None` if there is none.
    pub(crate) fn read(&mut self, most: usize) -> Result<Option<Batch>> {
        loop {
            if self.state != State::Listed {
                match self.search(Wanted::Ready, most)? {
                    Some(batch) => return Ok(Some(batch).filter(|it| !it.items.is_empty())),
                    None => self.list()?,
                }
            }
            self.state = State::Confirmed;
            let window = self.window(Wanted::Ready, most);
            if window.is_empty() {
                return Ok(None);
            }
            let began = Instant::now();
            let Some((mut batch, _)) = self.fetch(Wanted::Ready, window, false)? else { continue };
            self.keep_first(Wanted::Ready, &mut batch);
            if !batch.items.is_empty() {
                return Ok(Some(batch));
            }
            self.lose(began.elapsed())?;
        }
    }

    /// Returns the first of the wanted items.
    pub(crate) fn first(&mut self, wanted: Wanted<'_>) -> Result<Option<Entry>> {
        if let Some(batch) = self.search(wanted, 1)? {
            return Ok(batch.items.into_iter().next().map(|(entry, _)| entry));
        }
        self.list()?;
        Ok(self.wanted(wanted).next().cloned())
    }

    /// Returns all wanted items.
    pub(crate) fn all(&mut self, wanted: Wanted<'_>) -> Result<Vec<Entry>> {
        // A search reads their data.
        if self.wanted(wanted).nth(FEW).is_none() {
            if let Some(batch) = self.search(wanted, usize::MAX)? {
                return Ok(batch.items.into_iter().map(|(entry, _)| entry).collect());
            }
        }
        self.list()?;
        Ok(self.wanted(wanted).cloned().collect())
    }

    /// Records that another consumer was faster, in an attempt that `took` this time. Returns true
    /// if the spares of the batch are next. Otherwise it pauses, but no longer than others need for
    /// the items that are left.
    pub(crate) fn lose(&mut self, took: Duration) -> Result<bool> {
        let Some(longest) = self.view.contention.lose(took) else { return Ok(true) };
        let enough = longest.div_duration_f64(took).ceil() as usize;
        let left = self.wanted(Wanted::Ready).skip(1).take(enough).count();
        let needed = took.saturating_mul(u32::try_from(left).unwrap_or(u32::MAX));
        self.call.back_off(jittered(longest.min(needed), fastrand::f64())).map(|()| false)
    }

    /// Returns the names of the wanted items in the view, first to be served first.
    pub(super) fn wanted<'w>(&'w self, wanted: Wanted<'w>) -> impl Iterator<Item = &'w Entry> {
        let is_timed = wanted == Wanted::Ready && self.items.kind == QueueKind::Delay;
        let now = if is_timed { clock::now_ms() } else { i64::MAX };
        let is_wanted = move |entry: &&Entry| match wanted {
            Wanted::Id(id) => entry.id() == id,
            _ => self.holds.is_none() || !self.view.held.contains(&entry.name),
        };
        self.view.entries.iter().take_while(move |entry| entry.rank <= now).filter(is_wanted)
    }

    /// Reads the first `most` wanted items by the kept view. `None` if the queue has to be listed.
    fn search(&mut self, wanted: Wanted<'_>, most: usize) -> Result<Option<Batch>> {
        // Otherwise new items come behind those in the view.
        let is_ranked = self.items.kind.is_ranked();
        let needs_all = is_ranked || wanted != Wanted::Ready;
        if self.state == State::Old && needs_all && self.view.is_likely_incomplete() {
            return Ok(None);
        }
        let (mut gone, mut rounds) = (0, 0_u32);
        // What was held before has probably been consumed since.
        let held = self.view.held.len();
        if self.state == State::Old && self.view.contention.may_read_in_vain(held) {
            self.view.held.clear();
            gone = held;
        }
        loop {
            self.apply_events();
            if !self.is_view_usable() {
                return Ok(None);
            }
            let window = self.window(wanted, most.saturating_add(gone));
            let is_taken = wanted == Wanted::Ready && !window.is_empty();
            if is_taken && self.items.directory.needs_write(&self.view.stat) {
                return Ok(None);
            }
            let (began, was_old) = (Instant::now(), self.state == State::Old);
            let Some((mut batch, stat)) = self.fetch(wanted, window, true)? else { continue };
            let Some(stat) = stat else { return Ok(None) };
            // Only once: items that are put after this must not hold the call up.
            if was_old && is_ranked && !self.complete(&stat)? {
                return Ok(None);
            }
            self.state = State::Confirmed;
            let is_all = self.keep_first(wanted, &mut batch);
            let count = batch.items.len();
            if is_all && count < most && !self.view.is_complete(&stat) {
                if self.complete(&stat)? {
                    continue;
                }
                return Ok(None);
            }
            self.view.note_reused(stat);
            if count > 0 && !matches!(wanted, Wanted::Id(_)) {
                self.view.note_front_found();
            }
            if is_all && count == 0 && !was_old && self.holds.is_some() {
                // Some of the items that were held may have been given back.
                self.state = State::Old;
                continue;
            }
            // Other consumers could keep a batch from ever being full.
            let is_enough = count >= most || count > 0 && rounds > 0 && wanted == Wanted::Ready;
            if is_all || is_enough {
                return Ok(Some(batch));
            }
            gone = if matches!(wanted, Wanted::Id(_)) { 0 } else { self.view.gone_in_front() };
            if gone > self.most_reads() {
                return Ok(None);
            }
            gone = gone.min(MOST_AT_ONCE);
            rounds += 1;
            if rounds > 1 && gone < MOST_AT_ONCE && wanted == Wanted::Ready {
                self.lose(began.elapsed())?;
            }
        }
    }

    /// Returns the names to read for the first `most` wanted items.
    fn window(&self, wanted: Wanted<'_>, most: usize) -> Vec<Entry> {
        let most = most.saturating_add(self.view.contention.spare());
        self.wanted(wanted).take(most).cloned().collect()
    }

    /// Reads the items of `window` in one round trip, and forgets those that are gone. With
    /// `confirms`, it lists the holds before them, and returns the stat of the queue's node after
    /// them if that is still the node of the view. `None` if the connection was lost.
    fn fetch(
        &mut self,
        wanted: Wanted<'_>,
        window: Vec<Entry>,
        confirms: bool,
    ) -> Result<Option<(Batch, Option<Stat>)>> {
        match self.try_fetch(wanted, window, confirms) {
            // Nothing is taken yet, whatever became of a write to the queue's node.
            Err(error) if self.client.scope().is_retryable(&error) => {
                self.call.check().map(|()| None)
            }
            // A new list stays good, or frequent reconnects would keep the call from ending.
            Ok(_) if confirms && !self.view.is_from(self.connection()) => Ok(None),
            fetched => fetched.map(Some).map_err(|error| error.with_unsure(false)),
        }
    }

    fn try_fetch(
        &mut self,
        wanted: Wanted<'_>,
        window: Vec<Entry>,
        confirms: bool,
    ) -> Result<(Batch, Option<Stat>)> {
        let (Items { target, directory, .. }, call) = (self.items, self.call);
        let session = call.session(self.client)?;
        let check = match wanted == Wanted::Ready && !window.is_empty() {
            true => directory.check(&window, &mut self.view.stat, target, &session, call)?,
            false => Transaction::new(),
        };
        let holds = self.holds.filter(|_| confirms);
        let read = || {
            let list = |holds: &Target| call.submit(&session, op::GetChildren::new(&*holds.path));
            let held = holds.map(list).transpose()?;
            let paths = window.iter().map(|entry| target.below(&entry.name));
            let paths = paths.chain(confirms.then(|| target.path.to_string()));
            let reads = call.submit_all(&session, paths.map(op::GetData::new))?;
            let held = held.map(|held| none_if_missing(call.wait(held))).transpose()?;
            Ok((held, call.wait_all(reads)?))
        };
        let (held, mut replies) = if confirms { self.synced(&session, read)? } else { read()? };
        let is_of_node = |error: &Error| {
            matches!(error, Error::Refused { .. } | Error::TooLarge { .. }) && !error.is_transient()
        };
        let mut errors = replies.iter().filter_map(|reply| reply.as_ref().err());
        if let Some(error) = errors.find(|error| !is_of_node(error)) {
            return Err(error.clone());
        }
        let stat = if confirms { replies.pop().and_then(Result::ok) } else { None };
        let stat = stat.map(|(_, stat)| stat).filter(|stat| self.view.is_of(stat));
        let (mut items, mut largest) = (Vec::with_capacity(window.len()), None);
        let is_any_read = !window.is_empty();
        for (entry, reply) in window.into_iter().zip(replies) {
            if reply.as_ref().is_err_and(Error::is_no_node) {
                self.view.entries.remove(&entry);
            } else {
                largest = largest.max(Some(reply.as_ref().map_or(0, |(data, _)| data.len())));
                items.push((entry, reply));
            }
        }
        if is_any_read {
            self.view.contention.note_read(largest);
        }
        if let Some(held) = held {
            self.note_held(held, self.state == State::Old)?;
        }
        Ok((Batch { session, check, items }, stat))
    }

    /// Keeps those items of the batch that are the first wanted ones. Returns whether there are no
    /// others.
    fn keep_first(&self, wanted: Wanted<'_>, batch: &mut Batch) -> bool {
        let mut read = std::mem::take(&mut batch.items).into_iter().peekable();
        self.wanted(wanted).all(|entry| {
            while read.next_if(|(other, _)| other < entry).is_some() {}
            let found = read.next_if(|(other, _)| other == entry);
            found.map(|found| batch.items.push(found)).is_some()
        })
    }
}

pub(super) fn none_if_missing<T>(listed: Result<T>) -> Result<Option<T>> {
    match listed {
        Err(error) if error.is_no_node() => Ok(None),
        listed => listed.map(Some),
    }
}

/// How many items with one id are read rather than listed.
const FEW: usize = 8;
