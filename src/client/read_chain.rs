//! A chain of reads in which each reply decides the next request, such as "list the candidates,
//! then read and watch the first one".
//!
//! A chain has no thread of its own, and no step blocks. The thread that [waits](ReadChain::wait)
//! for the chain handles its replies, so a callback can wait too. While no thread waits, the event
//! thread handles them. So a chain outlasts a call that has timed out, and a chain that nobody
//! waits for ends in the server's order, like any other callback.
//!
//! A chain starts again after a temporary failure or a reconnect, so its result comes from one
//! connection. In a new session, it begins with a `sync`. Dropping it abandons its request.

use std::fmt;
use std::sync::{Arc, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::client::background::Background;
use crate::client::call::Call;
use crate::client::call::pending::Pending;
use crate::client::call::submit::{Admission, check_len};
use crate::client::op::{self, Operation};
use crate::client::rules::reread::{
    Reread, SessionConnection, WatchCoverage, tolerate_refused_sync,
};
use crate::client::rules::retry::RetryPacer;
use crate::client::watch::{Watch, Watcher};
use crate::client::{Client, WatchKey};
use crate::deadline::Deadline;
use crate::error::{Error, Result};
use crate::io::handoff::completion::Completion;
use crate::io::handoff::event::Event;
use crate::io::handoff::slot::{Slot, WaitPolicy};
use crate::io::handoff::waiters::{Schedule, TaskRef};
use crate::proto::buffer::Buffer;

/// See the [module](self).
pub(crate) struct ReadChain<T> {
    progress: Arc<Mutex<Progress<T>>>,
    signal: Arc<ReplySignal>,
}

/// Returns the first step of each attempt. Its argument is true if a `sync` has gone before.
pub(crate) type FirstStep<T> = Box<dyn Fn(bool) -> ChainStep<T> + Send>;

/// Who uses the result of a chain.
pub(crate) enum Consumer<'a> {
    /// A call, which first waits until the client has room for a request.
    Call(&'a Call<'a>),
    /// A listener on the event thread. The first request is sent after the delay.
    Listener(ChainListener, Duration),
}

/// Is called when the chain has a result to [take](ReadChain::take), and when a watch of the chain
/// has fired or ended.
pub(crate) type ChainListener = Arc<dyn Fn() + Send + Sync>;

/// The result of a chain.
pub(crate) struct Finished<T> {
    pub(crate) result: Result<T>,
    /// The watch of the last request that had one.
    pub(crate) watch: Option<Watch>,
    /// Counts from the last reply if the chain has succeeded.
    pub(crate) reread: Option<Reread>,
}

/// What a chain does next.
pub(crate) enum ChainStep<T> {
    Done(T),
    /// Start again, because the nodes have changed between two replies.
    Again,
    /// Start again, because the `sync` of a new session is done.
    Synced,
    /// Send a `sync` and the request of this step in one round trip.
    AfterSync(Box<Self>),
    Send(SendRequest<T>),
}

type SendRequest<T> =
    Box<dyn FnOnce(&mut Progress<T>, Option<&Call<'_>>) -> Result<Request<T>> + Send>;

impl<T: Send + 'static> ReadChain<T> {
    /// Sends the first request. `reread` belongs to the previous read of the same nodes. `client`
    /// must be [non-owning](Client::non_owning), because the IO thread may drop it.
    pub(crate) fn start(
        client: &Client,
        consumer: Consumer<'_>,
        reread: Option<Reread>,
        first_step: FirstStep<T>,
    ) -> Result<Self> {
        let (call, listener, delay) = match consumer {
            Consumer::Call(call) => (Some(call), None, Duration::ZERO),
            Consumer::Listener(listener, delay) => (None, Some(listener), delay),
        };
        let progress = Arc::new_cyclic(|chain| {
            let chain = chain.clone();
            let resume = Arc::new(move || resume::<T>(&chain));
            let signal = ReplySignal { client: client.clone(), resume, state: Mutex::default() };
            Mutex::new(Progress {
                signal: Arc::new(signal),
                first_step,
                listener,
                delay,
                reread,
                is_synced: call.is_some_and(|call| call.is_synced(client)),
                pacer: RetryPacer::default(),
                connection: None,
                sync: None,
                request: None,
                watch: None,
                finished: None,
            })
        });
        let mut started = progress.lock();
        let step = started.restart();
        started.run(step, call)?;
        let signal = started.signal.clone();
        drop(started);
        Ok(Self { progress, signal })
    }

    /// Returns the result once, as soon as there is one.
    pub(crate) fn take(&self) -> Option<Finished<T>> {
        self.progress.lock().finished.take()
    }

    /// Waits for the result. If `call` ends first, the chain continues on the event thread.
    pub(crate) fn wait(&self, call: &Call<'_>) -> Result<Finished<T>> {
        self.signal.state.lock().waiter = Some(thread::current());
        let mut since = Instant::now();
        // A call without time learns nothing about the server.
        let has_time = !call.deadline().is_over();
        let finished = call.wait_until(&[], || {
            let mut progress = self.progress.lock();
            if let Some(is_final) = progress.handle_reply() {
                call.note_reply_time(since.elapsed(), is_final);
                since = Instant::now();
            }
            progress.finished.take()
        });
        let mut state = self.signal.state.lock();
        state.waiter = None;
        if state.reply.is_some() {
            self.signal.resume_on_event_thread();
        }
        drop(state);
        finished.map_err(|error| {
            let error = if has_time { call.explain_missing_reply(since, error) } else { error };
            if matches!(error, Error::Timeout { .. }) {
                self.signal.client.shared().counters.timeouts.increment();
            }
            error.with_maybe_applied(self.progress.lock().is_at_server())
        })
    }
}

