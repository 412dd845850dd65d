//! Background work that starts after a client's batch.

use crate::kv::watch::Limits;
use std::sync::Arc;
use trandb_backend::Backend;
use trandb_sql::session::Session;

/// The released name of this module in logs and `RUST_LOG`.
const LOG_TARGET: &str = "trandb_gateway::postgres::connection";

/// Resumes abandoned index builds, drops orphaned keyspaces and analyzes changed tables, if any is due.
pub(super) fn start_due(backend: &Arc<dyn Backend>, session: &Session) {
    if let Some(building) = session.abandoned_builds() {
        let building = Limits::of(backend).run(building);
        tokio::spawn(async move {
            if let Err(error) = building.await {
                tracing::info!(target: LOG_TARGET, state = error.state(), "could not resume an index build");
            }
        });
    }
    if let Some(dropping) = session.orphaned_keyspaces() {
        let dropping = Limits::of(backend).run(dropping);
        tokio::spawn(async move {
            if let Err(error) = dropping.await {
                tracing::info!(target: LOG_TARGET, state = error.state(), "could not drop orphaned keyspaces");
            }
        });
    }
    if let Some(analyzing) = session.auto_analyze() {
        let analyzing = Limits::of(backend).run(analyzing);
        tokio::spawn(async move {
            if let Err(error) = analyzing.await {
                tracing::debug!(target: LOG_TARGET, %error, "nothing was found out about the rows of a table");
            }
        });
    }
}
