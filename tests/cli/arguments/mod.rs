//! How zkctl reads its arguments, and which ones it refuses.

mod ambiguity;
mod typos;
mod units;
