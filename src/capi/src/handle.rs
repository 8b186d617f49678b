//! What a `zhandle_t` stands for: a client, and what the C API adds to it.

mod order;

use std::collections::HashMap;
use std::ffi::c_int;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU8, Ordering, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use zookeeper_blocking::op::Operation;
use zookeeper_blocking::recipes::lock::LockGuard;
use zookeeper_blocking::{Client, Error, SessionState};

use self::order::CallbackOrder;
use crate::codes::{self, ZBADARGUMENTS, ZINVALIDSTATE, ZSESSIONEXPIRED};
use crate::completions::Result;
use crate::handle_table::{self, HandleTable, RawHandle};
use crate::log_lines::{self, ERROR, INFO, LogFn};
use crate::session_id::SessionId;
use crate::watchers::{Watcher, WatcherTable};

/// The handles of the process.
static HANDLES: HandleTable<Handle> = HandleTable::new();

impl RawHandle {
    /// Returns the handle, unless it is closed or was never opened.
    pub(crate) fn find(self) -> Option<Arc<Handle>> {
        if self == Self::NONE { None } else { Handle::find(self.handle_id()) }
    }

    /// Returns the handle that a call is made with.
    pub(crate) fn open(self) -> Result<Arc<Handle>> {
        let unknown = if self == Self::NONE { ZBADARGUMENTS } else { ZINVALIDSTATE };
        self.find().ok_or(unknown)
    }
}

pub(crate) struct Handle {
    handle_id: usize,
    /// `None` if the client could not be started.
    client: OnceLock<Option<Client>>,
    /// The watcher of the session, which also gets the events of watches that are set by a flag.
    pub(crate) session_watcher: Mutex<Watcher>,
    pub(crate) watchers: WatcherTable,
    /// The locks that the handle holds, by their fences.
    pub(crate) locks: Mutex<HashMap<i64, LockGuard>>,
    pub(crate) log: Mutex<Option<LogFn>>,
    pub(crate) session_id: SessionId,
    /// The session timeout that the caller has requested.
    pub(crate) requested_timeout: c_int,
    is_closing: AtomicBool,
    /// The state in which the session has ended, or 0.
    end_state: AtomicI32,
    order: CallbackOrder,
    /// The reference count of the table entry: one for the caller until it closes the handle, and
    /// one for the event thread until its last callback.
    references: AtomicU8,
}

impl Handle {
    pub(crate) fn new(
        watcher: Watcher,
        log: Option<LogFn>,
        session_id: SessionId,
        requested_timeout: c_int,
    ) -> Arc<Self> {
        let handle_id = handle_table::next_id();
        let handle = Arc::new(Self {
            handle_id,
            client: OnceLock::new(),
            session_watcher: Mutex::new(watcher),
            watchers: WatcherTable::default(),
            locks: Mutex::default(),
            log: Mutex::new(log),
            session_id,
            requested_timeout,
            is_closing: AtomicBool::new(false),
            end_state: AtomicI32::new(0),
            order: CallbackOrder::default(),
            references: AtomicU8::new(2),
        });
        forget_handles_after_fork();
        HANDLES.insert(handle_id, handle.clone());
        handle
    }

    pub(crate) fn find(handle_id: usize) -> Option<Arc<Self>> {
        HANDLES.find(handle_id)
    }

    pub(crate) fn handle_id(&self) -> usize {
        self.handle_id
    }

    pub(crate) fn zh(&self) -> RawHandle {
        RawHandle::new(self.handle_id)
    }

    /// Starts the client. A callback that needs the client before `start` has returned blocks here.
    pub(crate) fn start(&self, start: impl FnOnce() -> Option<Client>) -> Option<&Client> {
        self.client.get_or_init(start).as_ref()
    }

    pub(crate) fn client(&self) -> Result<&Client> {
        self.start(|| None).ok_or(ZINVALIDSTATE)
    }

    /// Returns the client for a call, if the session has not ended.
    pub(crate) fn usable(&self) -> Result<&Client> {
        if self.state() < 0 { Err(ZINVALIDSTATE) } else { self.client() }
    }

