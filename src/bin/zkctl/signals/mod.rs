//! What happens on Ctrl-C and the other signals that end a process.
//!
//! The first signal closes the session, so that its ephemeral nodes are deleted at once; another
//! signal, at least a second later, ends the process immediately. A command that runs a child
//! process gets the signals instead ([`Signals::take`]).

mod masks;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{io, process, thread};

use crossbeam_channel::{Receiver, Sender, unbounded};
use parking_lot::Mutex;
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use zookeeper_blocking::{Client, WeakClient};

pub(crate) use masks::{ignores_hangup, is_any_pending};

use crate::failure::Failure;
use masks::{handled_signals, ignored_signals, mask};

#[derive(Clone)]
pub(crate) struct Signals(Arc<Mutex<SignalState>>);

struct SignalState {
    shutdown: Shutdown,
    /// Gets the signals while a command handles them itself.
    taker: Option<Sender<i32>>,
    /// Whether there has ever been a taker.
    has_had_taker: bool,
    /// The signals that have arrived, and have neither gone to a taker nor ended the process yet.
    undelivered: SignalsInfo,
    /// The last SIGINT or SIGQUIT, if the taker has got it.
    taken_signal: Option<i32>,
    /// The last of SIGINT, SIGQUIT and SIGTERM.
    end_signal: LastSignal,
    /// The last of SIGINT and SIGTERM.
    interruption: LastSignal,
    /// The last of the other signals, which a job may take for a request to reload.
    other_signal: LastSignal,
    /// Keeps the origin of each SIGINT until the exit.
    interrupts: SignalsInfo<WithRawSiginfo>,
    exiting_since: Option<Instant>,
}

impl SignalState {
    fn reset(&mut self) {
        self.taken_signal = None;
        self.end_signal.reset();
        self.interruption.reset();
        self.other_signal.reset();
        self.interrupts.pending().for_each(drop);
    }

    /// Sends the signals that have arrived to the taker. Returns those that it has not got.
    fn deliver(&mut self) -> Vec<i32> {
        let mut untaken = Vec::new();
        for signal in self.undelivered.pending() {
            let is_taken = self.taker.as_ref().is_some_and(|it| it.send(signal).is_ok());
            if matches!(signal, SIGINT | SIGQUIT) {
                self.taken_signal = is_taken.then_some(signal);
            }
            if !is_taken {
                untaken.push(signal);
            }
        }
        untaken
    }
}

/// The last of several signals. The signal handler itself records it, because a child process can
/// die of the same Ctrl-C before the thread for signals has run.
struct LastSignal(Arc<AtomicUsize>);

impl LastSignal {
    fn record(signals: impl Iterator<Item = i32>) -> io::Result<Self> {
        let last = Arc::<AtomicUsize>::default();
        for signal in signals {
            signal_hook::flag::register_usize(signal, Arc::clone(&last), signal as usize)?;
        }
        Ok(Self(last))
    }

    fn get(&self) -> Option<i32> {
        i32::try_from(self.0.load(Ordering::SeqCst)).ok().filter(|signal| *signal != 0)
    }

    fn reset(&self) {
        self.0.store(0, Ordering::SeqCst);
    }
}

/// The work to do before a signal ends the process or a line of the shell.
#[derive(Default)]
struct Shutdown {
    /// Runs before the clients are closed.
    clean_up: Option<Box<dyn FnOnce() + Send>>,
    /// Ends a line of the shell, so that the clients can stay open.
    cancel: Option<Box<dyn FnOnce() + Send>>,
    clients: Vec<WeakClient>,
}

/// Undoes [`Signals::before_closing`] or [`Signals::on_interrupt`] when it is dropped.
#[must_use = "dropping it cancels the clean-up"]
pub(crate) struct CleanUp(Signals);

impl Drop for CleanUp {
    fn drop(&mut self) {
        let clean_up = self.0.0.lock().shutdown.clean_up.take();
        let cancel = self.0.0.lock().shutdown.cancel.take();
        // Drop the closures outside the lock, because they may own a client.
        drop((clean_up, cancel));
    }
}

/// Receives the signals until it is dropped. Then they go where they went before.
#[must_use = "dropping it gives the signals back"]
pub(crate) struct TakenSignals {
    signals: Signals,
    receiver: Receiver<i32>,
    previous_taker: Option<Sender<i32>>,
}

impl Deref for TakenSignals {
    type Target = Receiver<i32>;

    fn deref(&self) -> &Receiver<i32> {
        &self.receiver
    }
}