impl<T: Send + 'static> ChainStep<T> {
    /// Sends `read`. `then` must return a temporary failure as its error, or ignore it on purpose.
    pub(crate) fn read<O: Operation + 'static>(
        read: O,
        then: impl FnOnce(Result<O::Reply>) -> Result<Self> + Send + 'static,
    ) -> Self {
        Self::Send(Box::new(move |progress, call| Ok(progress.request(read, then, call)?.0)))
    }

    /// Like [`read`](Self::read), for a read that sets a watch.
    pub(crate) fn watch<O: Operation>(
        read: impl FnOnce(Watcher) -> O + Send + 'static,
        then: impl FnOnce(Result<O::Reply>) -> Result<Self> + Send + 'static,
    ) -> Self {
        Self::Send(Box::new(move |progress, call| {
            let (watcher, events) = match progress.listener.clone() {
                Some(listener) => Watcher::tracked(move |_| listener()),
                None => Watcher::handle(),
            };
            let (request, armed) = progress.request(read(watcher), then, call)?;
            let watch = progress.signal.client.make_watch_handle(O::NAME, "", events, armed)?;
            Ok(Request { watch: Some(watch), ..request })
        }))
    }
}

/// The state of a chain. Only the thread that holds its lock takes steps.
pub(crate) struct Progress<T> {
    signal: Arc<ReplySignal>,
    first_step: FirstStep<T>,
    listener: Option<ChainListener>,
    /// The delay before the next request.
    delay: Duration,
    reread: Option<Reread>,
    is_synced: bool,
    pacer: RetryPacer,
    /// The connection of the replies in this attempt.
    connection: Option<SessionConnection>,
    /// The `sync` that was sent just before `request`.
    sync: Option<Pending<String>>,
    request: Option<Request<T>>,
    watch: Option<Watch>,
    finished: Option<Finished<T>>,
}

/// A request in flight.
pub(crate) struct Request<T> {
    slot: Slot,
    /// Takes the reply. It is dropped before `watch`, so that an abandoned request sets no watch.
    then: Box<dyn FnOnce() -> Result<ChainStep<T>> + Send>,
    watch: Option<Watch>,
}

