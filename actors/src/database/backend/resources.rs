//! The memory and size limits of the node.

use crate::database::Database;
use trandb_backend::{MemoryReservation, Resources};
use trandb_cluster::Error;
use trandb_cluster::jobs::JobSpec;
use trandb_cluster::txn::Bounds;

impl Resources for Database {
    /// Needs no right: it only measures.
    fn check_memory(&self, bytes: u64) -> Result<(), Error> {
        self.context.headroom.check(bytes, self.context.now())
    }

    /// Needs no right: it only counts.
    fn reserve_memory(&self, bytes: u64) -> Result<MemoryReservation, Error> {
        self.context.headroom.reserve(bytes, self.context.now())
    }

    /// Needs no right: it reveals nothing of the job.
    fn is_restoring(&self) -> bool {
        self.context.system().jobs.active().any(|(_, job)| matches!(job.spec, JobSpec::Restore(..)))
    }

    /// Needs no right: it only reads the configuration.
    fn transaction_bounds(&self) -> Bounds {
        if self.is_job {
            // A standby applies transactions that were within the limits of its primary.
            return Bounds { ops: usize::MAX / 4, bytes: usize::MAX / 4 };
        }
        let config = &self.context.config.txn;
        Bounds { ops: config.ops_max as usize, bytes: config.bytes_max as usize }
    }

    fn is_under_pressure(&self) -> bool {
        self.context.is_under_pressure()
    }
}
