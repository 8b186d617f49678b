//! Implementations of standard traits that programs of release ea59663 rely on.

use std::borrow::Cow;
use std::collections::{BinaryHeap, VecDeque};
use std::ffi::CString;
use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::recipes::cache::CacheEvents;
use crate::{Secret, StateEvents};

// Both only receive from a channel, which a panic of the caller cannot leave half changed.
impl UnwindSafe for StateEvents {}
impl RefUnwindSafe for StateEvents {}
impl UnwindSafe for CacheEvents {}
impl RefUnwindSafe for CacheEvents {}

/// Release ea59663 took credentials as `impl Into<Vec<u8>>`, so `Secret` converts from the
/// remaining types of `std` that implement it.
macro_rules! secret_from {
    ($($bytes:ty),*) => {$(
        #[doc(hidden)]
        impl From<$bytes> for Secret {
            fn from(bytes: $bytes) -> Self {
                Vec::<u8>::from(bytes).into()
            }
        }
    )*};
}

secret_from!(Box<[u8]>, Cow<'_, [u8]>, &mut [u8], VecDeque<u8>, BinaryHeap<u8>, CString);

#[doc(hidden)]
impl<const N: usize> From<&mut [u8; N]> for Secret {
    fn from(bytes: &mut [u8; N]) -> Self {
        bytes.to_vec().into()
    }
}