impl<T: Send + 'static> Progress<T> {
    /// Handles the reply if it has arrived, and returns whether it was final.
    fn handle_reply(&mut self) -> Option<bool> {
        let (connection, time) = self.signal.state.lock().reply.take()?;
        let Request { then, watch, .. } = self.request.take()?;
        let binding = self.signal.client.scope().binding();
        let is_final = |next: &Result<_>| !next.as_ref().is_err_and(|it| binding.is_retryable(it));
        let mut next = then();
        // The server replies in order, so the reply to the `sync` has arrived too.
        if let Some(sync) = self.sync.take().filter(|_| is_final(&next)) {
            next = sync.wait().and(next);
        }
        self.watch = watch.or_else(|| self.watch.take());
        self.pacer.note_reply(&next);
        let is_final = is_final(&next);
        self.is_synced &= is_final;
        let has_reconnected =
            self.connection.replace(connection).is_some_and(|it| it != connection);
        let reread = Reread::after_read(WatchCoverage::ChangesUntilReconnect, connection, time);
        let next = match next {
            Ok(ChainStep::Synced) => {
                (self.reread, self.is_synced) = (Some(reread), true);
                Ok(self.restart())
            }
            Ok(_) if has_reconnected || self.needs_sync(connection) => Ok(self.restart()),
            Ok(ChainStep::Done(found)) => {
                self.reread = Some(reread);
                Ok(ChainStep::Done(found))
            }
            Err(_) if !is_final => Ok(self.restart()),
            next => next,
        };
        if let Err(error) = next.and_then(|step| self.run(step, None)) {
            self.finish(Err(error));
        }
        Some(is_final)
    }

    fn needs_sync(&self, connection: SessionConnection) -> bool {
        self.reread.is_some_and(|reread| reread.needs_sync(connection))
    }

    /// Begins an attempt, and returns its first step.
    fn restart(&mut self) -> ChainStep<T> {
        self.connection = None;
        if !self.needs_sync(self.signal.client.scope().connection()) {
            return (self.first_step)(self.is_synced);
        }
        ChainStep::read(op::Sync::new("/"), |reply| {
            tolerate_refused_sync(reply).map(|()| ChainStep::Synced)
        })
    }

    fn run(&mut self, mut step: ChainStep<T>, call: Option<&Call<'_>>) -> Result<()> {
        loop {
            match step {
                ChainStep::Again | ChainStep::Synced => step = self.restart(),
                ChainStep::AfterSync(next) => {
                    self.sync = Some(self.submit(op::Sync::new("/"), &Slot::new(), call)?.0);
                    self.is_synced = true;
                    step = *next;
                }
                ChainStep::Send(send) => {
                    self.request = Some(send(self, call)?);
                    return Ok(());
                }
                ChainStep::Done(found) => {
                    self.finish(Ok(found));
                    return Ok(());
                }
            }
        }
    }

    fn finish(&mut self, result: Result<T>) {
        self.finished = Some(Finished { result, watch: self.watch.take(), reread: self.reread });
    }

    /// Sends a request whose reply continues the chain.
    fn request<O: Operation>(
        &mut self,
        read: O,
        then: impl FnOnce(Result<O::Reply>) -> Result<ChainStep<T>> + Send + 'static,
        call: Option<&Call<'_>>,
    ) -> Result<(Request<T>, WatchKey)> {
        let slot = Slot::new();
        // Register first, so that the signal is always called on arrival and sees the connection.
        slot.is_done_for(&(self.signal.clone() as TaskRef));
        let (reply, armed) = self.submit(read, &slot, call)?;
        Ok((Request { slot, then: Box::new(move || then(reply.wait())), watch: None }, armed))
    }

    /// Queues a request. Only a `call` waits for the in-flight limit, because no step may block.
    fn submit<O: Operation>(
        &mut self,
        mut read: O,
        slot: &Slot,
        call: Option<&Call<'_>>,
    ) -> Result<(Pending<O::Reply>, WatchKey)> {
        let client = &self.signal.client;
        let (scope, shared) = (client.scope(), client.shared());
        let mut frame = Buffer::default();
        let (encoded, decode_state) = read.encode(&scope.options, &mut frame)?;
        check_len(frame.len().saturating_sub(4), scope.max_request, O::NAME, read.path())?;
        let mut epoch = scope.check_session(O::NAME, read.path())?;
        let admission = if let Some(call) = call {
            // If there is room, even a call without time left starts the chain.
            let limit = &shared.in_flight_limit;
            if !(shared.abandoned.is_below_limit() && limit.try_acquire(1, frame.len())) {
                epoch = call.admit(client, 1, frame.len(), O::NAME, read.path())?;
            }
            Admission::Admitted(WaitPolicy::Always)
        } else {
            let delay = std::mem::take(&mut self.delay);
            Admission::Background(scope.take_backoff(&mut self.pacer).map_or(delay, |it| it.delay))
        };
        let armed = scope.queue(frame, 1, encoded, Completion::slot(slot), epoch, admission);
        let armed = armed.map_err(|_| scope.ended_error(O::NAME, read.path()))?;
        let scope = client.scope.clone();
        Ok((Pending::new(&read, decode_state, slot.clone(), Deadline::NEVER, scope), armed))
    }
}

impl<T> Progress<T> {
    fn is_at_server(&self) -> bool {
        self.request.as_ref().is_some_and(|request| request.slot.is_sent())
    }
}

impl<T> Drop for Progress<T> {
    fn drop(&mut self) {
        let client = &self.signal.client;
        // Only calls wait for the abandoned requests, so only their requests are counted.
        if self.listener.is_none() && self.is_at_server() && !client.shared().is_forked() {
            self.request = None;
            Background::of(client).count_abandoned();
        }
    }
}

/// Handles a reply on the event thread.
fn resume<T: Send + 'static>(chain: &Weak<Mutex<Progress<T>>>) {
    let Some(chain) = chain.upgrade() else { return };
    let mut progress = chain.lock();
    progress.handle_reply();
    if let Some(listener) = progress.listener.clone().filter(|_| progress.finished.is_some()) {
        drop(progress);
        listener();
    }
}

/// Passes the arrival of a reply from the IO thread to the thread that handles the reply.
struct ReplySignal {
    client: Client,
    resume: Arc<dyn Fn() + Send + Sync>,
    state: Mutex<SignalState>,
}

#[derive(Default)]
struct SignalState {
    /// The connection and the time of a reply that was not handled yet.
    reply: Option<(SessionConnection, Instant)>,
    waiter: Option<Thread>,
}

impl ReplySignal {
    fn resume_on_event_thread(&self) {
        let resume = self.resume.clone();
        // The event thread ends only after the last reply.
        let _ = self.client.shared().events.send(Event::FireShared(Box::new(move || resume())));
    }
}

impl Schedule for ReplySignal {
    fn schedule(self: Arc<Self>) -> Option<Thread> {
        let mut state = self.state.lock();
        state.reply = Some((self.client.scope().connection(), Instant::now()));
        if state.waiter.is_none() {
            self.resume_on_event_thread();
        }
        state.waiter.clone()
    }
}

impl fmt::Debug for ReplySignal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplySignal").finish_non_exhaustive()
    }
}
