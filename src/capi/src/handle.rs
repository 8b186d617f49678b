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

use self::order::Order;
use crate::codes::{self, ZBADARGUMENTS, ZINVALIDSTATE, ZSESSIONEXPIRED};
use crate::completions::Result;
use crate::log_lines::{self, ERROR, INFO, LogFn};
use crate::session_id::SessionId;
use crate::tickets::{self, Tickets, Zh};
use crate::watchers::{Watcher, Watchers};

/// The handles of the process.
static HANDLES: Tickets<Handle> = Tickets::new();

impl Zh {
    /// Returns the handle, unless it is closed or was never opened.
    pub(crate) fn find(self) -> Option<Arc<Handle>> {
        if self == Self::NONE { None } else { Handle::find(self.ticket()) }
    }

    /// Returns the handle that a call is made with.
    pub(crate) fn open(self) -> Result<Arc<Handle>> {
        let unknown = if self == Self::NONE { ZBADARGUMENTS } else { ZINVALIDSTATE };
        self.find().ok_or(unknown)
    }
}

pub(crate) struct Handle {
    ticket: usize,
    /// `None` if it could not be started.
    client: OnceLock<Option<Client>>,
    /// The watcher of the session, which also gets the events of watches that are set by a flag.
    pub(crate) session_watcher: Mutex<Watcher>,
    pub(crate) watchers: Watchers,
    /// The locks that the handle holds, by their fences.
    pub(crate) locks: Mutex<HashMap<i64, LockGuard>>,
    pub(crate) log: Mutex<Option<LogFn>>,
    pub(crate) session_id: SessionId,
    /// The session timeout that the program has asked for.
    pub(crate) requested_timeout: c_int,
    is_closing: AtomicBool,
    /// The state in which the session has ended, or 0.
    end: AtomicI32,
    order: Order,
    /// How many users still need the ticket: the program until it closes the handle, and the event
    /// thread for its last callback.
    users: AtomicU8,
}

impl Handle {
    pub(crate) fn new(
        watcher: Watcher,
        log: Option<LogFn>,
        session_id: SessionId,
        requested_timeout: c_int,
    ) -> Arc<Self> {
        let ticket = tickets::next();
        let handle = Arc::new(Self {
            ticket,
            client: OnceLock::new(),
            session_watcher: Mutex::new(watcher),
            watchers: Watchers::default(),
            locks: Mutex::default(),
            log: Mutex::new(log),
            session_id,
            requested_timeout,
            is_closing: AtomicBool::new(false),
            end: AtomicI32::new(0),
            order: Order::default(),
            users: AtomicU8::new(2),
        });
        forget_handles_after_fork();
        HANDLES.insert(ticket, handle.clone());
        handle
    }

    pub(crate) fn find(ticket: usize) -> Option<Arc<Self>> {
        HANDLES.find(ticket)
    }

    pub(crate) fn ticket(&self) -> usize {
        self.ticket
    }

    pub(crate) fn zh(&self) -> Zh {
        Zh::new(self.ticket)
    }

    /// Starts the client. Its callbacks may come at once, and wait here for it.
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

    /// Returns that address as text, which is empty without a connection.
    pub(crate) fn server(&self) -> String {
        self.address().map(|address| address.to_string()).unwrap_or_default()
    }

    /// Performs an operation and waits for its reply.
    pub(crate) fn call<O: Operation>(&self, op: O) -> Result<O::Reply> {
        self.call_raw(op)?.map_err(|error| self.code(&error))
    }

    /// Like [`call`](Self::call). If the handle takes the call, its error is the client's own.
    pub(crate) fn call_raw<O: Operation>(
        &self,
        op: O,
    ) -> Result<zookeeper_blocking::Result<O::Reply>> {
        match self.usable() {
            Ok(client) => Ok(client.call(op)),
            Err(_) => Err(self.refusal(op)),
        }
    }

    /// Returns the code of a call after the end of the session. Wrong arguments go first.
    #[cold]
    fn refusal(&self, op: impl Operation) -> c_int {
        // The client checks them, and sends nothing any more.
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

    /// Like [`submit`](Self::submit), with the client's own error.
    pub(crate) fn submit_raw<O: Operation>(
        self: &Arc<Self>,
        op: O,
        done: impl FnOnce(zookeeper_blocking::Result<O::Reply>) + Send + 'static,
    ) -> Result {
        let handle = self.clone();
        let finish = move |reply: zookeeper_blocking::Result<O::Reply>| {
            handle.call_gathered();
            let is_lost = matches!(
                reply,
                Err(Error::ConnectionLoss { sent: true, .. } | Error::AuthFailed { sent: true, .. })
            );
            if is_lost {
                handle.hold(Box::new(move || done(reply)));
            } else {
                done(reply);
            }
        };
        let Ok(client) = self.usable() else { return Err(self.refusal(op)) };
        client.submit_with(op, finish).map_err(|error| self.code(&error))
    }

    pub(crate) fn code(&self, error: &Error) -> c_int {
        match error {
            Error::Closed { .. } if self.state() == codes::EXPIRED => ZSESSIONEXPIRED,
            error => codes::of_error(error),
        }
    }

    /// Returns the state as a number of the C API.
    pub(crate) fn state(&self) -> c_int {
        match (self.client().map(Client::state), self.end.load(SeqCst)) {
            (Ok(SessionState::Closed), 0) if self.is_closing.load(SeqCst) => codes::CLOSED,
            // The client closes itself only after its session has expired.
            (Ok(SessionState::Closed), 0) => codes::EXPIRED,
            (Ok(SessionState::Closed), end) => end,
            (Ok(state), _) => codes::of_state(state).unwrap_or(codes::CONNECTING),
            (Err(_), _) => codes::CLOSED,
        }
    }

    /// Handles a state of the client, on the event thread.
    pub(crate) fn on_state(self: &Arc<Self>, state: SessionState) {
        self.call_gathered();
        let Some(code) = codes::of_state(state) else { return self.call_held() };
        if code < 0 {
            self.end.store(code, SeqCst);
        }
        if let (true, Ok(client)) = (state.is_connected(), self.client()) {
            self.session_id.refresh(client);
        }
        self.log_state(state);
        self.announce(code);
    }

    /// Makes the callbacks that are left when the event thread ends.
    pub(crate) fn on_last_callback(&self) {
        self.call_gathered();
        self.call_held();
        self.release();
    }

    /// Logs the lines that scripts look for. The client has logged the state in its own words.
    fn log_state(&self, state: SessionState) {
        let Ok(client) = self.client() else { return };
        let session = client.session_id();
        let (level, line) = match state {
            SessionState::Connected | SessionState::ReadOnly => {
                let (server, ms) = (self.server(), client.session_timeout().as_millis());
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

    /// The ticket remains valid until the program has closed the handle, and the last callback,
    /// which may still use it, has returned.
    pub(crate) fn release(&self) {
        if self.users.fetch_sub(1, SeqCst) == 1 {
            HANDLES.remove(self.ticket);
        }
    }
}

/// Makes each forked child start without handles.
fn forget_handles_after_fork() {
    // Not a `Once`: a child that is forked while it runs would wait for it for ever. To register
    // the function twice does no harm.
    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);
    extern "C" fn forget() {
        HANDLES.forget();
    }
    if !IS_REGISTERED.load(Ordering::Acquire) {
        // SAFETY: the function only stores a null pointer. Without memory for it, children of this
        // process find their parent's handles, which then refuse every call.
        unsafe { libc::pthread_atfork(None, None, Some(forget)) };
        IS_REGISTERED.store(true, Ordering::Release);
    }
}
