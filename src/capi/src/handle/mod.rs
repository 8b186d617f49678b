//! The object behind a `zhandle_t`: a client, and the extra state that the C API needs.

mod order;

use std::collections::HashMap;
use std::ffi::c_int;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8, Ordering, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use zookeeper_blocking::op::{self, Operation};
use zookeeper_blocking::recipes::lock::LockGuard;
use zookeeper_blocking::{Client, Error, SessionState};

use self::order::CallbackOrder;
use crate::codes::{self, ZBADARGUMENTS, ZINVALIDSTATE, ZSESSIONEXPIRED};
use crate::completions::Result;
use crate::handle_table::{self, HandleTable, RawHandle};
use crate::log_lines::{self, ERROR, INFO, LogFn};
use crate::session_id::SharedClientId;
use crate::watcher_table::WatcherTable;
use crate::watchers::Watcher;

/// The handles of the process.
static HANDLES: HandleTable<Handle> = HandleTable::new();

impl RawHandle {
    /// Returns the handle, unless it is closed or was never opened.
    pub(crate) fn find(self) -> Option<Arc<Handle>> {
        if self == Self::NONE { None } else { Handle::find(self.handle_id()) }
    }

    /// Like [`find`](Self::find), but fails with `ZBADARGUMENTS` for a null pointer, and with
    /// `ZINVALIDSTATE` for a closed or unknown handle.
    pub(crate) fn resolve(self) -> Result<Arc<Handle>> {
        let unknown = if self == Self::NONE { ZBADARGUMENTS } else { ZINVALIDSTATE };
        self.find().ok_or(unknown)
    }
}

pub(crate) struct Handle {
    handle_id: usize,
    /// `None` if the client could not be started.
    client: OnceLock<Option<Client>>,
    /// The session watcher. It also gets the node events of calls whose `watch` flag is not 0.
    pub(crate) session_watcher: Mutex<Watcher>,
    pub(crate) watchers: Arc<WatcherTable>,
    /// The locks that the handle holds, by fencing token.
    pub(crate) locks: Mutex<HashMap<i64, LockGuard>>,
    pub(crate) log_callback: Mutex<Option<LogFn>>,
    pub(crate) session_id: SharedClientId,
    /// The session timeout that the caller has requested.
    pub(crate) requested_timeout_ms: c_int,
    is_closing: AtomicBool,
    /// `EXPIRED` or `AUTH_FAILED` once the session has ended that way, and 0 until then.
    end_state: AtomicI32,
    callback_order: CallbackOrder,
    /// The reference count of the table entry: one for the caller until it closes the handle, and
    /// one for the event thread until its last callback.
    reference_count: AtomicU8,
}

impl Handle {
    pub(crate) fn new(
        watcher: Watcher,
        log: Option<LogFn>,
        session_id: SharedClientId,
        requested_timeout_ms: c_int,
    ) -> Arc<Self> {
        let handle_id = handle_table::next_id();
        let handle = Arc::new(Self {
            handle_id,
            client: OnceLock::new(),
            session_watcher: Mutex::new(watcher),
            watchers: Arc::default(),
            locks: Mutex::default(),
            log_callback: Mutex::new(log),
            session_id,
            requested_timeout_ms,
            is_closing: AtomicBool::new(false),
            end_state: AtomicI32::new(0),
            callback_order: CallbackOrder::default(),
            reference_count: AtomicU8::new(2),
        });
        register_fork_handler();
        HANDLES.insert(handle_id, handle.clone());
        handle
    }

    pub(crate) fn find(handle_id: usize) -> Option<Arc<Self>> {
        HANDLES.find(handle_id)
    }

    pub(crate) fn handle_id(&self) -> usize {
        self.handle_id
    }

    pub(crate) fn raw_handle(&self) -> RawHandle {
        RawHandle::new(self.handle_id)
    }

    /// Starts the client. If a callback needs the client earlier, it blocks until `start` returns.
    pub(crate) fn start(&self, start: impl FnOnce() -> Option<Client>) -> Option<&Client> {
        self.client.get_or_init(start).as_ref()
    }

    pub(crate) fn client(&self) -> Result<&Client> {
        self.start(|| None).ok_or(ZINVALIDSTATE)
    }

