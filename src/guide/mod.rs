//! Pages that explain more than one item. They contain documentation only.
//!
//! | page | for |
//! |---|---|
//! | [`coming_from`] | users of Kazoo, Curator, the C client or the Java client: their names, and what behaves differently |
//! | `security` | clients with TLS, SASL, Kerberos, ACLs: the options, their errors, the threat model. Appears in `cargo doc --all-features` |
//! | `testing` | tests without Java: a server in the process, expired sessions, partitions, lost replies. Appears with the feature `testing` |
//! | `simulation` | finding rare bugs in a service: random faults in virtual time, repeated by a seed. Appears with the feature `testing` |
//! | [`performance`] | programs with many nodes or many calls: what to use, and what it costs |
//! | [`embedding`] | programs with their own threads, signals, child processes or main loop |
//! | [`upgrading`] | programs written for the first release: what to write instead |

pub mod coming_from;
pub mod embedding;
pub mod performance;
#[cfg(all(feature = "tls", feature = "sasl", feature = "gssapi"))]
pub mod security;
// The crate in src/sim runs the program of this page.
#[cfg(all(feature = "testing", not(doctest)))]
#[allow(clippy::test_attr_in_doctest, reason = "it shows the user's test; hidden lines run it")]
#[doc = include_str!("simulation.md")]
pub mod simulation {}
#[cfg(feature = "testing")]
pub mod testing;
pub mod upgrading;
