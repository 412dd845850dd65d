//! Finds and locks the rows that foreign keys refer to.

use super::lock::find_unindexed;
use super::movement::require_in_partition;
use super::recheck::concurrent_update;
use crate::operators::Exec;
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{Catalog, ForeignKey, Index, Table};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::store::{KeyspaceName, Lock, LockMode, ReadMode};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, as_in_column};

const KEY_SHARE: Lock = Lock::Present(LockMode::KeyShare);

/// The unique index that a foreign key refers to.
pub fn index_of<'a>(key: &ForeignKey, to: &'a Table) -> Option<&'a Index> {
    to.enforced_indexes()
        .filter(|index| {
            is_key_of(index, &key.to_columns) && index.columns.iter().all(|part| to.has_column_equality(part))
        })
        .min_by_key(|index| index.is_building)
}

/// Whether an index keeps exactly these columns unique among all rows, so that a foreign key can refer to them.
pub fn is_key_of(index: &Index, columns: &[u32]) -> bool {
    index.is_unique
        && index.only_if.is_none()
        && index.columns.len() == columns.len()
        && index.columns.iter().all(|part| columns.contains(&part.column))
        && columns.iter().all(|column| index.columns.iter().any(|part| part.column == *column))
}

/// The key in that index of the parent with these values.
pub fn entry_of(key: &ForeignKey, to: &Table, index: &Index, wanted: &[Value]) -> Bytes {
    let mut entry = KeyBuilder::default();
    for column in &index.columns {
        let (part, position) = (to.part(column), key.to_columns.iter().position(|id| *id == column.column));
        let value = position.and_then(|position| wanted.get(position));
        entry.push(&value.map_or(Value::Null, |value| as_in_column(value, part.ty)), part);
    }
    entry.finish()
}

/// A row of the parent table with these values in the referenced columns, and NULL in the others.
fn parent_row(key: &ForeignKey, to: &Table, wanted: &[Value]) -> Row {
    let mut row = vec![Value::Null; to.columns.len()];
    for (id, value) in key.to_columns.iter().zip(wanted) {
        if let Some(place) = to.place(*id) {
            row[place] = as_in_column(value, to.columns[place].ty());
        }
    }
    row
}

/// The numbers in a partition of columns of its ancestor.
pub(super) fn columns_in(partition: &Table, ancestor: &Table, ids: &[u32]) -> Vec<u32> {
    ids.iter().filter_map(|id| Some(partition.column_named(&ancestor.column(*id)?.name)?.id)).collect()
}

/// Returns a foreign key to `to` as one to a partition of it.
pub(super) fn to_member(key: &ForeignKey, to: &Table, partition: &Table) -> ForeignKey {
    ForeignKey { to: partition.id, to_columns: columns_in(partition, to, &key.to_columns), ..key.clone() }
}

/// The same for the partition that would store the parent with these values, if there is one. A unique key includes all partition keys.
pub fn to_partition(key: &ForeignKey, wanted: &[Value], catalog: &Catalog) -> Result<Option<ForeignKey>> {
    let mut key = key.clone();
    while let Some(to) = catalog.table(key.to).filter(|to| to.is_partitioned()) {
        to.check_collation_version()?;
        let row = parent_row(&key, to, wanted);
        let values: Row =
            to.partition_columns().iter().filter_map(|id| Some(row[to.place(*id)?].clone())).collect();
        let partitions = catalog.partitions(to)?;
        let Some(partition) = partitions.find(&values) else { return Ok(None) };
        key = to_member(&key, to, partition);
    }
    Ok(Some(key))
}

/// The one lock that [`parents_exist`] takes for a child, if the foreign key refers to the primary key of an ordinary table.
pub(super) fn parent_lock(
    key: &ForeignKey,
    wanted: &[Value],
    catalog: &Catalog,
) -> Option<(KeyspaceName, Bytes, Lock)> {
    let to = catalog.table(key.to).filter(|to| !to.is_partitioned() && !wanted.iter().any(Value::is_null))?;
    let index = index_of(key, to).filter(|index| index.id == to.rows.id)?;
    Some((index.keyspace.clone(), entry_of(key, to, index, wanted), KEY_SHARE))
}

