//! A transaction's part of the [change log](trandb_sql_catalog::change_log), and the start of a database's log.

use crate::errors::concurrent_change;
use crate::schema::catalog_steps::CatalogSteps;
use crate::{Open, Session, Shared};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::change_log::{Change, ChangeRecord, RecordHome, definition, record_mutation};
use trandb_sql_catalog::definitions::publications::ChangeLog;
use trandb_sql_catalog::definitions::{AccessData, AccessRecord, Catalog, DatabaseAccess, ObjectId, Table};
use trandb_sql_catalog::store::{Begin, CATALOG};
use trandb_sql_exec::kv::catalog::VERSION;
use trandb_sql_exec::operators::dml::log_written_rows;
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
    /// The tables that it has logged, and that have stopped being published.
    gaps: BTreeSet<ObjectId>,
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

    /// Fails unless [`follow_publications`] will log exactly the earlier changes that `merged` needs. It cannot for a table that
    /// the transaction has created, truncated or rewritten, or whose publications depend on its own schema changes.
    pub(crate) fn require_complete_log(&self, committed: &Catalog, merged: &Catalog) -> Result<()> {
        let (base, written) = (&self.written_by, self.store.written_keyspaces());
        let reports_divergence = |table: &Arc<Table>| {
            let starts = is_logged(table, [merged, committed]) && !self.logs_changes(table);
            let Some((old, later)) = base.table(table.id).zip(committed.table(table.id)) else {
                return starts;
            };
            let is_written = written.contains(&old.rows.keyspace);
            let is_followed = is_written && !base.logs_changes(old) && committed.logs_changes(later);
            match old.rows.keyspace == table.rows.keyspace {
                true => is_written && starts != is_followed,
                false => starts || is_followed,
            }
        };
        let changed = self.changed.iter().filter_map(|id| merged.table(*id));
        match changed.chain(merged.tables_in(&written)).any(reports_divergence) {
            true => Err(concurrent_change()),
            false => Ok(()),
        }
    }
}

/// After others have changed the catalog: logs the transaction's earlier writes to a table that they have published.
pub(crate) async fn follow_publications(
    session: &mut Session,
    [old, table]: [&Arc<Table>; 2],
    then: &Catalog,
    now: &Arc<Catalog>,
) -> Result<()> {
    let gaps = &mut session.transaction().logged.gaps;
    match (then.logs_changes(old), now.logs_changes(table)) {
        (true, false) => {
            gaps.insert(table.id);
        }
        (true, true) if then.logs_too_little_for(old, table) => return Err(concurrent_change()),
        // Net changes would repeat what it has logged, or hide what its legacy records have.
        (false, true) if gaps.contains(&table.id) || then.needs_legacy_records(table.id) => {
            return Err(concurrent_change());
        }
        (false, true) => {
            let environment = session.environment(now.clone());
            log_written_rows(table, &mut session.exec(&environment, &[])).await?;
        }
        _ => {}
    }
    Ok(())
}

/// Logs a change in a transaction of its own.
pub(super) async fn log_immediately(open: &Open, shared: &Shared, change: Change) -> Result<()> {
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

/// Moves a database with publications of an earlier cluster version to the change log. Slots read it only when every writer writes it.
pub(crate) async fn start_change_log(session: &Session) -> Result<()> {
    let key = session.catalog(true).await?.own_database_key();
    advance_change_log(CatalogSteps::of(session), key, (ChangeLog::Off, ChangeLog::Starting)).await?;
    CatalogSteps::of(session).wait_for_writers().await?;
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
