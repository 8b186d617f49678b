//! The types that release ea59663 had directly in `recipes`.
//!
//! The types that moved into a family are re-exported, although a re-export cannot warn. A
//! deprecated alias would be a second item, and so be ambiguous in a program that imports both
//! `recipes::*` and `recipes::lock::*`.

pub use super::queues::{
    DelayQueue, DelayedItem, IdItem, IdQueue, LockingDelayQueue, LockingIdQueue,
};
pub use super::sharder::{QueueSharder, QueueShards};
#[doc(hidden)]
pub use crate::recipes::barrier::Inside;
#[doc(hidden)]
pub use crate::recipes::cache::{CacheEvent, CacheEvents, GlobChange, GlobNews};
#[doc(hidden)]
pub use crate::recipes::discovery::{
    Picker, Registration, ServiceCache, ServiceInstance, ServiceKind,
};
#[doc(hidden)]
pub use crate::recipes::election::{CloseMode, Leadership, Observer};
#[doc(hidden)]
pub use crate::recipes::lease::{HeldLease, LeaseHolder};
#[doc(hidden)]
pub use crate::recipes::lock::{
    Contender, DelayedGuard, Hold, LockGuard, MultiLockGuard, ReentrantGuard, Revocation,
    SemaphoreGuard, Sequencer,
};
#[doc(hidden)]
pub use crate::recipes::membership::{
    KeptNode, Member, Membership, Partition, PartitionMember, PartitionState, Presence,
};
#[doc(hidden)]
pub use crate::recipes::queue::{
    Consumer, ConsumerBuilder, ConsumerError, ErrorMode, HeldItem, Item,
};
#[doc(hidden)]
pub use crate::recipes::value::{
    BinaryNumber, Change, Codec, ConfigurationProblem, Number, VersionedCount,
};
#[doc(hidden)]
pub use crate::recipes::watch::{NodeChildren, NodeData};

#[doc(hidden)]
#[deprecated = "use `recipes::watch::Subscription`"]
pub type Following = crate::recipes::watch::Subscription;
