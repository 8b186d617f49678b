//! The session of another process.
//!
//! Such a session has the longest timeout, so that it survives on a busy machine. A test that kills
//! the process then ends the session, and does not wait for that timeout.

use std::fmt::Write;

use zookeeper_blocking::SessionCredentials;

use crate::support::raw;

/// Reads a session from its decimal id and its hexadecimal password, with a space between them.
#[track_caller]
pub(crate) fn parse(text: &str) -> SessionCredentials {
    let (id, password) = text.split_once(' ').expect("an id and a password");
    let byte = |at: usize| u8::from_str_radix(&password[at..at + 2], 16).expect("hexadecimal");
    let password: Vec<u8> = (0..password.len()).step_by(2).map(byte).collect();
    SessionCredentials::new(id.parse().expect("a number"), password)
}

/// Writes a session as [`parse`] reads it.
pub(crate) fn format(session: &SessionCredentials) -> String {
    let mut text = format!("{} ", session.id());
    for byte in session.password() {
        write!(text, "{byte:02x}").expect("a string has room");
    }
    text
}

/// Ends the session at the only host of `connect`.
#[track_caller]
pub(crate) fn end(connect: &str, session: &SessionCredentials) {
    let host = connect.split_once('/').map_or(connect, |(host, _)| host);
    raw::expire(host, session.id(), session.password());
}
