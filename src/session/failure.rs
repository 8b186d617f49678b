//! The failures of requests that get no usable reply.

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
    /// The request was not sent, because the server does not seem to know its opcode.
    Unimplemented,
}
