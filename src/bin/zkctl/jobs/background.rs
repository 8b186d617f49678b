//! A command in a process group of its own is in the background of zkctl's terminal. So it is stopped
//! if it uses the terminal, as for a password prompt.
//!
//! zkctl does not lend it the terminal. That would put zkctl's own group in the background, where a
//! pager would stop zkctl, and a password for the calling script would go to the shell.

use std::fs::File;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Once};

use rustix::process::{Pid, Signal, kill_process_group};
use signal_hook::consts::{SIGTTIN, SIGTTOU};

use crate::output::tostop::{note_in_background, would_output_stop_zkctl};
use crate::signals::is_any_pending;

/// Shared by the main thread and the thread that waits for the first process.
pub(super) struct BackgroundGroup {
    remedy: &'static str,
    note: Once,
    is_stopped_by_terminal: AtomicBool,
    is_end_requested: AtomicBool,
}

impl BackgroundGroup {
    /// Returns `None` if zkctl has no controlling terminal. With `has_input`, zkctl writes the
    /// command's stdin, so that the user cannot change it.
    pub(super) fn new(has_input: bool) -> Option<Arc<Self>> {
        File::open("/dev/tty").ok()?;
        Some(Arc::new(Self {
            remedy: if has_input { AVOID_PROMPT } else { REDIRECT_INSIDE },
            note: Once::new(),
            is_stopped_by_terminal: false.into(),
            is_end_requested: false.into(),
        }))
    }

    /// Call it when `signal` has stopped the first process.
    pub(super) fn on_stop(&self, first: Pid, signal: i32) {
        // su and runuser block the terminal's signal, and stop themselves when their child stops.
        let is_from_terminal = TERMINAL_SIGNALS.contains(&signal)
            || is_any_pending(first.as_raw_pid(), &TERMINAL_SIGNALS);
        self.is_stopped_by_terminal.store(is_from_terminal, SeqCst);
        if !is_from_terminal {
            return;
        }
        // A prompt that restores the terminal's modes on its way out would never end.
        if self.is_end_requested.load(SeqCst) {
            let _ = kill_process_group(first, Signal::KILL);
        }
        if !would_output_stop_zkctl() {
            self.note.call_once(|| note_in_background(format!("{CAUSE}; {}", self.remedy)));
        }
    }

    /// Call it when zkctl has passed `signal` on. Returns whether SIGCONT must follow, because a
    /// stopped process handles no signal.
    pub(super) fn on_signal(&self, signal: Signal) -> bool {
        match signal {
            Signal::INT | Signal::QUIT | Signal::TERM => {
                self.is_end_requested.store(true, SeqCst);
                true
            }
            // It may mean "reload", which must not resume a command that was stopped on purpose.
            Signal::HUP => self.is_stopped_by_terminal.swap(false, SeqCst),
            _ => false,
        }
    }
}

const TERMINAL_SIGNALS: [i32; 2] = [SIGTTIN, SIGTTOU];

const CAUSE: &str =
    "the command is stopped, because it cannot use the terminal while its stdin is a file or pipe";
const REDIRECT_INSIDE: &str =
    "end zkctl, and move the redirection or pipe into the command: -c 'job <file' </dev/tty";
const AVOID_PROMPT: &str = "end zkctl, and run a command that does not use the terminal";
