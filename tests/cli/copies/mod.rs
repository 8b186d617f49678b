//! Copies, mirrors and imports that lose nothing.
