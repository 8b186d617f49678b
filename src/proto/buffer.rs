//! The bytes of a request or a reply, which `Debug` never shows.

use std::ops::{Deref, DerefMut};

/// A growable buffer; see the [module](self).
#[derive(Default)]
pub struct Buffer(Vec<u8>);

impl Buffer {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        Self(Vec::with_capacity(capacity))
    }

    pub(crate) fn copy_of(bytes: &[u8]) -> Self {
        Self(bytes.to_vec())
    }

    /// Whether a reply is so large that its caller gets the buffer itself, not a copy.
    pub(crate) fn is_large(bytes: &[u8]) -> bool {
        bytes.len() > MAX_COPIED_LEN
    }
}

impl From<Vec<u8>> for Buffer {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl Deref for Buffer {
    type Target = Vec<u8>;

    fn deref(&self) -> &Vec<u8> {
        &self.0
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut Vec<u8> {
        &mut self.0
    }
}

impl std::fmt::Debug for Buffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Leaves out the bytes, which may be secret.
        write!(f, "Buffer({} bytes)", self.0.len())
    }
}

/// A shorter reply is copied for its caller, so that the data has no spare capacity.
const MAX_COPIED_LEN: usize = 2 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_debug_form_shows_no_bytes() {
        assert_eq!(format!("{:?}", Buffer::copy_of(b"secret")), "Buffer(6 bytes)");
    }
}
