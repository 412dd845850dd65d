//! Moves rows to their partitions, after the meaning of a partition key's expression has changed.

use super::{change_log, write};
use crate::kv::rows::scan_stored;
use crate::operators::Exec;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Column, Table};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::Rules;
use trandb_sql_planner::bind::write_rules;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The rows that one request reads.
const PAGE_ROWS: usize = 1024;

/// Moves the rows of a partition that lie outside its bounds to other members of `root`. No trigger fires, and no check applies.
///
/// The transaction must have excluded all other writers of `root`.
///
/// # Errors
/// `23514` if a row has no partition, and `23505` if its new partition has its key.
pub fn relocate_rows<'f>(
    root: &'f Table,
    partition: &'f Arc<Table>,
    exec: &'f mut Exec<'_>,
) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        let environment = exec.environment;
        let (bounds, mut targets) = (write_rules(partition, true, environment)?.partition, Vec::new());
        let mut next = Some(Bytes::new());
        while let Some(start) = next {
            let keyspace = partition.rows.keyspace.clone();
            let range = Range { keyspace, start, end: None, limit: PAGE_ROWS, read_mode: ReadMode::Snapshot };
            let page = scan_stored(&mut exec.store, range, &|_| true).await?;
            exec.pause(page.entries.len()).await?;
            for (key, value) in page.entries {
                let row = read_row(partition, key, value)?;
                if exec.condition_holds(bounds.as_ref(), &row.values).await? {
                    continue;
                }
                if targets.is_empty() {
                    for table in environment.catalog.members(root.id) {
                        targets.push((table, write_rules(table, true, environment)?));
                    }
                }
                move_row(partition, row, &mut targets, exec).await?;
            }
            next = page.next;
        }
        exec.store.flush().await
    })
}

/// The target that takes the row becomes the first, since it probably takes the next row too.
async fn move_row(
    source: &Arc<Table>,
    mut old: StoredRow,
    targets: &mut [(&Arc<Table>, Rules)],
    exec: &mut Exec<'_>,
) -> Result<()> {
    for (at, (table, rules)) in targets.iter().enumerate() {
        let value = |column: &Column| {
            let same = source.column_named(&column.name).filter(|_| column.is_visible());
            same.and_then(|same| source.place(same.id)).map_or(Value::Null, |place| old.values[place].clone())
        };
        let mut row: Row = table.columns.iter().map(value).collect();
        write::generate(rules, &mut row, exec).await?;
        if !exec.condition_holds(rules.partition.as_ref(), &row).await? {
            continue;
        }

        if let Some(place) = table.key_places().last().filter(|_| !table.has_primary_key()) {
            row[place] = Value::Uuid(Arc::new(exec.environment.row_id()));
        }
        if change_log::is_logged(source, exec) {
            change_log::delete(source, &mut old, exec).await?;
        }
        write::delete(source, &old, exec).await?;
        write::insert(table, &row, exec).await?;
        if change_log::is_logged(table, exec) {
            change_log::insert(table, &row, exec).await?;
        }
        targets.swap(0, at);
        return Ok(());
    }
    Err(write::outside_partition(source, &old.values))
}
