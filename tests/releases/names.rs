//! Paths and implementations of traits. Most of these tests pass by compiling.

use std::borrow::Cow;
use std::collections::{BinaryHeap, VecDeque};
use std::ffi::CString;
use std::panic::{RefUnwindSafe, UnwindSafe};

use zookeeper_blocking::{SessionCredentials, StateEvents, recipes};

/// A name that two globs import is ambiguous, unless both mean the same item.
macro_rules! same_items {
    ($($family:ident: $($name:ident),*;)*) => {$(
        #[allow(unused_imports)]
        mod $family {
            $(use zookeeper_blocking::recipes::$name as _;)*

            mod both {
                pub(super) use zookeeper_blocking::recipes::{$family::*, *};
            }
            #[deny(ambiguous_glob_imports)]
            use both::{$($name),*};
        }
    )*};
}

same_items! {
    barrier: Inside;
    cache: CacheEvent, CacheEvents, GlobChange, GlobNews;
    discovery: Picker, Registration, ServiceCache, ServiceInstance, ServiceKind;
    election: CloseMode, Leadership, Observer;
    lease: HeldLease, LeaseHolder;
    lock: Contender, DelayedGuard, Hold, LockGuard, MultiLockGuard, ReentrantGuard, Revocation,
        SemaphoreGuard, Sequencer;
    membership: KeptNode, Member, Membership, Partition, PartitionMember, PartitionState, Presence;
    queue: Consumer, ConsumerBuilder, ConsumerError, ErrorMode, HeldItem, Item;
    value: BinaryNumber, Change, Codec, ConfigurationProblem, Number, VersionedCount;
    watch: NodeChildren, NodeData;
}

const _: fn(recipes::Following) -> recipes::watch::Subscription = |following| following;

#[test]
fn types_keep_their_auto_traits() {
    fn unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}
    unwind_safe::<StateEvents>();
    unwind_safe::<recipes::CacheEvents>();

    fn shared<T: Send + Sync>() {}
    shared::<(recipes::DelayQueue, recipes::LockingDelayQueue)>();
    shared::<(recipes::IdQueue, recipes::LockingIdQueue)>();
    shared::<(recipes::QueueSharder, recipes::QueueShards<recipes::Queue>)>();
}

#[test]
// The borrowed forms are what is tested.
#[allow(clippy::needless_borrows_for_generic_args)]
fn credentials_are_any_bytes_of_std() {
    let all = [
        SessionCredentials::new(1, Box::<[u8]>::from(*b"a")),
        SessionCredentials::new(1, Cow::Borrowed(&b"a"[..])),
        SessionCredentials::new(1, &mut [b'a'][..]),
        SessionCredentials::new(1, &mut [b'a']),
        SessionCredentials::new(1, VecDeque::from(*b"a")),
        SessionCredentials::new(1, BinaryHeap::from(*b"a")),
        SessionCredentials::new(1, CString::from(c"a")),
    ];
    for credentials in all {
        assert_eq!(credentials.password(), b"a");
    }
}
