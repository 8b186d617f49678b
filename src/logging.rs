//! Log lines, which begin with the client and the session that they are about.
//!
//! The library logs only through [`client_log`]; `scripts/check-layers` checks that.

use std::fmt;
use std::sync::atomic::{AtomicI64, Ordering};

/// Logs a line about the client with this [`Label`]: `client_log!(Warn, label, "…")`, or
/// `client_log!(Warn, label, target: OUTAGE, "…")`.
macro_rules! client_log {
    ($level:ident, $label:expr, target: $target:expr, $($line:tt)+) => {
        log::log!(
            target: $target,
            log::Level::$level,
            "{}{}",
            $crate::logging::Label::prefix(&$label),
            format_args!($($line)+)
        )
    };
    ($level:ident, $label:expr, $($line:tt)+) => {
        $crate::logging::client_log!($level, $label, target: module_path!(), $($line)+)
    };
}
pub(crate) use client_log;

/// The name of a client, and its current session.
#[derive(Debug, Default)]
pub(crate) struct Label {
    pub(crate) name: Option<String>,
    /// The current session's id, or 0 if there is no session. Only the IO thread changes the id.
    session_id: AtomicI64,
}

impl Label {
    pub(crate) fn new(name: Option<String>) -> Self {
        Self { name, session_id: AtomicI64::new(0) }
    }

    pub(crate) fn session_id(&self) -> i64 {
        self.session_id.load(Ordering::Acquire)
    }

    pub(crate) fn set_session_id(&self, id: i64) {
        self.session_id.store(id, Ordering::Release);
    }

    /// Returns `client NAME, session 0x1: `. A missing name or session is left out.
    pub(crate) fn prefix(&self) -> impl fmt::Display + '_ {
        Prefix(self)
    }
}

struct Prefix<'a>(&'a Label);

impl fmt::Display for Prefix<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.0.name.as_deref().map(str::escape_debug), self.0.session_id()) {
            (None, 0) => Ok(()),
            (None, id) => write!(f, "session {id:#x}: "),
            (Some(name), 0) => write!(f, "client {name}: "),
            (Some(name), id) => write!(f, "client {name}, session {id:#x}: "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_has_the_parts_that_exist_on_one_line() {
        let prefix = |name: Option<&str>, id| {
            let label = Label::new(name.map(Into::into));
            label.set_session_id(id);
            label.prefix().to_string()
        };
        assert_eq!(prefix(None, 0), "");
        assert_eq!(prefix(None, -1), "session 0xffffffffffffffff: ");
        assert_eq!(prefix(Some("a\nb"), 0), "client a\\nb: ");
        assert_eq!(prefix(Some("orders"), 26), "client orders, session 0x1a: ");
    }
}
