//! Names and data that look like syntax.
