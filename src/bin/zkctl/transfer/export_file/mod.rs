//! An export as the source of a copy, and the format of its lines.

mod check;
mod line;
mod read;

pub(super) use line::{Line, MAX_DATA};
pub(super) use read::ExportFile;
