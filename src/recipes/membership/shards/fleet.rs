//! A member's view of the members and their items, and the assignment that follows from it.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::sync::Arc;
use std::time::Instant;

use crate::client::call::Call;
use crate::client::session::Session;
use crate::error::{At, Error, RecipeError, Result};
use crate::recipes::common::children::{self, Child};
use crate::recipes::common::protected_node::ProtectedNode;
use crate::recipes::membership::shards::assignment::{Candidate, Placement, place};
use crate::recipes::membership::shards::layout::{MEMBERS_NODE, NodeName, Offer, check_limits};
use crate::recipes::membership::shards::listing::{Listing, Refresh, is_permanent};
use crate::recipes::membership::shards::settings::Settings;

/// The fleet, as one member sees it in one session.
pub(super) struct Fleet {
    settings: Arc<Settings>,
    members: Listing,
    /// This member's node. Dropping the fleet deletes it in the background.
    own_node: Option<ProtectedNode>,
    /// The other members, by their nodes.
    peers: BTreeMap<String, Result<Peer>>,
    /// The nodes whose children some member offers, by their paths.
    parents: BTreeMap<String, Listing>,
    /// The placement of each item that this member offers. `None` while it is not listed.
    placements: Option<BTreeMap<String, Placement>>,
    /// When the list of members has last changed.
    pub(super) changed_at: Instant,
}

struct Peer {
    czxid: i64,
    offer: Offer,
}

impl Fleet {
    pub(super) fn new(settings: Arc<Settings>) -> Self {
        Self {
            members: Listing::new(settings.target.below(MEMBERS_NODE)),
            settings,
            own_node: None,
            peers: BTreeMap::new(),
            parents: BTreeMap::new(),
            placements: None,
            changed_at: Instant::now(),
        }
    }

    pub(super) fn own_node(&self) -> Option<&ProtectedNode> {
        self.own_node.as_ref()
    }

    pub(super) fn note_joined(&mut self, node: ProtectedNode) {
        self.own_node = Some(node);
        self.members.invalidate();
    }

    /// Deletes this member's node in the background, so that the others assign it nothing.
    pub(super) fn leave(&mut self) {
        if let Some(node) = self.own_node.take() {
            node.delete_in_background();
        }
        self.placements = None;
    }

    pub(super) fn placements(&self) -> Option<&BTreeMap<String, Placement>> {
        self.placements.as_ref()
    }

    /// Whether this member is known not to offer `item` any more.
    pub(super) fn is_removed(&self, item: &str) -> bool {
        self.items_of(&self.settings.offer).is_some_and(|items| !items.contains(item))
    }

    pub(super) fn listed_tokens(&self) -> BTreeSet<&str> {
        self.member_names().map(|member| member.token).collect()
    }

    /// Whether another member has this member's name.
    pub(super) fn has_namesake(&self, own_token: &str) -> bool {
        self.member_names().any(|it| it.subject == self.settings.name && it.token != own_token)
    }

    pub(super) fn listings(&self) -> impl Iterator<Item = &Listing> {
        iter::once(&self.members).chain(self.parents.values())
    }

    /// Returns why this member cannot compute its share.
    pub(super) fn obstacle(&self) -> Option<Error> {
        let own_items = || {
            let parent = self.parents.get(self.settings.offer.parent()?)?;
            parent.error.clone().or_else(|| check_limits(parent.names.iter(), &parent.path).err())
        };
        self.members.error.clone().or_else(own_items)
    }

    /// Returns why the items of some other member are unknown. Such a member counts as offering
    /// nothing. The members then disagree on the shares, but adoption gives each item an owner.
    pub(super) fn unknown_offer(&self) -> Option<&Error> {
        self.peers.values().find_map(|peer| match peer {
            Ok(peer) => self.parents.get(peer.offer.parent()?)?.error.as_ref(),
            Err(error) => Some(error),
        })
    }

