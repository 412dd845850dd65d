//! What schema changes owe to foreign keys: existing rows must have their parents, and the parent must keep its unique index.

use super::Schema;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use trandb_sql_catalog::catalog::{ForeignKey, Index, Table};
use trandb_sql_catalog::store::Reading;
use trandb_sql_exec::exec::dml::{
    columns, deferrable_key, entry_of, index_of, is_key_of, missing, to_partition,
};
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// A table that stores referenced rows, during a validation.
struct Parents {
    table: Table,
    index: Index,
    /// All entries, if the index is not filled yet.
    unindexed: BTreeSet<Bytes>,
    /// The entries to look up next, with their values.
    wanted: BTreeMap<Bytes, Row>,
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

    /// Checks that every row of a table has its parent.
    ///
    /// # Errors
    /// `23503`.
    pub(super) async fn check_foreign_key(
        &mut self,
        table: &Table,
        key: &ForeignKey,
        how: Reading,
    ) -> Result<()> {
        let mut parents = BTreeMap::new();
        let mut next = Some(Bytes::new());
        while let Some(rows) = self.next_rows(table, &mut next, how).await? {
            for values in rows
                .iter()
                .map(|row| columns(table, &key.columns, &row.values))
                .filter(|values| key.needs_parent(values))
                .collect::<Vec<_>>()
            {
                let routed =
                    to_partition(key, &values, &self.catalog)?.filter(|_| !values.iter().any(Value::is_null));
                let routed = routed.ok_or_else(|| missing(table, key, &values, &self.catalog))?;
                let parents = match parents.entry(routed.to) {
                    Entry::Occupied(entry) => entry.into_mut(),
                    Entry::Vacant(entry) => entry.insert(self.parents_in(table, &routed).await?),
                };
                let entry = entry_of(&routed, &parents.table, &parents.index, &values);
                if !parents.unindexed.contains(&entry) {
                    parents.wanted.insert(entry, values);
                }
            }
            for parents in parents.values_mut() {
                if let Some(values) = self.find_missing(parents).await? {
                    return Err(missing(table, key, &values, &self.catalog));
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
        let (mut unindexed, mut next) = (BTreeSet::new(), index.is_building.then(Bytes::new));
        while let Some(rows) = self.next_rows(&table, &mut next, Reading::Checked).await? {
            for row in rows {
                remember(
                    &mut unindexed,
                    entry_of(key, &table, &index, &columns(&table, &key.to_columns, &row.values)),
                )?;
            }
        }
        Ok(Parents { table, index, unindexed, wanted: BTreeMap::new() })
    }

    /// Looks up the wanted keys, and returns one that has no row.
    async fn find_missing(&mut self, parents: &mut Parents) -> Result<Option<Row>> {
        let (entries, keys): (Vec<Bytes>, Vec<Row>) = std::mem::take(&mut parents.wanted).into_iter().unzip();
        if entries.is_empty() {
            return Ok(None);
        }
        let found = self.store.get_all(&parents.index.keyspace, entries, Reading::Checked).await?;
        Ok(keys.into_iter().zip(found).find_map(|(key, found)| found.is_none().then_some(key)))
    }

    /// Checks a table's rows against its deferrable unique constraints, whose indexes allow duplicates.
    pub(super) async fn check_deferrable_keys(&mut self, table: &Table, how: Reading) -> Result<()> {
        let (mut seen, mut next) = (vec![BTreeSet::new(); table.indexes.len()], Some(Bytes::new()));
        while let Some(rows) = self.next_rows(table, &mut next, how).await? {
            for (index, seen) in table.indexes.iter().zip(&mut seen) {
                for key in rows.iter().filter_map(|row| deferrable_key(table, index, &row.values)) {
                    if !remember(seen, key)? {
                        let message = format!("could not create unique index \"{}\"", index.name);
                        return Err(SqlError::new(state::UNIQUE_VIOLATION, message)
                            .table(&table.name)
                            .constraint(&index.name));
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
