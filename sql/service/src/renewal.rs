//! Renews the node's copies of the catalog, of sequence generations and of reference tables in the background, while clients use SQL.

use crate::engine::SqlEngine;
use crate::kv::roles::background_user;
use futures_util::future::join;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use trandb_backend::COPY_AGE_MS_MAX;
use trandb_sql::kv::LoadOutcome;
use trandb_sql::session::Shared;
use trandb_sql::store::CATALOG;

/// Half the lifetime of a copy. The other half is for the requests.
const INTERVAL: Duration = Duration::from_millis(COPY_AGE_MS_MAX / 2);

/// A renewal that takes longer is given up. Sessions check the catalog themselves meanwhile.
const RENEWAL_MAX: Duration = Duration::from_secs(5);

/// How long renewals go on without a session. It outlasts the pause after which a sequence's unused values are returned.
const LINGER: Duration = Duration::from_secs(15);

/// How often idle sequences are looked for.
const RELEASE_INTERVAL: Duration = Duration::from_secs(1);

/// How long a node that stops tries to return its unused values.
const FINAL_RELEASE_MAX: Duration = Duration::from_secs(3);

impl SqlEngine {
    /// Returns the unused values of all sequences, so that a node that stops leaves no gap. Its sessions should have ended.
    pub async fn return_sequence_values(&self) {
        let Some(shared) = shared(self) else { return };
        let result = timeout(FINAL_RELEASE_MAX, shared.release_all_sequences()).await;
        if !matches!(result, Ok(Ok(()))) {
            tracing::debug!(?result, "cannot return the unused values of sequences");
        }
    }
}

/// Runs until it is aborted. It sets no timer while the node has no SQL clients.
pub(crate) async fn run(engine: SqlEngine) {
    loop {
        while !engine.sessions().take_use() {
            engine.sessions().opened.notified().await;
        }
        tokio::select! {
            biased;
            () = renew_while_used(&engine) => {}
            () = release_sequences(&engine) => {}
            () = load_reference_tables(&engine) => {}
        }
        engine.options().reference_copies.clear();
        metrics::gauge!("trandb_sql_reference_bytes").set(0.0);
    }
}

async fn renew_while_used(engine: &SqlEngine) {
    let mut used_at = Instant::now();
    while used_at.elapsed() < LINGER {
        let began = Instant::now();
        if engine.sessions().take_use() {
            used_at = began;
        }
        if let Some(shared) = shared(engine) {
            let references = engine.options().reference_copies.verify(&*shared.database);
            if let Ok((Err(error), _) | (_, Err(error))) =
                timeout(RENEWAL_MAX, join(shared.renew(), references)).await
            {
                tracing::debug!(%error, "cannot renew the copies of the SQL catalog and of reference tables");
            }
        }
        sleep_until(began + INTERVAL).await;
    }
}

async fn release_sequences(engine: &SqlEngine) {
    loop {
        sleep(RELEASE_INTERVAL).await;
        if let Some(shared) = shared(engine)
            && let Err(error) = shared.release_idle_sequences().await
        {
            tracing::debug!(%error, "cannot return the unused values of a sequence");
        }
    }
}

async fn load_reference_tables(engine: &SqlEngine) {
    loop {
        sleep(INTERVAL).await;
        let Some(shared) = shared(engine) else { continue };
        let LoadOutcome { bytes, too_large } =
            engine.options().reference_copies.load_missing(&*shared.database).await;
        metrics::gauge!("trandb_sql_reference_bytes").set(bytes as f64);
        for keyspace in too_large {
            tracing::warn!(%keyspace, "a reference table does not fit in this node's memory for copies, so it is read from its leaders");
        }
    }
}

/// None on a cluster that has never served SQL, or where no user can sign in.
fn shared(engine: &SqlEngine) -> Option<Arc<Shared>> {
    engine.backend().keyspace(Some(CATALOG)).ok()?;
    Some(engine.shared_for_jobs(background_user(&**engine.backend())?.0))
}