    /// Reads what has changed, and assigns the items again if necessary.
    pub(super) fn refresh(&mut self, session: &Session, call: &Call<'_>) -> Result<()> {
        let members = self.members.refresh(session, call)?;
        let mut is_changed = members == Refresh::Changed;
        if is_changed {
            self.changed_at = Instant::now();
        }
        if members != Refresh::NotRead && self.members.is_valid() {
            // Somebody may have deleted the node.
            self.own_node.take_if(|node| !self.members.names.contains(node.name()));
            is_changed |= self.read_peers(session, call)?;
        }
        self.update_parents();
        for parent in self.parents.values_mut() {
            is_changed |= parent.refresh(session, call)? == Refresh::Changed;
        }
        if is_changed || self.placements.is_some() != self.own_node.is_some() {
            self.placements = self.assign();
        }
        Ok(())
    }

    fn member_names(&self) -> impl Iterator<Item = NodeName<'_>> {
        self.members.names.iter().filter_map(|node| NodeName::parse(node))
    }

    /// Reads the offers that are not known yet, and returns whether it has learnt one. An offer
    /// never changes.
    fn read_peers(&mut self, session: &Session, call: &Call<'_>) -> Result<bool> {
        self.peers.retain(|node, peer| peer.is_ok() && self.members.names.contains(node));
        let own = self.own_node.as_ref().map(ProtectedNode::name);
        let nodes = self.member_names().map(|member| member.node);
        let unread = nodes.filter(|node| Some(*node) != own && !self.peers.contains_key(*node));
        let unread: Vec<_> = unread.collect();
        let target = self.settings.target.through(session).at(self.members.path.clone());
        let peers: Vec<_> = match children::read_named(&target, call, &unread) {
            Ok(children) => children.into_iter().map(|child| self.decode(child)).collect(),
            Err(error) if is_permanent(&error) => {
                unread.iter().map(|node| ((*node).to_owned(), Err(error.clone()))).collect()
            }
            Err(error) => return Err(error),
        };
        let has_learnt = peers.iter().any(|(_, peer)| peer.is_ok());
        self.peers.extend(peers);
        Ok(has_learnt)
    }

    fn decode(&self, Child { name, data, stat, read_error }: Child) -> (String, Result<Peer>) {
        let chroot = &self.settings.target.client.scope().options.chroot;
        let peer = match (read_error, Offer::decode(&data, chroot)) {
            (Some(error), _) => Err(error),
            (None, Some(offer)) => Ok(Peer { czxid: stat.czxid, offer }),
            (None, None) => {
                let at = At::new("shards", crate::path::join(&self.members.path, &name));
                Err(Error::Recipe { why: RecipeError::Unreadable, at })
            }
        };
        (name, peer)
    }

    fn update_parents(&mut self) {
        let offers = self.peers.values().flatten().map(|peer| &peer.offer);
        let paths: BTreeSet<_> =
            offers.chain([&self.settings.offer]).filter_map(Offer::parent).collect();
        self.parents.retain(|path, _| paths.contains(&**path));
        for path in paths {
            self.parents.entry(path.into()).or_insert_with(|| Listing::new(path.into()));
        }
    }

    fn items_of<'a>(&'a self, offer: &'a Offer) -> Option<&'a BTreeSet<String>> {
        match offer {
            Offer::Items(items) => Some(items),
            Offer::ChildrenOf(path) => {
                self.parents.get(path).filter(|it| it.is_valid()).map(|it| &it.names)
            }
        }
    }

    fn assign(&self) -> Option<BTreeMap<String, Placement>> {
        if self.obstacle().is_some() {
            return None;
        }
        let candidate = |node, czxid, offer| {
            let NodeName { subject: name, token, .. } = NodeName::parse(node)?;
            Some(Candidate { name, token, czxid, items: self.items_of(offer)? })
        };
        let own_node = self.own_node.as_ref()?;
        let own = candidate(own_node.name(), own_node.fence, &self.settings.offer)?;
        let peers = self.peers.iter().filter_map(|(node, peer)| {
            let peer = peer.as_ref().ok()?;
            candidate(node, peer.czxid, &peer.offer)
        });
        Some(place(&Vec::from_iter(peers.chain([own])), own.token))
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.leave();
    }
}