    /// Returns the address of the server, if there is a connection.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.client().ok()?.connected_address()
    }

    /// Returns the server's address as a string, which is empty without a connection.
    pub(crate) fn server(&self) -> String {
        self.address().map(|address| address.to_string()).unwrap_or_default()
    }

    /// Performs an operation and waits for its reply.
    pub(crate) fn call<O: Operation>(&self, op: O) -> Result<O::Reply> {
        self.call_raw(op)?.map_err(|error| self.code(&error))
    }

    /// Like [`call`](Self::call), but does not convert the client's error. The outer error means
    /// that the handle is no longer usable.
    pub(crate) fn call_raw<O: Operation>(
        &self,
        op: O,
    ) -> Result<zookeeper_blocking::Result<O::Reply>> {
        match self.usable() {
            Ok(client) => Ok(client.call(op)),
            Err(_) => Err(self.code_after_end(op)),
        }
    }

    /// Returns the error code for a call after the session has ended. Invalid arguments take
    /// precedence.
    #[cold]
    fn code_after_end(&self, op: impl Operation) -> c_int {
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
        self.submit_raw(op, move |reply| done(reply.map_err(|error| handle.code(&error))))
    }

    /// Like [`submit`](Self::submit), but does not convert the client's error.
    pub(crate) fn submit_raw<O: Operation>(
        self: &Arc<Self>,
        op: O,
        done: impl FnOnce(zookeeper_blocking::Result<O::Reply>) + Send + 'static,
    ) -> Result {
        let handle = self.clone();
        let finish = move |reply: zookeeper_blocking::Result<O::Reply>| {
            handle.flush_batch();
            let is_lost = matches!(
                reply,
                Err(Error::ConnectionLoss { sent: true, .. } | Error::AuthFailed { sent: true, .. })
            );
            if is_lost {
                handle.defer(Box::new(move || done(reply)));
            } else {
                done(reply);
            }
        };
        let Ok(client) = self.usable() else { return Err(self.code_after_end(op)) };
        client.submit_with(op, finish).map_err(|error| self.code(&error))
    }

    pub(crate) fn code(&self, error: &Error) -> c_int {
        match error {
            Error::Closed { .. } if self.state() == codes::EXPIRED => ZSESSIONEXPIRED,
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

    /// Handles a state of the client, on the event thread.
    pub(crate) fn on_state(self: &Arc<Self>, state: SessionState) {
        self.flush_batch();
        let Some(code) = codes::from_state(state) else { return self.run_deferred() };
        if code < 0 {
            self.end_state.store(code, SeqCst);
        }
        let client = self.client();
        if state.is_connected() {
            if let Ok(client) = client {
                self.session_id.refresh(client);
            }
        }
        self.log_state(state);
        self.report_state(code);
    }

    /// Runs the callbacks that are still pending when the event thread ends.
    pub(crate) fn on_last_callback(&self) {
        self.flush_batch();
        self.run_deferred();
        self.release();
    }

    /// Logs the lines that scripts look for. The client logs its own message too.
    fn log_state(&self, state: SessionState) {
        let Ok(client) = self.client() else { return };
        let session = client.session_id();
        let (level, line) = match state {
            SessionState::Connected | SessionState::ReadOnly => {
                let server = self.server();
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
        log_lines::write(*self.log.lock(), level, "check_events", &line);
    }

    /// Begins to close the handle. Returns false if another call has done so.
    pub(crate) fn begin_close(&self) -> bool {
        !self.is_closing.swap(true, SeqCst)
    }

    /// Releases one reference. The handle stays in the table until the caller has closed it and the
    /// last callback, which may still use it, has returned.
    pub(crate) fn release(&self) {
        if self.references.fetch_sub(1, SeqCst) == 1 {
            HANDLES.remove(self.handle_id);
        }
    }
}

/// Makes each forked child start without handles.
fn forget_handles_after_fork() {
    // Not a `Once`: a child that is forked while it runs would wait for it for ever. Registering
    // the function twice does no harm.
    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);
    extern "C" fn forget() {
        HANDLES.forget();
    }
    if !IS_REGISTERED.load(Ordering::Acquire) {
        // SAFETY: the function only stores a null pointer. If the registration fails for lack of
        // memory, children of this process find their parent's handles, which then refuse every
        // call.
        unsafe { libc::pthread_atfork(None, None, Some(forget)) };
        IS_REGISTERED.store(true, Ordering::Release);
    }
}
