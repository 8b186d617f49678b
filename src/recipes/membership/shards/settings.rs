//! What a member was started with, and what it reports to its handle.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::error::Error;
use crate::recipes::common::target::Target;
use crate::recipes::membership::shards::layout::Offer;

pub(super) struct Settings {
    /// The fleet's node. Its client does not keep the session open.
    pub(super) target: Target,
    pub(super) name: String,
    pub(super) offer: Offer,
    /// `None` stands for the default, which depends on the number of items.
    pub(super) settle_time: Option<Duration>,
}

#[derive(Default)]
pub(super) struct Status {
    /// Whether the member has been listed at some time.
    pub(super) has_joined: bool,
    pub(super) failure: Option<Error>,
    /// The items whose threads are running.
    pub(super) working: BTreeSet<String>,
}
