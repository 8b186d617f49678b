//! Turns log records into events, unless the program has its own logger.
//!
//! The crate `log` has one logger for the whole real process, and nobody can replace it.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use crate::{kernel, thread_mode};

static HAS_OWN_LOGGER: AtomicBool = AtomicBool::new(false);

pub(crate) fn install() {
    match log::set_logger(&EventLogger) {
        Ok(()) => log::set_max_level(log::LevelFilter::Debug),
        Err(_) => HAS_OWN_LOGGER.store(true, Relaxed),
    }
}

/// Returns a line that says why the events may lack log records, or nothing.
pub(crate) fn note_on_events() -> &'static str {
    if !HAS_OWN_LOGGER.load(Relaxed) {
        return "";
    }
    "The program has installed its own logger, so the events have only the log records that this \
     logger prints. Raise its level to see those of the client and the server.\n"
}

/// Returns advice to append to the `message` of a panic if it is about a second logger, or nothing.
pub(crate) fn advice_on_panic(message: &str) -> &'static str {
    if !message.contains("SetLoggerError") {
        return "";
    }
    "; all simulated processes share one logger, which is installed already: ignore this error, \
     as `let _ = env_logger::try_init()` does"
}

/// The logger of a simulation, which stores log records as events.
struct EventLogger;

impl log::Log for EventLogger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        thread_mode::is_simulated()
    }

    fn log(&self, record: &log::Record<'_>) {
        if thread_mode::is_simulated() {
            let text = record.args().to_string();
            kernel::with(|kernel| kernel.log(&text, record.level() >= log::Level::Debug));
        }
    }

    fn flush(&self) {}
}
