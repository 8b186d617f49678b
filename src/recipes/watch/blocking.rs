//! Waits for the next state of a node, in the caller's thread.
//!
//! There is no background thread: the thread that waits also reads the node, so it works on the
//! event thread too. Between two calls the watch stays set and keeps one event.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::client::Client;
use crate::client::call::Call;
use crate::client::call::read::Existence;
use crate::client::call::wait::WakeReason;
use crate::client::rules::reread::REREAD_INTERVAL;
use crate::client::watch::Watch;
use crate::deadline::Deadline;
use crate::error::Result;
use crate::recipes::common::freshness::{Freshness, Reading};
use crate::recipes::common::target::Target;
use crate::recipes::common::waitable::Waitable;
use crate::recipes::watch::snapshot::{Mark, Snapshot};

pub(crate) struct BlockingWatch<S: Snapshot> {
    pub(crate) target: Target,
    /// Fails with `NoNode` instead of waiting for the node to be created.
    pub(crate) existing: bool,
    /// `None` while a thread uses it: one reads at a time, the others wait for their turn.
    memory: Arc<Waitable<Option<Memory>>>,
    /// Not in the memory, which a waiting thread has.
    pub(crate) freshness: Arc<Freshness>,
    snapshot: PhantomData<fn() -> S>,
}

#[derive(Debug, Default)]
struct Memory {
    /// Reports that the state has changed. `None` if the node has to be read first.
    watch: Option<Watch>,
    /// When the watch was set.
    since: Option<Instant>,
    /// The connection on which it was set. After a reconnect it does not report data that went
    /// back.
    connection: u64,
    /// The session in which the state was read last, counted over the life of the client.
    epoch: Option<u64>,
    /// The state returned last: none yet, no node, or a node.
    delivered: Option<Option<Mark>>,
    /// The state read with the watch was not returned: the call ended before, while it settled.
    is_undelivered: bool,
}

impl<S: Snapshot> BlockingWatch<S> {
    pub(crate) fn new(client: &Client, recipe: &'static str, path: &str) -> Result<Self> {
        let target = match path {
            "/" => Target::of(client.clone(), path.into(), [].into()),
            _ => Target::new(client, recipe, path)?,
        };
        let memory = Arc::new(Waitable::new(Some(Memory::default())));
        Ok(Self {
            target,
            existing: false,
            memory,
            freshness: Arc::default(),
            snapshot: PhantomData,
        })
    }

    /// Waits until the state differs from the one returned last.
    pub(crate) fn recv(&self, deadline: Deadline) -> Result<Option<S::State>> {
        self.target.run(deadline, ("recv", "a change"), |call| {
            self.memory.lend(call, |memory| {
                loop {
                    memory.await_event(&self.target.client, call)?;
                    let (state, mark) = self.read(memory, call)?;
                    if self.deliver(memory, mark) {
                        return Ok(state);
                    }
                }
            })
        })
    }

    /// Returns the state if it differs from the one returned last, else `None`. Sends nothing if
    /// the watch has not reported a change.
    pub(crate) fn try_recv(&self) -> Result<Option<Option<S::State>>> {
        // A thread that is waiting has the memory, and gets the next state.
        let tried = self.target.try_run("try_recv", |call| {
            self.memory.lend(call, |memory| {
                if memory.has_no_event(&self.target.client) {
                    return Ok(None);
                }
                let (state, mark) = self.read(memory, call)?;
                Ok(self.deliver(memory, mark).then_some(state))
            })
        });
        tried.map(Option::flatten)
    }

    /// As [`recv`](Self::recv), but waits until the state has stayed the same for the time of
    /// `quiet`.
    pub(crate) fn wait_settled(
        &self,
        quiet: Duration,
        timeout: Duration,
    ) -> Result<Option<S::State>> {
        let deadline = Deadline::after(timeout);
        self.target.run(deadline, ("wait_settled", "a change that lasts"), |call| {
            self.memory.lend(call, |memory| {
                loop {
                    memory.await_event(&self.target.client, call)?;
                    let (mut state, mut mark) = self.read(memory, call)?;
                    let mut settled = Deadline::after(quiet);
                    loop {
                        let woken =
                            call.wait_for_until(memory.watch.as_ref().as_slice(), settled)?;
                        if woken == WakeReason::Time {
                            break;
                        }
                        let before = mark;
                        (state, mark) = self.read(memory, call)?;
                        if woken == WakeReason::Event || mark != before {
                            settled = Deadline::after(quiet);
                        }
                    }
                    if self.deliver(memory, mark) {
                        return Ok(state);
                    }
                }
            })
        })
    }

