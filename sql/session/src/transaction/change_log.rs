//! A transaction's part of the [change log](trandb_sql_catalog::change_log), and the start of a database's log.

use crate::errors::concurrent_change;
use crate::schema::catalog_steps::CatalogSteps;
use crate::{Open, Session, Shared};
use std::sync::Arc;
use trandb_sql_catalog::change_log::{Change, ChangeRecord, RecordHome, record_mutation};
use trandb_sql_catalog::definitions::publications::ChangeLog;
use trandb_sql_catalog::definitions::{AccessData, AccessRecord, Catalog, DatabaseAccess, ObjectId, Table};
use trandb_sql_catalog::store::{Begin, CATALOG};
use trandb_sql_exec::kv::catalog::VERSION;
use trandb_sql_records::logged_definition;
use trandb_sql_types::error::Result;

/// The state of an open transaction's change log.
#[derive(Default)]
pub(crate) struct ChangeLogState {
    /// The number of the next value. A rollback does not lower it.
    next: u64,
    /// The catalog that its logged definitions lead to. A savepoint restores it.
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// A materialized view is a plain table while it is filled, but must not be published.
    pub(crate) filled_view: Option<ObjectId>,
}

/// Records without a row are stored beside the catalog's version, which every schema change writes.
const BESIDE_CATALOG: (&str, &[u8]) = (CATALOG, VERSION);

/// A transaction goes on logging a table that it stops publishing, so that a slot notices a change between dropping and creating a publication.
fn is_logged(table: &Arc<Table>, [own, committed]: [&Catalog; 2]) -> bool {
    own.logs_changes(own.table(table.id).unwrap_or(table))
        || committed.with_own_definition(table).any(|table| committed.logs_changes(table))
}

impl Open {
    pub(crate) fn logs_changes(&self, table: &Arc<Table>) -> bool {
        is_logged(table, [&self.catalog, &self.written_by])
    }

    async fn append_to_log(&mut self, (keyspace, key): (&str, &[u8]), change: Change) -> Result<()> {
        let is_exempt = change.is_exempt();
        for value in (ChangeRecord { database: self.catalog.own_database_key(), change }).encode()? {
            let number = self.logged.next;
            self.logged.next += 1;
            self.store
                .put_record(record_mutation(
                    RecordHome { keyspace: keyspace.into(), number, is_exempt },
                    key,
                    value,
                ))
                .await?;
        }
        Ok(())
    }

    /// Logs a change, after the transaction's own schema changes that it must be decoded by.
    pub async fn log(&mut self, row: Option<(&Table, &[u8])>, change: Change) -> Result<()> {
        if row.is_some_and(|(table, _)| self.logged.filled_view == Some(table.id)) {
            return Ok(());
        }
        let known = self.logged.catalog.as_ref().unwrap_or(&self.written_by);
        if self.changes_schema() && !Arc::ptr_eq(known, &self.catalog) {
            let own = self.catalog.changed_ids(known).into_iter().filter(|id| self.changed.contains(id));
            let entry = |id| Ok((id, self.catalog.object(id).map(logged_definition).transpose()?));
            let definitions = own.map(entry).collect::<Result<_>>()?;
            self.append_to_log(BESIDE_CATALOG, Change::Definitions(definitions)).await?;
            self.logged.catalog = Some(self.catalog.clone());
        }
        let home = row.map_or(BESIDE_CATALOG, |(table, key)| (&*table.rows.keyspace, key));
        self.append_to_log(home, change).await
    }

    /// Fails if another transaction has published a table whose rows this one has not logged. It could not lock a table that this one
    /// has created, or has brought into the publication.
    pub(crate) fn require_complete_log(&self, committed: &Catalog, merged: &Catalog) -> Result<()> {
        let has_own_rows = |table: &Table| {
            self.written_by.table(table.id).is_none_or(|old| old.rows.keyspace != table.rows.keyspace)
                || self.store.has_written(&table.rows.keyspace)
        };
        let is_missed = |table: &Arc<Table>| {
            is_logged(table, [merged, committed]) && !self.logs_changes(table) && has_own_rows(table)
        };
        if self.changed.iter().filter_map(|id| merged.table(*id)).any(is_missed) {
            Err(concurrent_change())
        } else {
            Ok(())
        }
    }
}

/// Logs a change in a transaction of its own.
pub async fn log_immediately(open: &Open, shared: &Shared, change: Change) -> Result<()> {
    let ((keyspace, key), is_exempt) = (BESIDE_CATALOG, change.is_exempt());
    let record = ChangeRecord { database: open.catalog.own_database_key(), change };
    let mut store = shared.database.begin(Begin::default()).await?;
    for (value, number) in record.encode()?.into_iter().zip(0..) {
        store
            .write_all(vec![record_mutation(
                RecordHome { keyspace: keyspace.into(), number, is_exempt },
                key,
                value,
            )])
            .await?;
    }
    store.commit().await
}

/// Starts the change log of a database that has publications without one. Slots read the log only when every writer writes it.
pub(crate) async fn start_change_log(session: &Session) -> Result<()> {
    let key = session.catalog(true).await?.own_database_key();
    advance_change_log(CatalogSteps::of(session), key, (ChangeLog::Off, ChangeLog::Starting)).await?;
    CatalogSteps::of(session).wait_for_commits().await?;
    advance_change_log(CatalogSteps::of(session), key, (ChangeLog::Starting, ChangeLog::On)).await
}

async fn advance_change_log(
    steps: CatalogSteps<'_>,
    key: ObjectId,
    (from, to): (ChangeLog, ChangeLog),
) -> Result<()> {
    let id = AccessRecord::id_for_database(key);
    steps
        .change_record(id, |catalog| {
            let database = Some(catalog.database_access(key)).filter(|it| it.change_log == from)?;
            let change_log = if database.publications.is_empty() { ChangeLog::Off } else { to };
            let record = AccessData::Database(DatabaseAccess { change_log, ..database });
            (change_log != from).then(|| AccessRecord::object(id, record))
        })
        .await
}
