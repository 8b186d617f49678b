//! The fleets of `Shards` and `Partitioner`, whose members and owners are below their path.

use serde::Serialize;
use zookeeper_blocking::recipes::Shards;
use zookeeper_blocking::recipes::membership::MemberShare;
use zookeeper_blocking::{Client, Error, path};

use super::layouts::{children, first_ephemeral};
use crate::failure::Failure;
use crate::output::{Row, or_dash};

#[derive(Clone, Copy)]
pub(crate) enum FleetLayout {
    Partitioner,
    Shards,
}

impl FleetLayout {
    /// Returns the names of the two children of a fleet's path: for its members, and for its owners.
    pub(crate) fn nodes(self) -> [&'static str; 2] {
        match self {
            Self::Partitioner => ["party", "locks"],
            Self::Shards => ["members", "claims"],
        }
    }

    /// Whether a node with children of these `names` has this layout.
    pub(crate) fn is_in(self, names: &[String]) -> bool {
        self.nodes().iter().all(|node| names.iter().any(|name| name == node))
    }

    /// Fails if `path`, whose children have these `names`, is a fleet of this layout that has members.
    pub(crate) fn check_unused(
        self,
        client: &Client,
        path: &str,
        names: &[String],
    ) -> Result<(), Failure> {
        let [members, owners] = self.nodes().map(|node| path::join(path, node));
        if !self.is_in(names)
            || first_ephemeral(client, &members, &children(client, &members)?, |_| true)?.is_none()
        {
            return Ok(());
        }
        Err(Failure::usage(match self {
            Self::Partitioner => format!(
                "{path}: it is in use by a partitioner. For its members, run `zkctl party list \
                 --style kazoo-shallow {members}`; for an item's owner, `zkctl lock --list {owners}/ITEM`"
            ),
            Self::Shards => {
                format!(
                    "{path}: it is in use by a fleet of shards, which `zkctl shards {path}` shows"
                )
            }
        }))
    }
}

/// Fails if `path` is a fleet that has members. Call this before an answer such as "nobody".
pub(crate) fn check_no_fleet(client: &Client, path: &str) -> Result<(), Failure> {
    let names = children(client, path)?;
    FleetLayout::Partitioner.check_unused(client, path, &names)?;
    FleetLayout::Shards.check_unused(client, path, &names)
}

#[derive(Serialize)]
pub(crate) struct MemberRecord {
    name: String,
    token: String,
    state: &'static str,
    items: Vec<String>,
    awaited_items: Vec<String>,
}

/// Reads the members of the fleet of `Shards` at `path`.
pub(crate) fn read_members(client: &Client, path: &str) -> Result<Vec<MemberRecord>, Error> {
    let shares = Shards::new(client, path, "zkctl")?.shares()?;
    Ok(shares.into_iter().map(MemberRecord::new).collect())
}

impl MemberRecord {
    fn new(share: MemberShare) -> Self {
        let MemberShare { name, token, is_listed, mut items, mut awaited_items, .. } = share;
        // Numbered shards are sorted by their numbers, and other items stay sorted as text.
        items.sort_by_cached_key(|item| item.parse::<u64>().ok());
        awaited_items.sort_by_cached_key(|item| item.parse::<u64>().ok());
        let state = if is_listed { "active" } else { "leaving" };
        Self { name, token, state, items, awaited_items }
    }

    /// Returns a few lines about the member, for a pane that wraps them.
    pub(crate) fn paragraph(&self) -> String {
        let Self { name, state, items, awaited_items, .. } = self;
        let mut text = format!("{name} ({state}) owns {}: {}\n", items.len(), items.join(" "));
        if !awaited_items.is_empty() {
            text += &format!("  and awaits {}: {}\n", awaited_items.len(), awaited_items.join(" "));
        }
        text
    }
}

impl Row<5> for MemberRecord {
    fn cells(&self) -> [String; 5] {
        let items = if self.items.is_empty() { None } else { Some(self.items.join(" ")) };
        [
            self.name.clone(),
            self.state.into(),
            self.items.len().to_string(),
            self.awaited_items.len().to_string(),
            or_dash(items),
        ]
    }
}
