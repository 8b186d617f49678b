//! The failures of requests that get no usable reply.

use crate::proto::code::Code;

/// Why there is no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    ConnectionLoss {
        sent: bool,
    },
    Timeout {
        sent: bool,
    },
    SessionExpired {
        sent: bool,
    },
    AuthFailed {
        sent: bool,
    },
    Closed {
        sent: bool,
    },
    TooLarge {
        len: usize,
        limit: usize,
    },
    /// The request was not sent, and fails as if the server had refused it with this code.
    Refused(Code),
    /// The request was not sent, because the servers could not log the end of the session after it.
    TooManyEphemerals,
}
