//! The server's thread, and the state that it shares with the handles.
//!
//! Whoever holds the lock drives the server. A test's command changes the state and then runs the
//! event loop once, so when the command returns, its effects have reached the journal and the
//! sockets.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crossbeam_channel::Sender;
use mio::{Events, Poll};
use parking_lot::Mutex;

use super::fault::FaultId;
use super::journal::Journal;
use super::link::ProxyId;
use super::network::{Network, Notice};
use super::sockets::Sockets;
use crate::deadline::Deadline;
use crate::server::{self, ServerError};

pub(super) struct DriverState {
    pub(super) network: Network,
    /// `None` after the ensemble was dropped.
    pub(super) sockets: Option<Sockets>,
    pub(super) journal: Option<Journal>,
    /// A channel to each waiting action of `Proxy::before`. Sending a message starts the action.
    /// Dropping the sender cancels the action.
    pub(super) action_starters: BTreeMap<(ProxyId, FaultId), Sender<FaultId>>,
    /// Why the server has ended, or `None` while it runs.
    end_reason: Option<io::Error>,
}

impl DriverState {
    pub(super) fn new(network: Network, sockets: Sockets, journal: Option<Journal>) -> Self {
        Self {
            network,
            sockets: Some(sockets),
            journal,
            action_starters: BTreeMap::new(),
            end_reason: None,
        }
    }

    /// Fails if the server has ended.
    pub(super) fn check_running(&self) -> io::Result<()> {
        let Some(end) = &self.end_reason else { return Ok(()) };
        Err(io::Error::new(end.kind(), format!("the server has ended: {end}")))
    }

    fn shut_down(&mut self, why: io::Error) {
        self.end_reason.get_or_insert(why);
        if let Some(sockets) = &mut self.sockets {
            sockets.close();
            sockets.wake();
        }
    }

    /// Opens and closes ports after a command. The server ends if it has lost a port.
    fn update_ports(&mut self) {
        let Some(sockets) = &mut self.sockets else { return };
        if let Err(error) = sockets.update_ports(&self.network) {
            log::error!("the test server ends, because it has lost a port: {error}");
            self.shut_down(error);
        }
    }

    /// Runs one iteration of the event loop, and returns when the next iteration is due.
    fn run_once(&mut self, now: Instant) -> io::Result<Option<Instant>> {
        self.check_running()?;
        self.network.run(now);
        // Mark the server as ended while the journal runs, so that a panic in the journal leaves
        // the server ended.
        self.end_reason = Some(ErrorKind::Other.into());
        let stored = self.handle_notices();
        self.end_reason = None;
        if let Err(error) = stored {
            log::error!("the test server ends, because its journal failed: {error}");
            self.shut_down(error);
            self.check_running()?;
        }
        let Some(sockets) = &mut self.sockets else { return Ok(None) };
        sockets.write(&mut self.network, now);
        let times = [self.network.deadline(now), sockets.deadline(&self.network, now)];
        Ok(times.into_iter().flatten().min())
    }

    fn handle_notices(&mut self) -> io::Result<()> {
        for notice in self.network.notices.drain(..) {
            match notice {
                Notice::Committed(record) => {
                    if let Some(journal) = &mut self.journal {
                        journal.append(&record)?;
                    }
                }
                Notice::Action(proxy, id) => {
                    if let Some(start) = self.action_starters.remove(&(proxy, id)) {
                        let _ = start.try_send(id);
                    }
                }
                Notice::Unimplemented(what) => log::warn!("{what}"),
                Notice::Rejected(peer, why) => log::info!("closed the connection of {peer}: {why}"),
            }
        }
        if let Some(journal) = &mut self.journal {
            journal.snapshot_if_due(&self.network.ensemble)?;
        }
        Ok(())
    }
}

/// A shared handle to the server's state.
#[derive(Clone)]
pub(super) struct Driver(Arc<Mutex<DriverState>>);

impl Driver {
    /// Runs the event loop once, and starts the thread.
    pub(super) fn start(mut state: DriverState, poll: Poll) -> io::Result<(Self, JoinHandle<()>)> {
        let next_run = state.run_once(Instant::now())?;
        let driver = Self(Arc::new(Mutex::new(state)));
        let server_thread = ServerThread(driver.clone());
        let thread = thread::Builder::new().name("zk-server".to_owned());
        Ok((driver, thread.spawn(move || server_thread.run(poll, next_run))?))
    }

