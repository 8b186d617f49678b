//! The error codes of the server.

use std::fmt;

/// Defines the enum, its numbers and its messages from one table, so that they always match.
macro_rules! codes {
    ($($(#[doc = $doc:literal])+ $name:ident = $raw:literal, $sentence:literal;)+) => {
        /// An error code from the server, which says why it rejected a request.
        ///
        /// Get it from `Error::code`. The names and numbers are ZooKeeper's own, and a code prints
        /// as a short lowercase message such as `no node` or `bad version`. Two codes are equal if
        /// [`Code::from_raw`] created them from the same number.
        ///
        /// Source: ZooKeeper `KeeperException.java`, enum `Code`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        #[doc(alias("KeeperException", "ZOO_ERRORS"))]
        pub enum Code {
            $($(#[doc = $doc])+ $name,)+
            /// A number that this version of the crate does not know, sent by a newer server or by
            /// another implementation of the protocol.
            Unknown(i32),
        }

        impl Code {
            /// Converts a number to a code. Numbers without a name become [`Code::Unknown`].
            pub const fn from_raw(raw: i32) -> Self {
                match raw {
                    $($raw => Self::$name,)+
                    _ => Self::Unknown(raw),
                }
            }

            /// Returns the number as sent by the server.
            pub const fn raw(self) -> i32 {
                match self {
                    $(Self::$name => $raw,)+
                    Self::Unknown(raw) => raw,
                }
            }
        }

        impl fmt::Display for Code {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Self::$name => f.write_str($sentence),)+
                    Self::Unknown(raw) => write!(f, "unknown error code {raw}"),
                }
            }
        }
    };
}

codes! {
    /// No error. A failed call never returns this code, but the results of a transaction may
    /// contain it.
    Ok = 0, "ok";

    /// An internal error of the server.
    SystemError = -1, "system error";
    /// The server found its own state inconsistent. In a transaction: this operation was not
    /// attempted, or was rolled back, because another one failed.
    RuntimeInconsistency = -2, "runtime inconsistency";
    /// The server found its data inconsistent.
    DataInconsistency = -3, "data inconsistency";
    /// The connection to the server was lost. Servers almost never send this code. This crate
    /// reports a lost connection as [`Error::ConnectionLoss`](crate::Error::ConnectionLoss).
    ConnectionLoss = -4, "connection loss";
    /// The server could not decode the request, or does not know an option in it.
    MarshallingError = -5, "marshalling error";
    /// The server does not support the operation, or has it disabled. For example, nodes with a TTL
    /// require `zookeeper.extendedTypesEnabled=true`.
    Unimplemented = -6, "unimplemented";
    /// The operation took too long on the server.
    OperationTimeout = -7, "operation timeout";
    /// The server rejected the arguments, for example a TTL that is out of range.
    BadArguments = -8, "bad arguments";
    /// The session does not exist. Current servers do not send this code.
    UnknownSession = -12, "unknown session";
    /// No quorum of the new configuration is connected and up to date. Since 3.5.0.
    NewConfigNoQuorum = -13, "no quorum of the new configuration";
    /// Another reconfiguration is in progress. Since 3.5.0.
    ReconfigInProgress = -14, "reconfiguration in progress";

    /// Not an error itself: it marks the start of the codes from -100 to -127, which concern single
    /// calls.
    ApiError = -100, "api error";
    /// The node does not exist. For a create, the parent does not exist. Servers also return this
    /// code for reads of an invalid path.
    NoNode = -101, "no node";
    /// The session's credentials do not permit the operation.
    NoAuth = -102, "not authorized";
    /// The node's version differs from the given one. Nothing was written.
    BadVersion = -103, "bad version";
    /// The parent is an ephemeral node, which cannot have children.
    NoChildrenForEphemerals = -108, "ephemeral nodes have no children";
    /// The node already exists.
    NodeExists = -110, "node exists";
    /// The node has children, so it was not deleted.
    NotEmpty = -111, "not empty";
    /// The session has expired. Its ephemeral nodes are deleted, or are about to be.
    SessionExpired = -112, "session expired";
    /// The callback is invalid. Current servers do not send this code.
    InvalidCallback = -113, "invalid callback";
    /// The ACL is empty, malformed or of an unknown scheme, or it refers to the creator's
    /// identities and the session has none.
    InvalidAcl = -114, "invalid acl";
    /// The server rejected the credentials, or does not know their scheme.
    AuthFailed = -115, "authentication failed";
    /// The session has moved to another server; this connection is out of date.
    SessionMoved = -118, "session moved";
    /// The server has lost its quorum and accepts only reads. Since 3.4.0.
    NotReadOnly = -119, "not possible on a read-only server";
    /// A local session, which only one server knows, cannot create ephemeral nodes. Since 3.5.0.
    EphemeralOnLocalSession = -120, "local sessions cannot have ephemeral nodes";
    /// The watch does not exist. Since 3.5.0.
    NoWatcher = -121, "no watcher";
    /// No reply in time. Servers do not send this code; the Java client uses it itself. Since
    /// 3.5.5.
    RequestTimeout = -122, "request timeout";
    /// Reconfiguration is disabled on the server (`reconfigEnabled=false`). Since 3.5.3.
    ReconfigDisabled = -123, "reconfiguration disabled";
    /// The server requires SASL authentication and has closed the session. Since 3.5.9.
    SessionClosedRequireSaslAuth = -124, "session closed, sasl authentication required";
    /// The write would exceed the quota of a parent node. Nothing was written. Since 3.7.0.
    QuotaExceeded = -125, "quota exceeded";
    /// The server is overloaded and has not performed the operation. Since 3.7.0.
    ThrottledOp = -127, "throttled";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_number_comes_back() {
        for raw in i32::from(i16::MIN)..=i32::from(i16::MAX) {
            assert_eq!(Code::from_raw(raw).raw(), raw);
        }
        for raw in [i32::MIN, i32::MAX] {
            assert_eq!(Code::from_raw(raw), Code::Unknown(raw));
        }
    }

    #[test]
    fn numbers_are_those_of_the_server() {
        let names = [
            (0, Code::Ok),
            (-2, Code::RuntimeInconsistency),
            (-5, Code::MarshallingError),
            (-6, Code::Unimplemented),
            (-8, Code::BadArguments),
            (-13, Code::NewConfigNoQuorum),
            (-101, Code::NoNode),
            (-102, Code::NoAuth),
            (-103, Code::BadVersion),
            (-108, Code::NoChildrenForEphemerals),
            (-110, Code::NodeExists),
            (-111, Code::NotEmpty),
            (-112, Code::SessionExpired),
            (-114, Code::InvalidAcl),
            (-115, Code::AuthFailed),
            (-118, Code::SessionMoved),
            (-119, Code::NotReadOnly),
            (-120, Code::EphemeralOnLocalSession),
            (-121, Code::NoWatcher),
            (-123, Code::ReconfigDisabled),
            (-124, Code::SessionClosedRequireSaslAuth),
            (-125, Code::QuotaExceeded),
            (-126, Code::Unknown(-126)),
            (-127, Code::ThrottledOp),
        ];
        for (raw, code) in names {
            assert_eq!(Code::from_raw(raw), code);
        }
    }

    #[test]
    fn codes_print_as_short_sentences() {
        assert_eq!(Code::NoNode.to_string(), "no node");
        assert_eq!(Code::BadVersion.to_string(), "bad version");
        assert_eq!(Code::NodeExists.to_string(), "node exists");
        assert_eq!(Code::NotEmpty.to_string(), "not empty");
        assert_eq!(Code::from_raw(-999).to_string(), "unknown error code -999");
    }

    #[test]
    fn no_two_codes_print_alike() {
        let mut sentences: Vec<_> = (-200..=0).map(|raw| Code::from_raw(raw).to_string()).collect();
        sentences.sort();
        sentences.dedup();
        assert_eq!(sentences.len(), 201);
    }
}
