//! The time limits of the client, on scripted servers.

mod deadlines;