/// Returns, for each list of values, whether a parent row has them. That row stays locked until the transaction ends.
///
/// # Errors
/// `40001` if the transaction has a single snapshot, and a parent has been deleted since.
pub(super) async fn parents_exist(
    key: &ForeignKey,
    wanted: &[&[Value]],
    exec: &mut Exec<'_>,
) -> Result<Vec<bool>> {
    let catalog = &exec.environment.catalog;
    if !key.is_match_full && catalog.table(key.to).is_none_or(|to| !to.is_partitioned()) {
        return exist_in_table(key, wanted, exec).await;
    }
    let mut groups = BTreeMap::new();
    for (position, values) in
        wanted.iter().enumerate().filter(|(_, values)| !values.iter().any(Value::is_null))
    {
        if let Some(key) = to_partition(key, values, catalog)? {
            groups.entry(key.to).or_insert((key, Vec::new())).1.push(position);
        }
    }
    let mut exist = vec![false; wanted.len()];
    for (key, positions) in groups.into_values() {
        let wanted: Vec<&[Value]> = positions.iter().map(|position| wanted[*position]).collect();
        let found = exist_in_table(&key, &wanted, exec).await?;
        positions.into_iter().zip(found).for_each(|(position, exists)| exist[position] = exists);
    }
    Ok(exist)
}

async fn exist_in_table(key: &ForeignKey, wanted: &[&[Value]], exec: &mut Exec<'_>) -> Result<Vec<bool>> {
    let to = exec.environment.catalog.table(key.to);
    let Some((to, index)) = to.and_then(|to| Some((to, index_of(key, to)?))) else {
        return Ok(vec![false; wanted.len()]);
    };
    to.check_collation_version()?;
    let all: Vec<Bytes> = wanted.iter().map(|wanted| entry_of(key, to, index, wanted)).collect();
    let mut entries = all.clone();
    entries.sort_unstable();
    entries.dedup();
    let has_single_snapshot = exec.store.has_single_snapshot();
    if index.id != to.rows.id {
        entries = lock_rows_of(entries, to, index, exec).await?;
    } else if has_single_snapshot {
        let seen = exec.store.get_all(&index.keyspace, &entries, ReadMode::Snapshot).await?;
        entries = present(entries, seen);
    }
    let found = exec.store.lock(&index.keyspace, &entries, KEY_SHARE).await?;
    if has_single_snapshot && found.contains(&None) {
        return Err(concurrent_update());
    }
    let found = present(entries, found);
    let mut exist: Vec<bool> = all.iter().map(|entry| found.binary_search(entry).is_ok()).collect();
    if index.is_building {
        for (wanted, exists) in wanted.iter().zip(&mut exist).filter(|(_, exists)| !**exists) {
            let row = parent_row(key, to, wanted);
            *exists = find_unindexed(to, index, &row, LockMode::KeyShare, exec).await?.is_some();
        }
    }
    Ok(exist)
}

/// Locks the rows that entries of a unique index point to. Returns the entries that have a row.
async fn lock_rows_of(
    entries: Vec<Bytes>,
    table: &Table,
    index: &Index,
    exec: &mut Exec<'_>,
) -> Result<Vec<Bytes>> {
    let mut locked = Vec::new();
    loop {
        // An entry may lead to another row after the wait.
        let rows = exec.store.get_all(&index.keyspace, &entries, ReadMode::Current).await?;
        if rows == locked {
            return Ok(present(entries, rows));
        }
        let keys: Vec<Bytes> = rows.iter().flatten().cloned().collect();
        let values = exec.store.lock(&table.rows.keyspace, &keys, KEY_SHARE).await?;
        if let Some(gone) = values.iter().position(Option::is_none) {
            Box::pin(require_in_partition(table, &keys[gone], exec)).await?;
        }
        locked = rows;
    }
}

fn present(keys: Vec<Bytes>, values: Vec<Option<Bytes>>) -> Vec<Bytes> {
    keys.into_iter().zip(values).filter_map(|(key, value)| value.and(Some(key))).collect()
}
