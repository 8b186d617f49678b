//! The functions that the fuzz targets in `tests/fuzz` call. They are not part of the API.
//!
//! Each one derives the actions of a hostile peer from its input, performs them, and panics if this
//! crate reacts incorrectly. The expected results come from models. The frame buffer is compared
//! with a reference splitter. The session machine is compared with a list of the outcomes that it
//! must deliver. So the same functions serve cargo-fuzz and a short run in the ordinary tests.
//!
//! `allow` is called before received bytes are processed, with the number of bytes that may be
//! allocated from then on (`usize::MAX` means any number). A target that counts allocations
//! enforces this limit: memory use must depend on the received bytes, never on a length in a
//! message.

#[cfg(feature = "sasl")]
mod challenge;
mod frames;
mod replies;
mod script;
#[cfg(feature = "testing")]
mod server;
mod session;
#[cfg(test)]
mod tests;

#[cfg(feature = "sasl")]
pub use challenge::challenge;
pub use frames::frames;
pub use replies::replies;
#[cfg(feature = "testing")]
pub use server::server;
pub use session::session;

/// The bytes that a decoder may allocate for any input: the initial size of the frame buffer.
const BASE_ALLOCATION: usize = 64 * 1024;
