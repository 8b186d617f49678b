//! Byte buffers that are reused for requests and replies.
//!
//! A request is encoded by its caller and copied into the outgoing stream by the IO thread, which
//! then drops the buffer. A reply takes the opposite way. So over time, each thread receives as
//! many buffers as it hands to other threads. Each thread keeps the buffers that it drops in a
//! pool, and uses them for its next messages. Once the pools are filled, neither requests nor
//! replies allocate.
//!
//! A pool limits its total bytes, not its number of buffers: a thousand small replies in flight
//! need a thousand buffers, and a large reply needs none.

use std::cell::RefCell;
use std::ops::{Deref, DerefMut};

/// A growable buffer; see the [module](self).
#[derive(Default)]
pub struct Buffer(Vec<u8>);

impl Buffer {
    /// Returns an empty buffer with a capacity of at least `capacity` bytes.
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        // A large buffer gets its exact size, since it will not be pooled.
        let mut bytes = if capacity <= MAX_POOLED_CAPACITY { take_pooled() } else { Vec::new() };
        bytes.reserve_exact(capacity);
        Self(bytes)
    }

    /// Reserves space for `more` bytes.
    pub(crate) fn reserve_pooled(&mut self, more: usize) {
        if self.0.capacity() == 0 {
            *self = Self::with_capacity(more);
        } else {
            self.0.reserve(more);
        }
    }

    /// Returns a buffer with a copy of `bytes`.
    pub(crate) fn copy_of(bytes: &[u8]) -> Self {
        let mut buffer = Self::with_capacity(bytes.len());
        buffer.extend_from_slice(bytes);
        buffer
    }

    /// Whether `bytes` are too many for a pooled buffer. The caller of the request then gets the
    /// buffer itself, not a copy.
    pub(crate) fn is_large(bytes: &[u8]) -> bool {
        bytes.len() > MAX_POOLED_CAPACITY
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

impl Drop for Buffer {
    fn drop(&mut self) {
        let capacity = self.0.capacity();
        if capacity == 0 || capacity > MAX_POOLED_CAPACITY {
            return;
        }
        let mut bytes = std::mem::take(&mut self.0);
        // This fails while the thread is exiting. Then the buffer is freed.
        let _ = POOL.try_with(|pool| {
            let mut pool = pool.borrow_mut();
            if pool.total_capacity + capacity <= MAX_POOL_BYTES {
                bytes.clear();
                pool.total_capacity += capacity;
                pool.buffers.push(bytes);
            }
        });
    }
}

fn take_pooled() -> Vec<u8> {
    let pool = POOL.try_with(|pool| {
        let mut pool = pool.borrow_mut();
        let bytes = pool.buffers.pop()?;
        pool.total_capacity = pool.total_capacity.saturating_sub(bytes.capacity());
        Some(bytes)
    });
    pool.ok().flatten().unwrap_or_default()
}

/// The buffers that a thread keeps for reuse, and their total capacity.
struct Pool {
    buffers: Vec<Vec<u8>>,
    total_capacity: usize,
}

thread_local! {
    static POOL: RefCell<Pool> =
        const { RefCell::new(Pool { buffers: Vec::new(), total_capacity: 0 }) };
}

/// The largest capacity in bytes of a pooled buffer. A larger reply is returned to the caller in
/// its own buffer, which saves a copy. A smaller reply is copied, which saves an allocation.
const MAX_POOLED_CAPACITY: usize = 2 * 1024;

/// The maximum total capacity in bytes of a thread's pool: enough for a thousand replies of 100
/// bytes.
const MAX_POOL_BYTES: usize = 256 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn pool_size() -> (usize, usize) {
        POOL.with(|pool| {
            let pool = pool.borrow();
            assert_eq!(pool.total_capacity, pool.buffers.iter().map(Vec::capacity).sum::<usize>());
            (pool.buffers.len(), pool.total_capacity)
        })
    }

    #[test]
    fn a_dropped_buffer_is_taken_again_empty() {
        let first = Buffer::copy_of(&[7; 100]);
        let memory = first.as_ptr();
        drop(first);
        let second = Buffer::with_capacity(50);
        assert_eq!(second.as_ptr(), memory);
        assert!(second.is_empty());
    }

    #[test]
    fn a_thread_keeps_a_bounded_number_of_bytes() {
        let many: Vec<_> = (0..3_000).map(|_| Buffer::with_capacity(200)).collect();
        drop(many);
        let (count, bytes) = pool_size();
        assert!(bytes <= MAX_POOL_BYTES, "{bytes}");
        assert!(count >= 1_000, "{count}");
        drop(Buffer::with_capacity(MAX_POOLED_CAPACITY + 1));
        assert_eq!(pool_size(), (count, bytes), "a large one is not kept");
        while POOL.with(|pool| !pool.borrow().buffers.is_empty()) {
            std::mem::forget(Buffer::with_capacity(1));
        }
        assert_eq!(pool_size(), (0, 0));
    }

    #[test]
    fn room_for_a_request_is_taken_from_what_is_kept() {
        let first = Buffer::copy_of(&[7; 100]);
        let memory = first.as_ptr();
        drop(first);
        let mut second = Buffer::default();
        second.reserve_pooled(50);
        assert_eq!(second.as_ptr(), memory);
    }

    #[test]
    fn room_is_there_once_it_was_made() {
        let mut buffer = Buffer::default();
        for _ in 0..3 {
            buffer.reserve_pooled(3_000);
            assert!(buffer.capacity() - buffer.len() >= 3_000);
            buffer.extend_from_slice(&[7; 3_000]);
        }
    }

    #[test]
    fn the_largest_that_is_kept_is_taken_again_and_one_above_it_is_given_back() {
        // Use a new thread, whose pool is still empty.
        let pool = std::thread::spawn(|| {
            drop(Buffer::default());
            drop(Buffer::with_capacity(MAX_POOLED_CAPACITY + 1));
            assert_eq!(pool_size(), (0, 0));
            let first = Buffer::with_capacity(MAX_POOLED_CAPACITY);
            let memory = first.as_ptr() as usize;
            drop(first);
            assert_eq!(Buffer::with_capacity(MAX_POOLED_CAPACITY).as_ptr() as usize, memory);
            let many: Vec<_> = (0..2 * MAX_POOL_BYTES / MAX_POOLED_CAPACITY)
                .map(|_| Buffer::with_capacity(MAX_POOLED_CAPACITY))
                .collect();
            drop(many);
            pool_size()
        });
        assert_eq!(pool.join().unwrap(), (MAX_POOL_BYTES / MAX_POOLED_CAPACITY, MAX_POOL_BYTES));
    }

    #[test]
    fn its_debug_form_shows_no_bytes() {
        assert_eq!(format!("{:?}", Buffer::copy_of(b"secret")), "Buffer(6 bytes)");
    }
}
