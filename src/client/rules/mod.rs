//! The safety rules that every way of waiting follows.

pub(crate) mod reread;
pub(crate) mod retry;
