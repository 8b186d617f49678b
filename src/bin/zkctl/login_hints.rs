//! The likely causes of a refusal that the server's answer does not show.
//!
//! They are known when a client is built, and needed much later, in the message of a failure.

use std::sync::OnceLock;

static UNUSUAL_SCHEME: OnceLock<String> = OnceLock::new();

/// Records that a line with credentials has a scheme that only a server's plugin can know.
pub(crate) fn record_unusual_scheme(source: &str, line: usize) {
    UNUSUAL_SCHEME.get_or_init(|| {
        format!(
            "{source}: line {line} begins with a scheme that the server may not have; \
             for a password, write digest:USER:PASSWORD or sasl:USER:PASSWORD"
        )
    });
}

/// Returns the likely cause if a server has refused the login.
pub(crate) fn unusual_scheme() -> Option<&'static str> {
    UNUSUAL_SCHEME.get().map(String::as_str)
}
