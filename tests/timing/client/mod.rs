//! The time limits of the client, on the embedded server.
