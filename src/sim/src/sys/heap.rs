//! The memory of simulated threads.
//!
//! `parking_lot` hashes the addresses of locks, so addresses can change a run. This heap starts
//! empty at a fixed address, whatever the process has done before. Only the running thread uses it,
//! so it needs no lock. It charges each allocation to the account of a simulated process.

use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering::Relaxed};
use std::{io, ptr};

use libc::{c_int, c_void};

use crate::thread_mode::is_simulated;

/// The heap's address. It fits into 39 bits, the smallest address space on 64-bit Linux.
const HEAP_START: usize = 0x20_0000_0000;
const HEAP_END: usize = HEAP_START + (16 << 30);
/// Also the smallest alignment.
const HEADER_BYTES: usize = size_of::<Header>();

/// The first address that was never used. It is 0 until the heap is reserved.
static NEXT_UNUSED: AtomicUsize = AtomicUsize::new(0);
/// The head of the free list of each size class. A free block holds the address of the next block.
static FREE_LISTS: [AtomicUsize; 64] = [const { AtomicUsize::new(0) }; 64];
/// The account to which new allocations are charged.
static CHARGED_ACCOUNT: AtomicU32 = AtomicU32::new(HeapAccount::SIMULATOR.0);

/// Counts the bytes that were allocated for it, and not freed.
///
/// Its counter lies in this heap, so 32 bits of a [`Header`] can refer to it.
#[derive(Clone, Copy, Default)]
pub(crate) struct HeapAccount(u32);

impl HeapAccount {
    /// The account of the simulator's own records, which is the default.
    pub(crate) const SIMULATOR: Self = Self(0);

    /// Opens an empty account. Only the running thread may call it.
    pub(crate) fn open() -> Self {
        // SAFETY: only the running thread uses the heap.
        let counter = unsafe { calloc(1, size_of::<AtomicUsize>()) };
        assert!(is_in_heap(counter), "the memory of the seed is used up");
        Self(compress(counter as usize))
    }

    /// Charges all further allocations to this account.
    #[inline]
    pub(crate) fn select(self) {
        CHARGED_ACCOUNT.store(self.0, Relaxed);
    }

    pub(crate) fn bytes(self) -> usize {
        self.counter().load(Relaxed)
    }

    fn counter(self) -> &'static AtomicUsize {
        // SAFETY: accounts are used only after `reserve_heap`, and their counters are never freed.
        unsafe { &*(expand_properties(self.0) as *const AtomicUsize) }
    }
}

/// Precedes each allocation.
#[derive(Clone, Copy)]
struct Header {
    /// The requested length, above 8 bits for log2 of the block's size.
    len_and_class: usize,
    /// The compressed address of the block.
    block: u32,
    account: HeapAccount,
}

impl Header {
    fn len(self) -> usize {
        self.len_and_class >> 8
    }

    fn class(self) -> usize {
        self.len_and_class & 0xff
    }
}

/// Turns an aligned address of this heap into 32 bits.
fn compress(address: usize) -> u32 {
    ((address - HEAP_START) / HEADER_BYTES) as u32
}

fn expand_properties(compressed: u32) -> usize {
    HEAP_START + compressed as usize * HEADER_BYTES
}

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
    // The counter of `HeapAccount::SIMULATOR` comes first.
    NEXT_UNUSED.store(HEAP_START + 2 * HEADER_BYTES, Relaxed);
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
    charge(memory as _, len, compress(block), class);
    (memory as _, reused != 0)
}

/// Writes the header of an allocation, and adds its length to the selected account.
unsafe fn charge(memory: *mut c_void, len: usize, block: u32, class: usize) {
    let account = HeapAccount(CHARGED_ACCOUNT.load(Relaxed));
    *memory.cast::<Header>().sub(1) = Header { len_and_class: len << 8 | class, block, account };
    let counter = account.counter();
    counter.store(counter.load(Relaxed).wrapping_add(len), Relaxed);
}

/// Subtracts the length of an allocation from its account.
fn refund(header: Header) {
    let counter = header.account.counter();
    counter.store(counter.load(Relaxed).wrapping_sub(header.len()), Relaxed);
}

fn is_in_heap(memory: *mut c_void) -> bool {
    (HEAP_START..NEXT_UNUSED.load(Relaxed)).contains(&(memory as usize))
}

/// Returns the header of memory that belongs to this heap.
unsafe fn header(memory: *mut c_void) -> Option<Header> {
    if is_in_heap(memory) { Some(*memory.cast::<Header>().sub(1)) } else { None }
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
    let Some(header) = header(old) else {
        return if old.is_null() { malloc(len) } else { __libc_realloc(old, len) };
    };
    let capacity = expand_properties(header.block) + (1 << header.class()) - old as usize;
    if len <= capacity {
        refund(header);
        charge(old, len, header.block, header.class());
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
    let Some(header) = header(old) else { return __libc_free(old) };
    // An ending thread frees its handle after it has left the simulation. The next thread waits for
    // its exit, so the counters do not depend on timing.
    refund(header);
    // A thread that has left the simulation may run concurrently, so it leaks the block.
    if is_simulated() {
        let block = expand_properties(header.block);
        *(block as *mut usize) = FREE_LISTS[header.class()].load(Relaxed);
        FREE_LISTS[header.class()].store(block, Relaxed);
    }
}
