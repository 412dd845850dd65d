//! Finds the subscription that has applied a transaction, and keeps its changes from returning to their source.
//!
//! A worker commits its rows together with its progress, so a version of the progress marks the origin. PostgreSQL 15 cannot ask to be spared
//! such transactions. Without the option `origin`, the decoder therefore asks the subscription's publisher whether that consumes the slot.

use super::history::Scan;
use super::published::PublishedTables;
use crate::Session;
use futures_util::future::{Either, select};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::catalog::subscriptions::Subscription;
use trandb_sql_catalog::catalog::{Catalog, ObjectId};
use trandb_sql_catalog::store::CATALOG;
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_exec::kv::subscriptions::{
    PROGRESS_KEYS, Progress, SUBSCRIBED_SLOTS, origin_name, progress_key,
};
use trandb_sql_types::error::{Result, SqlError, state};

/// How long a publisher may take to answer. It is shorter than the lease of a slot.
const ANSWER_MICROS_MAX: u64 = 5_000_000;

/// The source of a transaction that a subscription has applied.
pub(super) struct Origin {
    pub(super) name: String,
    /// The position on its publisher.
    pub(super) lsn: u64,
    /// The tables whose changes must not be sent, and the reason.
    refused: Option<(BTreeSet<ObjectId>, SqlError)>,
}

impl Origin {
    pub(super) fn check(&self, table: ObjectId) -> Result<()> {
        match &self.refused {
            Some((tables, error)) if tables.contains(&table) => Err(error.clone()),
            _ => Ok(()),
        }
    }
}

pub(super) struct Origins {
    slot: String,
    /// The consumer has not given the option `origin`.
    refuses_loops: bool,
    /// By subscription, for those whose publishers have been asked.
    refusals: BTreeMap<ObjectId, Option<SqlError>>,
}

impl Origins {
    pub(super) fn new(slot: &str, refuses_loops: bool) -> Self {
        Self { slot: slot.to_owned(), refuses_loops, refusals: BTreeMap::new() }
    }

    /// None for a local transaction. The catalog and the tables are those of its position.
    pub(super) async fn find(
        &mut self,
        at: u64,
        (catalog, published): (&Catalog, &PublishedTables),
        session: &Session,
    ) -> Result<Option<Origin>> {
        let Some((subscription, lsn)) = applied_by(at, catalog, session.replication()?).await? else {
            return Ok(None);
        };
        let mut origin = Origin { name: origin_name(subscription.id), lsn, refused: None };
        if !self.refuses_loops || matches!(self.refusals.get(&subscription.id), Some(None)) {
            return Ok(Some(origin));
        }

        let subscribed = subscription.tables.keys().flat_map(|id| catalog.descendants(*id));
        let subscribed: BTreeSet<ObjectId> = subscribed.map(|table| table.id).collect();
        if published.values().any(|published| subscribed.contains(&published.table.id)) {
            if !self.refusals.contains_key(&subscription.id) {
                let refusal = Box::pin(self.refusal(subscription, session)).await?;
                self.refusals.insert(subscription.id, refusal);
            }
            origin.refused = self.refusals[&subscription.id].clone().map(|error| (subscribed, error));
        }
        Ok(Some(origin))
    }

    /// The reason why the subscription's changes must not be sent through the slot.
    async fn refusal(&self, subscription: &Subscription, session: &Session) -> Result<Option<SqlError>> {
        let (database, name) = (&session.shared.database, &subscription.name);
        let ask = Box::pin(async {
            database.connect_to_publisher(&subscription.connection, name).await?.query(SUBSCRIBED_SLOTS).await
        });
        let rows = match select(ask, database.sleep(ANSWER_MICROS_MAX)).await {
            Either::Left((rows, _)) => rows.ok(),
            Either::Right(_) => None,
        };

        let Some(rows) = rows else {
            // The publisher of a dropped subscription may be gone for good.
            let catalog = session.committed_catalog(false).await?;
            let exists = catalog.subscriptions().iter().any(|current| current.id == subscription.id);
            let message = format!(
                "cannot ask the publisher of subscription \"{name}\" whether its changes would return to it"
            );
            let hint = "Retry when it is reachable, or give the pgoutput option origin.";
            return Ok(exists.then(|| SqlError::new(state::CONNECTION_FAILURE, message).hint(hint)));
        };
        let is_consumer = rows.iter().any(|row| row.get(1).and_then(Option::as_ref) == Some(&self.slot));
        let message = format!("the changes of subscription \"{name}\" would return to their publisher");
        let hint = "Drop one of the two subscriptions, and create the other one again. A consumer that can should set origin = none.";
        Ok(is_consumer.then(|| SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint)))
    }
}

/// The subscription whose worker has committed at a position, and how far that has brought it.
async fn applied_by<'c>(
    at: u64,
    catalog: &'c Catalog,
    history: &dyn Replication,
) -> Result<Option<(&'c Subscription, u64)>> {
    if catalog.subscriptions().is_empty() {
        return Ok(None);
    }
    let mut written = Scan::of_range(history.keyspace_at(CATALOG, at).await?, PROGRESS_KEYS, at);
    while let Some((written, value)) = written.next(history).await? {
        let subscription = catalog.subscriptions().iter().find(|own| progress_key(own.id) == written.key);
        if let (Some(subscription), Some(value)) = (subscription, value) {
            // `ALTER SUBSCRIPTION` writes the progress too, but without a worker.
            let progress = Progress::decode(&value)?;
            if progress.pid != 0 {
                return Ok(Some((subscription, progress.lsn)));
            }
        }
    }
    Ok(None)
}
