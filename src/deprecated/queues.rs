//! Release ea59663's queues with delays or ids. Each wraps a `Queue` or a `LockingQueue`.

use std::error::Error as StdError;
use std::fmt;
use std::time::{Duration, SystemTime};

use super::queue_methods::item;
use super::to_legacy_timeout;
use crate::recipes::queue::consumer::item_source::FromItem;
use crate::recipes::queue::{ConsumerBuilder, HeldItem, Item, QueueKind};
use crate::recipes::{LockingQueue, Queue};
use crate::{Acl, Client, Result};

#[doc(hidden)]
#[deprecated = "use `Queue` with `QueueKind::Delay`"]
#[derive(Clone)]
pub struct DelayQueue(Queue);

#[doc(hidden)]
#[deprecated = "use `Queue` with `QueueKind::Id`"]
#[derive(Clone)]
pub struct IdQueue(Queue);

#[doc(hidden)]
#[deprecated = "use `LockingQueue::with_lock_path` with `QueueKind::Delay`"]
#[derive(Clone)]
pub struct LockingDelayQueue(LockingQueue);

#[doc(hidden)]
#[deprecated = "use `LockingQueue::with_lock_path` with `QueueKind::Id`"]
#[derive(Clone)]
pub struct LockingIdQueue(LockingQueue);

#[doc(hidden)]
#[deprecated = "use `recipes::queue::Item`"]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DelayedItem {
    pub data: Vec<u8>,
    pub due: SystemTime,
    pub name: String,
}

impl FromItem for DelayedItem {
    fn from_item(Item { data, due, name, .. }: Item) -> Self {
        Self { data, due: due.unwrap_or(SystemTime::UNIX_EPOCH), name }
    }

    fn name(&self) -> &str {
        &self.name
    }
}

#[doc(hidden)]
#[deprecated = "use `recipes::queue::Item`"]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct IdItem {
    pub data: Vec<u8>,
    pub id: String,
    pub name: String,
}

impl FromItem for IdItem {
    fn from_item(Item { data, id, name, .. }: Item) -> Self {
        Self { data, id: id.unwrap_or_default(), name }
    }

    fn name(&self) -> &str {
        &self.name
    }
}

macro_rules! shared_methods {
    ($($queue:ident),*) => {$(
        impl $queue {
            pub fn acl(self, acl: impl IntoIterator<Item = Acl>) -> Self {
                Self(self.0.acl(acl))
            }

            pub fn max_items(self, max_count: usize) -> Self {
                Self(self.0.max_items(max_count))
            }

            pub fn path(&self) -> &str {
                self.0.path()
            }

            pub fn len(&self) -> Result<usize> {
                self.0.len()
            }

            pub fn is_empty(&self) -> Result<bool> {
                self.0.is_empty()
            }

            pub fn cancel(&self) {
                self.0.cancel();
            }
        }

        impl fmt::Debug for $queue {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let mut f = f.debug_struct(stringify!($queue));
                f.field("path", &self.path()).finish_non_exhaustive()
            }
        }
    )*};
}

shared_methods!(DelayQueue, IdQueue, LockingDelayQueue, LockingIdQueue);

macro_rules! plain_methods {
    ($queue:ty, $kind:expr, $item:ty) => {
        impl $queue {
            pub fn new(client: &Client, path: &str) -> Result<Self> {
                Ok(Self(Queue::new(client, path)?.kind($kind)))
            }

            pub fn take(&self) -> Result<$item> {
                self.0.take().map(FromItem::from_item).map_err(to_legacy_timeout)
            }

            pub fn take_timeout(&self, timeout: Duration) -> Result<$item> {
                self.0.take_timeout(timeout).map(FromItem::from_item).map_err(to_legacy_timeout)
            }

            pub fn try_take(&self) -> Result<Option<$item>> {
                Ok(self.0.try_take()?.map(FromItem::from_item))
            }

            pub fn take_all(&self, max_count: usize) -> Result<Vec<$item>> {
                self.0.take_all(max_count).map(from_items)
            }

            pub fn take_all_timeout(
                &self,
                max_count: usize,
                timeout: Duration,
            ) -> Result<Vec<$item>> {
                self.0.take_all_timeout(max_count, timeout).map(from_items)
            }

            pub fn try_take_all(&self, max_count: usize) -> Result<Vec<$item>> {
                self.0.try_take_all(max_count).map(from_items)
            }

            pub fn consumer<E: Into<Box<dyn StdError + Send + Sync>>>(
                &self,
                handler: impl FnMut(&$item) -> Result<(), E> + Send + 'static,
            ) -> ConsumerBuilder<$item> {
                self.0.consumer_of(handler)
            }
        }
    };
}

plain_methods!(DelayQueue, QueueKind::Delay, DelayedItem);
plain_methods!(IdQueue, QueueKind::Id, IdItem);

