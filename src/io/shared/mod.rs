//! The data that the threads of one client share: queues, a few published values, and the number of
//! requests in flight.
//!
//! The IO thread publishes the session's state. Callers update the counters. A request takes no
//! lock here, unless it has to wait for an in-flight permit.

pub(crate) mod first_connection;
pub(crate) mod fork;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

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
use crate::io::monitor::holding::Holdings;
use crate::io::registry::Registry;
use crate::io::session_lease::{Loss, SessionLease};
use crate::io::shard_counters::ShardCounters;
use crate::io::shared::first_connection::FirstConnection;
use crate::io::shared::fork::Creator;
use crate::io::task_queue::TaskQueue;
use crate::logging::Label;
use crate::security::Security;
use crate::session::Request;
use crate::session::counters::Counters;
use crate::session::features::{KEEPER_BIT, ServerFeature};
use crate::session::state::SessionState;
use crate::session::timing::margin;
use crate::suspension::{Expiry, Suspended};

/// Shared by handles, watches, guards and the client's threads.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) requests: Sender<Command>,
    pub(crate) events: Sender<Event>,
    /// The IO thread owns the waker, so that a closed client holds no descriptor.
    waker: Weak<mio::Waker>,
    wake_flag: WakeFlag,
    /// The session's state in the low 8 bits, and its epoch in the higher bits, so that one load
    /// reads both.
    packed_epoch_and_state: AtomicU64,
    /// A copy of the state, with the time at which the state began.
    state_and_start_time: Mutex<(SessionState, Instant)>,
    session_id: AtomicI64,
    last_zxid: AtomicI64,
    heard_zxid: AtomicI64,
    timeout_ms: AtomicU64,
    /// The time until which the session is certainly valid, in nanoseconds since `created_at`; 0 if
    /// there is no such time.
    lease_until: AtomicU64,
    /// The same time on a clock that also runs while the machine is suspended.
    lease_until_with_suspensions: AtomicI64,
    /// The time at which a server's bytes last arrived, in nanoseconds since `created_at`.
    last_received: AtomicU64,
    watch_count: AtomicUsize,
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
    created_at: Instant,
    pub(crate) first_connection: FirstConnection,
    pub(crate) in_flight_limit: InFlightLimit,
    pub(crate) security: Security,
    /// The stack size of all threads, if the user has chosen a size.
    pub(crate) stack_size: Option<usize>,
    pub(crate) label: Arc<Label>,
    pub(crate) counters: Arc<Counters>,
    /// `None` if the user has set no monitor.
    pub(crate) monitor: Option<Dispatcher>,
    pub(crate) holdings: Holdings,
    pub(crate) jobs: JobCounters,
    pub(crate) shards: ShardCounters,
    pub(crate) group: GroupWait,
    next_id: AtomicU64,
    /// The low 8 bits have one bit for each feature that the servers lack. The higher bits hold the
    /// epoch of the session in which that was found.
    missing_features: AtomicU64,
    pub(crate) creator: Creator,
    /// True if a server has confirmed the end of the session, or if there was no session to end.
    session_ended: AtomicBool,
    /// The sequence number of the last established connection.
    connection_number: AtomicU64,
    server: Mutex<Option<ConnectedServer>>,
    /// Why there is no connection, for the errors of calls. `None` if no host has failed.
    outage_reason: Mutex<Option<Arc<str>>>,
    /// Why the client last lost a connection, a session or its locks.
    last_failure: Mutex<Option<Arc<str>>>,
    /// The lease of the current session. While there is no session, this is an ended lease.
    lease: Mutex<Arc<SessionLease>>,
    /// Each `Session` holds a clone, so the reference count shows whether the lease is in use.
    pub(crate) lease_users: Arc<()>,
    /// Each channel is disconnected when its thread has ended.
    io_done: Receiver<()>,
    event_done: Receiver<()>,
    /// `None` if the user has set no monitor.
    pub(crate) monitor_done: Option<Receiver<()>>,
}

