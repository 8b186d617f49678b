//! The data that the threads of one client share: queues, a few published values, and the number of
//! requests in flight.
//!
//! The IO thread writes the [`published`] values, and callers update the counters. A request takes
//! no lock here, unless it has to wait for an in-flight permit.

pub(crate) mod first_connection;
pub(crate) mod fork;
pub(crate) mod published;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

use crossbeam_channel::{Receiver, Sender};
use parking_lot::Mutex;

use crate::io::abandoned::AbandonedRequests;
use crate::io::command::{Command, Question, QuestionError, Submit};
use crate::io::ending::clean_ups::CleanUps;
use crate::io::ending::submitted_writes::SubmittedWrites;
use crate::io::guard_hooks::GuardHooks;
use crate::io::handoff::event::Event;
use crate::io::handoff::group_wait::GroupWait;
use crate::io::handoff::in_flight_limit::InFlightLimit;
use crate::io::handoff::waiters::Waiters;
use crate::io::handoff::wake_flag::WakeFlag;
use crate::io::job_counters::JobCounters;
use crate::io::logged_problems::LoggedProblems;
use crate::io::monitor::dispatch::{Dispatcher, is_inside_monitor};
use crate::io::monitor::monitored_hold::MonitoredHolds;
use crate::io::registry::Registry;
use crate::io::shard_counters::ShardCounters;
use crate::io::shared::first_connection::FirstConnection;
use crate::io::shared::fork::Creator;
use crate::io::shared::published::Published;
use crate::io::task_queue::TaskQueue;
use crate::logging::Label;
use crate::security::Security;
use crate::session::Request;
use crate::session::counters::Counters;
use crate::session::state::SessionState;

/// Shared by handles, watches, guards and the client's threads.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) requests: Sender<Command>,
    pub(crate) events: Sender<Event>,
    /// The IO thread owns the waker, so that a closed client holds no descriptor.
    waker: Weak<mio::Waker>,
    wake_flag: WakeFlag,
    pub(crate) published: Published,
    pub(crate) abandoned: Arc<AbandonedRequests>,
    /// Woken when the state or the epoch changes, and when each host has failed for the first time.
    /// Most waiting threads of the client are in this list, so no frequent event may wake it.
    pub(crate) waiters: Waiters,
    pub(crate) clean_ups: Arc<CleanUps>,
    pub(crate) submitted_writes: SubmittedWrites,
    pub(crate) tasks: TaskQueue,
    pub(crate) guard_hooks: GuardHooks,
    pub(crate) registry: Registry,
    /// The paths on which a lock has warned of another library's nodes, and of unknown nodes.
    pub(crate) warned_lock_paths: [Mutex<BTreeSet<String>>; 2],
    pub(crate) logged_problems: Mutex<LoggedProblems>,
    pub(crate) first_connection: FirstConnection,
    pub(crate) in_flight_limit: InFlightLimit,
    pub(crate) security: Security,
    /// The stack size of all threads, if the user has chosen a size.
    pub(crate) stack_size: Option<usize>,
    pub(crate) label: Arc<Label>,
    pub(crate) counters: Arc<Counters>,
    /// `None` if the user has set no monitor.
    pub(crate) monitor: Option<Dispatcher>,
    pub(crate) monitored_holds: MonitoredHolds,
    pub(crate) jobs: JobCounters,
    pub(crate) shards: ShardCounters,
    pub(crate) group: GroupWait,
    next_id: AtomicU64,
    pub(crate) creator: Creator,
    /// Each `Session` holds a clone, so the reference count shows whether the lease is in use.
    pub(crate) lease_users: Arc<()>,
    /// Each channel is disconnected when its thread has ended.
    io_done: Receiver<()>,
    event_done: Receiver<()>,
    /// `None` if the user has set no monitor.
    pub(crate) monitor_done: Option<Receiver<()>>,
}

/// The command could not be queued because the IO thread has ended.
#[derive(Debug)]
pub(crate) struct IoThreadEnded;

