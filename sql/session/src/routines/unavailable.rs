//! The database of a detached session, which refuses every request.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::privileges::{Authority, RoleChange};
use trandb_sql_catalog::store::{
    Activity, Amendment, Begin, KeyspaceHome, Lock, Page, Placement, Put, Range, Reading, Values, WeakLock,
};
use trandb_sql_exec::kv::{
    AccessControl, CatalogEpoch, CatalogInvalidation, ClusterSessions, Counters, Feature, GuardedAdd,
    Keyspaces, KvTransaction, Publishers, Resources, Runtime, Transactions, VersionGates,
};
use trandb_sql_expr::functions::environment::Clock;
use trandb_sql_types::error::{Result, SqlError, state};

/// The state of a refusal within the function, where no handler may catch it.
pub(super) const REFUSED: &str = state::CANNOT_CONNECT_NOW;

fn refuse<T: Send + 'static>() -> BoxFuture<'static, Result<T>> {
    Box::pin(ready(Err(SqlError::new(REFUSED, "a detached session has no database"))))
}

/// A database without data.
pub(super) struct Unavailable {
    pub(super) authority: Arc<Authority>,
    pub(super) now: i64,
    /// The source of randomness of the calling session.
    pub(super) node: Option<Arc<dyn Clock>>,
}

impl Transactions for Unavailable {
    fn begin(&self, _: Begin) -> BoxFuture<'static, Result<Box<dyn KvTransaction>>> {
        refuse()
    }
}

impl Keyspaces for Unavailable {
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

    fn change_role(&self, _change: RoleChange) -> BoxFuture<'static, Result<()>> {
        Box::pin(ready(Err(SqlError::unsupported("users and roles"))))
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

pub(super) struct NoTransaction;

impl KvTransaction for NoTransaction {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }
    fn has_single_snapshot(&self) -> bool {
        false
    }
    fn amend(&mut self, _: Amendment) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }
    fn try_lock<'a>(
        &'a mut self,
        _: &'a Arc<str>,
        _: &'a [Bytes],
        _: Lock,
        _: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        refuse()
    }
    fn written(&mut self, _: Range) -> BoxFuture<'_, Result<Page>> {
        refuse()
    }
    fn get<'a>(&'a mut self, _: &'a Arc<str>, _: Bytes, _: Reading) -> BoxFuture<'a, Result<Option<Bytes>>> {
        refuse()
    }
    fn get_all<'a>(
        &'a mut self,
        _: &'a Arc<str>,
        _: Vec<Bytes>,
        _: Reading,
    ) -> BoxFuture<'a, Result<Values>> {
        refuse()
    }
    fn scan(&mut self, _: Range) -> BoxFuture<'_, Result<Page>> {
        refuse()
    }
    fn scan_reverse(&mut self, _: Range) -> BoxFuture<'_, Result<Page>> {
        refuse()
    }
    fn write_all(&mut self, _: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        refuse()
    }
    fn commit(self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        refuse()
    }
    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        Box::pin(ready(()))
    }
}
