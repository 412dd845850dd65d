//! A transaction's part of the [change log](trandb_sql_catalog::change_log), and the start of a database's log.

use crate::catalog_changes::concurrent_change;
use crate::{Open, Session};
use std::sync::Arc;
use trandb_sql_catalog::catalog::publications::ChangeLog;
use trandb_sql_catalog::catalog::{AccessData, AccessRecord, Catalog, DatabaseAccess, ObjectId, Table};
use trandb_sql_catalog::change_log::{Change, ChangeRecord, Place, definition};
use trandb_sql_catalog::store::{Begin, CATALOG};
use trandb_sql_exec::exec::dml::log_written_rows;
use trandb_sql_exec::kv::catalog::VERSION;
use trandb_sql_types::error::Result;

/// What an open transaction has logged.
#[derive(Default)]
pub(crate) struct Logged {
    /// The number of the next value. A rollback does not lower it.
    next: u64,
    /// The catalog that its logged definitions lead to. A savepoint restores it.
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// A materialized view is a plain table while it is filled, but must not be published.
    pub(crate) filled_view: Option<ObjectId>,
    /// A table that it has logged has stopped being published.
    has_gap: bool,
}

/// Records without a row are stored beside the catalog's version, which every schema change writes.
const BESIDE_CATALOG: (&str, &[u8]) = (CATALOG, VERSION);

impl Open {
    async fn append_to_log(&mut self, (keyspace, key): (&str, &[u8]), change: Change) -> Result<()> {
        for value in (ChangeRecord { database: self.catalog.own_database_key(), change }).encode()? {
            let number = self.logged.next;
            self.logged.next += 1;
            self.store.put_record(Place { number, keyspace, key }.put(value)).await?;
        }
        Ok(())
    }

    /// Logs a change, after the transaction's own schema changes that it must be decoded by.
    pub(crate) async fn log(&mut self, row: Option<(&Table, &[u8])>, change: Change) -> Result<()> {
        if row.is_some_and(|(table, _)| self.logged.filled_view == Some(table.id)) {
            return Ok(());
        }
        let known = self.logged.catalog.as_ref().unwrap_or(&self.written_by);
        if self.changes_schema() && !Arc::ptr_eq(known, &self.catalog) {
            let own = self.catalog.changed_ids(known).into_iter().filter(|id| self.changed.contains(id));
            let entry = |id| Ok((id, self.catalog.object(id).map(definition).transpose()?));
            let definitions = own.map(entry).collect::<Result<_>>()?;
            self.append_to_log(BESIDE_CATALOG, Change::Definitions(definitions)).await?;
            self.logged.catalog = Some(self.catalog.clone());
        }
        let home = row.map_or(BESIDE_CATALOG, |(table, key)| (&*table.rows.keyspace, key));
        self.append_to_log(home, change).await
    }

    /// Fails if others have published a table that it has created, truncated or rewritten. Its changes can no longer be logged.
    pub(crate) fn require_logged_keyspaces(&self, merged: &Catalog) -> Result<()> {
        let is_missed = |table: &Arc<Table>| {
            merged.logs_changes(table)
                && !self.catalog.logs_changes(table)
                && self.written_by.table(table.id).is_none_or(|old| old.rows.keyspace != table.rows.keyspace)
        };
        match self.changed.iter().filter_map(|id| merged.table(*id)).any(is_missed) {
            true => Err(concurrent_change()),
            false => Ok(()),
        }
    }
}

impl Session {
    /// After others have changed the catalog: logs the transaction's earlier writes to a table that they have published.
    pub(crate) async fn follow_publications(
        &mut self,
        was_logged: bool,
        table: &Arc<Table>,
        now: &Arc<Catalog>,
    ) -> Result<()> {
        let logged = &mut self.transaction().logged;
        match (was_logged, now.logs_changes(table)) {
            (true, false) => logged.has_gap = true,
            (false, true) if logged.has_gap => return Err(concurrent_change()),
            (false, true) => {
                let environment = self.environment(now.clone());
                log_written_rows(table, &mut self.exec(&environment, &[])).await?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Logs a change in a transaction of its own.
    pub(crate) async fn log_at_once(&self, change: Change) -> Result<()> {
        let record = ChangeRecord { database: self.open_catalog()?.own_database_key(), change };
        let (keyspace, key) = BESIDE_CATALOG;
        let mut store = self.shared.database.begin(Begin::default()).await?;
        for (value, number) in record.encode()?.into_iter().zip(0..) {
            store.write_all(vec![Place { number, keyspace, key }.put(value)]).await?;
        }
        store.commit().await
    }

    /// Moves a database with publications of an earlier cluster version to the change log. Slots read it only when every writer writes it.
    pub(crate) async fn start_change_log(&self) -> Result<()> {
        let key = self.catalog(true).await?.own_database_key();
        self.advance_change_log(key, (ChangeLog::Off, ChangeLog::Starting)).await?;
        self.wait_for_writers().await?;
        self.advance_change_log(key, (ChangeLog::Starting, ChangeLog::On)).await
    }

    async fn advance_change_log(&self, key: ObjectId, (from, to): (ChangeLog, ChangeLog)) -> Result<()> {
        let id = AccessRecord::id_for_database(key);
        self.change_record(id, |catalog| {
            let database = Some(catalog.database_access(key)).filter(|it| it.change_log == from)?;
            let change_log = if database.publications.is_empty() { ChangeLog::Off } else { to };
            let record = AccessData::Database(DatabaseAccess { change_log, ..database });
            (change_log != from).then(|| AccessRecord::object(id, record))
        })
        .await
    }
}
