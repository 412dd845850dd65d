//! Decodes [change records](trandb_sql_catalog::change_record).

use super::history::{RowPair, Scan};
use super::order::Change;
use super::output::Output;
use super::published::{Image, PublishedTable};
use std::sync::Arc;
use trandb_sql_catalog::change_record::{ChangeRecord, RecordedRow};
use trandb_sql_catalog::encoding::without_values;
use trandb_sql_catalog::stored::read_row;
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_types::error::Result;

fn image(table: &Arc<PublishedTable>, row: Option<RecordedRow>, is_whole: bool) -> Result<Option<Image>> {
    row.map(|(key, row)| table.image(&read_row(&table.table, key, row)?, is_whole)).transpose()
}

/// The change for a transient row, or an empty one for another record. The pair has the record, and the row that had its row's key.
pub(super) fn read_transient(table: &Arc<PublishedTable>, pair: RowPair) -> Result<Change> {
    let record = pair.new.map(ChangeRecord::decode).transpose()?;
    let Some((key, row)) = record.and_then(ChangeRecord::transient_row) else { return Ok(Change::default()) };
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

/// Sends the changes that the transaction at a position has made after publishing a table, in their own order.
pub(super) async fn send_recorded(
    table: &Arc<PublishedTable>,
    at: u64,
    history: &dyn Replication,
    output: &mut Output<'_>,
) -> Result<()> {
    let mut records = Scan::of_records(table.keyspace, at);
    while let Some((_, record)) = records.next(history).await? {
        let Some(record) = record.map(ChangeRecord::decode).transpose()? else { continue };
        if table.first_late_publication.is_some_and(|first| first < record.late_publications as usize) {
            let change =
                Change { old: image(table, record.old, false)?, new: image(table, record.new, true)? };
            output.change(change.filtered()?).await?;
        }
    }
    Ok(())
}
