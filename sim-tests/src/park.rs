//! Chooses addresses for the real listeners that `ractor_cluster` always opens. Nothing connects to them, but their ports appear in
//! messages between nodes and thus in the trace, so they must be the same in every run, even with concurrent runs.

#![allow(unsafe_code, reason = "replaces a function of the C library")]

use crate::plan::NODES_MAX;
#[cfg(target_os = "linux")]
use std::ffi::{c_int, c_void};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};

/// The port of the first node; the other nodes use the following ones. It is below the ephemeral port range.
const PORT: u16 = 21_000;

/// The last port that is tried if all processes must share one address.
const PORT_MAX: u16 = 29_000;

/// The number of private loopback addresses that a process tries.
const TRIES: u32 = 64;

/// Returns an address for the first node with `NODES_MAX` consecutive free ports, or `None` if there is none. It prefers a loopback address
/// that no other process uses. On a system with a single loopback address the port varies instead, and so does the trace.
pub fn address() -> Option<SocketAddr> {
    let process = std::process::id();
    let own = (0..TRIES).map(|other| SocketAddr::new(own_address(process.wrapping_add(other)), PORT));
    let places = (PORT_MAX - PORT) / NODES_MAX as u16;
    let shared = (0..places).map(|other| {
        let place = (process as u16).wrapping_add(other) % places;
        SocketAddr::new(Ipv4Addr::LOCALHOST.into(), PORT + place * NODES_MAX as u16)
    });
    own.chain(shared).find(|first| (0..NODES_MAX).all(|node| TcpListener::bind(of(*first, node)).is_ok()))
}

/// The address of the listener of `node`, given that of the first node.
pub fn of(first: SocketAddr, node: usize) -> SocketAddr {
    SocketAddr::new(first.ip(), first.port() + node as u16)
}

/// Replaces the C library's function. Each host polls for I/O at every tick, which takes a tenth of a run and finds nothing.
///
/// # Safety
/// As for `epoll_wait`.
#[cfg(target_os = "linux")]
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

/// An address from 127.64.0.0 to 127.127.255.255. Concurrent processes get different ones.
fn own_address(process: u32) -> IpAddr {
    let [_, high, middle, low] = process.to_be_bytes();
    Ipv4Addr::new(127, 64 | high & 63, middle, low).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_address_in_use() {
        let first = address().expect("an address is free");
        let _taken = TcpListener::bind(of(first, NODES_MAX - 1)).expect("it was free");
        let second = address().expect("another address is free");
        assert_ne!(first, second);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_ports_are_always_the_same() {
        assert_eq!(address().expect("an address is free").port(), PORT);
    }
}
