//! Values, counters and configurations.

mod basics;
mod configurations;
mod defaults;
mod stored_numbers;

use super::env;
