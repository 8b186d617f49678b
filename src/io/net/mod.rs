//! Sockets.
//!
//! | question | file |
//! |---|---|
//! | how is a connection opened? | [`dial`] |
//! | how is a connection read and written, with or without TLS? | [`transport`] |
//! | how are the other servers probed? | [`probe`], with a [four-letter word](four_letter) |

pub(crate) mod dial;
pub(crate) mod four_letter;
pub(crate) mod probe;
pub(crate) mod transport;
