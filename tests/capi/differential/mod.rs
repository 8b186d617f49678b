//! Random sequences of calls, on this library and on Apache's.
