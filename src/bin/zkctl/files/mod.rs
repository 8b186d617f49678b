//! Opens what the user gives zkctl to read: [`stdin`], a small [`text_file`], or a [`line_source`]
//! such as a script or an export.

pub(crate) mod line_source;
pub(crate) mod stdin;
pub(crate) mod text_file;
