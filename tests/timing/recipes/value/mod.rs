//! Values, counters and configurations.

mod basics;
mod configurations;
mod defaults;
mod fenced;
mod slow_updates;
mod stored_numbers;

use super::env;
