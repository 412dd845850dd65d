//! Skips the polls for real I/O. Hosts have it enabled only because `ractor_cluster` binds a listener, which a node closes at once.

#![allow(unsafe_code, reason = "replaces a function of the C library")]

use std::ffi::{c_int, c_void};

/// Replaces the C library's function. Each host polls for I/O at every tick, which takes a tenth of a run and finds nothing.
///
/// # Safety
/// As for `epoll_wait`.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(epoll: c_int, events: *mut c_void, count: c_int, timeout: c_int) -> c_int {
    unsafe extern "C" {
        fn epoll_pwait(
            epoll: c_int,
            events: *mut c_void,
            count: c_int,
            timeout: c_int,
            mask: *const c_void,
        ) -> c_int;
    }
    // SAFETY: without a signal mask, the two functions have the same contract.
    if timeout == 0 { 0 } else { unsafe { epoll_pwait(epoll, events, count, timeout, std::ptr::null()) } }
}
