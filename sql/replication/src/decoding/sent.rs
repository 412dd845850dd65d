//! Reads the changes that a table has sent with a commit time, so that a subscription can recognize them.

use super::log_reader::LogReader;
use super::origins::{applied_by, preserved_time};
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::change_log::Change;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::encoding::without_values;
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_exec::kv::replication::LogPosition;
use trandb_sql_session::Session;
use trandb_sql_types::error::{Result, state};

/// The first changes of a millisecond are usually the first to return. Others are recognized in a later round.
const ROWS_MAX: usize = 256;

/// The new row of an insert or an update, or the old one of a delete. Its large values are not loaded.
pub(crate) struct SentRow {
    pub(crate) table: Arc<Table>,
    pub(crate) is_deleted: bool,
    /// A subscription has written it.
    pub(crate) is_applied: bool,
    pub(crate) stored: StoredRow,
}

/// The first changes of a table and its partitions in one millisecond.
#[derive(Default)]
pub(crate) struct Sent {
    pub(crate) rows: Vec<SentRow>,
    pub(crate) has_truncation: bool,
}

impl Sent {
    /// None if the history is gone. The changes that a subscription has applied count only with `includes_applied`.
    pub(crate) async fn at(
        time: i64,
        table: &Table,
        includes_applied: bool,
        session: &Session,
    ) -> Result<Option<Self>> {
        match Self::read(time, table, includes_applied, session).await {
            Err(error) if error.state() == state::OBJECT_NOT_IN_PREREQUISITE_STATE => Ok(None),
            sent => sent.map(Some),
        }
    }

    async fn read(time: i64, table: &Table, includes_applied: bool, session: &Session) -> Result<Self> {
        let (history, catalog, mut sent) =
            (session.shared.replication()?, session.cached_catalog(), Self::default());
        let (since, upto) = history.positions_at(time);
        if catalog.has_legacy_decoding() || upto > history.position().await? {
            return Ok(sent);
        }
        let mut tables = BTreeMap::new();
        for table in catalog.descendants(table.id).into_iter().filter(|table| !table.is_partitioned()) {
            tables.insert(history.keyspace_at(&table.rows.keyspace, upto).await?, table);
        }

        let keyspaces: Arc<[u32]> = tables.keys().copied().collect();
        let (page, end) = history.change_log(Some(&keyspaces), LogPosition::after(since), upto).await?;
        for values in page.chunk_by(|one, next| one.at == next.at) {
            let (at, rest) = (values[0].at, end.key.is_some().then(|| end.clone()));
            let applied = applied_by(at, &catalog, history).await?.map(|(_, progress)| progress);
            if applied.as_ref().is_some_and(|it| !includes_applied || preserved_time(it, time).is_some()) {
                continue;
            }
            let mut reader = LogReader::continuing(at, keyspaces.clone(), values, rest);
            while sent.rows.len() < ROWS_MAX
                && let Some(record) = reader.next(history).await?
            {
                let (is_deleted, (key, row)) = match record.decode()?.change {
                    Change::Insert { new, .. } | Change::Update { new, .. } => (false, new),
                    Change::Delete { old, .. } => (true, old),
                    Change::Truncate { tables: ids, .. } => {
                        sent.has_truncation |= tables.values().any(|table| ids.contains(&table.id));
                        continue;
                    }
                    _ => continue,
                };
                if let Some(&table) = record.keyspace.and_then(|id| tables.get(&id)) {
                    let (stored, is_applied) =
                        (read_row(table, key, without_values(row)?)?, applied.is_some());
                    sent.rows.push(SentRow { table: table.clone(), is_deleted, is_applied, stored });
                }
            }
        }
        Ok(sent)
    }
}
