//! What the database keeps in ZooKeeper.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// Holds the [`State`]. Only the leader writes it.
pub(crate) const STATE: &str = "/db/state";
/// The election.
pub(crate) const LEADER: &str = "/db/leader";
/// The party of the nodes that run.
pub(crate) const MEMBERS: &str = "/db/members";
/// An operator creates it, with the address of the next primary.
pub(crate) const SWITCHOVER: &str = "/db/switchover";
/// While it exists, only the node that the state names may become the primary.
pub(crate) const MAINTENANCE: &str = "/db/maintenance";

/// Written as `primary=127.0.0.1:7001 in_sync=127.0.0.1:7001,127.0.0.1:7002`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct State {
    /// The node that takes the writes, or is about to.
    pub(crate) primary: String,
    /// The nodes that have every acknowledged write, including the primary.
    pub(crate) in_sync: BTreeSet<String>,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let in_sync = Vec::from_iter(self.in_sync.iter().cloned()).join(",");
        write!(f, "primary={} in_sync={in_sync}", self.primary)
    }
}

impl FromStr for State {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fields = text.strip_prefix("primary=").and_then(|rest| rest.split_once(" in_sync="));
        let (primary, in_sync) = fields.ok_or("expected `primary=ADDRESS in_sync=ADDRESS,...`")?;
        Ok(Self { primary: primary.into(), in_sync: in_sync.split(',').map(Into::into).collect() })
    }
}
