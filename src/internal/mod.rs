//! What other members of the workspace and the examples of the documentation call. `lib.rs` exports
//! it under hidden paths. No stability is promised.

#[cfg_attr(not(feature = "_capi"), allow(dead_code, unreachable_pub, reason = "for the C library"))]
pub mod c_library;
#[cfg(feature = "_gates")]
pub mod counted;
pub(crate) mod doc_examples;
#[cfg(any(test, feature = "_fuzz"))]
pub mod fuzzing;
