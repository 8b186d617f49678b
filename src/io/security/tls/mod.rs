//! TLS, by rustls.
//!
//! rustls verifies the server's certificate and the name in it; [`source`] configures that. If the
//! settings say so, [`custom_verifiers`] accepts a pinned certificate, or a certificate for any
//! name, instead. [`failure`] turns a refused certificate into an error that says what to do.
//! [`pem`] reads the files.
//!
//! ```text
//! Tls (settings) ─▶ Source (reads the files again when they have changed) ─▶ one session per connection
//!                                                                             └▶ Stream (over the socket)
//! ```

pub(crate) mod custom_verifiers;
pub(crate) mod failure;
pub(crate) mod fingerprint;
pub(crate) mod pem;
pub(crate) mod settings;
pub(crate) mod source;
pub(crate) mod stream;
