//! The error codes of the C API, and its numbers for states and events.

use std::ffi::{c_char, c_int};

use zookeeper_blocking::{Code, Error, EventKind, RecipeError, SessionState};

pub(crate) const ZOK: c_int = 0;
pub(crate) const ZSYSTEMERROR: c_int = -1;
pub(crate) const ZRUNTIMEINCONSISTENCY: c_int = -2;
pub(crate) const ZCONNECTIONLOSS: c_int = -4;
pub(crate) const ZMARSHALLINGERROR: c_int = -5;
pub(crate) const ZUNIMPLEMENTED: c_int = -6;
pub(crate) const ZOPERATIONTIMEOUT: c_int = -7;
pub(crate) const ZBADARGUMENTS: c_int = -8;
pub(crate) const ZINVALIDSTATE: c_int = -9;
pub(crate) const ZNONODE: c_int = -101;
pub(crate) const ZSESSIONEXPIRED: c_int = -112;
pub(crate) const ZAUTHFAILED: c_int = -115;
pub(crate) const ZCLOSING: c_int = -116;
pub(crate) const ZNOWATCHER: c_int = -121;

/// The states of a handle. Apache's library also reports 999 before its first connection attempt,
/// and 0 between attempts.
pub(crate) const CLOSED: c_int = 0;
pub(crate) const CONNECTING: c_int = 1;
pub(crate) const CONNECTED: c_int = 3;
pub(crate) const READ_ONLY: c_int = 5;
pub(crate) const EXPIRED: c_int = -112;
pub(crate) const AUTH_FAILED: c_int = -113;

/// The event for a change of the session's state. Its path is empty.
pub(crate) const SESSION_EVENT: c_int = -1;
pub(crate) const DELETED_EVENT: c_int = 2;

/// Returns the code of a failed call.
pub(crate) fn from_error(error: &Error) -> c_int {
    match error {
        // The handle is closing. Later calls get `ZINVALIDSTATE`.
        Error::Closed { .. } => ZCLOSING,
        Error::Forked { .. } | Error::Start { .. } => ZINVALIDSTATE,
        Error::ConnectionLoss { .. } | Error::Connect { .. } => ZCONNECTIONLOSS,
        // The call timed out while it waited for a connection.
        Error::Timeout { sent: false, .. } => ZCONNECTIONLOSS,
        Error::Timeout { .. } | Error::Recipe { why: RecipeError::TimedOut { .. }, .. } => {
            ZOPERATIONTIMEOUT
        }
        // The node of the lock is gone.
        Error::Recipe { why: RecipeError::NotHeld, .. } => ZNONODE,
        Error::AuthFailed { .. } => ZAUTHFAILED,
        Error::Invalid { .. } => ZBADARGUMENTS,
        Error::Protocol { .. } | Error::TooLarge { .. } => ZMARSHALLINGERROR,
        _ => error.code().map_or(ZSYSTEMERROR, Code::raw),
    }
}

/// Returns the C constant for a session state, or `None` for states that the C API lacks.
pub(crate) fn from_state(state: SessionState) -> Option<c_int> {
    match state {
        SessionState::Connected => Some(CONNECTED),
        SessionState::ReadOnly => Some(READ_ONLY),
        SessionState::Disconnected => Some(CONNECTING),
        SessionState::Expired => Some(EXPIRED),
        SessionState::AuthFailed => Some(AUTH_FAILED),
        _ => None,
    }
}

/// Returns the C event type of a node event, or `None` for any other kind of event.
pub(crate) fn from_event(kind: EventKind) -> Option<c_int> {
    match kind {
        EventKind::Created => Some(1),
        EventKind::Deleted => Some(DELETED_EVENT),
        EventKind::DataChanged => Some(3),
        EventKind::ChildrenChanged => Some(4),
        EventKind::Unknown(other) => Some(other),
        _ => None,
    }
}

/// Describes a code. Some programs compare these exact strings.
#[unsafe(no_mangle)]
extern "C" fn zerror(code: c_int) -> *const c_char {
    let text = match code {
        0 => c"ok",
        -1 => c"system error",
        -2 => c"run time inconsistency",
        -3 => c"data inconsistency",
        -4 => c"connection loss",
        -5 => c"marshalling error",
        -6 => c"unimplemented",
        -7 => c"operation timeout",
        -8 => c"bad arguments",
        -9 => c"invalid zhandle state",
        -13 => {
            c"no quorum of new config is connected and up-to-date with the leader of last committed config - try invoking reconfiguration after new servers are connected and synced"
        }
        -14 => {
            c"Another reconfiguration is in progress -- concurrent reconfigs not supported (yet)"
        }
        -100 => c"api error",
        -101 => c"no node",
        -102 => c"not authenticated",
        -103 => c"bad version",
        -108 => c"no children for ephemerals",
        -110 => c"node exists",
        -111 => c"not empty",
        -112 => c"session expired",
        -113 => c"invalid callback",
        -114 => c"invalid acl",
        -115 => c"authentication failed",
        -116 => c"zookeeper is closing",
        -117 => c"(not error) no server responses to process",
        -118 => c"session moved to another server, so operation is ignored",
        -119 => c"state-changing request is passed to read-only server",
        -120 => c"attempt to create ephemeral node on a local session",
        -121 => c"the watcher couldn't be found",
        -123 => {
            c"attempts to perform a reconfiguration operation when reconfiguration feature is disable"
        }
        -124 => {
            c"session closed by server because client is required to do SASL authentication"
        }
        -127 => c"Operation was throttled due to high load",
        // SAFETY: the function accepts every number.
        1.. => return unsafe { libc::strerror(code) },
        _ => c"unknown error",
    };
    text.as_ptr()
}
