//! The calls from the key-value node up into SQL.

use crate::forwarding::Origin;
use crate::request::RequestContext;
use crate::sql_catalog::{CatalogSnapshot, DatabaseCopy};
use crate::traits::Backend;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use ractor::{ActorCell, SpawnErr};
use std::fmt::Debug;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_cluster::access::Rules;
use trandb_cluster::activity::{Activity, SessionRequest};
use trandb_cluster::jobs::JobView;
use trandb_cluster::regions::Policy;

/// The IDs of SQL jobs start here. Those of the system group's jobs are epochs, which stay far below.
pub const FIRST_SQL_JOB_ID: u64 = 1_000_000_000_000;

/// The placement policy of a table, or of the other tables of a database.
#[derive(Debug, Clone)]
pub struct SqlPolicy {
    /// `database` or `table`, and its name.
    pub name: String,
    /// The OID of the database.
    pub database: u32,
    /// Without what it inherits from the cluster.
    pub policy: Policy,
    /// The keyspaces of the tables and their indexes.
    pub keyspaces: Vec<String>,
}

/// The SQL layer of a node. The node owns it, so it must not keep a [`Backend`]: neither would ever be freed.
pub trait SqlService: Send + Sync {
    /// Runs a part of another node's plan fragment.
    fn run_fragment(
        &self,
        backend: Arc<dyn Backend>,
        fragment: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;

    /// For each of these keys and stored rows, whether it passes an encoded plan fragment.
    fn filter_rows(
        &self,
        backend: Arc<dyn Backend>,
        filter: Bytes,
        rows: Vec<(Bytes, Bytes)>,
    ) -> BoxFuture<'static, Result<Vec<bool>, Error>>;

    /// Runs a statement that another node has forwarded, and returns its result or its error.
    ///
    /// After the error `unknown` it may have committed. After any other it has had no effect.
    fn run_forwarded(
        &self,
        request: Bytes,
        origin: Arc<dyn Origin>,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;

    /// Lists or signals this node's sessions.
    fn serve_sessions(&self, request: SessionRequest) -> BoxFuture<'_, Vec<Activity>>;

    /// The SQL jobs of all databases. If they cannot be read in time, one entry gives the reason.
    fn list_jobs(
        &self,
        backend: Arc<dyn Backend>,
        context: RequestContext,
    ) -> BoxFuture<'static, Vec<JobView>>;

    /// Fills the keyspaces of a copied database whose rows contain OIDs. `backend` must be that of a job.
    fn rewrite_rows(
        &self,
        backend: Arc<dyn Backend>,
        copy: &DatabaseCopy,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// The version of this node's copy of the catalog, which may be some seconds old.
    fn catalog_version(&self) -> i64 {
        0
    }

    /// Whether a database or table in that copy has a placement policy. This visits all tables.
    fn has_placement_policies(&self) -> bool {
        false
    }

    /// The current placement policies: one for each database, and one for each table that differs from its database.
    fn placement_policies(
        &self,
        _backend: Arc<dyn Backend>,
    ) -> BoxFuture<'static, Result<Vec<SqlPolicy>, Error>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }

    /// This node's statements, encoded for another node's index advisor.
    fn workload(&self, is_under_pressure: bool) -> Bytes;

    /// Whether a keyspace holds values that SQL hides: those of a table with row-level security, or of a dropped column.
    fn has_hidden_values(&self, keyspace: &str, rules: &Rules) -> bool;

    /// Parses the object records among the keys and values of the catalog's keyspace.
    fn parse_catalog<'a>(
        &self,
        entries: &mut dyn Iterator<Item = (&'a Bytes, &'a Bytes)>,
    ) -> Result<Arc<dyn CatalogSnapshot>, Error>;
}

/// Starts the scheduler of SQL jobs. It keeps a [`Backend`], so the root supervisor owns it, and drops it when the node stops.
pub trait SqlJobs: Debug + Send + Sync {
    /// Starts or restarts the actor as a child of `supervisor`.
    fn spawn_scheduler(&self, supervisor: ActorCell) -> BoxFuture<'static, Result<ActorCell, SpawnErr>>;
}