    /// Ends the thread, and closes all descriptors. Returns whether the thread ended without a
    /// panic.
    pub(super) fn stop(&self, thread: JoinHandle<()>) -> bool {
        self.0.lock().shut_down(io::Error::new(ErrorKind::NotConnected, "it was dropped"));
        let result = thread.join();
        let mut state = self.0.lock();
        state.sockets = None;
        let journal = state.journal.take();
        // The journal's destructor is the caller's code, so it runs without the lock.
        drop(state);
        drop(journal);
        result.is_ok()
    }

    /// Calls `inspect` with the state locked. `inspect` must cause no effects.
    pub(super) fn inspect<T>(&self, inspect: impl FnOnce(&mut DriverState) -> T) -> T {
        inspect(&mut self.0.lock())
    }

    /// Changes the state, and carries out the effects.
    pub(super) fn mutate<T>(
        &self,
        mutate: impl FnOnce(&mut DriverState, Instant) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut state = self.0.lock();
        state.check_running()?;
        let now = Instant::now();
        let result = mutate(&mut state, now);
        state.update_ports();
        // Wake the server's thread, because its deadline may be out of date.
        state.sockets.iter().for_each(Sockets::wake);
        state.run_once(now)?;
        result
    }

    /// Runs a command on the ensemble, and carries out its effects.
    pub(super) fn run_command<T>(
        &self,
        command: impl FnOnce(&mut server::Ensemble, Instant) -> Result<T, ServerError>,
    ) -> io::Result<T> {
        self.mutate(|state, now| command(&mut state.network.ensemble, now).map_err(to_io_error))
    }

    /// Calls `is_done`, without the lock, until it returns true.
    pub(super) fn wait(
        &self,
        timeout: Duration,
        what: &str,
        mut is_done: impl FnMut() -> bool,
    ) -> io::Result<()> {
        let deadline = Deadline::after(timeout);
        let mut backoff = Duration::from_micros(100);
        loop {
            // Check the deadline first, so that `is_done` is called once more after the timeout.
            let is_over = deadline.is_over();
            if is_done() {
                return Ok(());
            }
            self.0.lock().check_running()?;
            if is_over {
                return Err(io::Error::new(ErrorKind::TimedOut, format!("{what} in {timeout:?}")));
            }
            thread::sleep(backoff);
            backoff = (2 * backoff).min(Duration::from_millis(10));
        }
    }
}

/// The server's thread. Its drop closes the sockets, even after a panic.
struct ServerThread(Driver);

impl ServerThread {
    fn run(&self, mut poll: Poll, mut next_run: Option<Instant>) {
        let mut events = Events::with_capacity(256);
        loop {
            let timeout = next_run.map(|time| time.saturating_duration_since(Instant::now()));
            let polled = poll.poll(&mut events, timeout);
            let state = &mut *self.0.0.lock();
            if let Some(error) = polled.err().filter(|error| error.kind() != ErrorKind::Interrupted)
            {
                log::error!("the test server ends, because it cannot poll: {error}");
                state.shut_down(error);
            }
            if let Some(sockets) = &mut state.sockets {
                events.iter().for_each(|event| sockets.record_event(event));
                sockets.read(&mut state.network, Instant::now());
            }
            // Read the clock again after the sockets, so that no request is handled at a time
            // before it was sent.
            let Ok(next) = state.run_once(Instant::now()) else { return };
            next_run = next;
        }
    }
}

impl Drop for ServerThread {
    fn drop(&mut self) {
        self.0.0.lock().shut_down(io::Error::other("its thread has panicked"));
    }
}

pub(super) fn to_io_error(error: ServerError) -> io::Error {
    let kind = match error {
        ServerError::InvalidSetting(_) => ErrorKind::InvalidInput,
        ServerError::NoMember(_) | ServerError::NoSession(_) | ServerError::NoNode(_) => {
            ErrorKind::NotFound
        }
        ServerError::UnreadableData(_) => ErrorKind::InvalidData,
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, error.to_string())
}

/// Fails the test by panicking, unless the thread is already panicking. For use in destructors.
#[allow(clippy::panic, reason = "a panic is how a test fails")]
pub(super) fn fail_test(why: &str) {
    if !thread::panicking() {
        panic!("{why}");
    }
}
