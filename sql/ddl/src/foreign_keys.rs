//! Foreign keys in schema changes: existing rows must have their parents, and the parent must keep its unique index.

use super::Schema;
use super::index::duplicate_row;
use super::validation::{PAGE_ROWS, reader_of};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use trandb_sql_catalog::definitions::{ForeignKey, Index, ObjectId, Table};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_exec::operators::dml::{
    columns, deferrable_key, entry_of, index_of, is_key_of, missing, to_partition,
};
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;
use trandb_sql_types::value::{Row, Value};

/// The memory of the keys that are validated together, and that of one key besides its bytes.
const BATCH_BYTES_MAX: usize = 16 << 20;
const KEY_OVERHEAD_BYTES: usize = 96;

/// The keys that are looked up in one request. Fewer are not worth a scan.
const KEYS_PER_REQUEST: usize = 1024;

/// A lookup costs about as much as scanning this many entries.
const ENTRIES_PER_LOOKUP: usize = 8;

/// A table that stores referenced rows, during a validation.
struct Parents {
    table: Table,
    index: Index,
    read_mode: ReadMode,
    /// All entries, if the index is not filled yet.
    unindexed: BTreeSet<Bytes>,
    /// The entries to look up next.
    wanted: Vec<Bytes>,
}

impl Schema<'_> {
    /// After an index was removed from a table: refuses that if a foreign key is left without an index, or drops such foreign keys.
    ///
    /// # Errors
    /// `2BP01` without `cascade`.
    pub(super) async fn release_index(
        &mut self,
        table: &mut Table,
        index: &Index,
        cascade: bool,
    ) -> Result<()> {
        let mut references = self.catalog.references_to(table.id);
        // This statement may have dropped one of the table's own foreign keys already.
        references.retain(|(from, key)| {
            from.id != table.id || table.foreign_keys.iter().any(|own| own.id == key.id)
        });
        references.retain(|(_, key)| is_key_of(index, &key.to_columns) && index_of(key, table).is_none());
        for (from, key) in references {
            if !cascade {
                let what = match index.is_constraint {
                    true => format!("constraint {} on table {}", index.name, table.name),
                    false => format!("index {}", index.name),
                };
                let message = format!("cannot drop {what} because other objects depend on it");
                return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                    .detail(format!(
                        "constraint {} on table {} depends on index {}",
                        key.name, from.name, index.name
                    ))
                    .hint("Use DROP ... CASCADE to drop the dependent objects too."));
            }
            self.drop_foreign_key(&from, key.id).await?;
            table.foreign_keys.retain(|own| own.id != key.id);
        }
        Ok(())
    }

    /// Checks that every row of a table has its parent. The keys are collected in batches, sorted, and merged with the parent's index.
    ///
    /// # Errors
    /// `23503`.
    pub(super) async fn check_foreign_key(
        &mut self,
        table: &Table,
        key: &ForeignKey,
        read_mode: ReadMode,
    ) -> Result<()> {
        let (mut all, mut next) = (BTreeMap::new(), Some(Bytes::new()));
        while let Some(start) = next.clone() {
            self.collect_keys(table, key, (&mut next, read_mode), &mut all, false).await?;
            for parents in all.values_mut() {
                self.remove_present(parents).await?;
            }
            if all.values().any(|parents| !parents.wanted.is_empty()) {
                // Keys do not hold the values for the message, so the batch is read again.
                self.collect_keys(table, key, (&mut Some(start), read_mode), &mut all, true).await?;
                return Err(SqlError::new(
                    state::SERIALIZATION_FAILURE,
                    "the table changed during its validation",
                ));
            }
        }
        Ok(())
    }

    /// Adds the keys of the next batch of rows to the wanted ones. With `reports`, it fails for the first row whose key is wanted instead.
    async fn collect_keys(
        &mut self,
        table: &Table,
        key: &ForeignKey,
        (next, read_mode): (&mut Option<Bytes>, ReadMode),
        all: &mut BTreeMap<ObjectId, Parents>,
        reports: bool,
    ) -> Result<()> {
        let places: Vec<usize> = key.columns.iter().filter_map(|id| table.place(*id)).collect();
        let reader = reader_of(table, places.clone())?;
        let order: Vec<usize> =
            places.iter().filter_map(|place| reader.places.binary_search(place).ok()).collect();
        let is_partitioned = self.catalog.table(key.to).is_some_and(|to| to.is_partitioned());

        let (mut row, mut values, mut bytes) = (Row::new(), Row::new(), 0);
        while (reports || bytes < BATCH_BYTES_MAX)
            && let Some(entries) = self.next_entries(table, next, read_mode, |id| reader.reads(id)).await?
        {
            for (row_key, value) in entries {
                reader.read_into((&row_key, &value), &value, &mut row)?;
                values.clear();
                values.extend(order.iter().map(|&position| row[position].clone()));
                if !key.needs_parent(&values) {
                    continue;
                }
                let routed = if is_partitioned { to_partition(key, &values, &self.catalog)? } else { None };
                if values.iter().any(Value::is_null) || is_partitioned && routed.is_none() {
                    return Err(missing(table, key, &values, &self.catalog));
                }

                let routed = routed.as_ref().unwrap_or(key);
                let parents = match all.entry(routed.to) {
                    Entry::Occupied(entry) => entry.into_mut(),
                    Entry::Vacant(entry) => entry.insert(self.parents_in(table, routed).await?),
                };
                let entry = entry_of(routed, &parents.table, &parents.index, &values);
                if reports {
                    if parents.wanted.binary_search(&entry).is_ok() {
                        return Err(missing(table, key, &values, &self.catalog));
                    }
                } else if parents.wanted.last() != Some(&entry) && !parents.unindexed.contains(&entry) {
                    bytes += entry.len() + KEY_OVERHEAD_BYTES;
                    parents.wanted.push(entry);
                }
            }
        }
        Ok(())
    }

    /// `from` has the foreign key, and may be newer than the catalog.
    async fn parents_in(&mut self, from: &Table, key: &ForeignKey) -> Result<Parents> {
        let to = if key.to == from.id { Some(from) } else { self.catalog.table(key.to).map(|to| &**to) };
        let (table, index) =
            to.and_then(|to| Some((to.clone(), index_of(key, to)?.clone()))).ok_or_else(|| {
                SqlError::new(
                    state::INVALID_FOREIGN_KEY,
                    format!("foreign key \"{}\" has no unique index to refer to", key.name),
                )
            })?;
        table.check_collation_version()?;
        let read_mode = self.prepare_scan(&table, LockMode::ShareRowExclusive, ReadMode::Checked).await?;
        let (mut unindexed, mut next) = (BTreeSet::new(), index.is_building.then(Bytes::new));
        while let Some(rows) = self.next_rows(&table, &mut next, ReadMode::Checked).await? {
            for row in rows {
                remember(
                    &mut unindexed,
                    entry_of(key, &table, &index, &columns(&table, &key.to_columns, &row.values)),
                )?;
            }
        }
        Ok(Parents { table, index, read_mode, unindexed, wanted: Vec::new() })
    }

    /// Sorts the wanted keys, and leaves those that have no row. It scans the index as long as enough of its entries are wanted.
    async fn remove_present(&mut self, parents: &mut Parents) -> Result<()> {
        let mut wanted = std::mem::take(&mut parents.wanted);
        wanted.sort_unstable();
        wanted.dedup();
        let end = wanted.last().map(|last| Bytes::from([&last[..], &[0]].concat()));

        let (keyspace, mut rest, mut is_dense) = (&parents.index.keyspace, &wanted[..], true);
        while is_dense && rest.len() >= KEYS_PER_REQUEST {
            let (keyspace, start, end) = (keyspace.clone(), rest[0].clone(), end.clone());
            let page = self
                .store
                .scan(Range { keyspace, start, end, limit: PAGE_ROWS, read_mode: parents.read_mode })
                .await?;
            spend(page.entries.len() * STEP)?;
            let covered = page.next.map_or(rest.len(), |next| rest.partition_point(|key| *key < next));
            let mut entries = page.entries.iter().map(|(key, _)| key).peekable();
            for key in &rest[..covered] {
                while entries.next_if(|entry| *entry < key).is_some() {}
                if entries.peek() != Some(&key) {
                    parents.wanted.push(key.clone());
                }
            }
            (rest, is_dense) = (&rest[covered..], covered * ENTRIES_PER_LOOKUP >= page.entries.len());
        }

        for keys in rest.chunks(KEYS_PER_REQUEST) {
            let found = self.store.get_all(keyspace, keys, parents.read_mode).await?;
            spend(keys.len() * STEP)?;
            parents.wanted.extend(
                keys.iter().zip(found).filter(|(_, found)| found.is_none()).map(|(key, _)| key.clone()),
            );
        }
        Ok(())
    }

    /// Checks a table's rows against its deferrable unique constraints, whose indexes allow duplicates.
    pub(super) async fn check_deferrable_keys(&mut self, table: &Table, read_mode: ReadMode) -> Result<()> {
        let (mut seen, mut next) = (vec![BTreeSet::new(); table.indexes.len()], Some(Bytes::new()));
        while let Some(rows) = self.next_rows(table, &mut next, read_mode).await? {
            for (index, seen) in table.indexes.iter().zip(&mut seen).filter(|(index, _)| !index.is_invalid) {
                for row in &rows {
                    if let Some(key) = deferrable_key(table, index, &row.values)
                        && !remember(seen, key)?
                    {
                        return Err(duplicate_row(table, index, &row.values));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Adds a key within the statement's memory. Returns whether it is new.
fn remember(keys: &mut BTreeSet<Bytes>, key: Bytes) -> Result<bool> {
    reserve(key.len() + 2 * size_of::<Bytes>())?;
    Ok(keys.insert(key))
}
