//! The likely causes of a refusal that the server's answer does not show.
//!
//! The causes are known when a client is built, and needed much later, in the message of a failure.

use std::sync::{Mutex, OnceLock, PoisonError};

static UNUSUAL_SCHEME_HINT: OnceLock<String> = OnceLock::new();
static WITHHELD_NOTE: Mutex<Option<String>> = Mutex::new(None);

/// Records that a line with credentials has a scheme that only a server's plugin can know.
pub(crate) fn record_unusual_scheme(source: &str, line: usize) {
    UNUSUAL_SCHEME_HINT.get_or_init(|| {
        format!(
            "{source}: line {line} begins with a scheme that the server may not have; \
             for a password, write digest:USER:PASSWORD or sasl:USER:PASSWORD"
        )
    });
}

/// Returns the likely cause if a server has refused the login.
pub(crate) fn unusual_scheme() -> Option<&'static str> {
    UNUSUAL_SCHEME_HINT.get().map(String::as_str)
}

/// Records the note that certain servers do not get the profile's credentials.
pub(crate) fn record_withheld(note: String) {
    *WITHHELD_NOTE.lock().unwrap_or_else(PoisonError::into_inner) = Some(note);
}

/// Returns the note about withheld credentials, which names the servers.
pub(crate) fn withheld() -> Option<String> {
    WITHHELD_NOTE.lock().unwrap_or_else(PoisonError::into_inner).clone()
}