/// The server that the client is connected to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConnectedServer {
    /// As written in the connect string.
    pub(crate) host: String,
    /// `None` if the connection was lost before its address could be read.
    pub(crate) address: Option<SocketAddr>,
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
            packed_epoch_and_state: AtomicU64::new(
                1 << 8 | u64::from(SessionState::Connecting.as_u8()),
            ),
            state_and_start_time: Mutex::new((SessionState::Connecting, Instant::now())),
            session_id: AtomicI64::new(0),
            last_zxid: AtomicI64::new(0),
            heard_zxid: AtomicI64::new(0),
            timeout_ms: AtomicU64::new(0),
            lease_until: AtomicU64::new(0),
            lease_until_with_suspensions: AtomicI64::new(0),
            last_received: AtomicU64::new(0),
            watch_count: AtomicUsize::new(0),
            abandoned: Arc::default(),
            waiters: Waiters::default(),
            clean_ups: Arc::default(),
            submitted_writes: SubmittedWrites::new(Instant::now()),
            tasks: TaskQueue::default(),
            guard_hooks: GuardHooks::default(),
            registry: Registry::default(),
            warned_lock_paths: Default::default(),
            logged_problems: Mutex::default(),
            created_at: Instant::now(),
            first_connection: FirstConnection::new(Instant::now()),
            in_flight_limit,
            security,
            stack_size: None,
            label: Arc::default(),
            counters: Arc::default(),
            monitor: None,
            holdings: Holdings::default(),
            jobs: JobCounters::default(),
            shards: ShardCounters::default(),
            group: GroupWait::default(),
            next_id: AtomicU64::new(1),
            missing_features: AtomicU64::new(0),
            creator: Creator::current(),
            session_ended: AtomicBool::new(false),
            connection_number: AtomicU64::new(0),
            server: Mutex::new(None),
            outage_reason: Mutex::new(None),
            last_failure: Mutex::new(None),
            lease: Mutex::new(Arc::new(SessionLease::ended(Loss::Silence))),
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

    pub(crate) fn publish(&self, epoch: u64, state: SessionState) {
        // Store the atomic word under the lock, so that a thread that has seen the new state in one
        // copy also finds it in the other copy.
        let mut since = self.state_and_start_time.lock();
        *since = (state, Instant::now());
        self.packed_epoch_and_state.store(epoch << 8 | u64::from(state.as_u8()), Ordering::SeqCst);
        drop(since);
        self.waiters.wake_all();
    }

    pub(crate) fn state_and_since(&self) -> (SessionState, Instant) {
        *self.state_and_start_time.lock()
    }

    /// Returns the epoch of the session and its state, read atomically.
    pub(crate) fn epoch_and_state(&self) -> (u64, SessionState) {
        let word = self.packed_epoch_and_state.load(Ordering::SeqCst);
        (word >> 8, SessionState::from_u8((word & 0xff) as u8))
    }

    pub(crate) fn publish_session(&self, id: i64, timeout: Duration) {
        self.session_id.store(id, Ordering::Release);
        let ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        self.timeout_ms.store(ms, Ordering::Release);
    }

    pub(crate) fn session_id(&self) -> i64 {
        self.session_id.load(Ordering::Acquire)
    }

    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.load(Ordering::Acquire))
    }

    pub(crate) fn publish_progress(&self, zxid: i64, watches: usize) {
        self.last_zxid.store(zxid, Ordering::Release);
        self.watch_count.store(watches, Ordering::Release);
    }

    /// Publishes the end of the lease. It allows for the suspensions up to `suspended`.
    pub(crate) fn publish_lease_until(&self, until: Option<Instant>, suspended: Suspended) {
        let nanos = until.map_or(0, |until| self.nanos_at(until));
        let with_suspensions = suspended.0.saturating_add_unsigned(nanos);
        self.lease_until_with_suspensions.store(with_suspensions, Ordering::Release);
        self.lease_until.store(nanos, Ordering::Release);
    }

    pub(crate) fn publish_last_received(&self, now: Instant) {
        self.last_received.store(self.nanos_at(now), Ordering::Relaxed);
    }

    pub(crate) fn last_received(&self) -> Instant {
        self.created_at + Duration::from_nanos(self.last_received.load(Ordering::Relaxed))
    }

    fn nanos_at(&self, time: Instant) -> u64 {
        let since = time.saturating_duration_since(self.created_at);
        u64::try_from(since.as_nanos()).unwrap_or(u64::MAX)
    }

    pub(crate) fn last_zxid(&self) -> i64 {
        self.last_zxid.load(Ordering::Acquire)
    }

    pub(crate) fn publish_heard_zxid(&self, zxid: i64) {
        self.heard_zxid.store(zxid, Ordering::Release);
    }

    /// Returns the zxid of the latest frame that had one. Unlike the last zxid, it also advances
    /// while the client is idle.
    pub(crate) fn heard_zxid(&self) -> i64 {
        self.heard_zxid.load(Ordering::Acquire)
    }

    pub(crate) fn watch_count(&self) -> usize {
        self.watch_count.load(Ordering::Acquire)
    }

    /// Returns the time until which the servers cannot have expired the session.
    pub(crate) fn lease_until(&self) -> Option<Instant> {
        let nanos = self.lease_until.load(Ordering::Acquire);
        if nanos == 0 {
            return None;
        }
        // The two values may belong to different leases. The result is then the earlier one's end.
        let with_suspensions = self.lease_until_with_suspensions.load(Ordering::Acquire);
        let suspended = Suspended(with_suspensions.saturating_sub_unsigned(nanos));
        Some(Expiry { at: self.created_at + Duration::from_nanos(nanos), suspended }.instant())
    }

    /// Returns how much longer locks are safe if no further reply arrives.
    pub(crate) fn sure_for(&self) -> Duration {
        match self.lease_until() {
            Some(until) if self.lease().loss().is_none() => {
                let left = until.saturating_duration_since(Instant::now());
                left.saturating_sub(margin(self.timeout()))
            }
            _ => Duration::ZERO,
        }
    }

    /// Called before the state is published, so a thread that sees a new connection also sees its
    /// number.
    pub(crate) fn publish_connection(&self, number: u64) {
        self.connection_number.store(number, Ordering::Release);
    }

    pub(crate) fn connection(&self) -> u64 {
        self.connection_number.load(Ordering::Acquire)
    }

    pub(crate) fn publish_server(&self, server: Option<ConnectedServer>) {
        *self.server.lock() = server;
    }

    pub(crate) fn server(&self) -> Option<ConnectedServer> {
        self.server.lock().clone()
    }

    pub(crate) fn publish_outage(&self, why: Option<Arc<str>>) {
        *self.outage_reason.lock() = why;
    }

    pub(crate) fn outage(&self) -> Option<Arc<str>> {
        self.outage_reason.lock().clone()
    }

    pub(crate) fn publish_failure(&self, why: impl Into<Arc<str>>) {
        *self.last_failure.lock() = Some(why.into());
    }

    pub(crate) fn failure(&self) -> Option<Arc<str>> {
        self.last_failure.lock().clone()
    }

    pub(crate) fn publish_lease(&self, lease: Arc<SessionLease>) {
        *self.lease.lock() = lease;
    }

    pub(crate) fn lease(&self) -> Arc<SessionLease> {
        self.lease.lock().clone()
    }

    /// Whether any `Session` handle exists, for example inside a guard.
    pub(crate) fn is_lease_in_use(&self) -> bool {
        Arc::strong_count(&self.lease_users) > 1
    }

    pub(crate) fn publish_session_ended(&self) {
        self.session_ended.store(true, Ordering::Release);
    }

    pub(crate) fn is_session_ended(&self) -> bool {
        self.session_ended.load(Ordering::Acquire)
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Publishes the features that the servers lack. Called before a server's `Unimplemented` is
    /// delivered, so that the caller of that request sees the feature as missing.
    pub(crate) fn publish_missing_features(&self, epoch: u64, features: u8) {
        self.missing_features.store(epoch << 8 | u64::from(features), Ordering::Release);
    }

    pub(crate) fn lacks_feature(&self, feature: ServerFeature, epoch: u64) -> bool {
        let word = self.missing_features.load(Ordering::Acquire);
        word >> 8 == epoch && word & feature as u64 != 0
    }

    /// Whether the server of the latest connection was ClickHouse Keeper.
    pub(crate) fn is_keeper(&self) -> bool {
        self.missing_features.load(Ordering::Acquire) & u64::from(KEEPER_BIT) != 0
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
