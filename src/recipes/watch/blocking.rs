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
use crate::client::rules::reread::{Coverage, Reread};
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
    /// `None` before the first read.
    reread: Option<Reread>,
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
                    memory.await_change(call)?;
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
                if memory.is_unchanged(&self.target.client) {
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
                    memory.await_change(call)?;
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
            let before = client.scope().connection();
            if memory.reread.is_some_and(|reread| reread.needs_sync(before)) {
                call.catch_up(client)?;
            }
            let (state, watch) = self.read_as_it_is(call)?;
            let connection = client.scope().connection();
            if connection.epoch == before.epoch {
                let mark = state.as_ref().map(S::mark);
                let events = watch.events().clone();
                self.freshness.prepare(Some(Reading { events, connection: connection.number }));
                memory.watch = Some(watch);
                memory.reread =
                    Some(Reread::after_read(Coverage::Changes, connection, Instant::now()));
                memory.is_undelivered = memory.delivered.as_ref() != Some(&mark);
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
    /// Returns the watch and the schedule of the state that was returned last. `None` if the node
    /// has to be read first.
    fn watched(&self) -> Option<(&Watch, Reread)> {
        if self.is_undelivered { None } else { self.watch.as_ref().zip(self.reread) }
    }

    /// Whether the state that was returned last needs no new read.
    fn is_unchanged(&self, client: &Client) -> bool {
        let Some((watch, reread)) = self.watched() else { return false };
        client.scope().reread_reason(&reread, watch.has_news()).is_none()
    }

    /// Waits until the node has to be read.
    fn await_change(&self, call: &Call<'_>) -> Result<()> {
        if let Some((watch, reread)) = self.watched() {
            call.wait_for_reread(&[watch], reread, Deadline::NEVER)?;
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
