//! What the IO thread publishes about the session, so that other threads need not ask for it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::io::session_lease::{Loss, SessionLease};
use crate::session::features::{KEEPER_BIT, ServerFeature};
use crate::session::state::SessionState;
use crate::session::timing::margin;
use crate::suspension::{Expiry, Suspended};

/// The values that only the IO thread writes, and that any thread reads.
#[derive(Debug)]
pub(crate) struct Published {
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
    created_at: Instant,
    /// The low 8 bits have one bit for each feature that the servers lack. The higher bits hold the
    /// epoch of the session in which that was found.
    missing_features: AtomicU64,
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
}

/// The server that the client is connected to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConnectedServer {
    /// As written in the connect string.
    pub(crate) host: String,
    /// `None` if the connection was lost before its address could be read.
    pub(crate) address: Option<SocketAddr>,
}

impl Published {
    pub(super) fn new() -> Self {
        Self {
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
            created_at: Instant::now(),
            missing_features: AtomicU64::new(0),
            session_ended: AtomicBool::new(false),
            connection_number: AtomicU64::new(0),
            server: Mutex::new(None),
            outage_reason: Mutex::new(None),
            last_failure: Mutex::new(None),
            lease: Mutex::new(Arc::new(SessionLease::ended(Loss::Silence))),
        }
    }

    pub(super) fn set_state(&self, epoch: u64, state: SessionState) {
        // Store the atomic word under the lock, so that a thread that has seen the new state in one
        // copy also finds it in the other copy.
        let mut since = self.state_and_start_time.lock();
        *since = (state, Instant::now());
        self.packed_epoch_and_state.store(epoch << 8 | u64::from(state.as_u8()), Ordering::SeqCst);
    }

    pub(crate) fn state_and_since(&self) -> (SessionState, Instant) {
        *self.state_and_start_time.lock()
    }

    /// Returns the epoch of the session and its state, read atomically.
    pub(crate) fn epoch_and_state(&self) -> (u64, SessionState) {
        let word = self.packed_epoch_and_state.load(Ordering::SeqCst);
        (word >> 8, SessionState::from_u8((word & 0xff) as u8))
    }

    pub(crate) fn set_session(&self, id: i64, timeout: Duration) {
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

    pub(crate) fn set_progress(&self, zxid: i64, watches: usize) {
        self.last_zxid.store(zxid, Ordering::Release);
        self.watch_count.store(watches, Ordering::Release);
    }

    /// Publishes the end of the lease. It allows for the suspensions up to `suspended`.
    pub(crate) fn set_lease_until(&self, until: Option<Instant>, suspended: Suspended) {
        let nanos = until.map_or(0, |until| self.nanos_at(until));
        let with_suspensions = suspended.0.saturating_add_unsigned(nanos);
        self.lease_until_with_suspensions.store(with_suspensions, Ordering::Release);
        self.lease_until.store(nanos, Ordering::Release);
    }

    pub(crate) fn set_last_received(&self, now: Instant) {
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

    pub(crate) fn set_heard_zxid(&self, zxid: i64) {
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
    pub(crate) fn set_connection(&self, number: u64) {
        self.connection_number.store(number, Ordering::Release);
    }

    pub(crate) fn connection(&self) -> u64 {
        self.connection_number.load(Ordering::Acquire)
    }

    pub(crate) fn set_server(&self, server: Option<ConnectedServer>) {
        *self.server.lock() = server;
    }

    pub(crate) fn server(&self) -> Option<ConnectedServer> {
        self.server.lock().clone()
    }

    pub(crate) fn set_outage(&self, why: Option<Arc<str>>) {
        *self.outage_reason.lock() = why;
    }

    pub(crate) fn outage(&self) -> Option<Arc<str>> {
        self.outage_reason.lock().clone()
    }

    pub(crate) fn set_failure(&self, why: impl Into<Arc<str>>) {
        *self.last_failure.lock() = Some(why.into());
    }

    pub(crate) fn failure(&self) -> Option<Arc<str>> {
        self.last_failure.lock().clone()
    }

    pub(crate) fn set_lease(&self, lease: Arc<SessionLease>) {
        *self.lease.lock() = lease;
    }

    pub(crate) fn lease(&self) -> Arc<SessionLease> {
        self.lease.lock().clone()
    }

    pub(crate) fn set_session_ended(&self) {
        self.session_ended.store(true, Ordering::Release);
    }

    pub(crate) fn is_session_ended(&self) -> bool {
        self.session_ended.load(Ordering::Acquire)
    }

    /// Publishes the features that the servers lack. Called before a server's `Unimplemented` is
    /// delivered, so that the caller of that request sees the feature as missing.
    pub(crate) fn set_missing_features(&self, epoch: u64, features: u8) {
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
}
