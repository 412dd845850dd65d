//! Decodes [legacy records](trandb_sql_catalog::legacy_record).

use super::image::Image;
use super::order::Change;
use super::output::NetOutput;
use super::writes::RowPair;
use crate::decoding::history::Scan;
use crate::decoding::published::PublishedTable;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::encoding::without_values;
use trandb_sql_catalog::legacy_record::{LegacyRecord, RecordedRow};
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_types::error::Result;

fn image(table: &Arc<PublishedTable>, row: Option<RecordedRow>, is_whole: bool) -> Result<Option<Image>> {
    row.map(|(key, row)| table.image(&read_row(&table.table, key, row)?, is_whole)).transpose()
}

/// The change for a transient row, or an empty one for another record. The pair has the record, and the row that had its row's key.
pub(super) fn read_transient(table: &Arc<PublishedTable>, pair: RowPair) -> Result<Change> {
    let record = pair.new.map(LegacyRecord::decode).transpose()?;
    let Some((key, row)) = record.and_then(LegacyRecord::transient_row) else { return Ok(Change::default()) };
    let row = read_row(&table.table, key.clone(), row)?;

    // The writer has mistaken the row for its own if an earlier transaction had the same `xmin`.
    if let Some(earlier) = pair.old {
        let earlier = read_row(&table.table, key.clone(), without_values(earlier)?)?;
        if earlier.version.identity(&key) == row.version.identity(&key) {
            return Ok(Change::default());
        }
    }
    let mut new = table.image(&row, true)?;
    new.is_transient = true;
    Ok(Change { old: Some(table.image(&row, false)?), new: Some(new) })
}

/// The changes that a transaction has logged for one table.
struct Log {
    table: Arc<PublishedTable>,
    records: Scan,
    /// A change is sent if it was made with at least so many late publications.
    late_publications_min: usize,
}

/// The tables of which a transaction's logged changes are sent instead of its net changes, by keyspace.
#[derive(Default)]
pub(super) struct Logs(BTreeMap<u32, Log>);

impl Logs {
    pub(super) fn contains(&self, keyspace: u32) -> bool {
        self.0.contains_key(&keyspace)
    }

    /// Adds the changes that were made after the transaction added a table to the late publication at position `first`.
    pub(super) fn add_late(&mut self, table: &Arc<PublishedTable>, first: usize, at: u64) {
        let records = Scan::of_records(table.keyspace, at);
        self.0
            .insert(table.keyspace, Log { table: table.clone(), records, late_publications_min: first + 1 });
    }

    /// Adds a table of a partial publication, if these records have all its changes. Returns whether they do.
    pub(super) async fn add_complete(
        &mut self,
        table: &Arc<PublishedTable>,
        mut records: Scan,
        history: &dyn Replication,
    ) -> Result<bool> {
        if !table.is_logged {
            return Ok(false);
        }
        let first = records.page(history).await?.iter().find_map(|(_, record)| record.clone());
        let is_complete = first
            .map(LegacyRecord::decode)
            .transpose()?
            .is_some_and(|first| first.late_publications.is_some());
        if is_complete {
            self.0.insert(table.keyspace, Log { table: table.clone(), records, late_publications_min: 0 });
        }
        Ok(is_complete)
    }

    /// Sends the changes in the order in which they were made, because a row can move between partitions.
    pub(super) async fn send(self, history: &dyn Replication, output: &mut NetOutput<'_>) -> Result<()> {
        let (mut advancing, mut heads) = (Vec::from_iter(self.0.into_values()), BTreeMap::new());
        loop {
            while let Some(mut log) = advancing.pop() {
                if let Some((written, record)) = log.records.next(history).await? {
                    heads.insert((written.key, written.keyspace), (record, log));
                }
            }
            let Some((_, (record, log))) = heads.pop_first() else { return Ok(()) };

            if let Some(record) = record.map(LegacyRecord::decode).transpose()?
                && record.late_publications.is_some_and(|count| count as usize >= log.late_publications_min)
            {
                let change = Change {
                    old: image(&log.table, record.old, false)?,
                    new: image(&log.table, record.new, true)?,
                };
                output.change(change.filtered()?).await?;
            }
            advancing.push(log);
        }
    }
}