    /// Returns the client, or `ZINVALIDSTATE` if the session has ended.
    pub(crate) fn usable_client(&self) -> Result<&Client> {
        if self.state() < 0 { Err(ZINVALIDSTATE) } else { self.client() }
    }

    /// Returns how long calls wait for a server that answers none of them. This is much longer than
    /// the client needs to detect a silent server.
    pub(crate) fn stall_timeout(&self) -> Duration {
        Duration::from_millis(self.requested_timeout_ms.max(30_000).unsigned_abs().into())
    }

    /// Returns the address of the server, if there is a connection.
    pub(crate) fn server_address(&self) -> Option<SocketAddr> {
        self.client().ok()?.connected_address()
    }

    /// Returns the server's address as a string, which is empty without a connection.
    pub(crate) fn server_address_text(&self) -> String {
        self.server_address().map(|address| address.to_string()).unwrap_or_default()
    }

    /// Performs an operation and waits for its reply.
    pub(crate) fn call<O: Operation>(&self, op: O) -> Result<O::Reply> {
        self.call_raw(op)?.map_err(|error| self.error_code(&error))
    }

    /// Like [`call`](Self::call), but does not convert the client's error. The outer error means
    /// that the handle is no longer usable.
    pub(crate) fn call_raw<O: Operation>(
        &self,
        op: O,
    ) -> Result<zookeeper_blocking::Result<O::Reply>> {
        match self.usable_client() {
            // A log callback may run on the IO thread, which then cannot end the call.
            Ok(client) if log_lines::IS_CLIENT_LOGGING.get() => {
                Ok(client.with_timeout(self.stall_timeout()).call(op))
            }
            Ok(client) => Ok(client.call(op)),
            Err(_) => Err(self.error_code_after_session_end(op)),
        }
    }

    /// Returns the error code for a call on an ended session: `ZBADARGUMENTS` if the arguments are
    /// invalid, otherwise `ZINVALIDSTATE`.
    #[cold]
    fn error_code_after_session_end(&self, op: impl Operation) -> c_int {
        // The client only validates the arguments. It no longer sends requests.
        match self.client().map(|client| client.submit(op)) {
            Ok(Err(Error::Invalid { .. })) => ZBADARGUMENTS,
            _ => ZINVALIDSTATE,
        }
    }

    /// Sends an operation. `done` gets its reply on the event thread.
    pub(crate) fn submit<O: Operation>(
        self: &Arc<Self>,
        op: O,
        done: impl FnOnce(Result<O::Reply>) + Send + 'static,
    ) -> Result {
        let handle = self.clone();
        self.submit_raw(op, move |reply| done(reply.map_err(|error| handle.error_code(&error))))
    }

    /// Like [`submit`](Self::submit), but does not convert the client's error.
    pub(crate) fn submit_raw<O: Operation>(
        self: &Arc<Self>,
        op: O,
        done: impl FnOnce(zookeeper_blocking::Result<O::Reply>) + Send + 'static,
    ) -> Result {
        let Ok(client) = self.usable_client() else {
            return Err(self.error_code_after_session_end(op));
        };
        client
            .submit_with(op, self.in_callback_order(done))
            .map_err(|error| self.error_code(&error))
    }

    /// Runs the completion of a call that needs no server, after the completions of earlier calls.
    pub(crate) fn complete_in_order(
        self: &Arc<Self>,
        done: impl FnOnce() + Send + 'static,
    ) -> Result {
        // An empty `MultiRead` sends nothing, and in a pipeline it waits for the earlier replies.
        let pipeline = self.usable_client()?.pipeline();
        let done = self.in_callback_order(move |_| done());
        pipeline.submit_with(op::MultiRead::new(), done).map_err(|error| self.error_code(&error))
    }

