//! The resources that a request holds from before it is received until it is answered.

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use trandb_backend::{Backend, MemoryReservation, REQUEST_COPIES, wait_for_memory};
use trandb_cluster::Error;

/// A share of a listener's budget, with one permit for each byte, and of the node's memory.
#[derive(Debug)]
pub(crate) struct Share {
    permit: OwnedSemaphorePermit,
    _memory: MemoryReservation,
}

impl Share {
    /// The listener's budget alone bounds small requests.
    pub(crate) fn small(permit: OwnedSemaphorePermit) -> Self {
        Self { permit, _memory: MemoryReservation::default() }
    }

    /// Waits for the memory of a large request.
    ///
    /// # Errors
    /// `overloaded` at the deadline.
    pub(crate) async fn large(
        permit: OwnedSemaphorePermit,
        backend: &dyn Backend,
        deadline: Instant,
    ) -> Result<Self, Error> {
        let bytes = permit.num_permits() as u64 * REQUEST_COPIES;
        let memory = wait_for_memory(deadline, || backend.reserve_memory(bytes)).await?;
        Ok(Self { permit, _memory: memory })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.permit.num_permits()
    }
}
