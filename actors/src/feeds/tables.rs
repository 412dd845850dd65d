//! Change feeds of tables. A page never spans a schema change, so its rows are decoded by the catalog of their own time.

use super::{ChangeFeeds, FEED_PAGE_BYTES, Step, start_over};
use crate::access::{Admission, Authorizer};
use crate::sql_catalog::CatalogReader;
use bytes::Bytes;
use trandb_backend::{CATALOG_VERSION, CatalogSnapshot, RequestContext, TableRows};
use trandb_cluster::feed::{FeedChange, FeedPosition, SchemaEvent};
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, Timestamp};

/// The size of a page whose keys need the previous version of each row.
const LOOKUP_PAGE_BYTES: usize = 256 << 10;

/// A table's database and name.
type TableName<'a> = (Option<&'a str>, &'a str);

fn replaced(table: &str) -> Error {
    start_over(Error::not_found(format!(
        "the table {table} was dropped or renamed after the cursor, or truncated or rewritten while no replication slot held its history"
    )))
}

/// The event for a transaction that has changed the catalog.
///
/// # Errors
/// `not_found` if it has altered rows in a way that the feed cannot report.
fn schema_event(
    (old, new): (&dyn TableRows, &dyn TableRows),
    ((_, table), wants_events): (TableName<'_>, bool),
    version: Timestamp,
) -> Result<Option<SchemaEvent>, Error> {
    let Some(change) = new.changes_since(old).map_err(start_over)? else { return Ok(None) };
    match change.alteration {
        _ if wants_events => Ok(Some(SchemaEvent { version, json: change.json })),
        Some(how) => Err(start_over(Error::not_found(format!(
            "a schema change at {version} altered the rows of the table {table}, and the feed has no schema events: {how}"
        )))),
        None => Ok(None),
    }
}

impl ChangeFeeds<'_> {
    pub(super) async fn table_changes(
        self,
        (table, wants_events): (TableName<'_>, bool),
        from: &FeedPosition,
        now: Timestamp,
        context: &RequestContext,
    ) -> Result<Step, Error> {
        let before = CatalogReader::of(self.kv).catalog_at(from.resolved(), context).await?;
        let next_change = self.next_schema_change(from.resolved(), now, context).await?;
        let current = if next_change.is_some() {
            CatalogReader::of(self.kv).catalog_at(now, context).await?
        } else {
            before.clone()
        };
        let find = |catalog: &dyn CatalogSnapshot| {
            let rules = self.kv.rules();
            let user = Authorizer::of(self.kv).user(&rules, context);
            catalog.readable_table(&*current, table, from.resolved(), &rules, user)
        };
        let gone = |error: Error| if error.code == ErrorCode::NotFound { replaced(table.1) } else { error };
        let old = find(&*before).map_err(|error| match error.code {
            ErrorCode::NotFound if before.has_table(table) => replaced(table.1),
            ErrorCode::NotFound => Error::not_found(format!("{} at the cursor", error.message)),
            _ => error,
        })?;

        let (catalog, rows, discarded, schema, upto) = match next_change {
            Some(at) if at == from.resolved().plus(1) => {
                let after = CatalogReader::of(self.kv).catalog_at(at, context).await?;
                let new = find(&*after).map_err(|error| match error.code {
                    ErrorCode::Invalid => start_over(Error::not_found(format!(
                        "since the schema change at {at}, {}",
                        error.message
                    ))),
                    _ => gone(error),
                })?;
                let event = schema_event((&*old, &*new), (table, wants_events), at)?;
                let discarded = (old.keyspace() != new.keyspace()).then_some(old);
                (after, new, discarded, event.filter(|_| from.key.is_none()), at)
            }
            Some(at) => (before, old, None, None, Timestamp(at.0 - 1)),
            None => (before, old, None, None, now),
        };

        let keyspace = self.feed_keyspace(&*rows, upto, context).await.map_err(gone)?;
        let page = match &discarded {
            // Whether the feed continues must not depend on how soon the old keyspace is purged.
            Some(_) if !self.has_slot_before(upto) => return Err(replaced(table.1)),
            Some(old) => {
                let old_keyspace = self.feed_keyspace(&**old, upto, context).await.map_err(gone)?;
                self.replaced_rows([(&**old, old_keyspace), (&*rows, keyspace)], from, context).await
            }
            None => self.written_rows((&*rows, keyspace), from, upto, context).await,
        };
        let (changes, mut position) = page.map_err(gone)?;
        if let Some(last) = changes.last() {
            find(&*catalog)?;
            // The next page is then a progress event, which precedes the error if the schema change ends the feed.
            if upto < now && position == FeedPosition::after(upto) {
                position.at = last.version;
            }
        }
        Admission::of(self.kv).charge_changes((keyspace, &Bytes::new()), &changes, context)?;

        let catalog_version = EncodedKey::from_parts(self.kv.keyspace(Some(SQL_CATALOG))?, CATALOG_VERSION);
        let prefixes = vec![catalog_version, EncodedKey::from_parts(keyspace, b"")];
        Ok(Step { changes, schema, position, prefixes })
    }

    fn has_slot_before(self, at: Timestamp) -> bool {
        let state = self.context.system();
        state.jobs.slots.by_name.values().any(|slot| slot.loss.is_none() && slot.progress.confirmed < at)
    }

    /// The keyspace of a table's rows. A dropped one is found while it is held for a replication slot.
    async fn feed_keyspace(
        self,
        rows: &dyn TableRows,
        at: Timestamp,
        context: &RequestContext,
    ) -> Result<KeyspaceId, Error> {
        let missing = match self.kv.keyspace(Some(rows.keyspace())) {
            Ok(keyspace) => return Ok(keyspace),
            Err(error) => error,
        };
        let held = Box::pin(self.held_keyspace(rows.keyspace(), at, context)).await;
        held.map_err(|error| if error.code == ErrorCode::Conflict { missing } else { error })
    }

    /// The next page of the writes to a keyspace, and the position after it.
    async fn written_rows(
        self,
        (rows, keyspace): (&dyn TableRows, KeyspaceId),
        from: &FeedPosition,
        upto: Timestamp,
        context: &RequestContext,
    ) -> Result<(Vec<FeedChange>, FeedPosition), Error> {
        let prefix = EncodedKey::from_parts(keyspace, b"");
        let page_bytes = if rows.has_exact_keys() { FEED_PAGE_BYTES } else { LOOKUP_PAGE_BYTES };
        let (versions, end) = self.prefix_changes(&prefix, from, (upto, page_bytes), context).await?;
        // A scan finds no partitions for a keyspace that has been purged.
        if self.context.routes.borrow().table.is_forgotten(keyspace) {
            return Err(Error::not_found("the keyspace was dropped"));
        }
        self.row_changes(rows, &versions, end, context).await
    }

    /// Also records how long the catalog at `since` has remained current.
    pub(crate) async fn next_schema_change(
        self,
        since: Timestamp,
        upto: Timestamp,
        context: &RequestContext,
    ) -> Result<Option<Timestamp>, Error> {
        let Ok(keyspace) = self.kv.keyspace(Some(SQL_CATALOG)) else { return Ok(None) };
        let (key, from) = (EncodedKey::from_parts(keyspace, CATALOG_VERSION), FeedPosition::after(since));
        let (versions, _) = self.prefix_changes(&key, &from, (upto, FEED_PAGE_BYTES), context).await?;
        let next = versions.first().map(|version| version.timestamp);
        self.context.feeds.catalog(keyspace, since, next.map_or(upto, |at| Timestamp(at.0 - 1)));
        Ok(next)
    }
}
