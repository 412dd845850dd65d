//! Reads the rows that a table has logged at a commit time, so that a subscription can recognize them.

use super::log_reader::LogReader;
use super::origins::applied_by;
use crate::Session;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::catalog::Table;
use trandb_sql_catalog::change_log::Change;
use trandb_sql_catalog::encoding::without_values;
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::replication::LogPosition;
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::value::Row;

/// The first changes of a millisecond are also the first to return.
const ROWS_MAX: usize = 16;

/// The new row of an insert or an update, or the old one of a delete. Its large values are NULL.
pub(crate) struct SentRow {
    pub(crate) table: Arc<Table>,
    pub(crate) is_deleted: bool,
    pub(crate) values: Row,
}

/// The first rows of a table and its partitions that were committed in the millisecond of `time`, if their history is still kept. Those that
/// a subscription has applied count only with `includes_applied`.
pub(crate) async fn sent_rows(
    table: &Table,
    time: i64,
    includes_applied: bool,
    session: &Session,
) -> Result<Vec<SentRow>> {
    match read(table, time, includes_applied, session).await {
        Err(error) if error.state() == state::OBJECT_NOT_IN_PREREQUISITE_STATE => Ok(Vec::new()),
        rows => rows,
    }
}

async fn read(table: &Table, time: i64, includes_applied: bool, session: &Session) -> Result<Vec<SentRow>> {
    let (history, catalog, mut rows) = (session.replication()?, session.cached_catalog(), Vec::new());
    let (since, upto) = history.positions_at(time);
    if catalog.has_legacy_decoding() || upto > history.position().await? {
        return Ok(rows);
    }
    let mut tables = BTreeMap::new();
    for table in catalog.descendants(table.id).into_iter().filter(|table| !table.is_partitioned()) {
        tables.insert(history.keyspace_at(&table.rows.keyspace, upto).await?, table);
    }

    let keyspaces: Arc<[u32]> = tables.keys().copied().collect();
    let (page, end) = history.change_log(Some(&keyspaces), LogPosition::after(since), upto).await?;
    for values in page.chunk_by(|one, next| one.at == next.at) {
        let (at, rest) = (values[0].at, end.key.is_some().then(|| end.clone()));
        if !includes_applied && applied_by(at, &catalog, history).await?.is_some() {
            continue;
        }
        let mut reader = LogReader::continuing(at, keyspaces.clone(), values, rest);
        while rows.len() < ROWS_MAX
            && let Some(stored) = reader.next(history).await?
        {
            let Some(&table) = stored.keyspace.and_then(|id| tables.get(&id)) else {
                continue;
            };
            let (is_deleted, (key, row)) = match stored.decode()?.change {
                Change::Insert { new, .. } | Change::Update { new, .. } => (false, new),
                Change::Delete { old, .. } => (true, old),
                _ => continue,
            };
            let values = read_row(table, key, without_values(row)?)?.values;
            rows.push(SentRow { table: table.clone(), is_deleted, values });
        }
    }
    Ok(rows)
}
