//! Elections and leader latches.

mod elections;
mod step_downs;

use super::env;
