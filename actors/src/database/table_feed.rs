//! Change feeds of tables. A page never spans a schema change, so its rows are decoded by the catalog of their own time.

use super::feed::FEED_PAGE_BYTES;
use super::{Database, RequestContext};
use bytes::Bytes;
use std::sync::Arc;
use trandb_backend::{CATALOG_OBJECTS, CATALOG_VERSION, CatalogSnapshot, TableRows};
use trandb_cluster::feed::{FeedChange, FeedPosition};
use trandb_cluster::history::KeyVersion;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;
use trandb_cluster::wire::{Entry, KeyOp, KeyResult, ScanRequest, Versioned};
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, Timestamp};

fn replaced(table: &str) -> Error {
    Error::not_found(format!(
        "the table {table} was dropped, renamed, truncated or rewritten after the cursor: start a new feed, and read the table again"
    ))
}

impl Database {
    pub(super) async fn table_changes(
        &self,
        table: (Option<&str>, &str),
        from: &FeedPosition,
        now: Timestamp,
        context: &RequestContext,
    ) -> Result<(Vec<FeedChange>, FeedPosition), Error> {
        let current = self.catalog_at(now, context).await?;
        let find = |catalog: &dyn CatalogSnapshot| {
            let rules = self.rules();
            catalog.readable_table(&*current, table, &rules, self.user(&rules, context))
        };
        let gone = |error: Error| if error.code == ErrorCode::NotFound { replaced(table.1) } else { error };
        let before = self.catalog_at(from.resolved(), context).await?;
        let (catalog, upto) = match self.next_schema_change(from.resolved(), now, context).await? {
            Some(at) if at == from.resolved().plus(1) => (self.catalog_at(at, context).await?, at),
            Some(at) => (before.clone(), Timestamp(at.0 - 1)),
            None => (before.clone(), now),
        };
        let absent = |error: Error| match error.code {
            ErrorCode::NotFound if before.has_table(table) => replaced(table.1),
            ErrorCode::NotFound => Error::not_found(format!("{} at the cursor", error.message)),
            _ => error,
        };
        let (old, rows) = (find(&*before).map_err(absent)?, find(&*catalog).map_err(gone)?);
        if old.keyspace() != rows.keyspace() {
            return Err(replaced(table.1));
        }

        let keyspace = self.keyspace(Some(rows.keyspace())).map_err(gone)?;
        let [start, end] = [keyspace, KeyspaceId(keyspace.0 + 1)].map(|id| EncodedKey::from_parts(id, b""));
        let (versions, position) =
            self.range_changes((start, end), from, upto, context).await.map_err(gone)?;
        find(&*catalog)?;
        let (changes, position) = as_json(&*rows, &versions, position)?;
        self.pay_for_changes((keyspace, &Bytes::new()), &changes, context)?;
        Ok((changes, position))
    }

    async fn next_schema_change(
        &self,
        since: Timestamp,
        upto: Timestamp,
        context: &RequestContext,
    ) -> Result<Option<Timestamp>, Error> {
        let Ok(keyspace) = self.keyspace(Some(SQL_CATALOG)) else { return Ok(None) };
        let range =
            (EncodedKey::from_parts(keyspace, CATALOG_VERSION), EncodedKey::after(keyspace, CATALOG_VERSION));
        let (versions, _) = self.range_changes(range, &FeedPosition::after(since), upto, context).await?;
        Ok(versions.first().map(|version| version.timestamp))
    }

    pub(super) async fn catalog_at(
        &self,
        at: Timestamp,
        context: &RequestContext,
    ) -> Result<Arc<dyn CatalogSnapshot>, Error> {
        let version = self.value_at((SQL_CATALOG, CATALOG_VERSION), Some(at), context).await?;
        let changed = version.map_or(Timestamp::ZERO, |version| version.version);
        if let Some(catalog) = self.context.feeds.catalog(changed) {
            return Ok(catalog);
        }
        let entries =
            if changed == Timestamp::ZERO { Vec::new() } else { self.catalog_objects(at, context).await? };
        let catalog =
            self.context.sql.parse_catalog(&mut entries.iter().map(|entry| (&entry.key, &entry.value)))?;
        self.context.feeds.keep_catalog(changed, catalog.clone());
        Ok(catalog)
    }

    /// The records of SQL's catalog at a timestamp.
    pub(crate) async fn catalog_objects(
        &self,
        at: Timestamp,
        context: &RequestContext,
    ) -> Result<Vec<Entry>, Error> {
        let mut scan = ScanRequest {
            keyspace: Some(SQL_CATALOG.to_owned()),
            prefix: CATALOG_OBJECTS.into(),
            limit: SCAN_PAGE_ENTRIES_MAX as u32,
            at: Some(at),
            ..ScanRequest::default()
        };
        let mut entries = Vec::new();
        loop {
            let page = self.scan(scan.clone(), context).await?;
            entries.extend(page.entries);
            scan.cursor = page.cursor;
            if scan.cursor.is_none() {
                return Ok(entries);
            }
        }
    }

    /// Reads a key without checking rights. A keyspace that does not exist has no keys.
    pub(crate) async fn value_at(
        &self,
        (keyspace, key): (&str, &[u8]),
        at: Option<Timestamp>,
        context: &RequestContext,
    ) -> Result<Option<Versioned>, Error> {
        let Some(&keyspace) = self.context.system().keyspaces.get(keyspace) else { return Ok(None) };
        let get = KeyOp::Get { key: EncodedKey::from_parts(keyspace, key), at };
        match self.execute_settled(vec![get], context).await.pop().map(|reply| reply.result).transpose()? {
            Some(KeyResult::Value(value)) => Ok(value),
            other => Err(Error::internal(format!("unexpected response to a read: {other:?}"))),
        }
    }
}

/// JSON is larger than stored rows, so the page may end earlier.
fn as_json(
    rows: &dyn TableRows,
    versions: &[KeyVersion],
    end: FeedPosition,
) -> Result<(Vec<FeedChange>, FeedPosition), Error> {
    let (mut changes, mut bytes) = (Vec::new(), 0);
    for (nth, version) in versions.iter().enumerate() {
        let stored_key = version.key.user_key();
        let key = rows.key_json(&stored_key)?;
        let row = version.value.clone().map(|value| rows.row_json(stored_key, value)).transpose()?;
        bytes += version.weight() + key.len() + row.as_ref().map_or(0, Bytes::len);
        if let Some(last) = versions[..nth].last().filter(|_| bytes > FEED_PAGE_BYTES) {
            let key = (last.timestamp == version.timestamp).then(|| last.key.clone());
            return Ok((changes, FeedPosition { at: last.timestamp, key }));
        }
        changes.push(FeedChange::new(version, key, row));
    }
    Ok((changes, end))
}
