//! Methods of release ea59663 that were renamed, or that had a timeout of their own.

use std::fmt::Display;
use std::time::{Duration, Instant};

use super::{deadline, to_legacy_timeout};
use crate::recipes::barrier::Inside;
use crate::recipes::discovery::{Registration, ServiceCache};
use crate::recipes::lease::HeldLease;
use crate::recipes::lock::{Hold, Revocation, Sequencer};
use crate::recipes::membership::{KeptNode, Membership, PartitionMember};
use crate::recipes::value::BinaryNumber;
use crate::recipes::watch::{NodeChildren, NodeData};
use crate::recipes::{
    Cache, ChildrenWatch, Counter, DataWatch, Discovery, Glob, GroupMember, NameStyle, Partitioner,
    Party, ShallowParty,
};
use crate::{Client, Result};

macro_rules! constructors {
    ($($cache:ty),*) => {$(
        #[doc(hidden)]
        impl $cache {
            #[deprecated = "use `open`"]
            pub fn new(client: &Client, path: &str) -> Result<Self> {
                Self::open(client, path)
            }

            #[deprecated = "use `open` with `Client::with_timeout`, which also limits later waits"]
            pub fn new_timeout(client: &Client, path: &str, timeout: Duration) -> Result<Self> {
                Self::open_until(client, path, deadline(timeout))
            }
        }
    )*};
}

constructors!(Cache, Glob);

macro_rules! recv_settled {
    ($($watch:ty => $state:ty),*) => {$(
        #[doc(hidden)]
        impl $watch {
            #[deprecated = "use `wait_settled`"]
            pub fn recv_settled(&self, quiet: Duration) -> Result<Option<$state>> {
                let call_timeout = self.0.target.client.scope().timeout;
                self.recv_settled_timeout(quiet, call_timeout.unwrap_or(Duration::MAX))
            }

            #[deprecated = "use `wait_settled`"]
            pub fn recv_settled_timeout(
                &self,
                quiet: Duration,
                timeout: Duration,
            ) -> Result<Option<$state>> {
                self.wait_settled(quiet, timeout).map_err(to_legacy_timeout)
            }
        }
    )*};
}

recv_settled!(DataWatch => NodeData, ChildrenWatch => NodeChildren);

macro_rules! join_timeout {
    ($($party:ty),*) => {$(
        #[doc(hidden)]
        impl $party {
            #[deprecated = "use `join`, which waits up to the client's call timeout"]
            pub fn join_timeout(&self, timeout: Duration) -> Result<Membership> {
                let node = self.new_member_node();
                node.keep_timeout(timeout).map(Membership).map_err(to_legacy_timeout)
            }
        }
    )*};
}

join_timeout!(Party, ShallowParty);

#[doc(hidden)]
impl<T: Ord + Clone + Display> Partitioner<T> {
    #[deprecated = "use `join`, which waits up to the client's call timeout"]
    pub fn join_timeout(&self, timeout: Duration) -> Result<PartitionMember<T>> {
        let membership = self.party.join_timeout(timeout)?;
        Ok(PartitionMember { partitioner: self.clone(), membership })
    }
}

#[doc(hidden)]
impl<T: Ord + Clone + Display> PartitionMember<T> {
    #[deprecated = "call the methods of `KeptNode` on the member itself"]
    pub fn membership(&self) -> &Membership {
        &self.membership
    }
}

macro_rules! node {
    ($($owner:ty),*) => {$(
        #[doc(hidden)]
        impl $owner {
            #[deprecated = "use `path`"]
            pub fn node(&self) -> &str {
                self.path()
            }
        }
    )*};
}

node!(Hold, Inside, Membership, Sequencer);

#[doc(hidden)]
impl GroupMember {
    #[deprecated = "use `data`"]
    pub fn payload(self, payload: impl AsRef<[u8]>) -> Self {
        self.data(payload)
    }
}

#[doc(hidden)]
impl Sequencer {
    #[deprecated = "use `lock_path`"]
    pub fn lock(&self) -> &str {
        self.lock_path()
    }
}

#[doc(hidden)]
impl Revocation {
    #[deprecated = "use `wait_requested`"]
    pub fn wait_timeout(&mut self, timeout: Duration) -> Result<bool> {
        self.wait_requested(timeout)
    }
}

#[doc(hidden)]
impl HeldLease {
    #[deprecated = "use `end`"]
    pub fn deadline(&self) -> Instant {
        self.end()
    }
}

#[doc(hidden)]
impl<N: BinaryNumber> Counter<N> {
    #[deprecated = "use `name_style(NameStyle::Curator)`"]
    pub fn binary(self) -> Self {
        self.name_style(NameStyle::Curator)
    }
}

#[doc(hidden)]
impl Discovery {
    #[deprecated = "use `open_cache`"]
    pub fn cache(&self, service: &str) -> Result<ServiceCache> {
        self.open_cache(service)
    }
}

#[doc(hidden)]
impl ServiceCache {
    #[deprecated = "use `cache`"]
    pub fn nodes(&self) -> &Cache {
        self.cache()
    }
}

#[doc(hidden)]
impl Registration {
    #[deprecated = "call the methods of `KeptNode` on the registration itself"]
    pub fn node(&self) -> &KeptNode {
        self
    }
}
