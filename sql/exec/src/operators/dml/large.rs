//! The large values of the rows that a statement locks and writes.
//!
//! A locked row has the values of its key columns, and those that the statement's expressions use. The others are placeholders, until
//! a trigger or a constraint needs them.

use super::member::{Layout, Member};
use crate::kv::large::{fetch, load};
use crate::operators::Exec;
use bytes::Bytes;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::encoding::{Pointer, decode_value, has_pointers};
use trandb_sql_catalog::large::Salt;
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// Decodes a row that a lock or [`ReadMode::Current`] has returned. Of its large values it loads those of key columns, and the wanted ones.
pub(in crate::operators) async fn read_locked(
    table: &Table,
    key: Bytes,
    value: Option<Bytes>,
    is_wanted: impl Fn(u32) -> bool + Send + Sync,
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    let mut rows = [value];
    if rows[0].as_ref().is_some_and(|row| has_pointers(row)) {
        let is_wanted = |_, column| table.is_key_column(column) || is_wanted(column);
        let (keyspace, rows) = (&table.rows.keyspace, (std::slice::from_ref(&key), &mut rows[..]));
        Box::pin(load(&mut exec.store, keyspace, rows, ReadMode::Current, &is_wanted)).await?;
    }
    let [value] = rows;
    value.map(|value| read_row(table, key, value)).transpose()
}

/// Whether another version of a row needs a column, to be compared with this one.
pub(super) fn is_loaded(table: &Table, row: &[Value], column: u32) -> bool {
    table.place(column).is_some_and(|place| !row[place].is_unloaded())
}

impl Layout {
    /// [`is_loaded`] for a row of the target.
    pub(super) fn is_loaded(&self, seen: &[Value], column: u32) -> bool {
        let Some(place) = self.table.place(column) else { return false };
        let mut columns = 0..self.version_place();
        columns.any(|column| self.place(column) == Some(place) && !seen[column].is_unloaded())
    }
}

/// Replaces the placeholders at some positions of a locked row by their values. Those that its new version has kept are replaced too.
///
/// # Errors
/// `40001` if the row has changed in spite of its lock, or since the transaction's snapshot.
pub(super) async fn complete(
    table: &Table,
    (old, mut new): (&mut StoredRow, Option<&mut [Value]>),
    is_needed: impl Fn(usize) -> bool + Send + Sync,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let place_of = |pointer: &Pointer| {
        table.place(pointer.column).filter(|place| old.values[*place].is_unloaded() && is_needed(*place))
    };
    let (places, pointers): (Vec<usize>, Vec<Pointer>) =
        old.large.iter().filter_map(|pointer| Some((place_of(pointer)?, pointer.clone()))).unzip();
    let loaded = fetch(&mut exec.store, &table.rows.keyspace, pointers.clone(), ReadMode::Current).await?;

    for (place, pointer) in places.into_iter().zip(pointers) {
        let cell = loaded.get(&pointer.key).ok_or_else(|| {
            SqlError::new(state::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
        })?;
        old.values[place] = decode_value(cell, table.columns[place].ty())?;
        if let Some(new) = new.as_deref_mut().filter(|new| new[place].is_unloaded()) {
            new[place] = old.values[place].clone();
        }
    }
    Ok(())
}

/// The positions of the columns that expressions use.
pub(super) fn used_by<'e>(exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<usize> {
    let mut places = Vec::new();
    exprs.into_iter().for_each(|expr| expr.columns(0, &mut |place| places.push(place)));
    places
}

/// Loads what the triggers and constraints of an update or a delete read. `target` is the table that the statement names.
pub(super) async fn complete_for_rules(
    (target, member): (&Table, &Member),
    (old, new): (&mut StoredRow, Option<&mut [Value]>),
    exec: &mut Exec<'_>,
) -> Result<()> {
    let (table, rules) = (member.table(), &*member.rules);
    let has_triggers = !target.triggers.is_empty() || !table.triggers.is_empty();
    let mut places = Vec::new();
    if new.is_some() {
        let generated = rules.generated.iter().map(|(_, expr)| expr);
        places =
            used_by(generated.chain(rules.checks.iter().map(|(_, check)| check)).chain(&rules.partition));
        // Reading the old value of a generated column is cheaper than writing an equal one.
        places.extend(rules.generated.iter().map(|(place, _)| *place));
    }
    complete(table, (old, new), move |place| has_triggers || places.contains(&place), exec).await
}

/// Places the new values of a row in its partition, so that they add none to the commit.
pub(super) fn salt(table: &Table, row_key: &[u8], exec: &Exec<'_>) -> Salt {
    let keyspace = &table.rows.keyspace;
    Salt {
        number: exec.database.random(),
        is_beside_row: exec.database.keys_beside(keyspace, (keyspace, row_key)),
    }
}

/// Writes and deletes large values.
pub(super) async fn write_values(
    table: &Table,
    writes: Vec<(Bytes, Option<Bytes>)>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    for (key, value) in writes {
        exec.store.write(&table.rows.keyspace, key, value).await?;
    }
    Ok(())
}

/// The writes that free all large values of a row.
pub(super) fn deletions(row: &StoredRow) -> Vec<(Bytes, Option<Bytes>)> {
    row.large.iter().map(|pointer| (pointer.key.clone(), None)).collect()
}

/// Further writes of an update, if the simulation has planted that fault.
pub(super) fn planted_deletions(row: &StoredRow) -> Vec<(Bytes, Option<Bytes>)> {
    let is_faulty = !row.large.is_empty() && is_planted(Planted::UpdatesFreeKeptValues);
    if is_faulty { deletions(row) } else { Vec::new() }
}
