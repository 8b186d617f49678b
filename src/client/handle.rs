//! The state that all handles of one client share: its threads, and how they end.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::error::{At, Error, Result, Unfinished};
use crate::io::command::Command;
use crate::io::shared::Shared;
use crate::io::startup::Threads;
use crate::log_targets::OUTAGE;
use crate::logging::client_log;

#[derive(Debug)]
pub(crate) struct ClientCore {
    pub(crate) shared: Arc<Shared>,
    /// The threads. The call that ends the client takes them out and joins them.
    threads: Mutex<Option<Threads>>,
    event_thread: thread::ThreadId,
    /// The close timeout, if the program has chosen one.
    close_timeout: Option<Duration>,
}

impl ClientCore {
    pub(crate) fn new(
        shared: Arc<Shared>,
        threads: Threads,
        close_timeout: Option<Duration>,
    ) -> Self {
        let event_thread = threads.event.thread().id();
        Self { shared, threads: Mutex::new(Some(threads)), event_thread, close_timeout }
    }

    pub(crate) fn close_timeout(&self) -> Duration {
        self.close_timeout.unwrap_or(DEFAULT_CLOSE_TIMEOUT)
    }

    /// Returns until when an end that begins now waits for the submitted writes. Only a close
    /// timeout that the program has chosen limits that wait.
    pub(crate) fn writes_until(&self, timeout: Option<Duration>) -> Instant {
        self.shared.submitted_writes.wait_until(timeout.or(self.close_timeout).map(deadline_after))
    }

    /// Ends the client: sends the requests submitted before, closes the session and ends both
    /// threads. `timeout` replaces the client's close timeout.
    pub(crate) fn close(&self, timeout: Option<Duration>) -> Result<()> {
        let at = || At::new("close", "");
        if self.shared.is_forked() {
            return Err(Error::Forked { at: at() });
        }
        let writes_until = self.writes_until(timeout);
        let deadline = deadline_after(timeout.unwrap_or_else(|| self.close_timeout()));
        // If this cannot be queued, the IO thread has already ended.
        let _ = self.shared.command(Command::Close { deadline, writes_until });
        let has_ended = self.wait_closed(deadline, writes_until);
        self.log_unread_failures();
        if self.shared.submitted_writes.has_lost_write() {
            Err(Error::unfinished("close", Unfinished::Writes))
        } else if !has_ended {
            Err(Error::Timeout { sent: true, at: at() })
        } else if self.shared.published.is_session_ended() {
            Ok(())
        } else {
            Err(Error::unfinished("close", Unfinished::Close))
        }
    }

    fn log_unread_failures(&self) {
        if let Some(count) = self.shared.submitted_writes.unlogged_total() {
            client_log!(
                Warn,
                self.shared.label,
                "{count} writes have failed, and nobody has read their results"
            );
        }
    }

    /// Ends the client without waiting. Without a session, the shutdown takes microseconds. With a
    /// session, it continues in the background, and dropping the last handle does not wait for it.
    /// A server may have accepted the client after the caller stopped waiting. If the client
    /// `is_attached` to an existing session, that session stays alive.
    pub(crate) fn abandon(&self, is_attached: bool) {
        let deadline = Instant::now() + self.close_timeout().min(MAX_DROP_WAIT);
        let close = Command::Close { deadline, writes_until: deadline };
        let end = if is_attached { Command::Leave } else { close };
        let _ = self.shared.command(end);
        if !self.wait_ended(Instant::now()) {
            drop(self.threads.lock().take());
        }
    }

    /// Like [`wait_ended`](Self::wait_ended), but the IO thread may go on until `writes_until`. If
    /// it does, the callbacks of the last writes get a little more time.
    fn wait_closed(&self, deadline: Instant, writes_until: Instant) -> bool {
        if writes_until <= deadline || self.shared.wait_ended(deadline + REPORT_TIME, false) {
            return self.wait_ended(deadline);
        }
        self.shared.wait_ended(writes_until + REPORT_TIME, false);
        self.wait_ended(writes_until.min(Instant::now() + self.close_timeout()))
    }

    /// Waits for the threads to end, and joins them. On the event thread, which cannot wait for
    /// itself, this waits only for the IO thread.
    pub(crate) fn wait_ended(&self, deadline: Instant) -> bool {
        let on_event_thread = thread::current().id() == self.event_thread;
        if !self.shared.wait_ended(deadline + REPORT_TIME, !on_event_thread) {
            return false;
        }
        if let Some(threads) = self.threads.lock().take() {
            // Both threads are past their last statement, so this takes microseconds.
            let _ = threads.io.join();
            if !on_event_thread {
                let _ = threads.event.join();
            }
        }
        true
    }
}

impl Drop for ClientCore {
    /// Closes the session, and waits briefly for the confirmation. If the process exits right
    /// afterwards, its ephemeral nodes should not remain until the session times out.
    fn drop(&mut self) {
        if self.shared.is_forked() {
            // The threads belong to the parent process, and their handles are meaningless here.
            std::mem::forget(self.threads.lock().take());
            return;
        }
        if self.threads.lock().is_none() {
            return;
        }
        let deadline = Instant::now() + self.close_timeout().min(MAX_DROP_WAIT);
        let writes_until = self.writes_until(None);
        if self.shared.command(Command::Close { deadline, writes_until }).is_err() {
            // The client has already ended. Join its threads if that has not been done yet.
            self.wait_ended(Instant::now());
        } else if thread::current().id() != self.event_thread {
            self.wait_closed(deadline, writes_until);
            self.log_unread_failures();
            if !self.shared.published.is_session_ended() {
                client_log!(Warn, self.shared.label, target: OUTAGE,
                    "no server has confirmed the close: the session and its ephemeral nodes remain \
                     until it times out"
                );
            }
        }
    }
}

/// Returns the time `timeout` from now. If that is too far in the future for `Instant`, returns a
/// time one year from now.
pub(crate) fn deadline_after(timeout: Duration) -> Instant {
    Instant::now() + timeout.min(Duration::from_secs(365 * 24 * 3600))
}

/// How long dropping the last handle waits for the session to close.
const MAX_DROP_WAIT: Duration = Duration::from_secs(1);

const DEFAULT_CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The IO thread itself keeps the deadlines of an end, and gets this long to report the result.
pub(crate) const REPORT_TIME: Duration = Duration::from_millis(100);