impl Drop for TakenSignals {
    fn drop(&mut self) {
        let mut state = self.signals.0.lock();
        // A child process can die of a Ctrl-C before the thread for signals has run. That signal
        // was meant for this taker, and must not end the process or close its clients later.
        state.deliver();
        state.taker = self.previous_taker.take();
    }
}

impl Signals {
    /// Handles the signals from now on, in a thread of its own.
    pub(crate) fn start() -> Result<Self, Failure> {
        Self::try_start().map_err(|error| Failure::io("signals", error))
    }

    fn try_start() -> io::Result<Self> {
        let ignored = ignored_signals();
        if ignored & mask(SIGCHLD) != 0 {
            // Without a handler, the kernel would discard the exit status of each child.
            signal_hook::flag::register(SIGCHLD, Arc::default())?;
        }
        let handled =
            |wanted: &'static [i32]| handled_signals(ignored).filter(|it| wanted.contains(it));
        let signals = Self(Arc::new(Mutex::new(SignalState {
            shutdown: Shutdown::default(),
            taker: None,
            has_had_taker: false,
            taken_signal: None,
            end_signal: LastSignal::record(handled(&[SIGINT, SIGQUIT, SIGTERM]))?,
            interruption: LastSignal::record(handled(&[SIGINT, SIGTERM]))?,
            other_signal: LastSignal::record(handled(&[SIGHUP, SIGUSR1, SIGUSR2]))?,
            interrupts: SignalsInfo::new(handled(&[SIGINT]))?,
            undelivered: SignalsInfo::new(handled_signals(ignored))?,
            exiting_since: None,
        })));
        // Handlers run in this order, so a signal is recorded before it wakes the thread.
        let mut wakeups = signal_hook::iterator::Signals::new(handled_signals(ignored))?;
        // A signal between the first and the last handler has missed some of them. Nothing needs a
        // clean-up yet, so it acts as it would have a moment earlier.
        if let Some(signal) = signals.end_signal().or_else(|| signals.other_signal()) {
            die_of(signal);
            signals.end(signal);
        }
        let handler = signals.clone();
        thread::Builder::new()
            .name("signals".into())
            .spawn(move || wakeups.forever().for_each(|_| handler.handle()))?;
        Ok(signals)
    }

    /// Closes this client when a signal ends the process.
    pub(crate) fn close_at_exit(&self, client: &Client) {
        // Dropping the last handle closes a client, which must not happen under the lock.
        let mut state = self.0.lock();
        let open: Vec<_> = state.shutdown.clients.iter().filter_map(WeakClient::upgrade).collect();
        state.shutdown.clients = open.iter().chain([client]).map(Client::downgrade).collect();
        drop(state);
    }

    /// Runs `clean_up` on another thread if a signal ends the command, while the clients still
    /// work. It must have a deadline of its own.
    pub(crate) fn before_closing(&self, clean_up: impl FnOnce() + Send + 'static) -> CleanUp {
        self.0.lock().shutdown.clean_up = Some(Box::new(clean_up));
        CleanUp(self.clone())
    }

    /// Lets the next [interrupt](Self::interrupt) call `cancel`, instead of closing the clients.
    pub(crate) fn on_interrupt(&self, cancel: impl FnOnce() + Send + 'static) -> CleanUp {
        self.0.lock().shutdown.cancel = Some(Box::new(cancel));
        CleanUp(self.clone())
    }

    /// Receives the signals instead of ending the process, until the result is dropped. Several
    /// results must be dropped in the reverse order of the calls.
    pub(crate) fn take(&self) -> TakenSignals {
        let (sender, receiver) = unbounded();
        let mut state = self.0.lock();
        state.has_had_taker = true;
        let previous_taker = state.taker.replace(sender);
        TakenSignals { signals: self.clone(), receiver, previous_taker }
    }

    /// Whether SIGINT, SIGQUIT or SIGTERM has arrived.
    pub(crate) fn is_end_requested(&self) -> bool {
        self.end_signal().is_some()
    }

    /// Returns the last of these signals.
    pub(crate) fn end_signal(&self) -> Option<i32> {
        self.0.lock().end_signal.get()
    }

    /// Returns the last of SIGINT and SIGTERM, after which no job counts as finished.
    pub(crate) fn interruption(&self) -> Option<i32> {
        self.0.lock().interruption.get()
    }

    fn other_signal(&self) -> Option<i32> {
        self.0.lock().other_signal.get()
    }

