//! Reads the SQL catalog as of a timestamp, for the parts of the node that run outside a SQL session.

use crate::kv::handles;
use std::sync::Arc;
use tokio::time::timeout_at;
use trandb_backend::{CATALOG_OBJECTS, CATALOG_VERSION, CatalogSnapshot, RequestContext};
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;
use trandb_cluster::wire::{Entry, ScanRequest};
use trandb_cluster::{Error, Timestamp};

handles! {
    /// Loads and caches snapshots of the SQL catalog.
    CatalogReader;
}

impl CatalogReader<'_> {
    /// `at` must not be in the future.
    pub(crate) async fn catalog_at(
        self,
        at: Timestamp,
        context: &RequestContext,
    ) -> Result<Arc<dyn CatalogSnapshot>, Error> {
        let parse = |entries: &[Entry]| {
            self.context.sql.parse_catalog(&mut entries.iter().map(|entry| (&entry.key, &entry.value)))
        };
        let feeds = &self.context.feeds;
        let Some(keyspace) = self.context.system().keyspaces.get(SQL_CATALOG).copied() else {
            return parse(&[]);
        };
        if let Some(catalog) = feeds.catalog(keyspace, at, at) {
            return Ok(catalog);
        }

        let turn = timeout_at(context.deadline, feeds.catalog_turn.acquire()).await;
        let _turn = turn.map_err(|_| Error::unavailable("the SQL catalog was not loaded in time"))?;
        if let Some(catalog) = feeds.catalog(keyspace, at, at) {
            return Ok(catalog);
        }
        let Some(changed) = self.kv.value_at((SQL_CATALOG, CATALOG_VERSION), Some(at), context).await? else {
            return parse(&[]);
        };
        if let Some(catalog) = feeds.catalog(keyspace, changed.version, at) {
            return Ok(catalog);
        }
        let entries = self.catalog_objects(at, context).await?;
        let catalog = parse(&entries)?;
        feeds.keep_catalog(keyspace, changed.version..=at, catalog.clone());
        Ok(catalog)
    }

    /// The records of SQL's catalog at a timestamp.
    pub(crate) async fn catalog_objects(
        self,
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
            let page = self.kv.scan(scan.clone(), context).await?;
            entries.extend(page.entries);
            scan.cursor = page.cursor;
            if scan.cursor.is_none() {
                return Ok(entries);
            }
        }
    }
}
