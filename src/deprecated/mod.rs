//! The names of release ea59663 that the API has since replaced.
//!
//! They are hidden from the documentation, and forward to the current API. Each behaves as it did
//! in that release. [`guide::upgrading_from_0_1_0`](crate::guide::upgrading_from_0_1_0) lists what
//! cannot be kept, and `tests/releases` uses every name.
//!
//! | file | what it contains |
//! |---|---|
//! | [`names`] | the types that `recipes` re-exports |
//! | [`methods`] | renamed methods, and methods with their own timeout |
//! | [`configuration`] | the constructors of `Configuration` |
//! | [`queue_methods`] | the methods of `Queue`, `LockingQueue` and `HeldItem` |
//! | [`queues`] | the four queues with delays or ids |
//! | [`sharder`] | `QueueSharder` |
//! | [`traits`] | implementations of standard traits |

#![allow(deprecated)]

mod configuration;
mod methods;
pub(crate) mod names;
mod queue_methods;
mod queues;
mod sharder;
mod traits;

use std::time::Duration;

use crate::deadline::Deadline;
use crate::{Error, RecipeError};

/// Returns the deadline of a call that begins now.
fn deadline(timeout: Duration) -> Deadline {
    Deadline::after(timeout)
}

/// Converts a recipe's timeout to `Error::Timeout`, which release ea59663 returned for it.
fn to_legacy_timeout(error: Error) -> Error {
    match error {
        Error::Recipe { why: RecipeError::TimedOut { .. }, at } => {
            Error::Timeout { sent: false, at }
        }
        error => error,
    }
}