    /// Whether a command counts as having failed because of a signal to this process.
    pub(crate) fn has_caused(&self, failure: &Failure) -> bool {
        let is_fatal = |signal| Failure::of_signal(signal).exit_code() == failure.exit_code();
        self.is_end_requested() || self.other_signal().is_some_and(is_fatal)
    }

    /// Forgets the signals so far, because they were meant only for the previous line.
    pub(crate) fn reset(&self) {
        self.0.lock().reset();
    }

    /// Forgets the signals if the last was one of `survived`, and a command has taken it. Any other
    /// signal is ending the process, and [`exit`](Self::exit) needs its origin.
    pub(crate) fn reset_if_taken(&self, survived: &[i32]) {
        let mut state = self.0.lock();
        let taken = state.taken_signal.filter(|signal| survived.contains(signal));
        if taken.is_some() && taken == state.end_signal.get() {
            state.reset();
        }
    }

    /// Cancels the command, or else closes all clients, which ends any command that uses them.
    /// Returns whether there was anything to end.
    pub(crate) fn interrupt(&self) -> bool {
        let cancel = self.0.lock().shutdown.cancel.take();
        if let Some(cancel) = cancel {
            cancel();
            return true;
        }
        let shutdown = std::mem::take(&mut self.0.lock().shutdown);
        close(shutdown) > 0
    }

    /// Blocks for ever if a signal is ending the process. Errors that the command would then print,
    /// such as a closed client, are of no interest.
    pub(crate) fn wait_if_exiting(&self) {
        while self.0.lock().exiting_since.is_some() {
            thread::sleep(CLOSE_TIMEOUT);
        }
    }

    fn handle(&self) {
        let untaken = self.0.lock().deliver();
        untaken.into_iter().for_each(|signal| self.end(signal));
    }

    /// Ends the process after a signal that no command handles.
    pub(crate) fn end(&self, signal: i32) {
        let code = Failure::of_signal(signal).exit_code();
        let mut state = self.0.lock();
        if let Some(since) = state.exiting_since {
            drop(state);
            if since.elapsed() >= REPEAT_WINDOW {
                self.exit(code);
            }
            return;
        }
        state.exiting_since = Some(Instant::now());
        let shutdown = std::mem::take(&mut state.shutdown);
        drop(state);
        // In a thread of its own, so that a second signal is not held up.
        let signals = self.clone();
        let end = move || {
            close(shutdown);
            signals.exit(code)
        };
        if thread::Builder::new().spawn(end).is_err() {
            self.exit(code);
        }
    }

    /// Exits with `code`. After a Ctrl-C, dies of SIGINT instead, if `code` is 130 or no command has
    /// taken the signals.
    ///
    /// bash gets the Ctrl-C too, but goes on with its script unless the command dies of it. A
    /// program that has sent SIGINT by itself gets the exit code.
    pub(crate) fn exit(&self, code: u8) -> ! {
        // The lock is never released, so that only one thread ends the process.
        let mut state = self.0.lock();
        // On Linux, a positive code means that the kernel has sent the signal. On the BSDs, `kill`
        // has a positive code too.
        let has_ctrl_c =
            cfg!(target_os = "linux") && state.interrupts.pending().any(|info| info.si_code > 0);
        let is_fatal = !state.has_had_taker || code == Failure::of_signal(SIGINT).exit_code();
        if has_ctrl_c && is_fatal {
            die_of(SIGINT);
        }
        process::exit(code.into())
    }
}

/// Returns only in the first process of a container, which cannot die of its own signal.
fn die_of(signal: i32) {
    if process::id() != 1 {
        let _ = signal_hook::low_level::emulate_default_handler(signal);
    }
}

/// Cleans up, and closes all clients within one [`CLOSE_TIMEOUT`]. Returns how many still existed.
fn close(Shutdown { clean_up, clients, .. }: Shutdown) -> usize {
    if let Some(clean_up) = clean_up {
        clean_up();
    }
    let start = Instant::now();
    let mut closed = 0;
    for client in clients.iter().filter_map(WeakClient::upgrade) {
        // The session expires by itself if no server answers.
        let _ = client.close_timeout(CLOSE_TIMEOUT.saturating_sub(start.elapsed()));
        closed += 1;
    }
    closed
}

/// A server that does not answer must not delay the end of a script; the session expires instead.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A signal that comes this soon after the first counts as the same: `timeout` sends its signal
/// twice, to its child and to its process group.
pub(crate) const REPEAT_WINDOW: Duration = Duration::from_secs(1);
