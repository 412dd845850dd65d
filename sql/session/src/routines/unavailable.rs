//! The database of a detached session, which refuses every request.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::future::ready;
use std::sync::Arc;
use trandb_api::txn::{BeginOptions, Transaction};
use trandb_api::{Timestamp, TxnId};
use trandb_sql_catalog::privileges::{Authority, RoleChange};
use trandb_sql_catalog::store::{
    Activity, KeyspaceHome, Mutation, PackedPuts, Page, Placement, ReadScope, Snapshot, WeakLock,
};
use trandb_sql_exec::kv::{
    AccessControl, BatchInFlight, CatalogEpoch, CatalogInvalidation, ClusterSessions, Counters, Database,
    Feature, GuardedAdd, Keyspaces, Publishers, Resources, Runtime, SnapshotReader, Transactions,
    VersionGates,
};
use trandb_sql_expr::functions::environment::Clock;
use trandb_sql_types::error::{Result, SqlError, state};

/// The state of a refusal within the function, where no handler may catch it.
pub(super) const REFUSED: &str = state::CANNOT_CONNECT_NOW;

fn refusal() -> SqlError {
    SqlError::new(REFUSED, "a detached session has no database")
}

fn refuse<T: Send + 'static>() -> BoxFuture<'static, Result<T>> {
    Box::pin(ready(Err(refusal())))
}

/// A database without data.
#[derive(Clone)]
pub(super) struct Unavailable {
    pub(super) authority: Arc<Authority>,
    pub(super) now: i64,
    /// The source of randomness of the calling session.
    pub(super) node: Option<Arc<dyn Clock>>,
}

impl Transactions for Unavailable {
    fn to_shared(&self) -> Arc<dyn Database> {
        Arc::new(self.clone())
    }

    fn begin_transaction(&self, _: BeginOptions) -> BoxFuture<'_, Result<Box<dyn Transaction>>> {
        refuse()
    }

    fn reader(&self, _: ReadScope, _: Option<Timestamp>) -> Result<Box<dyn SnapshotReader>> {
        Err(refusal())
    }

    fn write_one(&self, _: Mutation, _: Option<Timestamp>) -> BoxFuture<'_, Result<Option<bool>>> {
        refuse()
    }

    fn fresh_timestamp(&self) -> BoxFuture<'_, Result<Timestamp>> {
        refuse()
    }

    fn skip_timestamps(&self, _: u64) -> BoxFuture<'_, Result<()>> {
        refuse()
    }

    fn ingest(&self, _: Vec<Mutation>) -> BoxFuture<'_, Result<usize>> {
        refuse()
    }

    fn ingest_sorted(&self, _: &str, _: PackedPuts) -> BatchInFlight {
        Box::pin(ready(Err(refusal())))
    }

    fn changed_keys<'a>(&'a self, _: &'a str, _: Bytes, _: Snapshot) -> BoxFuture<'a, Result<Page>> {
        refuse()
    }
}

impl Keyspaces for Unavailable {
    fn keyspace_id(&self, _: &str) -> Option<u32> {
        None
    }

    fn create_catalog(&self) -> BoxFuture<'_, Result<()>> {
        refuse()
    }

    fn create_keyspace(&self, _: &str, _: Placement, _: KeyspaceHome<'_>) -> BoxFuture<'static, Result<()>> {
        refuse()
    }

    fn drop_keyspace(&self, _: &str) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
}

impl Counters for Unavailable {
    fn add(&self, _: Bytes, _: i64) -> BoxFuture<'static, Result<i64>> {
        refuse()
    }

    fn set(&self, _: Bytes, _: i64) -> BoxFuture<'static, Result<()>> {
        refuse()
    }

    fn add_guarded(&self, _: GuardedAdd) -> BoxFuture<'static, Option<i64>> {
        Box::pin(ready(None))
    }
}

impl CatalogInvalidation for Unavailable {
    fn catalog_epoch(&self) -> CatalogEpoch {
        CatalogEpoch { invalidations: 0, at_ms: 0, until_ms: u64::MAX }
    }

    fn recent_timestamp(&self) -> BoxFuture<'_, Result<u64>> {
        refuse()
    }

    fn wait_for_nodes(&self) -> BoxFuture<'static, ()> {
        Box::pin(ready(()))
    }

    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(())
    }

    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        Box::pin(ready(()))
    }
}

impl VersionGates for Unavailable {
    fn has_feature(&self, _feature: Feature) -> bool {
        true
    }
}

impl AccessControl for Unavailable {
    fn authority(&self) -> Arc<Authority> {
        self.authority.clone()
    }

    fn change_roles(&self, _: Vec<RoleChange>, _: Option<(TxnId, i64)>) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Err(SqlError::unsupported("users and roles"))))
    }

    fn await_roles(&self, _catalog_version: i64) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }

    fn check_audit(&self) -> Result<()> {
        Ok(())
    }

    /// It can change nothing. The calling statement is audited by its own session.
    fn audit(&self, _statement: &str, _refusal: Option<&SqlError>) {}
}

impl ClusterSessions for Unavailable {
    fn sessions_and_jobs(&self, _: Option<WeakLock>) -> BoxFuture<'_, (Vec<Activity>, bool)> {
        Box::pin(ready((Vec::new(), false)))
    }
}

impl Resources for Unavailable {}

impl Publishers for Unavailable {}

impl Runtime for Unavailable {
    fn sleep(&self, _: u64) -> BoxFuture<'static, ()> {
        Box::pin(ready(()))
    }

    fn now(&self) -> i64 {
        self.now
    }

    fn random(&self) -> u64 {
        self.node.as_ref().map_or(0, |node| node.entropy())
    }
}
