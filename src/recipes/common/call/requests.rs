//! The requests of a recipe's call: sending them, and waiting for their replies.

use std::sync::atomic::Ordering;
use std::thread;
use std::time::{Duration, Instant};

use crate::client::call::Limits;
use crate::client::op::{self, Operation};
use crate::client::watch::{Watch, Watcher};
use crate::client::{Client, Pending, PendingAll};
use crate::error::{Error, RecipeError, Result};
use crate::proto::code::Code;
use crate::recipes::common::call::{Call, LOOK_EVERY};
use crate::recipes::common::lost_write::LostWrite;

impl Call<'_> {
    /// Sends a request. All requests of recipes go this way: after a temporary refusal
    /// ([`Error::is_transient`]) the next request waits for a pause, which grows until the servers
    /// answer again.
    pub(crate) fn submit<O: Operation>(&self, client: &Client, op: O) -> Result<Pending<O::Reply>> {
        self.send(client, |limits| client.submit_until(op, limits))
    }

    /// Has `send` send a request, within the limits of this call.
    pub(crate) fn send<T>(
        &self,
        client: &Client,
        send: impl FnOnce(Limits<'_>) -> Result<T>,
    ) -> Result<T> {
        self.hold_back(client)?;
        let is_cancelled = || self.is_cancelled();
        match send(Limits::of_recipe(self.deadline, &is_cancelled)) {
            // While it waited for a place among the requests in flight.
            Err(Error::Timeout { .. }) if is_cancelled() => Err(self.error(RecipeError::Cancelled)),
            sent => sent,
        }
    }

    /// Sends many requests together.
    pub(crate) fn submit_all<O: Operation>(
        &self,
        client: &Client,
        ops: impl IntoIterator<Item = O>,
    ) -> Result<PendingAll<O::Reply>> {
        self.send(client, |limits| client.submit_all_within(ops, limits))
    }

    /// Sends a read that sets a watch. If the read fails, the watch is of no use.
    pub(crate) fn submit_watched<O: Operation>(
        &self,
        client: &Client,
        read: impl FnOnce(Watcher) -> O,
    ) -> Result<(Pending<O::Reply>, Watch)> {
        self.send(client, |limits| client.submit_watched(read, limits))
    }

    /// Waits for the end of the pause that follows a temporary refusal, and for a server that is far
    /// behind with the requests that earlier calls have abandoned.
    pub(crate) fn hold_back(&self, client: &Client) -> Result<()> {
        let shared = client.shared();
        // In a forked child nobody answers them. The request will say so.
        while shared.left_behind.load(Ordering::Relaxed) >= MOST_LEFT_BEHIND && !shared.is_forked()
        {
            if let Some(servers) = &self.servers {
                servers.answers.is_silent.set(true);
            }
            self.check()?;
            thread::sleep(LOOK_AT_LEFT_BEHIND_EVERY);
        }
        let Some(pause) = self.refusal_pause.next_pause() else { return Ok(()) };
        while let Some(left) = pause.left(client) {
            self.check()?;
            thread::sleep(left);
        }
        self.check()
    }

    /// Waits for an answer. The outer `Err` says that the call ended first, and the request was
    /// abandoned.
    pub(crate) fn wait<T>(&self, mut pending: Pending<T>) -> Result<Result<T>> {
        let sent = Instant::now();
        loop {
            let look = Instant::now() + LOOK_EVERY;
            let until = self.deadline.map_or(look, |deadline| deadline.min(look));
            match pending.wait_deadline(until) {
                Ok(result) => {
                    self.note(&result, sent);
                    return Ok(result);
                }
                Err(still) => {
                    if let Some(servers) = &self.servers {
                        servers.answers.note_none(sent.elapsed());
                    }
                    if let Err(over) = self.check() {
                        still.leave_behind();
                        return Err(over);
                    }
                    pending = still;
                }
            }
        }
    }

    /// Waits for all answers to requests that were [sent together](Self::submit_all). The outer `Err`
    /// says that the call ended first.
    pub(crate) fn wait_all<T>(&self, mut pending: PendingAll<T>) -> Result<Vec<Result<T>>> {
        let sent = Instant::now();
        let mut results = Vec::with_capacity(pending.len());
        loop {
            let look = Instant::now() + LOOK_EVERY;
            if !pending.is_next_here(self.deadline.map_or(look, |deadline| deadline.min(look))) {
                self.check()?;
                continue;
            }
            let Some(result) = pending.next() else { return Ok(results) };
            self.note(&result, sent);
            results.push(result);
        }
    }

    /// Waits for an answer, also after a cancel: the caller needs to know whether the write was
    /// done. Only while there is no connection does a cancel take the request back.
    ///
    /// For the same reason an answer may come up to [`ANSWER_TIME`] later than other clients may
    /// keep the call waiting. Otherwise an item would be lost that is taken out of a queue just at
    /// the deadline.
    pub(crate) fn wait_uncancelled<T>(&self, mut pending: Pending<T>) -> Result<T> {
        let sent = Instant::now();
        let result = loop {
            let look = Instant::now() + LOOK_EVERY;
            let is_connected =
                self.servers.is_some_and(|servers| servers.client.state().is_connected());
            let is_limited_for_others = self.task.awaited.is_some() && is_connected;
            let answered_by = if is_limited_for_others { sent + ANSWER_TIME } else { sent };
            let deadline = self.deadline.map(|deadline| deadline.max(answered_by));
            if deadline.is_some_and(|deadline| deadline <= look) {
                break pending.wait_or_give_up(deadline);
            }
            let still = match pending.wait_deadline(look) {
                Ok(result) => break result,
                Err(still) => still,
            };
            if is_connected || self.servers.is_none() || !(self.cancelled)() {
                pending = still;
                continue;
            }
            break match still.take_back() {
                Ok(result) => result,
                Err(true) => Err(Error::ConnectionLoss { sent: true, at: self.at() }),
                Err(false) => Err(self.error(RecipeError::Cancelled)),
            };
        };
        self.note(&result, sent);
        result
    }

    /// Notes from an answer whether a pause is due, and whether a server answers at all.
    fn note<T>(&self, result: &Result<T>, sent: Instant) {
        self.refusal_pause.note(result);
        if let Some(servers) = &self.servers {
            servers.answers.note(sent.elapsed(), !result.as_ref().is_err_and(Error::is_transient));
        }
    }

    /// Reads and sets a watch, once.
    pub(crate) fn watch<O: Operation>(
        &self,
        client: &Client,
        read: impl FnOnce(Watcher) -> O,
    ) -> Result<Result<(O::Reply, Watch)>> {
        let (pending, watch) = self.submit_watched(client, read)?;
        // If the wait fails, the handle is dropped, which removes the watch.
        Ok(self.wait(pending)?.map(|reply| (reply, watch)))
    }

    /// Sends a request again until it is answered. For operations that may be repeated.
    pub(crate) fn ask<O: Operation>(
        &self,
        client: &Client,
        op: impl Fn() -> O,
    ) -> Result<O::Reply> {
        loop {
            self.check()?;
            match self.wait(self.submit(client, op())?)? {
                Err(error) if error.is_transient() => {}
                result => return result,
            }
        }
    }

    /// As [`ask`](Self::ask), in this session or the next. A handle that is pinned to a session has
    /// no next one.
    pub(crate) fn ask_across_sessions<O: Operation>(
        &self,
        client: &Client,
        op: impl Fn() -> O,
    ) -> Result<O::Reply> {
        loop {
            match self.ask(client, &op) {
                Err(Error::SessionExpired { .. }) if client.scope().pin.is_none() => {
                    self.check()?
                }
                result => return result,
            }
        }
    }

    /// Waits until the server has applied all earlier transactions. A server without a quorum
    /// refuses, and is used as it is.
    pub(crate) fn catch_up(&self, client: &Client, path: &str) -> Result<()> {
        loop {
            match self.wait(self.submit(client, op::Sync::new(path))?)? {
                Err(error) if error.code() == Some(Code::NotReadOnly) => return Ok(()),
                Err(error) if error.is_transient() => {}
                Ok(_) | Err(Error::Refused { .. }) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
    }

    /// Sends a write again until it is answered, in this session or the next. For writes that may
    /// be repeated. If an answer was lost and none followed, the error says that the write may have
    /// been done.
    pub(crate) fn write<O: Operation>(
        &self,
        client: &Client,
        op: impl Fn() -> O,
    ) -> Result<O::Reply> {
        let lost_write = LostWrite::default();
        loop {
            let asked = self.check().and_then(|()| self.submit(client, op()));
            match asked.and_then(|pending| self.wait_uncancelled(pending)) {
                Err(error) if client.scope().goes_on(&error) => {
                    lost_write.note(&error);
                    self.check().map_err(|over| lost_write.explain(over, || self.at()))?;
                }
                result => return result.map_err(|error| lost_write.explain(error, || self.at())),
            }
        }
    }
}

/// How long the answer to a write may take, however soon the deadline of the call is.
const ANSWER_TIME: Duration = Duration::from_secs(1);

/// How many abandoned requests of one client a server may have before its recipes send more.
///
/// Callers that try again and again for less than a round trip never wait for an answer. Without a
/// limit they would send more and more requests, each to a server that is further behind.
const MOST_LEFT_BEHIND: usize = 16;

const LOOK_AT_LEFT_BEHIND_EVERY: Duration = Duration::from_millis(1);
