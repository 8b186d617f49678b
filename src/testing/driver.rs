//! The server's thread, and the state that it shares with the handles.
//!
//! Whoever holds the lock drives the server. A verb changes the state and then takes a turn itself,
//! so its effects have reached the journal and the sockets when it returns.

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

pub(super) struct State {
    pub(super) network: Network,
    /// `None` after the ensemble was dropped.
    pub(super) sockets: Option<Sockets>,
    pub(super) journal: Option<Journal>,
    /// A message starts the action, and dropping the sender cancels it.
    pub(super) actions: BTreeMap<(ProxyId, FaultId), Sender<FaultId>>,
    /// Why the server has ended.
    end: Option<io::Error>,
}

impl State {
    pub(super) fn new(network: Network, sockets: Sockets, journal: Option<Journal>) -> Self {
        Self { network, sockets: Some(sockets), journal, actions: BTreeMap::new(), end: None }
    }

    /// Fails if the server has ended.
    pub(super) fn check(&self) -> io::Result<()> {
        let Some(end) = &self.end else { return Ok(()) };
        Err(io::Error::new(end.kind(), format!("the server has ended: {end}")))
    }

    fn end(&mut self, why: io::Error) {
        self.end.get_or_insert(why);
        if let Some(sockets) = &mut self.sockets {
            sockets.close();
            sockets.wake();
        }
    }

    /// Does all that is due, and returns when the next turn is.
    fn turn(&mut self, now: Instant) -> io::Result<Option<Instant>> {
        self.check()?;
        self.network.run(now);
        // The server counts as ended meanwhile, and stays so if the journal panics.
        self.end = Some(ErrorKind::Other.into());
        let stored = self.handle_notices();
        self.end = None;
        if let Err(error) = stored {
            log::error!("the test server ends, because its journal failed: {error}");
            self.end(error);
            self.check()?;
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
                    self.journal.as_mut().map_or(Ok(()), |journal| journal.append(&record))?;
                }
                Notice::Action(proxy, id) => {
                    if let Some(start) = self.actions.remove(&(proxy, id)) {
                        let _ = start.try_send(id);
                    }
                }
                Notice::Unimplemented(what) => log::warn!("{what}"),
                Notice::Rejected(peer, why) => log::info!("closed the connection of {peer}: {why}"),
            }
        }
        let ensemble = &self.network.ensemble;
        self.journal.as_mut().map_or(Ok(()), |journal| journal.snapshot_if_due(ensemble))
    }
}

/// A handle of the state.
#[derive(Clone)]
pub(super) struct Driver(Arc<Mutex<State>>);

impl Driver {
    /// Takes the first turn, and starts the thread.
    pub(super) fn start(mut state: State, poll: Poll) -> io::Result<(Self, JoinHandle<()>)> {
        let next_turn = state.turn(Instant::now())?;
        let driver = Self(Arc::new(Mutex::new(state)));
        let serving = Serving(driver.clone());
        let thread = thread::Builder::new().name("zk-server".to_owned());
        Ok((driver, thread.spawn(move || serving.run(poll, next_turn))?))
    }

    /// Ends the thread, and closes all descriptors. Returns whether the thread ended without a
    /// panic.
    pub(super) fn stop(&self, thread: JoinHandle<()>) -> bool {
        self.0.lock().end(io::Error::new(ErrorKind::NotConnected, "it was dropped"));
        let result = thread.join();
        let mut state = self.0.lock();
        state.sockets = None;
        let journal = state.journal.take();
        // The journal's destructor is the program's code.
        drop(state);
        drop(journal);
        result.is_ok()
    }

    /// Gives access to the state, for what causes no effects.
    pub(super) fn look<T>(&self, look: impl FnOnce(&mut State) -> T) -> T {
        look(&mut self.0.lock())
    }

    /// Changes the state, and carries out the effects.
    pub(super) fn act<T>(
        &self,
        act: impl FnOnce(&mut State, Instant) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut state = self.0.lock();
        state.check()?;
        let now = Instant::now();
        let result = act(&mut state, now);
        // The thread's deadline may be out of date. It gets the lock after this turn.
        state.sockets.iter().for_each(Sockets::wake);
        state.turn(now)?;
        result
    }

    /// Calls a verb of the ensemble.
    pub(super) fn command<T>(
        &self,
        verb: impl FnOnce(&mut server::Ensemble, Instant) -> Result<T, ServerError>,
    ) -> io::Result<T> {
        self.act(|state, now| verb(&mut state.network.ensemble, now).map_err(io_error))
    }

    /// Calls `is_done`, without the lock, until it returns true.
    pub(super) fn wait(
        &self,
        timeout: Duration,
        what: &str,
        mut is_done: impl FnMut() -> bool,
    ) -> io::Result<()> {
        let deadline = Deadline::after(timeout);
        let mut pause = Duration::from_micros(100);
        loop {
            // Read first, so that the last call comes after the deadline.
            let is_over = deadline.is_over();
            if is_done() {
                return Ok(());
            }
            self.0.lock().check()?;
            if is_over {
                return Err(io::Error::new(ErrorKind::TimedOut, format!("{what} in {timeout:?}")));
            }
            thread::sleep(pause);
            pause = (2 * pause).min(Duration::from_millis(10));
        }
    }
}

/// The thread's handle. However the thread ends, the sockets are closed.
struct Serving(Driver);

impl Serving {
    fn run(&self, mut poll: Poll, mut next_turn: Option<Instant>) {
        let mut events = Events::with_capacity(256);
        loop {
            let timeout = next_turn.map(|time| time.saturating_duration_since(Instant::now()));
            let polled = poll.poll(&mut events, timeout);
            let state = &mut *self.0.0.lock();
            if let Some(error) = polled.err().filter(|error| error.kind() != ErrorKind::Interrupted)
            {
                log::error!("the test server ends, because it cannot poll: {error}");
                state.end(error);
            }
            if let Some(sockets) = &mut state.sockets {
                events.iter().for_each(|event| sockets.note(event));
                sockets.read(&mut state.network, Instant::now());
            }
            // Taken after the reads, so that no request is handled at a time before it was sent.
            let Ok(next) = state.turn(Instant::now()) else { return };
            next_turn = next;
        }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.0.lock().end(io::Error::other("its thread has panicked"));
    }
}

pub(super) fn io_error(error: ServerError) -> io::Error {
    let kind = match error {
        ServerError::Setting(_) => ErrorKind::InvalidInput,
        ServerError::NoMember(_) | ServerError::NoSession(_) | ServerError::NoNode(_) => {
            ErrorKind::NotFound
        }
        ServerError::Data(_) => ErrorKind::InvalidData,
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, error.to_string())
}

/// Fails the test from a destructor, unless it has failed already.
#[allow(clippy::panic, reason = "a panic is how a test fails")]
pub(super) fn fail_test(why: &str) {
    if !thread::panicking() {
        panic!("{why}");
    }
}
