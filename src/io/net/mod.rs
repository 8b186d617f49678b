//! Sockets.
//!
//! | question | file |
//! |---|---|
//! | how is a connection opened? | [`dial`] |
//! | how is it read and written, with or without TLS? | [`transport`] |
//! | what is asked of other servers meanwhile? | [`probe`], with a [four-letter word](four_letter) |

pub(crate) mod dial;
pub(crate) mod four_letter;
pub(crate) mod probe;
pub(crate) mod transport;
