//! The memory and size limits of the node.

use super::Database;
use crate::admin::ClusterAdmin;
use crate::context::OpenSnapshot;
use crate::txn::transaction_bounds;
use futures_util::future::BoxFuture;
use trandb_backend::{MemoryReservation, RequestContext, Resources};
use trandb_cluster::access::SignedIn;
use trandb_cluster::jobs::JobSpec;
use trandb_cluster::txn::Bounds;
use trandb_cluster::{Error, Timestamp};
use trandb_memory::{Account, Owner};
use trandb_runtime::maintenance;

impl Resources for Database {
    /// Needs no right: it only measures.
    fn check_memory(&self, bytes: u64) -> Result<(), Error> {
        self.kv.context.budgets.headroom.check(bytes, self.kv.context.time.now())
    }

    /// Needs no right: it only counts.
    fn reserve_memory(&self, bytes: u64) -> Result<MemoryReservation, Error> {
        self.kv.context.budgets.headroom.reserve(bytes, self.kv.context.time.now())
    }

    /// Needs no right: it only reads the configuration.
    fn memory_limit(&self) -> Option<u64> {
        self.kv.context.budgets.memory.limit()
    }

    /// Needs no right: it only counts.
    fn memory_account(&self, user: Option<SignedIn>) -> Account {
        self.kv.context.account_of(user.map(|signed| signed.user))
    }

    /// Needs no right: SQL shows a user only its own rows.
    fn memory_owners(&self) -> Vec<Owner> {
        self.kv.context.budgets.accounts.owners()
    }

    /// Needs no right: the reads at the snapshot are checked.
    fn hold_snapshot(&self, at: Timestamp) -> Box<dyn Send + Sync> {
        Box::new(OpenSnapshot::new(self.kv.context.clone(), at))
    }

    /// Needs no right: it reveals no data.
    fn open_since(&self) -> Timestamp {
        self.kv.context.open_since()
    }

    /// Needs no right: SQL has checked the ownership of the tables.
    fn compact(&self, keyspaces: Vec<String>, context: RequestContext) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move { ClusterAdmin::of(&self.kv).compact_keyspaces(&keyspaces, &context).await })
    }

    /// Needs no right: it reveals nothing of the job.
    fn is_restoring(&self) -> bool {
        self.kv.context.system().jobs.active().any(|(_, job)| matches!(job.spec, JobSpec::Restore(..)))
    }

    /// Needs no right: it only reads the configuration.
    fn transaction_bounds(&self) -> Bounds {
        transaction_bounds(&self.kv)
    }

    fn is_under_pressure(&self) -> bool {
        self.kv.context.is_under_pressure()
    }

    /// Needs no right: only the scheduler of jobs and their list consult it.
    fn defers(&self, kind: &str) -> bool {
        let now = Timestamp::from_millis(self.kv.context.time.clock.now_ms());
        maintenance::defers(&self.kv.context.system().layout.settings, kind, now)
    }
}
