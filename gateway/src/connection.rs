//! An accepted connection, with its slot in the listener's connection limit and its close signal.

use super::listen::{BoxedStream, CertifiedUser};
use metrics::Gauge;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use trandb_cluster::Error;
use trandb_runtime::descriptors::Descriptor;
use trandb_runtime::keepalive::KeepaliveControl;

pub(crate) use trandb_runtime::net::close_with_message;
pub(crate) use trandb_sql_service::connection::Closed;

/// The connections above the limit that can reload the configuration. Further ones are refused.
const RESERVED_SLOTS: usize = 4;

/// An accepted connection, as passed to a protocol.
pub(crate) struct Connection {
    pub(crate) stream: BoxedStream,
    /// The client's address.
    pub(crate) from: IpAddr,
    /// The client's port.
    pub(crate) port: u16,
    /// The user that its certificate names; none without TLS.
    pub(crate) certified: Option<CertifiedUser>,
    pub(crate) keepalive: KeepaliveControl,
    /// Receives the reason when the connection must close. Requests in flight are answered first.
    pub(crate) close: oneshot::Receiver<Error>,
    /// Held for as long as the connection counts against the limit.
    pub(crate) slot: Slot,
}

/// Counts a listener's connections.
#[derive(Debug)]
pub(crate) struct Slots {
    used: AtomicUsize,
    gauge: Gauge,
    reserved: Arc<Semaphore>,
}

impl Slots {
    pub(crate) fn new(gauge: Gauge) -> Arc<Self> {
        gauge.set(0.0);
        Arc::new(Self {
            used: AtomicUsize::new(0),
            gauge,
            reserved: Arc::new(Semaphore::new(RESERVED_SLOTS)),
        })
    }

    /// Takes a slot for one more connection, if fewer than `max` are in use.
    pub(crate) fn take(self: &Arc<Self>, max: usize) -> Option<Slot> {
        let descriptor = Descriptor::for_connection()?;
        self.used
            .try_update(Ordering::AcqRel, Ordering::Acquire, |used| (used < max).then_some(used + 1))
            .ok()?;
        self.gauge.increment(1.0);
        Some(Slot { slots: Arc::clone(self), _descriptor: descriptor, _reserved: None })
    }

    /// One of the [`RESERVED_SLOTS`], however many others are taken.
    pub(crate) fn take_reserved(self: &Arc<Self>) -> Option<Slot> {
        let permit = Arc::clone(&self.reserved).try_acquire_owned().ok()?;
        let mut slot = self.take(usize::MAX)?;
        slot._reserved = Some(permit);
        Some(slot)
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Acquire)
    }
}

/// One connection's slot, which is released when dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    slots: Arc<Slots>,
    _descriptor: Descriptor,
    _reserved: Option<OwnedSemaphorePermit>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.used.fetch_sub(1, Ordering::AcqRel);
        self.slots.gauge.decrement(1.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_limited_and_released_on_drop() {
        let slots = Slots::new(Gauge::noop());
        let first = slots.take(2).expect("free");
        let _second = slots.take(2).expect("free");
        assert!(slots.take(2).is_none());
        drop(first);
        assert_eq!(slots.used(), 1);
        assert!(slots.take(2).is_some());
    }
}
