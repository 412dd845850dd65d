//! The memory and size limits of the node.

use crate::database::Database;
use crate::database::coordinators::UNLIMITED;
use trandb_backend::{MemoryReservation, Resources};
use trandb_cluster::jobs::JobSpec;
use trandb_cluster::txn::Bounds;
use trandb_cluster::{Error, Timestamp};
use trandb_runtime::maintenance;

impl Resources for Database {
    /// Needs no right: it only measures.
    fn check_memory(&self, bytes: u64) -> Result<(), Error> {
        self.context.headroom.check(bytes, self.context.now())
    }

    /// Needs no right: it only counts.
    fn reserve_memory(&self, bytes: u64) -> Result<MemoryReservation, Error> {
        self.context.headroom.reserve(bytes, self.context.now())
    }

    /// Needs no right: it only reads the configuration.
    fn memory_limit(&self) -> Option<u64> {
        self.context.memory.limit()
    }

    /// Needs no right: it reveals nothing of the job.
    fn is_restoring(&self) -> bool {
        self.context.system().jobs.active().any(|(_, job)| matches!(job.spec, JobSpec::Restore(..)))
    }

    /// Needs no right: it only reads the configuration.
    fn transaction_bounds(&self) -> Bounds {
        if self.is_job {
            // A standby applies transactions that were within the limits of its primary.
            return Bounds { ops: UNLIMITED, bytes: UNLIMITED };
        }
        let (ops, bytes) = self.context.live.get().txn.in_memory_limits();
        Bounds { ops: ops as usize, bytes: bytes as usize }
    }

    fn is_under_pressure(&self) -> bool {
        self.context.is_under_pressure()
    }

    /// Needs no right: only the scheduler of jobs and their list consult it.
    fn defers(&self, kind: &str) -> bool {
        let now = Timestamp::from_millis(self.context.clock.now_ms());
        maintenance::defers(&self.context.system().layout.settings, kind, now)
    }
}
