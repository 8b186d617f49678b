//! Calls the monitors of a client, on a thread that may run user code.

use std::cell::Cell;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Instant;

use crossbeam_channel::Sender;

use crate::error::{Error, Result};
use crate::io::event_thread::catch_panic;
use crate::io::handoff::event::Event;
use crate::io::logging::Label;
use crate::io::monitor::{Monitor, RequestEvent, SessionEvent, outcome_of};
use crate::session::state::SessionState;

/// The event thread owns the monitors. So they are dropped when the client ends, even if they hold
/// a client handle, and never on the IO thread.
pub(crate) type Monitors = Vec<Box<dyn Monitor>>;

/// Reports events to the monitors of a client. Only a client with monitors has a dispatcher.
#[derive(Clone)]
pub(crate) struct Dispatcher {
    monitors: Weak<Monitors>,
    events: Sender<Event>,
    pub(crate) label: Arc<Label>,
}

/// What the current thread does with an event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DispatchMode {
    /// Call the monitors.
    Call,
    /// Pass the event to the event thread, because this thread must not run user code.
    Forward,
    /// Drop the event, because this thread is inside a monitor and would recurse.
    Skip,
}

thread_local! {
    static DISPATCH_MODE: Cell<DispatchMode> = const { Cell::new(DispatchMode::Call) };
}

/// Makes the current thread forward its monitor events to the event thread. Call this on a thread
/// that must not run user code.
pub(crate) fn forward_from_this_thread() {
    DISPATCH_MODE.set(DispatchMode::Forward);
}

impl Dispatcher {
    pub(crate) fn new(monitors: &Arc<Monitors>, events: Sender<Event>, label: Arc<Label>) -> Self {
        Self { monitors: Arc::downgrade(monitors), events, label }
    }

    /// Reports the result of a request that began at `started`.
    #[cold]
    pub(crate) fn request(
        &self,
        op: &'static str,
        path: &str,
        started: Instant,
        error: Option<&Error>,
    ) {
        let took = started.elapsed();
        let session_id = self.label.session_id();
        let report = move |monitor: &dyn Monitor,
                           client: ClientName<'_>,
                           path: &str,
                           error: Option<&Error>| {
            let outcome = outcome_of(error);
            monitor.request(&RequestEvent { client, session_id, op, path, outcome, error, took });
        };
        if DISPATCH_MODE.get() == DispatchMode::Forward {
            let path = path.to_owned();
            let error = error.cloned();
            self.forward(move |monitor, client| report(monitor, client, &path, error.as_ref()));
        } else {
            self.call(&|monitor, client| report(monitor, client, path, error));
        }
    }

    pub(crate) fn session(
        &self,
        state: SessionState,
        server: Option<String>,
        reason: Option<String>,
    ) {
        let session_id = self.label.session_id();
        self.forward(move |monitor, client| {
            let server = server.as_deref();
            let reason = reason.as_deref();
            monitor.session(&SessionEvent { client, session_id, state, server, reason });
        });
    }

    /// Calls `report` with each monitor: on this thread if it may run user code, and otherwise on
    /// the event thread.
    pub(super) fn report(&self, report: impl Fn(&dyn Monitor, ClientName<'_>) + Send + 'static) {
        if DISPATCH_MODE.get() == DispatchMode::Forward {
            self.forward(report)
        } else {
            self.call(&report)
        }
    }

    /// Calls `report` with each monitor, on the event thread.
    pub(super) fn forward(&self, report: impl Fn(&dyn Monitor, ClientName<'_>) + Send + 'static) {
        let dispatcher = self.clone();
        let _ = self.events.send(Event::Run(Box::new(move || dispatcher.call(&report))));
    }

    fn call(&self, report: &dyn Fn(&dyn Monitor, ClientName<'_>)) {
        let Some(monitors) = self.monitors.upgrade() else { return };
        let before = DISPATCH_MODE.replace(DispatchMode::Skip);
        if before == DispatchMode::Call {
            for monitor in monitors.iter() {
                catch_panic(&self.label, "monitor", || {
                    report(&**monitor, self.label.name.as_deref())
                });
            }
        }
        // If the event thread has ended meanwhile, this is the last reference, and its drop runs
        // user code.
        catch_panic(&self.label, "drop of a monitor", move || drop(monitors));
        DISPATCH_MODE.set(before);
    }
}

/// The data for reporting a request whose result the caller takes later.
pub(crate) struct RequestReport {
    dispatcher: Dispatcher,
    op: &'static str,
    path: String,
    started: Instant,
}

impl RequestReport {
    #[cold]
    pub(crate) fn begin(dispatcher: &Dispatcher, op: &'static str, path: &str) -> Box<Self> {
        let dispatcher = dispatcher.clone();
        let started = Instant::now();
        Box::new(Self { dispatcher, op, path: path.to_owned(), started })
    }

    /// Reports the result, and returns it.
    pub(crate) fn end<T>(&self, result: Result<T>) -> Result<T> {
        self.dispatcher.request(self.op, &self.path, self.started, result.as_ref().err());
        result
    }
}

impl fmt::Debug for Dispatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dispatcher").finish_non_exhaustive()
    }
}

type ClientName<'a> = Option<&'a str>;
