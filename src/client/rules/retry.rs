//! Whether a failed request is sent again.

use crate::client::Scope;
use crate::error::{Applied, Error};

/// Whether a request may be sent again after its reply was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Yes: it changes nothing.
    Read,
    /// Yes: a second attempt does no harm. If that one is refused, the first may be the reason, and
    /// the error says [`Applied::Unknown`].
    Idempotent,
    /// No. The caller gets the error, which says [`Applied::Unknown`].
    IfNotApplied,
    /// No, and after no other failure either: the caller decides anew what to send.
    Never,
}

impl Repeat {
    /// Whether a patient call or a background request sends the request again after `error`.
    pub(in crate::client) fn permits(self, scope: &Scope, error: &Error) -> bool {
        match self {
            Self::Read | Self::Idempotent => scope.is_retryable(error),
            Self::IfNotApplied => scope.is_retryable(error) && error.applied() == Applied::No,
            Self::Never => false,
        }
    }
}
