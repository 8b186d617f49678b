//! Calls the monitors of a client, on a thread that may run user code.

use std::cell::Cell;
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Instant;

use crossbeam_channel::Sender;

use crate::error::{Error, Result};
use crate::io::catch_panic::catch_panic;
use crate::io::monitor::{Monitor, RequestEvent, SessionEvent, outcome_of};
use crate::logging::Label;
use crate::session::state::SessionState;

/// The event thread and the monitor thread own the monitors together. So the monitors are dropped
/// when the client ends, even if they hold a client handle, and never on the IO thread.
pub(crate) type Monitors = Vec<Box<dyn Monitor>>;

/// What the [monitor thread](super::thread) receives.
pub(crate) enum Message {
    Report(Box<QueuedReport>),
    /// The IO thread has ended, and the monitor thread ends too.
    Last,
}

/// Reports one event to one monitor.
type Report<'a> = dyn Fn(&dyn Monitor, ClientName<'_>) + 'a;

/// A [`Report`] for another thread.
type QueuedReport = dyn Fn(&dyn Monitor, ClientName<'_>) + Send;

/// Reports events to the monitors of a client. Only a client with monitors has a dispatcher.
#[derive(Clone)]
pub(crate) struct Dispatcher {
    monitors: Weak<Monitors>,
    messages: Sender<Message>,
    pub(crate) label: Arc<Label>,
}

/// What the current thread does with an event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DispatchMode {
    /// Call the monitors.
    Call,
    /// Pass the event to the monitor thread, because this thread must not run user code.
    Forward,
    /// Drop the event, because this thread is inside a monitor and would recurse.
    Skip,
}

thread_local! {
    static DISPATCH_MODE: Cell<DispatchMode> = const { Cell::new(DispatchMode::Call) };
}

/// Marks the current thread as one that must not run user code. The monitor thread reports its
/// events.
pub(crate) fn forward_from_this_thread() {
    DISPATCH_MODE.set(DispatchMode::Forward);
}

/// Marks the current thread as one that runs nothing but monitors.
pub(super) fn skip_on_this_thread() {
    DISPATCH_MODE.set(DispatchMode::Skip);
}

/// Whether the caller is a monitor, or the drop of a monitor.
pub(crate) fn is_inside_monitor() -> bool {
    DISPATCH_MODE.get() == DispatchMode::Skip
}

/// Calls `report` with each monitor, on this thread.
pub(super) fn call_each(monitors: &Monitors, label: &Label, report: &Report<'_>) {
    for monitor in monitors {
        catch_panic(label, "monitor", || report(&**monitor, label.name.as_deref()));
    }
}

impl Dispatcher {
    pub(crate) fn new(
        monitors: &Arc<Monitors>,
        messages: Sender<Message>,
        label: Arc<Label>,
    ) -> Self {
        Self { monitors: Arc::downgrade(monitors), messages, label }
    }

    /// Ends the monitor thread, after the events so far.
    pub(crate) fn end(&self) {
        let _ = self.messages.send(Message::Last);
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

    /// Calls `report` with each monitor, on this thread if that is allowed.
    pub(crate) fn report(&self, report: impl Fn(&dyn Monitor, ClientName<'_>) + Send + 'static) {
        if DISPATCH_MODE.get() == DispatchMode::Forward {
            self.forward(report)
        } else {
            self.call(&report)
        }
    }

    /// Calls `report` with each monitor, on the monitor thread.
    pub(super) fn forward(&self, report: impl Fn(&dyn Monitor, ClientName<'_>) + Send + 'static) {
        let _ = self.messages.send(Message::Report(Box::new(report)));
    }

    fn call(&self, report: &Report<'_>) {
        let Some(monitors) = self.monitors.upgrade() else { return };
        let before = DISPATCH_MODE.replace(DispatchMode::Skip);
        if before == DispatchMode::Call {
            call_each(&monitors, &self.label, report);
        }
        // If the client's threads have ended meanwhile, this is the last reference, and its drop
        // runs user code.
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
