//! The TCP keepalives of connections, which a SQL session may change for its own.

use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::TcpStream;

/// Linux refuses larger values.
const SECONDS_MAX: u32 = 32_767;
const COUNT_MAX: u32 = 127;

/// How a vanished peer is detected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keepalive {
    /// The seconds of silence before the first probe.
    pub idle: u32,
    /// The seconds between probes.
    pub interval: u32,
    /// The unanswered probes after which the connection closes.
    pub count: u32,
    /// The milliseconds for which sent data may be unacknowledged, on Linux. Zero leaves that to the system.
    pub user_timeout: u32,
}

impl Keepalive {
    /// A peer that has vanished is detected a minute after its last packet, and its connection closed. That releases the
    /// locks of an idle transaction, which would otherwise be held for ever.
    pub const DEFAULT: Self = Self { idle: 30, interval: 10, count: 3, user_timeout: 0 };

    pub(crate) fn apply(self, stream: &TcpStream) -> io::Result<()> {
        let seconds = |count: u32| Duration::from_secs(count.min(SECONDS_MAX).into());
        let probes = TcpKeepalive::new().with_time(seconds(self.idle)).with_interval(seconds(self.interval));
        let socket = SockRef::from(stream);
        #[cfg(target_os = "linux")]
        socket.set_tcp_user_timeout(Some(Duration::from_millis(self.user_timeout.into())))?;
        socket.set_tcp_keepalive(&probes.with_retries(self.count.min(COUNT_MAX)))
    }
}

/// Changes the keepalives of a socket that lies beneath TLS. They take effect with its next write.
#[derive(Debug, Clone, Default)]
pub struct KeepaliveControl(Arc<(AtomicBool, Mutex<Option<Keepalive>>)>);

impl KeepaliveControl {
    /// Requests new values.
    pub fn set(&self, keepalive: Keepalive) {
        *self.0.1.lock().unwrap_or_else(PoisonError::into_inner) = Some(keepalive);
        self.0.0.store(true, Ordering::Release);
    }

    pub(crate) fn apply_pending(&self, stream: &TcpStream) -> io::Result<()> {
        if !self.0.0.load(Ordering::Relaxed) || !self.0.0.swap(false, Ordering::Acquire) {
            return Ok(());
        }
        self.0.1.lock().unwrap_or_else(PoisonError::into_inner).map_or(Ok(()), |new| new.apply(stream))
    }
}
