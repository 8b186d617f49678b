//! TLS, by rustls.
//!
//! rustls verifies the server's certificate and the name in it; [`source`] configures that. If the
//! settings say so, [`custom_verifiers`] also accepts a certificate that is pinned, is itself
//! trusted, or is for another name. [`failure`] turns a refused certificate into an error that says
//! what to do. [`revocation`] chooses among the revocation lists.
//! [`contents`] reads the files: with [`pem`], or with [`keystore`] if they are stores or encrypted.
//!
//! ```text
//! Tls (settings) ─▶ Source (reads the files again when they have changed) ─▶ one session per connection
//!                                                                             └▶ Stream (over the socket)
//! ```

#[cfg_attr(not(feature = "keystore"), allow(dead_code, reason = "only stores need all of it"))]
mod asn1;
pub(crate) mod contents;
pub(crate) mod custom_verifiers;
pub(crate) mod failure;
pub(crate) mod fingerprint;
#[cfg_attr(not(feature = "keystore"), path = "without_keystore.rs")]
mod keystore;
pub(crate) mod password;
pub(crate) mod pem;
mod purpose;
mod revocation;
pub(crate) mod settings;
pub(crate) mod source;
mod store_types;
pub(crate) mod stream;
pub(crate) mod text;
