//! Finds the subscription that has applied a transaction, and keeps its changes from returning to their source.
//!
//! A worker commits its rows together with its progress, so a version of the progress marks the origin. PostgreSQL 15 cannot ask to be spared
//! such transactions. Without the option `origin`, the decoder therefore asks the subscription's publisher whether that consumes the slot.

use super::history::Scan;
use super::published::PublishedTables;
use futures_util::future::{Either, select};
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::subscriptions::{OriginFilter, Subscription};
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_catalog::store::CATALOG;
use trandb_sql_exec::kv::TextRow;
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_exec::kv::subscriptions::{
    PROGRESS_KEYS, Progress, SUBSCRIBED_SLOTS, origin_name, progress_key,
};
use trandb_sql_session::{Session, Shared};
use trandb_sql_types::error::{Result, SqlError, state};

/// How long a publisher may take to answer. It is shorter than the lease of a slot.
const ANSWER_MICROS_MAX: u64 = 5_000_000;

/// How long a transaction keeps the commit time of its source. If it circles in a ring without that source, it then gets a time that is recognized.
const PRESERVED_MICROS_MAX: u64 = 60_000_000;

/// The source of a transaction that a subscription has applied.
pub(super) struct Origin {
    pub(super) name: String,
    /// The position on its publisher.
    pub(super) lsn: u64,
    /// See [`preserved_time`].
    pub(super) time: Option<i64>,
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
        let Some((subscription, progress)) = applied_by(at, catalog, session.shared.replication()?).await?
        else {
            return Ok(None);
        };
        let time = preserved_time(&progress, session.shared.replication()?.time_of(at));
        let mut origin =
            Origin { name: origin_name(subscription.id), lsn: progress.lsn, time, refused: None };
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
        let (name, catalog) = (&subscription.name, session.committed_catalog(false).await?);
        let current = catalog.subscriptions().iter().find(|current| current.id == subscription.id);
        let rows =
            match query_publisher(current.unwrap_or(subscription), SUBSCRIBED_SLOTS, &session.shared).await {
                Ok(rows) => rows,
                Err(error) => return Ok(Some(error)),
            };
        let is_consumer = rows.iter().any(|row| row.get(1).and_then(Option::as_ref) == Some(&self.slot));
        let message = format!("the changes of subscription \"{name}\" would return to their publisher");
        let hint = "Drop one of the two subscriptions, and create the other one again. A consumer that can should set origin = none.";
        Ok(is_consumer.then(|| SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint)))
    }
}

async fn query_publisher(subscription: &Subscription, query: &str, shared: &Shared) -> Result<Vec<TextRow>> {
    let (database, name) = (&shared.database, &subscription.name);
    let ask = Box::pin(async {
        database.connect_to_publisher(&subscription.connection, name).await?.query(query).await
    });
    if let Either::Left((Ok(rows), _)) = select(ask, database.sleep(ANSWER_MICROS_MAX)).await {
        return Ok(rows);
    }
    let message =
        format!("cannot ask the publisher of subscription \"{name}\" whether its changes would return to it");
    let hint = "Retry when it is reachable. If it is gone, give the pgoutput option origin, or create the slot again and copy the tables again.";
    Err(SqlError::new(state::CONNECTION_FAILURE, message).hint(hint))
}

/// Refuses the slot with which a publisher copies a table that this database takes from it. The publisher forgets the origin of that copy, so
/// its rows would return as new ones. It names such a slot after its subscription, the table and its system identifier.
pub(super) async fn check_table_copy(slot: &str, session: &Session) -> Result<()> {
    let ["pg", subscriber, "sync", table, system] = slot.split('_').collect::<Vec<_>>()[..] else {
        return Ok(());
    };
    let (Ok(subscriber), Ok(table)) = (subscriber.parse::<u32>(), table.parse::<u32>()) else {
        return Ok(());
    };
    let query = format!(
        "SELECT nspname, relname, pg_catalog.current_setting('server_version_num')::int >= 160000 FROM pg_catalog.pg_subscription_rel \
         JOIN pg_catalog.pg_class c ON c.oid = srrelid JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
         WHERE srsubid = {subscriber} AND srrelid = {table}"
    );
    let catalog = session.committed_catalog(false).await?;
    for own in catalog.subscriptions().iter().filter(|own| own.origin != Some(OriginFilter::Any)) {
        let timeline = Progress::read(&*session.shared.database, own.id).await?.timeline;
        if timeline.is_none_or(|timeline| timeline.system != system) {
            continue;
        }
        for row in query_publisher(own, &query, &session.shared).await? {
            let [Some(schema), Some(name), Some(filters_origins)] = &row[..] else { continue };
            let mut tables = own.tables.keys().flat_map(|id| catalog.descendants(*id));
            let is_subscribed =
                tables.any(|table| table.name == *name && catalog.schema_name(table.schema) == *schema);
            if is_subscribed && (own.origin.is_none() || filters_origins != "t") {
                let message = format!(
                    "the initial copy of table \"{name}\" would return through subscription \"{}\"",
                    own.name
                );
                let hint = "Subscribe with copy_data = false, or let the copy finish before you subscribe in the other direction.";
                return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
            }
        }
    }
    Ok(())
}

/// The commit time with which an applied transaction is sent, if not its own: that of a probe, or of another TranDB cluster, which recognizes it.
pub(super) fn preserved_time(progress: &Progress, own_time: i64) -> Option<i64> {
    if let Some(probe) = progress.probe.filter(|probe| probe.lsn == progress.lsn) {
        return Some(probe.time);
    }
    let time = progress.last_commit.filter(|last| last.may_be_of_trandb())?.time;
    (time.abs_diff(own_time) < PRESERVED_MICROS_MAX).then_some(time)
}

/// The subscription whose worker has committed at a position, and its progress. An initial copy has no last commit.
pub(super) async fn applied_by<'c>(
    at: u64,
    catalog: &'c Catalog,
    history: &dyn Replication,
) -> Result<Option<(&'c Subscription, Progress)>> {
    if catalog.subscriptions().is_empty() {
        return Ok(None);
    }
    let mut written = Scan::of_range(history.keyspace_at(CATALOG, at).await?, PROGRESS_KEYS, at);
    while let Some((version, value)) = written.next(history).await? {
        let subscription = catalog.subscriptions().iter().find(|own| progress_key(own.id) == version.key);
        if let (Some(subscription), Some(value)) = (subscription, value) {
            // `ALTER SUBSCRIPTION` writes the progress too, but without a worker.
            let mut progress = Progress::decode(&value)?;
            if progress.pid != 0 {
                if written.next(history).await?.is_some() {
                    (progress.last_commit, progress.probe) = (None, None);
                }
                return Ok(Some((subscription, progress)));
            }
        }
    }
    Ok(None)
}
