//! What this library logs. `log.c` writes the lines.
//!
//! A program may give each handle a function for its lines. What the client logs on its own threads
//! belongs to a handle too: the threads have the handle's ticket in their names.

use std::ffi::{CString, c_char, c_int};
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::thread;

pub(crate) type LogFn = unsafe extern "C" fn(*const c_char);

pub(crate) const ERROR: c_int = 1;
pub(crate) const INFO: c_int = 3;
pub(crate) const DEBUG: c_int = 4;

unsafe extern "C" {
    static mut logLevel: c_int;
    fn log_message(
        callback: Option<LogFn>,
        level: c_int,
        line: c_int,
        function: *const c_char,
        format: *const c_char,
        ...
    );
}

pub(crate) fn is_on(level: c_int) -> bool {
    // SAFETY: the variable lives as long as the process. Programs write it without a lock.
    let chosen = unsafe { AtomicI32::from_ptr(&raw mut logLevel) };
    level <= chosen.load(Ordering::Relaxed)
}

/// Logs a line in the name of a function of the C API.
pub(crate) fn write(callback: Option<LogFn>, level: c_int, function: &str, line: &str) {
    if !is_on(level) {
        return;
    }
    let text = |text: &str| CString::new(text.replace('\0', "")).unwrap_or_default();
    let (function, line) = (text(function), text(line));
    // SAFETY: the format takes one text.
    unsafe { log_message(callback, level, 0, function.as_ptr(), c"%s".as_ptr(), line.as_ptr()) };
}

/// Receives what the client logs.
pub(crate) struct Logger {
    /// Returns the program's log function for the handle with this ticket.
    pub(crate) callback_of: fn(usize) -> Option<LogFn>,
}

impl log::Log for Logger {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        is_on(level(metadata))
    }

    fn log(&self, record: &log::Record<'_>) {
        if self.enabled(record.metadata()) {
            let callback = thread::current().name().and_then(ticket).and_then(self.callback_of);
            let text = record.args().to_string();
            write(callback, level(record.metadata()), "zookeeper", &text);
        }
    }

    fn flush(&self) {}
}

fn level(line: &log::Metadata<'_>) -> c_int {
    match line.level() {
        log::Level::Error => ERROR,
        // Operators look there for the cause of `ZCONNECTIONLOSS` and `ZAUTHFAILED`.
        log::Level::Warn if line.target() == "zookeeper_blocking::io::outage" => ERROR,
        // Some programs open a handle for each request.
        log::Level::Warn if line.target() == "zookeeper_blocking::io::advice" => INFO,
        log::Level::Warn => 2,
        log::Level::Info => INFO,
        log::Level::Debug => DEBUG,
        // Off in C programs.
        log::Level::Trace => 5,
    }
}

/// Returns the ticket in the name of a client's thread.
fn ticket(thread: &str) -> Option<usize> {
    thread.strip_prefix("zk-")?.split_once(' ')?.1.parse().ok()
}

/// Makes the client log here.
pub(crate) fn start(logger: &'static Logger) {
    // Not a `Once`, for which a forked child might wait for ever.
    static IS_STARTED: AtomicBool = AtomicBool::new(false);
    if !IS_STARTED.swap(true, Ordering::AcqRel) && log::set_logger(logger).is_ok() {
        log::set_max_level(log::LevelFilter::Debug);
    }
}