macro_rules! locking_methods {
    ($queue:ty, $kind:expr) => {
        impl $queue {
            pub fn new(client: &Client, path: &str, lock_path: &str) -> Result<Self> {
                LockingQueue::with_lock_path(client, path, lock_path, $kind).map(Self)
            }

            pub fn get(&self) -> Result<HeldItem> {
                self.0.get().map_err(to_legacy_timeout)
            }

            pub fn get_timeout(&self, timeout: Duration) -> Result<HeldItem> {
                self.0.get_timeout(timeout).map_err(to_legacy_timeout)
            }

            pub fn try_get(&self) -> Result<Option<HeldItem>> {
                self.0.try_get()
            }

            pub fn get_all(&self, max_count: usize) -> Result<Vec<HeldItem>> {
                self.0.get_all(max_count)
            }

            pub fn get_all_timeout(
                &self,
                max_count: usize,
                timeout: Duration,
            ) -> Result<Vec<HeldItem>> {
                self.0.get_all_timeout(max_count, timeout)
            }

            pub fn try_get_all(&self, max_count: usize) -> Result<Vec<HeldItem>> {
                self.0.try_get_all(max_count)
            }

            pub fn consumer<E: Into<Box<dyn StdError + Send + Sync>>>(
                &self,
                handler: impl FnMut(&HeldItem) -> Result<(), E> + Send + 'static,
            ) -> ConsumerBuilder<HeldItem> {
                self.0.consumer(handler)
            }
        }
    };
}

locking_methods!(LockingDelayQueue, QueueKind::Delay);
locking_methods!(LockingIdQueue, QueueKind::Id);

/// Defines the three forms of a put. Their second argument is passed to the method `$set` of
/// `Item`.
macro_rules! put_methods {
    ($put:ident, $put_timeout:ident, $try_put:ident, $set:ident: $value:ty) => {
        pub fn $put(&self, data: impl AsRef<[u8]>, $set: $value) -> Result<String> {
            self.0.put(item(data).$set($set)).map_err(to_legacy_timeout)
        }

        pub fn $put_timeout(
            &self,
            data: impl AsRef<[u8]>,
            $set: $value,
            timeout: Duration,
        ) -> Result<String> {
            self.0.put_timeout(item(data).$set($set), timeout).map_err(to_legacy_timeout)
        }

        pub fn $try_put(&self, data: impl AsRef<[u8]>, $set: $value) -> Result<Option<String>> {
            self.0.try_put(item(data).$set($set))
        }
    };
}

macro_rules! delay_methods {
    ($($queue:ty),*) => {$(
        impl $queue {
            put_methods!(put, put_timeout, try_put, delay: Duration);
            put_methods!(put_at, put_at_timeout, try_put_at, due: SystemTime);

            pub fn put_all<I: AsRef<[u8]>>(
                &self,
                items: impl IntoIterator<Item = I>,
                delay: Duration,
            ) -> Result<Vec<String>> {
                self.0.put_many(with_delay(items, delay)).map_err(to_legacy_timeout)
            }

            pub fn put_all_timeout<I: AsRef<[u8]>>(
                &self,
                items: impl IntoIterator<Item = I>,
                delay: Duration,
                timeout: Duration,
            ) -> Result<Vec<String>> {
                self.0.put_many_timeout(with_delay(items, delay), timeout)
            }

            pub fn try_put_all<I: AsRef<[u8]>>(
                &self,
                items: impl IntoIterator<Item = I>,
                delay: Duration,
            ) -> Result<Option<Vec<String>>> {
                self.0.try_put_many(with_delay(items, delay))
            }

            pub fn first_due(&self) -> Result<Option<SystemTime>> {
                self.0.first_due()
            }
        }
    )*};
}

delay_methods!(DelayQueue, LockingDelayQueue);

macro_rules! id_methods {
    ($($queue:ty),*) => {$(
        impl $queue {
            put_methods!(put, put_timeout, try_put, id: &str);

            pub fn put_all<I: AsRef<[u8]>, S: AsRef<str>>(
                &self,
                items: impl IntoIterator<Item = (I, S)>,
            ) -> Result<Vec<String>> {
                self.0.put_many(items.into_iter().map(with_id)).map_err(to_legacy_timeout)
            }

            pub fn put_all_timeout<I: AsRef<[u8]>, S: AsRef<str>>(
                &self,
                items: impl IntoIterator<Item = (I, S)>,
                timeout: Duration,
            ) -> Result<Vec<String>> {
                self.0.put_many_timeout(items.into_iter().map(with_id), timeout)
            }

            pub fn try_put_all<I: AsRef<[u8]>, S: AsRef<str>>(
                &self,
                items: impl IntoIterator<Item = (I, S)>,
            ) -> Result<Option<Vec<String>>> {
                self.0.try_put_many(items.into_iter().map(with_id))
            }

            pub fn contains(&self, id: &str) -> Result<bool> {
                self.0.contains(id)
            }

            pub fn remove(&self, id: &str) -> Result<usize> {
                self.0.remove(id)
            }
        }
    )*};
}

id_methods!(IdQueue, LockingIdQueue);

fn from_items<I: FromItem>(items: Vec<Item>) -> Vec<I> {
    items.into_iter().map(I::from_item).collect()
}

/// Gives all items the same due time, so that they keep their order even if the wall clock jumps.
fn with_delay(
    items: impl IntoIterator<Item: AsRef<[u8]>>,
    delay: Duration,
) -> impl Iterator<Item = Item> {
    let due = Item::default().delay(delay).due;
    items.into_iter().map(move |data| Item { due, ..item(data) })
}

fn with_id((data, id): (impl AsRef<[u8]>, impl AsRef<str>)) -> Item {
    item(data).id(id.as_ref())
}
