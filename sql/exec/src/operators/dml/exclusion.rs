//! Checks exclusion constraints at the end of a statement, or for `ON CONFLICT` before a row is inserted.
//!
//! A queued row consists of its key values and then its row key. A removed row has NULL instead, and is only locked: otherwise its removal
//! would fail the commit of a transaction that has read it.

use super::exclusion_search::Search;
use super::references::ROWS_PER_BATCH;
use super::unique::NewValues;
use super::write::key_values_text;
use crate::operators::Exec;
use std::collections::BTreeMap;
use std::slice::from_ref;
use std::sync::Arc;
use trandb_sql_catalog::deferred::Waiting;
use trandb_sql_catalog::definitions::{Deferral, ObjectId, Table};
use trandb_sql_catalog::index::exclusion::Exclusion;
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_catalog::stored::row_key;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, equal};

/// The constraints that `ON CONFLICT` has checked for the row that is inserted next.
#[derive(Default)]
struct Arbitrated(Vec<ObjectId>);

/// Queues the work for a row that was inserted, updated or deleted.
pub(super) fn note_row(table: &Arc<Table>, old: Option<&Row>, new: Option<&Row>, exec: &mut Exec<'_>) {
    for (position, index) in table.indexes.iter().enumerate().filter(|(_, index)| index.is_exclusion()) {
        let written = exec.pending();
        let arbitrated = &mut written.state_mut::<Arbitrated>().0;
        if let Some(at) = arbitrated.iter().position(|id| *id == index.id) {
            arbitrated.swap_remove(at);
            continue;
        }

        let constraint = Exclusion { table, index };
        let [old, new] = [old, new].map(|row| Some((constraint.values_of(row?)?, row_key(table, row?))));
        if old == new {
            continue;
        }
        let removed = old.map(|(values, _)| (values, Value::Null));
        let added = new.map(|(values, key)| (values, Value::Bytes(key.to_vec().into())));
        for (mut values, key) in removed.into_iter().chain(added) {
            values.push(key);
            let queue = written.exclusions.get_or_insert_default();
            written.growth += queue.push(NewValues { table: table.clone(), position, values });
        }
    }
}

/// Whether a proposed row conflicts under the constraints with these OIDs, or under any if none is named. If not, the caller must insert it.
pub(super) async fn has_conflict(
    table: &Table,
    arbiters: &[ObjectId],
    row: &[Value],
    exec: &mut Exec<'_>,
) -> Result<bool> {
    let mut checked = Vec::new();
    for index in &table.indexes {
        let is_named = arbiters.is_empty() || arbiters.contains(&index.id);
        let constraint = Exclusion { table, index };
        if index.is_exclusion()
            && is_named
            && index.deferral == Deferral::Never
            && let Some(values) = constraint.values_of(row)
        {
            let location = constraint.locate(&values);
            let search = Search::begin(constraint, from_ref(&location), &[], exec).await?;
            if search.conflict((&values, &location), &[], exec).await?.is_some() {
                return Ok(true);
            }
            checked.push(index.id);
        }
    }
    exec.pending().state_mut::<Arbitrated>().0 = checked;
    Ok(false)
}

pub(super) async fn check_queued(exec: &mut Exec<'_>) -> Result<()> {
    let Some(mut queue) = exec.pending().exclusions.take() else { return Ok(()) };
    while let Some(all) = queue.next(exec).await? {
        let mut by_index: BTreeMap<ObjectId, Vec<NewValues>> = BTreeMap::new();
        for row in all {
            by_index.entry(row.index().id).or_default().push(row);
        }
        for rows in by_index.values() {
            for batch in rows.chunks(ROWS_PER_BATCH) {
                Box::pin(check_batch(batch, exec)).await?;
            }
        }
    }
    Ok(())
}

async fn check_batch(batch: &[NewValues], exec: &mut Exec<'_>) -> Result<()> {
    let (table, index) = (&batch[0].table, batch[0].index());
    let is_deferred = exec.environment.deferred.defers(index.id, index.deferral);
    for (position, error) in find_violations(batch, if is_deferred { batch.len() } else { 1 }, exec).await? {
        if !is_deferred {
            return Err(error);
        }
        let waiting =
            Waiting { table: table.id, key: index.id, wanted: batch[position].values.clone(), row: None };
        exec.environment.deferred.push(waiting, exec.memory_max)?;
    }
    Ok(())
}

/// Returns the first `count` violations among queued rows of one constraint, each with the position of its row.
pub(super) async fn find_violations(
    batch: &[NewValues],
    count: usize,
    exec: &mut Exec<'_>,
) -> Result<Vec<(usize, SqlError)>> {
    let Some(first) = batch.first() else { return Ok(Vec::new()) };
    let constraint = Exclusion { table: &first.table, index: first.index() };
    let (mut rows, mut added, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    for (position, row) in batch.iter().enumerate() {
        let location = constraint.locate(&row.values);
        if let Some((Value::Bytes(key), values)) = row.values.split_last() {
            rows.push((position, values, location.entry_keys(key)));
            added.push(location);
        } else {
            removed.push(location);
        }
    }

    let (search, mut violations) = (Search::begin(constraint, &added, &removed, exec).await?, Vec::new());
    for ((position, values, own), location) in rows.iter().zip(&added) {
        let Some((key, other)) = search.conflict((values, location), own, exec).await? else { continue };
        // The transaction may have changed the row since it was queued.
        let entry = exec.store.get(&constraint.index.keyspace, &own[0], ReadMode::Current).await?;
        let Some(entry) = entry else { continue };
        if constraint.decode(&entry)?.is_some_and(|current| !equal(&current, values)) {
            continue;
        }

        // Of two rows of one statement, the earlier one counts as existing.
        let is_earlier = rows.iter().any(|(later, _, keys)| later > position && keys.contains(&key));
        let pair = if is_earlier { [&other[..], *values] } else { [*values, &other[..]] };
        violations.push((*position, violation(constraint, pair, false)));
        if violations.len() == count {
            break;
        }
    }
    Ok(violations)
}

/// The error for two rows with these key values. `is_new` tells that the constraint is being created.
pub fn violation(Exclusion { table, index }: Exclusion<'_>, rows: [&[Value]; 2], is_new: bool) -> SqlError {
    let (verb, existing) =
        if is_new { ("could not create", "") } else { ("conflicting key value violates", "existing ") };
    let [first, second] = rows.map(|values| key_values_text(table, index, values));
    SqlError::new(state::EXCLUSION_VIOLATION, format!("{verb} exclusion constraint \"{}\"", index.name))
        .detail(format!("Key {first} conflicts with {existing}key {second}."))
        .table(&table.name)
        .in_schema(table.schema)
        .constraint(&index.name)
}
