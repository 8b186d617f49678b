//! What this library logs. `log.c` writes the lines.
//!
//! The caller may set a log callback for each handle. The client's threads have the handle's id in
//! their names, so that their log records reach the right callback.

use std::cell::Cell;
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

pub(crate) fn is_enabled(level: c_int) -> bool {
    // SAFETY: the variable lives as long as the process. Programs write it without a lock.
    let chosen = unsafe { AtomicI32::from_ptr(&raw mut logLevel) };
    level <= chosen.load(Ordering::Relaxed)
}

/// Logs a line under the name of a function of the C API.
pub(crate) fn write(callback: Option<LogFn>, level: c_int, function: &str, line: &str) {
    if !is_enabled(level) {
        return;
    }
    let text = |text: &str| CString::new(text.replace('\0', "")).unwrap_or_default();
    let function = text(function);
    let line = text(line);
    // SAFETY: the format takes one string.
    unsafe { log_message(callback, level, 0, function.as_ptr(), c"%s".as_ptr(), line.as_ptr()) };
}

thread_local! {
    /// Whether this thread is passing a line of the client to the program.
    pub(crate) static IS_CLIENT_LOGGING: Cell<bool> = const { Cell::new(false) };
}

/// Receives what the client logs.
pub(crate) struct Logger {
    /// Returns the log callback of the handle with this id.
    pub(crate) log_callback_of_handle: fn(usize) -> Option<LogFn>,
}

impl log::Log for Logger {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        is_enabled(c_log_level(metadata))
    }

    fn log(&self, record: &log::Record<'_>) {
        if self.enabled(record.metadata()) {
            let callback = thread::current()
                .name()
                .and_then(handle_id_from_thread_name)
                .and_then(self.log_callback_of_handle);
            let text = record.args().to_string();
            let text = crate::variables::with_variable_name(&text).unwrap_or(text);
            let was_logging = IS_CLIENT_LOGGING.replace(true);
            write(callback, c_log_level(record.metadata()), "zookeeper", &text);
            IS_CLIENT_LOGGING.set(was_logging);
        }
    }

    fn flush(&self) {}
}

fn c_log_level(line: &log::Metadata<'_>) -> c_int {
    match line.level() {
        log::Level::Error => ERROR,
        // Operators search the error log for the cause of `ZCONNECTIONLOSS` and `ZAUTHFAILED`.
        log::Level::Warn if line.target() == "zookeeper_blocking::io::outage" => ERROR,
        // As warnings, the client's hints would flood the log of a program that opens a handle for
        // each request.
        log::Level::Warn if line.target() == "zookeeper_blocking::io::advice" => INFO,
        log::Level::Warn => 2,
        log::Level::Info => INFO,
        log::Level::Debug => DEBUG,
        // Above the highest level of the C API, so never logged.
        log::Level::Trace => 5,
    }
}

/// Extracts the handle id from the name of a client thread.
fn handle_id_from_thread_name(thread: &str) -> Option<usize> {
    thread.strip_prefix("zk-")?.split_once(' ')?.1.parse().ok()
}

/// Installs `logger` as the global logger, once.
pub(crate) fn install(logger: &'static Logger) {
    // Not a `Once`: if the process forks while a `Once` runs, the child waits for it for ever.
    static IS_INSTALLED: AtomicBool = AtomicBool::new(false);
    if !IS_INSTALLED.swap(true, Ordering::AcqRel) && log::set_logger(logger).is_ok() {
        log::set_max_level(log::LevelFilter::Debug);
    }
}
