//! What the reply to an `exists` says about a node.

use crate::error::Result;
use crate::proto::stat::Stat;

/// Whether a node exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Existence {
    Absent,
    /// It exists, but this client may not read it. The server has returned no stat, and has set no
    /// watch.
    Hidden,
    Present(Stat),
}

impl Existence {
    /// Interprets the reply to an `exists`.
    pub(crate) fn of(reply: Result<Option<Stat>>) -> Result<Self> {
        match reply {
            Err(error) if error.is_no_auth() => Ok(Self::Hidden),
            reply => Ok(reply?.map_or(Self::Absent, Self::Present)),
        }
    }

    pub(crate) fn exists(self) -> bool {
        self != Self::Absent
    }

    /// Returns the stat of a node that exists and is not hidden.
    pub(crate) fn stat(self) -> Option<Stat> {
        match self {
            Self::Present(stat) => Some(stat),
            Self::Absent | Self::Hidden => None,
        }
    }

    /// Whether this may be the node that the transaction `czxid` has created.
    pub(crate) fn may_have_czxid(self, czxid: i64) -> bool {
        self.exists() && self.stat().is_none_or(|stat| [stat.czxid, UNKNOWN_CZXID].contains(&czxid))
    }
}

/// The placeholder for a czxid that cannot be found out: the reply to the create was lost, and this
/// client may not read the node.
pub(crate) const UNKNOWN_CZXID: i64 = 0;
