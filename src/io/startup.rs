//! Starts a client's IO thread, its event thread, and the thread for its monitors.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use crossbeam_channel::unbounded;

use crate::io::catch_panic::catch_panic;
use crate::io::handoff::event::{Event, ListenerId};
use crate::io::handoff::in_flight_limit::InFlightLimit;
use crate::io::io_thread::{IoThread, MIN_REPORTED_BYTES, Setup};
use crate::io::monitor::dispatch::{Dispatcher, forward_from_this_thread};
use crate::io::monitor::thread::{self as monitor_thread, Sampler};
use crate::io::shared::Shared;
use crate::io::threads::event as event_thread;
use crate::logging::client_log;
use crate::session::state::SessionState;

/// The threads of one client.
#[derive(Debug)]
pub(crate) struct Threads {
    pub(crate) io: JoinHandle<()>,
    pub(crate) event: JoinHandle<()>,
}

/// Starts a client's threads. After an error, nothing keeps running.
pub(crate) fn start(mut setup: Setup) -> io::Result<(Arc<Shared>, Threads)> {
    let poll = mio::Poll::new()?;
    let waker = Arc::new(mio::Waker::new(poll.registry(), IoThread::WAKER)?);
    let (requests, queue) = unbounded();
    let (events, event_queue) = unbounded();
    // Nothing is ever sent on these channels. Each is disconnected when the thread that holds its
    // sender ends.
    let (io_alive, io_done) = crossbeam_channel::bounded::<()>(0);
    let (event_alive, event_done) = crossbeam_channel::bounded::<()>(0);
    let in_flight_limit =
        InFlightLimit::new(setup.max_in_flight, setup.max_unsent_bytes.max(MIN_REPORTED_BYTES));
    let mut shared = Shared::new(
        requests,
        events.clone(),
        Arc::downgrade(&waker),
        in_flight_limit,
        std::mem::take(&mut setup.security),
        io_done,
        event_done,
    );
    shared.stack_size = setup.stack_size;
    let label = setup.label.clone();
    label.set_session_id(setup.session_to_attach.as_ref().map_or(0, |session| session.id));
    let monitors = Arc::new(std::mem::take(&mut setup.monitors));
    let mut monitor_channels = None;
    if !monitors.is_empty() {
        let (messages, message_queue) = unbounded();
        let (monitor_alive, monitor_done) = crossbeam_channel::bounded::<()>(0);
        let dispatcher = Dispatcher::new(&monitors, messages, label.clone());
        // On this thread, so that the metrics exist when the caller gets its client.
        dispatcher.report(Sampler::default().sample(&shared));
        shared.monitor = Some(dispatcher);
        shared.monitor_done = Some(monitor_done);
        monitor_channels = Some((message_queue, monitor_alive));
    }
    shared.label = label.clone();
    let shared = Arc::new(shared);

    let thread_builder = |thread: &str| {
        let builder = thread::Builder::new().name(match &shared.label.name {
            Some(name) => format!("{thread} {name}"),
            None => thread.into(),
        });
        match shared.stack_size {
            Some(bytes) => builder.stack_size(bytes),
            None => builder,
        }
    };
    for listener in std::mem::take(&mut setup.listeners) {
        let _ = events.send(Event::Listen(ListenerId(shared.next_id()), listener));
    }
    let mut monitor = None;
    if let Some((message_queue, monitor_alive)) = monitor_channels {
        let monitors = monitors.clone();
        let shared = shared.clone();
        monitor = Some(thread_builder("zk-monitor").spawn(move || {
            monitor_thread::run(&message_queue, &monitors, &shared);
            catch_panic(&shared.label, "drop of a monitor", move || drop(monitors));
            drop(message_queue);
            drop(monitor_alive);
        })?);
    }
    let event = thread_builder("zk-event").spawn(move || {
        event_thread::run(&event_queue, &label);
        catch_panic(&label, "drop of a monitor", move || drop(monitors));
        drop(event_queue);
        drop(event_alive);
    });
    let event = match event {
        Ok(event) => event,
        Err(error) => return Err(abort_start(&shared, monitor, error)),
    };
    let io_thread = IoThread::new(setup, poll, queue, shared.clone());
    let spawned = thread_builder("zk-io").spawn({
        let shared = shared.clone();
        move || {
            let mut io_thread = io_thread;
            forward_from_this_thread();
            let run = catch_unwind(AssertUnwindSafe(|| io_thread.run()));
            if run.is_err() {
                // This is a bug in this crate, or in the user's logger. Close the client, so that
                // it cannot remain in an undefined state.
                let (epoch, _) = shared.published.epoch_and_state();
                shared.published.set_failure("the IO thread panicked");
                shared.publish(epoch, SessionState::Closed);
                let _ = catch_unwind(AssertUnwindSafe(|| io_thread.abort()));
                // Log last, because the logger may panic again, as `println!` does on a closed
                // pipe.
                let log_panic = || {
                    client_log!(Error, shared.label, "the IO thread panicked; the client is closed")
                };
                let _ = catch_unwind(AssertUnwindSafe(log_panic));
            }
            // Requests that are still queued or in flight are answered by their `Drop`.
            let _ = catch_unwind(AssertUnwindSafe(|| drop(io_thread)));
            drop(waker);
            send_last(&shared);
            drop(io_alive);
        }
    });
    match spawned {
        Ok(io) => Ok((shared, Threads { io, event })),
        Err(error) => Err(abort_start(&shared, monitor.into_iter().chain([event]), error)),
    }
}

/// Ends the threads that were `started` before `error`, and returns the error.
fn abort_start(
    shared: &Shared,
    started: impl IntoIterator<Item = JoinHandle<()>>,
    error: io::Error,
) -> io::Error {
    send_last(shared);
    for thread in started {
        let _ = thread.join();
    }
    error
}

/// Lets the event thread and the monitor thread end when they have processed their queues.
fn send_last(shared: &Shared) {
    let _ = shared.events.send(Event::Last);
    if let Some(monitor) = &shared.monitor {
        monitor.end();
    }
}
