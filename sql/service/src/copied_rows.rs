//! The session that rewrites the rows of a restored database.

use crate::engine::SqlEngine;
use crate::kv::external::from_sql;
use crate::kv::roles::background_user;
use crate::kv::watch::Limits;
use std::any::Any;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_sql::external::DatabaseCopy;
use trandb_sql::session::Session;

/// See [`trandb_backend::SqlService::rewrite_rows`].
pub(crate) async fn rewrite(engine: SqlEngine, plan: Arc<dyn Any + Send + Sync>) -> Result<(), Error> {
    let copy: &DatabaseCopy = plan.downcast_ref().expect("a node has one SQL service");
    let (user, name) =
        background_user(&**engine.backend()).ok_or_else(|| Error::invalid("no user can sign in"))?;
    let session = Session::new(engine.shared_for_jobs(user), &name, engine.next_pid());
    let (limits, zone) = (Limits::of(engine.backend()), session.zone.clone());
    zone.within(limits.run(session.rewrite_copied_rows(copy))).await.map_err(from_sql)
}