    /// Reads the node and sets the watch.
    fn read(
        &self,
        memory: &mut Memory,
        call: &Call<'_>,
    ) -> Result<(Option<S::State>, Option<Mark>)> {
        // Kept until there is a new one, so that a check without an event leaves the state fresh.
        let _last = memory.watch.take();
        let read = self.read_in_one_session(memory, call);
        if read.is_err() || memory.is_undelivered {
            self.freshness.clear();
        } else {
            self.freshness.publish();
        }
        read
    }

    /// Whether this state was not the last that was returned; it is from now on.
    fn deliver(&self, memory: &mut Memory, mark: Option<Mark>) -> bool {
        self.freshness.publish();
        memory.is_undelivered = false;
        let before = memory.delivered.replace(mark);
        before != memory.delivered
    }

    /// Takes the watch that the last read has set.
    pub(crate) fn take_watch(&self) -> Option<Watch> {
        self.memory.lock().as_mut()?.watch.take()
    }

    fn read_in_one_session(
        &self,
        memory: &mut Memory,
        call: &Call<'_>,
    ) -> Result<(Option<S::State>, Option<Mark>)> {
        let client = &self.target.client;
        loop {
            let epoch = client.shared().epoch_and_state().0;
            // The server of a new session may lag behind the last one, and show an older state.
            if memory.epoch.is_some_and(|last| last != epoch) {
                call.catch_up(client)?;
            }
            let (state, watch) = self.read_as_it_is(call)?;
            if client.shared().epoch_and_state().0 == epoch {
                let mark = state.as_ref().map(S::mark);
                let (events, connection) = (watch.events().clone(), client.shared().connection());
                self.freshness.prepare(Some(Reading { events, connection }));
                memory.note_read(watch, &mark);
                (memory.epoch, memory.connection) = (Some(epoch), connection);
                return Ok((state, mark));
            }
        }
    }

    fn read_as_it_is(&self, call: &Call<'_>) -> Result<(Option<S::State>, Watch)> {
        let path = &*self.target.path;
        loop {
            match call.watch(&self.target.client, |watcher| S::read(path, watcher)) {
                Ok((reply, watch)) => return Ok((Some(S::state(reply)), watch)),
                Err(error) if error.is_no_node() && !self.existing => {}
                Err(error) => return Err(error),
            }
            if let (Existence::Absent, Some(watch)) =
                call.watch_exists(&self.target.client, path)?
            {
                return Ok((None, watch));
            }
        }
    }
}

impl Memory {
    fn note_read(&mut self, watch: Watch, mark: &Option<Mark>) {
        (self.watch, self.since) = (Some(watch), Some(Instant::now()));
        self.is_undelivered = self.delivered.as_ref() != Some(mark);
    }

    /// When to read the state again although the watch has reported nothing.
    fn check_at(&self) -> Option<Instant> {
        self.since?.checked_add(REREAD_INTERVAL)
    }

    /// Whether the state is still the one returned last, as far as the watch has reported.
    fn has_no_event(&self, client: &Client) -> bool {
        let has_reconnected = client.shared().connection() != self.connection;
        if has_reconnected || self.check_at().is_some_and(|at| at <= Instant::now()) {
            return false;
        }
        !self.is_undelivered && self.watch.as_ref().is_some_and(|watch| !watch.has_news())
    }

    /// Waits for the event of the watch, if one is set.
    fn await_event(&self, client: &Client, call: &Call<'_>) -> Result<()> {
        while self.has_no_event(client) {
            call.wait_for_until(self.watch.as_ref().as_slice(), Deadline(self.check_at()))?;
        }
        Ok(())
    }
}

impl<S: Snapshot> Clone for BlockingWatch<S> {
    fn clone(&self) -> Self {
        let (target, memory) = (self.target.clone(), self.memory.clone());
        Self {
            target,
            existing: self.existing,
            memory,
            freshness: self.freshness.clone(),
            snapshot: PhantomData,
        }
    }
}

impl<S: Snapshot> fmt::Debug for BlockingWatch<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockingWatch").field("path", &self.target.path).finish_non_exhaustive()
    }
}
