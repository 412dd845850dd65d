//! The database of a detached session. It has the caller's authority and clock, and refuses every request.

use futures_util::future::BoxFuture;
use std::future::ready;
use std::sync::Arc;
use trandb_api::TxnId;
use trandb_sql_catalog::privileges::{Authority, RoleChange};
use trandb_sql_exec::kv::{
    AccessControl, CatalogInvalidation, ClusterSessions, Counters, Database, Feature, Keyspaces, Publishers,
    Resources, Runtime, Transactions, VersionGates,
};
use trandb_sql_expr::functions::environment::Clock;
use trandb_sql_types::error::{Result, SqlError};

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
}

impl Keyspaces for Unavailable {}
impl Counters for Unavailable {}
impl CatalogInvalidation for Unavailable {}
impl ClusterSessions for Unavailable {}
impl Resources for Unavailable {}
impl Publishers for Unavailable {}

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

    /// A detached session can change nothing. The calling statement is audited by its own session.
    fn audit(&self, _statement: &str, _refusal: Option<&SqlError>) {}
}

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
