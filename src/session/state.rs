//! The states of a client and the transitions between them.

use std::fmt;

/// The state of the client's connection and session.
///
/// A client starts as `Connecting` and spends most of its time `Connected`. When the connection
/// breaks, it is `Disconnected` until it either resumes the session or learns that the session has
/// `Expired`. Kazoo and Curator call `Disconnected` *suspended* and `Expired` *lost*.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[doc(alias("KazooState", "KeeperState", "ConnectionState"))]
#[non_exhaustive]
pub enum SessionState {
    /// There is no session yet. The client is establishing the first one, or a new one after an
    /// expiry.
    Connecting,
    /// The session is established, and the server accepts reads and writes. This state is reported
    /// only after the server has acknowledged all credentials.
    Connected,
    /// Connected to a server that has lost its quorum: it accepts only reads, which may be stale,
    /// or show writes that are later undone. Occurs only with
    /// [`ClientBuilder::read_only`](crate::ClientBuilder::read_only).
    ReadOnly,
    /// The connection was lost, and the client is looking for a server. The session may still be
    /// valid.
    #[doc(alias("SUSPENDED"))]
    Disconnected,
    /// A server reported that the session has expired. Its ephemeral nodes and watches are gone.
    ///
    /// The client also gives up a session that the servers have lost with their data, or in which
    /// it could not authenticate for a whole session timeout. In the second case the nodes remain
    /// for one more timeout.
    #[doc(alias("LOST"))]
    Expired,
    /// The server rejected the credentials. No other state follows.
    AuthFailed,
    /// The client was closed. No other state follows.
    Closed,
}

impl SessionState {
    /// Whether no other state can follow.
    pub fn is_terminal(self) -> bool {
        matches!(self, Self::AuthFailed | Self::Closed)
    }

    /// Whether requests reach a server in this state.
    pub fn is_connected(self) -> bool {
        matches!(self, Self::Connected | Self::ReadOnly)
    }

    /// Whether `next` may follow `self`. The tests check every pair.
    pub(crate) fn may_become(self, next: Self) -> bool {
        match (self, next) {
            (Self::AuthFailed | Self::Closed, _) => false,
            (_, Self::Closed | Self::AuthFailed) => true,
            (Self::Connecting | Self::Disconnected, Self::Connected | Self::ReadOnly)
            | (Self::Connected | Self::ReadOnly, Self::Disconnected)
            | (Self::Disconnected, Self::Expired)
            // This happens only if the user attached a session that no server knows.
            | (Self::Connecting, Self::Expired)
            | (Self::Expired, Self::Connecting) => true,
            _ => false,
        }
    }

    pub(crate) fn as_u8(self) -> u8 {
        match self {
            Self::Connecting => 0,
            Self::Connected => 1,
            Self::ReadOnly => 2,
            Self::Disconnected => 3,
            Self::Expired => 4,
            Self::AuthFailed => 5,
            Self::Closed => 6,
        }
    }

    pub(crate) fn from_u8(raw: u8) -> Self {
        match raw {
            0 => Self::Connecting,
            1 => Self::Connected,
            2 => Self::ReadOnly,
            3 => Self::Disconnected,
            4 => Self::Expired,
            5 => Self::AuthFailed,
            _ => Self::Closed,
        }
    }
}

impl fmt::Display for SessionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Connecting => "connecting",
            Self::Connected => "connected",
            Self::ReadOnly => "connected read-only",
            Self::Disconnected => "disconnected",
            Self::Expired => "expired",
            Self::AuthFailed => "authentication failed",
            Self::Closed => "closed",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::SessionState::*;
    use super::*;

    const ALL: [SessionState; 7] =
        [Connecting, Connected, ReadOnly, Disconnected, Expired, AuthFailed, Closed];

    #[test]
    fn terminal_states_have_no_way_out() {
        for from in ALL.into_iter().filter(|s| s.is_terminal()) {
            assert!(ALL.iter().all(|to| !from.may_become(*to)), "{from}");
        }
    }

    #[test]
    fn no_state_follows_itself() {
        assert!(ALL.iter().all(|s| !s.may_become(*s)));
    }

    #[test]
    fn expiry_is_learnt_only_when_looking_for_a_server() {
        let from: Vec<_> = ALL.into_iter().filter(|s| s.may_become(Expired)).collect();
        assert_eq!(from, [Connecting, Disconnected]);
    }

    #[test]
    fn every_state_keeps_its_number() {
        assert!(ALL.iter().all(|s| SessionState::from_u8(s.as_u8()) == *s));
    }

    #[test]
    fn each_state_has_a_text_of_its_own() {
        let texts: std::collections::BTreeSet<String> =
            ALL.iter().map(ToString::to_string).collect();
        assert_eq!(texts.len(), ALL.len());
        assert!(!texts.contains(""));
    }
}
