//! What schema changes owe to foreign keys: existing rows must have their parents, and the parent must keep its unique index.

use super::Schema;
use crate::catalog::{ForeignKey, Index, Table};
use crate::effort::reserve;
use crate::error::{Result, SqlError, state};
use crate::exec::dml::{entry_of, index_of, is_key_of};
use crate::store::{Range, Reading};
use crate::stored::read_row;
use crate::value::{Row, Value};
use bytes::Bytes;
use std::collections::BTreeSet;

/// Rows that are read together.
const PAGE_ROWS: usize = 1000;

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
        let other = self.catalog.table(key.to).cloned();
        let to = if key.to == table.id { Some(table) } else { other.as_deref() };
        let Some((to, index)) = to.and_then(|to| Some((to, index_of(key, to)?))) else { return Ok(()) };
        let entries =
            |rows: Vec<Row>| rows.iter().map(|row| entry_of(key, to, index, row)).collect::<BTreeSet<_>>();

        // An index that is not filled yet cannot say which parents exist.
        let mut unindexed = BTreeSet::new();
        let mut next = index.is_building.then(Bytes::new);
        while let Some(rows) = self.next_keys(to, &key.to_columns, &mut next, Reading::Checked).await? {
            let page = entries(rows);
            reserve(page.iter().map(|entry| entry.len() + 2 * size_of::<Bytes>()).sum())?;
            unindexed.extend(page);
        }

        next = Some(Bytes::new());
        while let Some(rows) = self.next_keys(table, &key.columns, &mut next, how).await? {
            let wanted: Vec<Bytes> =
                entries(rows).into_iter().filter(|entry| !unindexed.contains(entry)).collect();
            if !wanted.is_empty()
                && self.store.get_all(&index.keyspace, wanted, Reading::Checked).await?.contains(&None)
            {
                let message = format!(
                    "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
                    table.name, key.name
                );
                return Err(SqlError::new(state::FOREIGN_KEY_VIOLATION, message)
                    .table(&table.name)
                    .constraint(&key.name));
            }
        }
        Ok(())
    }

    /// These columns of the next page of rows, without the rows in which one is NULL. None at the end.
    async fn next_keys(
        &mut self,
        table: &Table,
        columns: &[u32],
        next: &mut Option<Bytes>,
        how: Reading,
    ) -> Result<Option<Vec<Row>>> {
        let Some(start) = next.take() else { return Ok(None) };
        let keyspace = table.rows.keyspace.clone();
        let page = self.store.scan(Range { keyspace, start, end: None, limit: PAGE_ROWS, how }).await?;
        *next = page.next;

        let mut keys = Vec::with_capacity(page.entries.len());
        for (key, value) in page.entries {
            let row = read_row(table, key, value)?.values;
            let values: Row = columns.iter().filter_map(|id| Some(row[table.place(*id)?].clone())).collect();
            keys.extend((!values.iter().any(Value::is_null)).then_some(values));
        }
        Ok(Some(keys))
    }
}