impl Shared {
    pub(crate) fn new(
        requests: Sender<Command>,
        events: Sender<Event>,
        waker: Weak<mio::Waker>,
        in_flight_limit: InFlightLimit,
        security: Security,
        io_done: Receiver<()>,
        event_done: Receiver<()>,
    ) -> Self {
        Self {
            requests,
            events,
            waker,
            wake_flag: WakeFlag::new(),
            published: Published::new(),
            abandoned: Arc::default(),
            waiters: Waiters::default(),
            clean_ups: Arc::default(),
            submitted_writes: SubmittedWrites::new(Instant::now()),
            tasks: TaskQueue::default(),
            guard_hooks: GuardHooks::default(),
            registry: Registry::default(),
            warned_lock_paths: Default::default(),
            logged_problems: Mutex::default(),
            first_connection: FirstConnection::new(Instant::now()),
            in_flight_limit,
            security,
            stack_size: None,
            label: Arc::default(),
            counters: Arc::default(),
            monitor: None,
            monitored_holds: MonitoredHolds::default(),
            jobs: JobCounters::default(),
            shards: ShardCounters::default(),
            group: GroupWait::default(),
            next_id: AtomicU64::new(1),
            creator: Creator::current(),
            lease_users: Arc::default(),
            io_done,
            event_done,
            monitor_done: None,
        }
    }

    /// Queues a command, and wakes the IO thread if it is asleep.
    pub(crate) fn command(&self, command: Command) -> Result<(), IoThreadEnded> {
        self.requests.send(command).map_err(|refused| {
            if let Command::Submit(Submit { request: Request { mut token, .. }, .. })
            | Command::Postpone(_, Submit { request: Request { mut token, .. }, .. })
            | Command::AddAuth { mut token, .. }
            | Command::Reply(mut token, _) = refused.into_inner()
            {
                token.cancel_delivery();
            }
            IoThreadEnded
        })?;
        self.wake();
        Ok(())
    }

    /// Sends a question to the IO thread, and waits for the answer until `deadline`.
    pub(crate) fn query<T>(
        &self,
        deadline: Option<Instant>,
        command: impl FnOnce(Question<T>) -> Command,
    ) -> Result<T, QuestionError> {
        Question::round_trip(deadline, |question| self.command(command(question)))
    }

    /// Wakes the IO thread if it is asleep or about to sleep.
    fn wake(&self) {
        self.wake_flag.wake(|| {
            // This fails only if the IO thread has ended.
            let _ = self.waker.upgrade().map(|waker| waker.wake());
        });
    }

    /// Called by the IO thread before it sleeps. Returns false if there is something to do.
    pub(crate) fn may_sleep(&self, queue: &Receiver<Command>) -> bool {
        self.wake_flag.may_sleep(|| queue.is_empty())
    }

    pub(crate) fn mark_awake(&self) {
        self.wake_flag.mark_awake();
    }

    /// Publishes the session's state, and wakes the threads that wait for a change.
    pub(crate) fn publish(&self, epoch: u64, state: SessionState) {
        self.published.set_state(epoch, state);
        self.waiters.wake_all();
    }

    /// Whether any `Session` handle exists, for example inside a guard.
    pub(crate) fn is_lease_in_use(&self) -> bool {
        Arc::strong_count(&self.lease_users) > 1
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Whether this process is a [fork](crate::io::shared::fork), and so has no IO thread.
    pub(crate) fn is_forked(&self) -> bool {
        self.creator.is_forked()
    }

    /// Waits until the IO thread has ended, and with `events_too` also the event thread and the
    /// monitor thread. Returns false at `deadline`.
    pub(crate) fn wait_ended(&self, deadline: Instant, events_too: bool) -> bool {
        use crossbeam_channel::RecvTimeoutError::Timeout;
        let ends = |done: &Receiver<()>| done.recv_deadline(deadline) != Err(Timeout);
        if !events_too {
            return ends(&self.io_done);
        }
        // A monitor may run on the monitor thread, which cannot wait for itself.
        ends(&self.io_done)
            && ends(&self.event_done)
            && (is_inside_monitor() || self.monitor_done.as_ref().is_none_or(ends))
    }
}
