//! Loopback ports for nodes.
//!
//! The port of a node that is stopped, or has yet to start, looks free. So every suite that may run at the same time has a range of its
//! own (`docs/internals/testing.md`), and the processes of this suite reserve blocks of theirs. Outgoing connections use ports from 32768 on.

use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::sync::Mutex;

/// Ports of [`Ports::free`].
const NODE_PORTS: Range<u16> = 12_000..25_000;

/// Ports of `trandb local` and `trandb demo`.
pub(crate) const LOCAL_PORTS: Range<u16> = NODE_PORTS.end..31_000;

/// Ports of `trandb soak`.
pub(crate) const SOAK_PORTS: Range<u16> = LOCAL_PORTS.end..32_768;

/// A process reserves this many adjacent ports by listening on the first until it exits.
const BLOCK_PORTS: u16 = 100;

struct Reserved {
    listeners: Vec<TcpListener>,
    unused: Range<u16>,
}

static RESERVED: Mutex<Reserved> = Mutex::new(Reserved { listeners: Vec::new(), unused: 0..0 });

impl Reserved {
    fn take(&mut self) -> String {
        loop {
            let Some(port) = self.unused.next() else {
                self.reserve_block();
                continue;
            };
            // A listener would be a worse probe: a child that another thread forks holds it until its `exec`.
            if TcpStream::connect(("127.0.0.1", port)).is_err() {
                return format!("127.0.0.1:{port}");
            }
        }
    }

    fn reserve_block(&mut self) {
        // A random start avoids the ports that a process which has just exited may have left in use.
        let blocks = (NODE_PORTS.end - NODE_PORTS.start) / BLOCK_PORTS;
        let start = rand::random_range(0..blocks);
        let (first, listener) = (0..blocks)
            .map(|at| NODE_PORTS.start + (start + at) % blocks * BLOCK_PORTS)
            .find_map(|first| Some((first, TcpListener::bind(("127.0.0.1", first)).ok()?)))
            .expect("a block of ports is free");
        self.listeners.push(listener);
        self.unused = first + 1..first + BLOCK_PORTS;
    }
}

/// The addresses of a node, as `host:port`.
#[derive(Debug, Clone)]
pub(crate) struct Ports {
    pub(crate) native: String,
    pub(crate) peer: String,
    pub(crate) http: String,
    pub(crate) postgres: String,
    /// Empty: the default, as a release without the flag needs.
    pub(crate) grpc: String,
}

impl Ports {
    /// Addresses for this many nodes, which no other test gets while this process runs.
    pub(crate) fn free(nodes: usize) -> Vec<Self> {
        let mut reserved = RESERVED.lock().expect("a block of ports was free");
        let ports = |_| Self {
            native: reserved.take(),
            peer: reserved.take(),
            http: reserved.take(),
            postgres: reserved.take(),
            grpc: reserved.take(),
        };
        (0..nodes).map(ports).collect()
    }

    /// The first of so many adjacent ports, for nodes with `--port-base`.
    pub(crate) fn free_range(count: u16) -> u16 {
        let mut reserved = RESERVED.lock().expect("a block of ports was free");
        reserved.reserve_block();
        reserved.unused.start += count;
        reserved.unused.start - count
    }

    pub(super) fn arguments(&self) -> [&str; 8] {
        ["--native", &self.native, "--peer", &self.peer, "--http", &self.http, "--pg", &self.postgres]
    }
}
