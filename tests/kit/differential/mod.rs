//! Compares the server of the feature `testing` with Apache's.