    /// Wraps a completion so that it runs in the [order](order) of Apache's library.
    fn in_callback_order<T: Send + 'static>(
        self: &Arc<Self>,
        done: impl FnOnce(zookeeper_blocking::Result<T>) + Send + 'static,
    ) -> impl FnOnce(zookeeper_blocking::Result<T>) + Send + 'static {
        let handle = self.clone();
        move |reply| {
            handle.flush_batch();
            let is_lost = matches!(
                reply,
                Err(Error::ConnectionLoss { sent: true, .. } | Error::AuthFailed { sent: true, .. })
            );
            // An unsent call must not overtake the lost calls before it.
            let is_unsent = matches!(reply, Err(Error::ConnectionLoss { sent: false, .. }));
            if is_lost || is_unsent && handle.has_deferred_completions() {
                handle.defer_completion(Box::new(move || done(reply)));
            } else {
                done(reply);
            }
        }
    }

    pub(crate) fn error_code(&self, error: &Error) -> c_int {
        match error {
            Error::Closed { .. } if self.state() == codes::EXPIRED => ZSESSIONEXPIRED,
            Error::Invalid { why, .. } => {
                // The code alone would not lead anybody to the variable.
                if let Some(line) = crate::variables::with_variable_name(why) {
                    let log = *self.log_callback.lock();
                    log_lines::write(log, ERROR, "zookeeper", &line);
                }
                codes::from_error(error)
            }
            error => codes::from_error(error),
        }
    }

    /// Returns the state as a number of the C API.
    pub(crate) fn state(&self) -> c_int {
        match (self.client().map(Client::state), self.end_state.load(SeqCst)) {
            (Ok(SessionState::Closed), 0) if self.is_closing.load(SeqCst) => codes::CLOSED,
            // The client closes itself only after its session has expired.
            (Ok(SessionState::Closed), 0) => codes::EXPIRED,
            (Ok(SessionState::Closed), end_state) => end_state,
            (Ok(state), _) => codes::from_state(state).unwrap_or(codes::CONNECTING),
            (Err(_), _) => codes::CLOSED,
        }
    }

    /// Handles a change of the client's state, on the event thread.
    pub(crate) fn on_state(self: &Arc<Self>, state: SessionState) {
        self.flush_batch();
        let Some(code) = codes::from_state(state) else { return self.run_deferred_completions() };
        if code < 0 {
            self.end_state.store(code, SeqCst);
        }
        let client = self.client();
        if state.is_connected()
            && let Ok(client) = client
        {
            self.session_id.refresh(client);
        }
        self.log_state(state);
        self.report_state(code);
    }

    /// Runs the callbacks that are still pending when the event thread ends.
    pub(crate) fn on_last_callback(&self) {
        self.flush_batch();
        self.run_deferred_completions();
        self.release_reference();
    }

    /// Logs a new state in the words of Apache's library, because scripts search logs for them. The
    /// client logs its own message too.
    fn log_state(&self, state: SessionState) {
        let Ok(client) = self.client() else { return };
        let session = client.session_id();
        let (level, line) = match state {
            SessionState::Connected | SessionState::ReadOnly => {
                let server = self.server_address_text();
                let ms = client.session_timeout().as_millis();
                let line = format!(
                    "session establishment complete on server {server}, sessionId=0x{session:x}, \
                     negotiated timeout={ms}"
                );
                (INFO, line)
            }
            SessionState::Expired => (ERROR, format!("sessionId=0x{session:x} has expired.")),
            _ => return,
        };
        log_lines::write(*self.log_callback.lock(), level, "check_events", &line);
    }

    /// Begins to close the handle. Returns false if the handle is already closing.
    pub(crate) fn begin_close(&self) -> bool {
        !self.is_closing.swap(true, SeqCst)
    }

    /// Releases one reference. The handle stays in the table until the caller has closed it and the
    /// last callback has returned, because callbacks may still use the handle.
    pub(crate) fn release_reference(&self) {
        if self.reference_count.fetch_sub(1, SeqCst) == 1 {
            HANDLES.remove(self.handle_id);
        }
    }
}

/// Makes each forked child start without handles.
fn register_fork_handler() {
    // Not a `Once`: if the process forks while a `Once` runs, the child waits for it for ever.
    // Registering the function twice does no harm.
    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);
    extern "C" fn abandon_handles() {
        HANDLES.abandon();
    }
    if !IS_REGISTERED.load(Ordering::Acquire) {
        // SAFETY: the function only stores a null pointer. If the registration fails for lack of
        // memory, a forked child keeps its parent's handles, and they refuse every call.
        unsafe { libc::pthread_atfork(None, None, Some(abandon_handles)) };
        IS_REGISTERED.store(true, Ordering::Release);
    }
}
