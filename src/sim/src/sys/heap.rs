//! The memory of simulated threads.
//!
//! `parking_lot` hashes the addresses of locks, so addresses can change a run. This heap starts
//! empty at a fixed address, whatever the process has done before. Only the running thread uses it,
//! so it needs no lock.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::{io, ptr};

use libc::{c_int, c_void};

use crate::thread_mode::is_simulated;

/// The heap's address. It fits into 39 bits, the smallest address space on 64-bit Linux.
const HEAP_START: usize = 0x20_0000_0000;
const HEAP_END: usize = HEAP_START + (16 << 30);
/// The size of the header before each allocation: the block's address, and log2 of its size.
const HEADER_BYTES: usize = size_of::<[usize; 2]>();

/// The first address that was never used. It is 0 until the heap is reserved.
static NEXT_UNUSED: AtomicUsize = AtomicUsize::new(0);
/// The head of the free list of each size class. A free block holds the address of the next block.
static FREE_LISTS: [AtomicUsize; 64] = [const { AtomicUsize::new(0) }; 64];

unsafe extern "C" {
    fn __libc_malloc(len: usize) -> *mut c_void;
    fn __libc_calloc(count: usize, len: usize) -> *mut c_void;
    fn __libc_realloc(old: *mut c_void, len: usize) -> *mut c_void;
    fn __libc_memalign(align: usize, len: usize) -> *mut c_void;
    fn __libc_free(old: *mut c_void);
}

pub(crate) fn reserve_heap() -> io::Result<()> {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: without MAP_FIXED, `mmap` replaces no mapping.
    if unsafe { libc::mmap(HEAP_START as _, HEAP_END - HEAP_START, access, flags, -1, 0) } as usize
        != HEAP_START
    {
        return Err(io::Error::other("cannot reserve 16 GiB of address space for the simulation"));
    }
    NEXT_UNUSED.store(HEAP_START, Relaxed);
    Ok(())
}

/// Returns the memory, and whether it was used before.
unsafe fn allocate(len: usize, align: usize) -> (*mut c_void, bool) {
    let Some(size) = len.checked_add(align).filter(|size| *size < HEAP_END - HEAP_START) else {
        return (ptr::null_mut(), false);
    };
    let class = size.max(2 * HEADER_BYTES).next_power_of_two().ilog2() as usize;
    let reused = FREE_LISTS[class].load(Relaxed);
    let unused = NEXT_UNUSED.load(Relaxed);
    if reused != 0 {
        FREE_LISTS[class].store(*(reused as *const usize), Relaxed);
    } else if unused + (1 << class) <= HEAP_END {
        NEXT_UNUSED.store(unused + (1 << class), Relaxed);
    } else {
        return (ptr::null_mut(), false);
    }
    let block = if reused == 0 { unused } else { reused };
    let memory = (block + HEADER_BYTES).next_multiple_of(align);
    *((memory - HEADER_BYTES) as *mut [usize; 2]) = [block, class];
    (memory as _, reused != 0)
}

/// Returns the header of `memory`, or `None` if `memory` does not belong to this heap.
unsafe fn header(memory: *mut c_void) -> Option<[usize; 2]> {
    let is_ours = (HEAP_START..NEXT_UNUSED.load(Relaxed)).contains(&(memory as usize));
    if is_ours { Some(*memory.cast::<[usize; 2]>().sub(1)) } else { None }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn malloc(len: usize) -> *mut c_void {
    if is_simulated() { allocate(len, HEADER_BYTES).0 } else { __libc_malloc(len) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn calloc(count: usize, len: usize) -> *mut c_void {
    if !is_simulated() {
        return __libc_calloc(count, len);
    }
    let (memory, is_used) = allocate(count.saturating_mul(len), HEADER_BYTES);
    if is_used {
        memory.write_bytes(0, count * len);
    }
    memory
}

#[unsafe(no_mangle)]
unsafe extern "C" fn posix_memalign(out: *mut *mut c_void, align: usize, len: usize) -> c_int {
    let align = align.max(HEADER_BYTES);
    *out = if is_simulated() { allocate(len.max(1), align).0 } else { __libc_memalign(align, len) };
    if (*out).is_null() { libc::ENOMEM } else { 0 }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn realloc(old: *mut c_void, len: usize) -> *mut c_void {
    let Some([block, class]) = header(old) else {
        return if old.is_null() { malloc(len) } else { __libc_realloc(old, len) };
    };
    let capacity = block + (1 << class) - old as usize;
    if len <= capacity {
        return old;
    }
    let new = malloc(len);
    if !new.is_null() {
        new.copy_from_nonoverlapping(old, capacity);
        free(old);
    }
    new
}

#[unsafe(no_mangle)]
unsafe extern "C" fn free(old: *mut c_void) {
    match header(old) {
        None => __libc_free(old),
        Some([block, class]) if is_simulated() => {
            *(block as *mut usize) = FREE_LISTS[class].load(Relaxed);
            FREE_LISTS[class].store(block, Relaxed);
        }
        // A thread that has left the simulation runs concurrently, so it leaks the block.
        Some(_) => {}
    }
}
