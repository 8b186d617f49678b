//! Text that zkctl parses or prints. Nothing here needs a server.
//!
//! | module | what it does |
//! |---|---|
//! | [`escape`] | escapes control characters for a terminal |
//! | [`glob`], [`pattern`] | patterns for names and for paths |
//! | [`help`], [`tips`] | the general help, and what to type instead of the spellings of other tools |
//! | [`home`] | `~`, and the directory for zkctl's state |
//! | [`lines`] | decodes a stream of lines |
//! | [`path_argument`] | relative paths, and paths that may have empty names |
//! | [`samples`] | percentiles and histograms of measured durations |
//! | [`units`] | times and sizes |

pub(crate) mod escape;
pub(crate) mod glob;
pub(crate) mod help;
pub(crate) mod home;
pub(crate) mod lines;
pub(crate) mod path_argument;
pub(crate) mod pattern;
pub(crate) mod samples;
pub(crate) mod tips;
pub(crate) mod units;
