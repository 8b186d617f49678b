//! Watches of one node or of its children.

mod idle_watches;
mod receivers;

use super::env;
