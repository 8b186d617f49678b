//! Caches.

mod large_replies;
mod subscriptions;

use super::env;
