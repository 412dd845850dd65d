//! The placement policies of databases and tables, for the node's controller.

use crate::engine::SqlEngine;
use crate::kv::external::{from_sql, parse_scopes};
use crate::kv::roles::background_user;
use trandb_backend::SqlPolicy;
use trandb_cluster::Error;
use trandb_sql::store::CATALOG;

/// See [`trandb_backend::SqlService::placement_policies`].
pub(crate) async fn list(engine: SqlEngine) -> Result<Vec<SqlPolicy>, Error> {
    if engine.backend().keyspace(Some(CATALOG)).is_err() {
        return Ok(Vec::new());
    }
    let (user, _) = background_user(&**engine.backend())
        .ok_or_else(|| Error::unavailable("no user can read the SQL catalog"))?;
    parse_scopes(engine.shared_for_jobs(user).policy_scopes().await.map_err(from_sql)?)
}
