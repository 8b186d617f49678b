//! The methods that `Queue`, `LockingQueue` and `HeldItem` had in release ea59663.

use std::time::{Duration, SystemTime};

use super::{deadline, to_legacy_timeout};
use crate::recipes::queue::{HeldItem, Item, QueueKind};
use crate::recipes::{LockingQueue, NameStyle, Queue};
use crate::{Client, Result};

macro_rules! shared_methods {
    ($queue:ty, $($items:ident).+) => {
        #[doc(hidden)]
        impl $queue {
            #[deprecated = "use `put(Item::new(data).priority(priority))`"]
            pub fn put_priority(&self, data: impl AsRef<[u8]>, priority: i32) -> Result<String> {
                self.put(item(data).priority(priority)).map_err(to_legacy_timeout)
            }

            #[deprecated = "use `put_timeout(Item::new(data).priority(priority), timeout)`"]
            pub fn put_priority_timeout(
                &self,
                data: impl AsRef<[u8]>,
                priority: i32,
                timeout: Duration,
            ) -> Result<String> {
                self.put_timeout(item(data).priority(priority), timeout).map_err(to_legacy_timeout)
            }

            #[deprecated = "use `try_put(Item::new(data).priority(priority))`"]
            pub fn try_put_priority(
                &self,
                data: impl AsRef<[u8]>,
                priority: i32,
            ) -> Result<Option<String>> {
                self.try_put(item(data).priority(priority))
            }

            #[deprecated = "use `put_many`, and `Item::priority`"]
            pub fn put_all<I: AsRef<[u8]>>(
                &self,
                items: impl IntoIterator<Item = I>,
                priority: impl Into<Option<i32>>,
            ) -> Result<Vec<String>> {
                self.put_many(with_priority(items, priority.into())).map_err(to_legacy_timeout)
            }

            #[deprecated = "use `put_many`, which waits up to the client's call timeout"]
            pub fn put_all_timeout<I: AsRef<[u8]>>(
                &self,
                items: impl IntoIterator<Item = I>,
                priority: impl Into<Option<i32>>,
                timeout: Duration,
            ) -> Result<Vec<String>> {
                self.put_many_timeout(with_priority(items, priority.into()), timeout)
            }

            #[deprecated = "use `try_put_many`, and `Item::priority`"]
            pub fn try_put_all<I: AsRef<[u8]>>(
                &self,
                items: impl IntoIterator<Item = I>,
                priority: impl Into<Option<i32>>,
            ) -> Result<Option<Vec<String>>> {
                self.try_put_many(with_priority(items, priority.into()))
            }

            #[deprecated = "use `count`"]
            pub fn len(&self) -> Result<usize> {
                self.count()
            }

            #[deprecated = "use `count`"]
            pub fn is_empty(&self) -> Result<bool> {
                Ok(self.count()? == 0)
            }

            pub(super) fn put_many_timeout(
                &self,
                items: impl Iterator<Item = Item>,
                timeout: Duration,
            ) -> Result<Vec<String>> {
                self.$($items).+.put(items, deadline(timeout)).map_err(to_legacy_timeout)
            }
        }
    };
}

shared_methods!(Queue, items);
shared_methods!(LockingQueue, store.items);

#[doc(hidden)]
impl Queue {
    #[deprecated = "use `kind` with `QueueKind::Priority` or `QueueKind::CuratorPriority`"]
    pub fn name_style(self, style: NameStyle) -> Self {
        self.kind(match style {
            NameStyle::Curator => QueueKind::CuratorPriority,
            NameStyle::Kazoo => QueueKind::Priority,
        })
    }

    #[deprecated = "use `kind(QueueKind::Simple)`"]
    pub fn simple(self) -> Self {
        self.kind(QueueKind::Simple)
    }

    #[deprecated = "use `take_many`"]
    pub fn take_all(&self, max_count: usize) -> Result<Vec<Item>> {
        self.take_many(max_count).map_err(to_legacy_timeout)
    }

    #[deprecated = "use `take_many`, which waits up to the client's call timeout"]
    pub fn take_all_timeout(&self, max_count: usize, timeout: Duration) -> Result<Vec<Item>> {
        self.items.take("take", max_count, deadline(timeout)).map_err(to_legacy_timeout)
    }

    #[deprecated = "use `try_take_many`"]
    pub fn try_take_all(&self, max_count: usize) -> Result<Vec<Item>> {
        self.try_take_many(max_count)
    }
}

#[doc(hidden)]
impl LockingQueue {
    #[deprecated = "use `with_lock_path` with `QueueKind::CuratorPriority`"]
    pub fn curator(client: &Client, path: &str, lock_path: &str) -> Result<Self> {
        Self::with_lock_path(client, path, lock_path, QueueKind::CuratorPriority)
    }

    #[deprecated = "use `get_many`"]
    pub fn get_all(&self, max_count: usize) -> Result<Vec<HeldItem>> {
        self.get_many(max_count).map_err(to_legacy_timeout)
    }

    #[deprecated = "use `get_many`, which waits up to the client's call timeout"]
    pub fn get_all_timeout(&self, max_count: usize, timeout: Duration) -> Result<Vec<HeldItem>> {
        self.store.get_until("get", max_count, deadline(timeout)).map_err(to_legacy_timeout)
    }

    #[deprecated = "use `try_get_many`"]
    pub fn try_get_all(&self, max_count: usize) -> Result<Vec<HeldItem>> {
        self.try_get_many(max_count)
    }
}

#[doc(hidden)]
impl HeldItem {
    #[deprecated = "use `item().priority`"]
    pub fn priority(&self) -> i32 {
        let default = if self.kind == QueueKind::CuratorPriority { i32::MIN } else { 0 };
        self.item().priority.unwrap_or(default)
    }

    #[deprecated = "use `item().due`"]
    pub fn due(&self) -> Option<SystemTime> {
        self.item().due
    }

    #[deprecated = "use `item().id`"]
    pub fn id(&self) -> Option<&str> {
        self.item().id.as_deref()
    }
}

pub(super) fn item(data: impl AsRef<[u8]>) -> Item {
    Item::new(data.as_ref())
}

fn with_priority(
    items: impl IntoIterator<Item: AsRef<[u8]>>,
    priority: Option<i32>,
) -> impl Iterator<Item = Item> {
    items.into_iter().map(move |data| Item { priority, ..item(data) })
}
