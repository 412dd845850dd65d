//! Replaces `sync_file_range`, so that sled's syncs are durable.
//!
//! After each write to its file, sled waits until the write is on disk before it overwrites the data that the write made obsolete. On Linux
//! it uses `sync_file_range`, which, as its manual warns, flushes neither file system metadata nor the drive's cache. After a power failure
//! the new writes can be lost while the old data is already overwritten, and sled then fails to open, or opens empty. A sync after its
//! flush comes too late.
//!
//! This module therefore overrides the C library's function. No other code in the program calls it.
#![allow(unsafe_code, reason = "it overrides a C function that sled calls")]

use crate::fault::{Planted, is_planted};
use rustix::fs::fdatasync;
use std::ffi::{c_int, c_uint};
use std::os::fd::BorrowedFd;

/// Like the C library's function of the same name, except that the whole file is durable when it returns.
///
/// # Safety
/// `fd` must be an open file descriptor for the duration of the call.
#[unsafe(no_mangle)]
unsafe extern "C" fn sync_file_range(fd: c_int, _offset: i64, _bytes: i64, _flags: c_uint) -> c_int {
    if is_planted(Planted::EngineWithoutSync) {
        return 0;
    }
    // SAFETY: the caller guarantees that `fd` stays open.
    let file = unsafe { BorrowedFd::borrow_raw(fd) };
    // Sled treats every error as fatal, so the error code is irrelevant.
    if fdatasync(file).is_ok() { 0 } else { -1 }
}

#[cfg(test)]
mod tests {
    use super::*;

    mod caller {
        use std::ffi::{c_int, c_uint};

        unsafe extern "C" {
            pub(super) fn sync_file_range(fd: c_int, offset: i64, bytes: i64, flags: c_uint) -> c_int;
        }
    }

    #[test]
    fn symbol_resolves_to_the_override() {
        let ours: unsafe extern "C" fn(c_int, i64, i64, c_uint) -> c_int = sync_file_range;
        let theirs: unsafe extern "C" fn(c_int, i64, i64, c_uint) -> c_int = caller::sync_file_range;
        assert_eq!(ours as usize, theirs as usize);
    }
}
