//! The server's allocator, jemalloc, and the interface to its statistics.
//!
//! The system allocator does not report how much is allocated, and is slow to return freed memory. jemalloc counts exactly, returns unused
//! memory within seconds from a background thread, and needs less memory for the same data.

#![allow(unsafe_code, reason = "an allocator handles pointers, and jemalloc's statistics have a C interface")]

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::{CStr, c_char};
use std::ptr;
use tikv_jemallocator::Jemalloc;
use trandb_memory::Usage;
use trandb_runtime::engine::untouched_bytes;
use trandb_runtime::memory::{Meter, SystemMeter, mapped_bytes};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Up to this size, a reallocation is an allocation and a copy. jemalloc's own has no fast path, and takes several times as long.
const COPIED_BYTES_MAX: usize = 4096;

struct Allocator;

// SAFETY: all memory is jemalloc's, and is freed with the layout of its allocation.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is the same.
        unsafe { Jemalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller's contract is the same.
        unsafe { Jemalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, memory: *mut u8, layout: Layout) {
        // SAFETY: the caller's contract is the same.
        unsafe { Jemalloc.dealloc(memory, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, old: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that `old` has this layout, and that the size is valid for its alignment. Both blocks hold the copied bytes.
        unsafe {
            if size.max(layout.size()) > COPIED_BYTES_MAX {
                return Jemalloc.realloc(old, layout, size);
            }
            let new = Jemalloc.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !new.is_null() {
                ptr::copy_nonoverlapping(old, new, size.min(layout.size()));
                Jemalloc.dealloc(old, layout);
            }
            new
        }
    }
}

/// jemalloc's startup options. A background thread returns pages that have been unused for two seconds (by default, allocating threads do
/// that after ten). Each thread's cache is garbage-collected after every MiB instead of every 64 KiB, which cost 3 % of a write. Each
/// processor has one arena instead of four, so that a thread reuses more of what others have freed.
const OPTIONS: &CStr =
    c"background_thread:true,dirty_decay_ms:2000,muzzy_decay_ms:0,tcache_gc_incr_bytes:1048576,narenas_ratio:1";

/// A C string in the layout that jemalloc expects.
#[repr(transparent)]
pub(crate) struct Options(*const c_char);

// SAFETY: what it points to is constant.
unsafe impl Sync for Options {}

/// jemalloc finds its options under this symbol.
// SAFETY: jemalloc declares `const char *_rjem_malloc_conf`, and nothing else has that name.
#[unsafe(export_name = "_rjem_malloc_conf")]
#[used]
pub(crate) static CONFIGURATION: Options = Options(OPTIONS.as_ptr());

/// Combines jemalloc's statistics with the operating system's figures for the process.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct JemallocMeter;

impl Meter for JemallocMeter {
    fn usage(&self) -> Option<Usage> {
        let usage = SystemMeter.usage()?;
        Some(Usage { allocated: allocated().map(|bytes| bytes.saturating_sub(untouched_bytes())), ..usage })
    }

    fn code_bytes(&self) -> u64 {
        mapped_bytes()
    }

    fn release(&self) {
        // SAFETY: `purge` neither reads nor writes a value. Arena 4096 stands for all of them.
        unsafe {
            let (old, length, new) = (ptr::null_mut(), ptr::null_mut(), ptr::null_mut());
            tikv_jemalloc_sys::mallctl(c"arena.4096.purge".as_ptr(), old, length, new, 0);
        }
    }
}

/// The bytes currently allocated; none if jemalloc does not report them.
fn allocated() -> Option<u64> {
    // Writing `epoch` refreshes jemalloc's statistics.
    let mut epoch = 1_u64;
    // SAFETY: `epoch` is 64 bits wide, read and written here; the length says so.
    let refreshed = unsafe {
        let mut length = size_of::<u64>();
        let place = ptr::from_mut(&mut epoch).cast();
        tikv_jemalloc_sys::mallctl(c"epoch".as_ptr(), place, &mut length, place, size_of::<u64>())
    };
    let mut allocated = 0_usize;
    // SAFETY: `stats.allocated` is a `size_t`, and is only read.
    let read = unsafe {
        let mut length = size_of::<usize>();
        let place = ptr::from_mut(&mut allocated).cast();
        tikv_jemalloc_sys::mallctl(c"stats.allocated".as_ptr(), place, &mut length, ptr::null_mut(), 0)
    };
    (refreshed == 0 && read == 0).then_some(allocated as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meter_tracks_allocation_and_release() {
        const BYTES: u64 = 256 << 20;
        let usage = || JemallocMeter.usage().expect("tests run on Linux");
        let before = usage();
        let held = vec![1_u8; BYTES as usize];
        let with = usage();
        assert!(with.allocated >= before.allocated.map(|bytes| bytes + BYTES / 2), "{before:?} {with:?}");
        assert!(with.resident >= before.resident + BYTES / 2, "{before:?} {with:?}");
        drop(std::hint::black_box(held));
        assert!(usage().allocated <= with.allocated.map(|bytes| bytes - BYTES / 2), "{with:?} {:?}", usage());
    }

    #[test]
    fn reallocation_keeps_contents_and_alignment_on_both_sides_of_the_limit() {
        let sizes = [1, 100, COPIED_BYTES_MAX - 1, COPIED_BYTES_MAX, COPIED_BYTES_MAX + 1];
        for (from, to) in sizes.into_iter().flat_map(|from| sizes.map(|to| (from, to))) {
            for align in [1, 256] {
                let layout = |size| Layout::from_size_align(size, align).expect("is valid");
                let contents = Vec::from_iter((0..from).map(|at| (at + to + align) as u8));
                // SAFETY: each block is used within its size, and is released with its layout.
                unsafe {
                    let old = ALLOCATOR.alloc(layout(from));
                    ptr::copy_nonoverlapping(contents.as_ptr(), old, from);
                    let new = ALLOCATOR.realloc(old, layout(from), to);
                    assert!(new.addr().is_multiple_of(align), "{from} to {to}");
                    assert_eq!(std::slice::from_raw_parts(new, from.min(to)), &contents[..from.min(to)]);
                    ALLOCATOR.dealloc(new, layout(to));
                }
            }
        }
    }

    #[test]
    fn jemalloc_options_are_applied() {
        let mut decay_ms = 0_isize;
        // SAFETY: `opt.dirty_decay_ms` is an `ssize_t`, and is only read.
        let read = unsafe {
            let mut length = size_of::<isize>();
            let place = ptr::from_mut(&mut decay_ms).cast();
            tikv_jemalloc_sys::mallctl(c"opt.dirty_decay_ms".as_ptr(), place, &mut length, ptr::null_mut(), 0)
        };
        assert_eq!((read, decay_ms), (0, 2000));
    }
}
