//! Foreign keys: looked at when a statement is done, since it may have written both sides.
//!
//! A child holds a key-share lock on its parent, and a parent that goes is locked exclusively. So one of the two waits for the other, and then sees
//! what it has committed.

use super::deferred::{missing, still_needed};
use super::lock::lock;
use super::parents::{entry_of, index_of, parents_exist};
use super::write;
use crate::catalog::{Column, ForeignKey, Index, OnChange, Table};
use crate::deferred::Waiting;
use crate::error::Result;
use crate::exec::{Exec, Outer, rows_with};
use crate::functions::cast;
use crate::store::{Amendment, Lock, LockMode, Reading};
use crate::stored::{StoredRow, read_row, row_key};
use crate::value::{Row, Value, equal, to_text};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// What a statement has written that other tables may be concerned with.
#[derive(Debug, Default)]
pub(crate) struct Written {
    /// Rows as they are now, whose foreign keys must be there.
    new: Vec<(Arc<Table>, Row)>,
    /// Rows as they were, and as they are now, to which others may refer. They are followed in the order of their changes: a row can take a key
    /// only after another one has given it up, so the children of that one have moved by then.
    old: VecDeque<(Arc<Table>, Row, Option<Row>)>,
    /// By keyspace, rows that have other values in a unique index now. Their locks must become exclusive.
    rekeyed: BTreeMap<Arc<str>, Vec<Bytes>>,
}

/// Rows that are locked together.
const ROWS_AT_ONCE: usize = 1024;

/// Rows that a change may reach by way of foreign keys, one after the other.
const STEPS_MAX: usize = 1_000_000;

pub(super) fn columns(table: &Table, ids: &[u32], row: &[Value]) -> Row {
    ids.iter().map(|id| table.place(*id).map_or(Value::Null, |place| row[place].clone())).collect()
}

/// Columns and their values.
pub(super) fn key_text(table: &Table, ids: &[u32], values: &[Value]) -> String {
    let columns: Vec<_> = ids.iter().filter_map(|id| table.column(*id)).collect();
    let names: Vec<&str> = columns.iter().map(|column| column.name.as_str()).collect();
    let texts: Vec<String> =
        values.iter().zip(&columns).map(|(value, column)| to_text(value, column.ty())).collect();
    format!("Key ({})=({})", names.join(", "), texts.join(", "))
}

impl Written {
    /// Whether it concerns nobody.
    pub(super) fn is_empty(&self) -> bool {
        self.new.is_empty() && self.old.is_empty() && self.rekeyed.is_empty()
    }

    /// Adds later changes.
    pub(super) fn append(&mut self, mut later: Self) {
        if self.is_empty() {
            *self = later;
            return;
        }
        self.new.append(&mut later.new);
        self.old.append(&mut later.old);
        for (keyspace, keys) in later.rekeyed {
            self.rekeyed.entry(keyspace).or_default().extend(keys);
        }
    }

    /// A row is there.
    pub(super) fn added(&mut self, table: &Arc<Table>, row: &Row) {
        if !table.foreign_keys.is_empty() {
            self.new.push((table.clone(), row.clone()));
        }
    }

    /// A row has changed, or gone.
    pub(super) fn changed(&mut self, table: &Arc<Table>, before: &Row, after: Option<&Row>, exec: &Exec<'_>) {
        let references = exec.environment.catalog.references_to(table.id);
        let is_other = |key: &ForeignKey| {
            after.is_none_or(|after| {
                !equal(&columns(table, &key.to_columns, before), &columns(table, &key.to_columns, after))
            })
        };
        if references.iter().any(|(_, key)| is_other(key)) {
            self.old.push_back((table.clone(), before.clone(), after.cloned()));
        }
        if let Some(after) = after {
            let is_rekeyed = |index: &Index| {
                let mut places = index.columns.iter().filter_map(|part| table.place(part.column));
                index.is_unique
                    && index.only_if.is_none()
                    && places.any(|place| before[place] != after[place])
            };
            if table.all_indexes().any(is_rekeyed) {
                self.rekeyed.entry(table.rows.keyspace.clone()).or_default().push(row_key(table, before));
            }
            let changes = |key: &ForeignKey| {
                !equal(&columns(table, &key.columns, before), &columns(table, &key.columns, after))
            };
            // A deferred check finds its row by the primary key, so a row that moves needs a new one.
            let has_moved =
                || !exec.environment.deferred.is_empty() && row_key(table, before) != row_key(table, after);
            if table.foreign_keys.iter().any(changes) || !table.foreign_keys.is_empty() && has_moved() {
                self.added(table, after);
            }
        }
    }

    /// Looks at all foreign keys concerned, and changes the rows that change with others.
    ///
    /// # Errors
    /// `23503`.
    pub(super) async fn settle(mut self, outer: &Outer, exec: &mut Exec<'_>) -> Result<()> {
        let mut steps = 0;
        loop {
            for (keyspace, keys) in std::mem::take(&mut self.rekeyed) {
                for keys in keys.chunks(ROWS_AT_ONCE) {
                    exec.store.lock(&keyspace, keys, Lock::Any(LockMode::Exclusive)).await?;
                }
            }
            let Some((table, before, after)) = self.old.pop_front() else { break };
            steps += 1;
            if steps > STEPS_MAX {
                let message =
                    format!("a statement can change at most {STEPS_MAX} rows through foreign key actions");
                return Err(crate::error::SqlError::new(
                    crate::error::state::PROGRAM_LIMIT_EXCEEDED,
                    message,
                ));
            }
            // PostgreSQL follows foreign keys in the order of their creation.
            let mut references = exec.environment.catalog.references_to(table.id);
            references.sort_by_key(|(_, key)| key.id);
            for (from, key) in references {
                self.follow(&table, &from, &key, (&before, after.as_ref()), outer, exec).await?;
            }
        }
        for rows in self.new.chunk_by(|left, right| left.0.id == right.0.id) {
            for rows in rows.chunks(ROWS_AT_ONCE) {
                for key in &rows[0].0.foreign_keys {
                    Box::pin(check_children(key, rows, exec)).await?;
                }
            }
        }
        Ok(())
    }

    /// Does to the rows that referred to a changed one what their foreign key says.
    pub(super) fn follow<'a>(
        &'a mut self,
        to: &'a Arc<Table>,
        from: &'a Arc<Table>,
        key: &'a ForeignKey,
        (before, after): (&'a Row, Option<&'a Row>),
        outer: &'a Outer,
        exec: &'a mut Exec<'_>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let old = columns(to, &key.to_columns, before);
            let new = after.map(|after| columns(to, &key.to_columns, after));
            if old.iter().any(Value::is_null) || new.as_ref().is_some_and(|new| equal(new, &old)) {
                return Ok(());
            }
            let action = if after.is_some() { key.on_update } else { key.on_delete };
            if let Some(index) = index_of(key, to) {
                let entry = entry_of(key, to, index, &old);
                // Another row may have taken over the key.
                if action == OnChange::NoAction
                    && exec.store.get(&index.keyspace, entry.clone(), Reading::Current).await?.is_some()
                {
                    return Ok(());
                }
                exec.store.amend(Amendment::ForbidReferences(index.keyspace.clone(), entry)).await?;
            }
            let mode = match action {
                OnChange::Cascade if new.is_none() => LockMode::Exclusive,
                _ if action.changes() => LockMode::Update,
                _ => LockMode::KeyShare,
            };
            // A child that went while its lock was awaited may be back under another key.
            let mut looks_again = true;
            while std::mem::take(&mut looks_again) {
                for mut row in rows_with(exec, from, &key.columns, &old).await? {
                    let seen = columns(from, &key.columns, &row.values);
                    let locked = lock(from, &mut row.values, mode, None, outer, exec).await?;
                    match locked.filter(|row| equal(&columns(from, &key.columns, &row.values), &seen)) {
                        None => looks_again = true,
                        Some(row) if action.changes() => {
                            self.change((from, to), key, row, action, new.as_ref(), outer, exec).await?
                        }
                        Some(_) if action == OnChange::NoAction && exec.environment.deferred.waits(key) => {
                            return exec.environment.deferred.push(Waiting {
                                table: from.id,
                                key: key.id,
                                wanted: old,
                                row: None,
                            });
                        }
                        Some(_) => return Err(still_needed(from, key, &old, exec)),
                    }
                }
            }
            Ok(())
        })
    }

    #[allow(clippy::too_many_arguments, reason = "one call for all actions")]
    async fn change(
        &mut self,
        (from, to): (&Arc<Table>, &Table),
        key: &ForeignKey,
        locked: StoredRow,
        action: OnChange,
        new: Option<&Row>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        if action == OnChange::Cascade && new.is_none() {
            write::delete(from, &locked, exec).await?;
            self.changed(from, &locked.values, None, exec);
            return Ok(());
        }
        let rules = crate::bind::rules(from, exec.environment)?;
        let mut changed = locked.values.clone();
        for (number, id) in key.columns.iter().enumerate() {
            let Some(place) = from.place(*id) else { continue };
            changed[place] = match (action, new) {
                (OnChange::Cascade, Some(new)) => {
                    let column = &from.columns[place];
                    let ty = to.column(key.to_columns[number]).map_or(column.ty(), Column::ty);
                    cast(
                        new[number].clone(),
                        ty,
                        column.ty(),
                        column.modifier(),
                        false,
                        Some(exec.environment),
                    )?
                }
                (OnChange::SetDefault, _) => match crate::bind::default_value(from, place, exec.environment)?
                {
                    Some(default) => exec.compute(&default, &[], outer).await?,
                    None => Value::Null,
                },
                _ => Value::Null,
            };
        }
        write::complete(from, &rules, &mut changed, outer, exec).await?;
        write::update(from, &locked, &changed, exec).await?;
        self.changed(from, &locked.values, Some(&changed), exec);
        // A default, or a new key that was rounded to fit, may be the very value that went.
        if equal(&columns(from, &key.columns, &locked.values), &columns(from, &key.columns, &changed)) {
            self.added(from, &changed);
        }
        Ok(())
    }
}

/// Whether a row still refers to these values: a foreign key of the same statement, for one, may have changed or removed it.
pub(super) async fn still_refers(
    table: &Arc<Table>,
    key: &ForeignKey,
    place: &Bytes,
    wanted: &[Value],
    exec: &mut Exec<'_>,
) -> Result<bool> {
    let value = exec.store.get(&table.rows.keyspace, place.clone(), Reading::Snapshot).await?;
    let Some(value) = value else { return Ok(false) };
    let now = read_row(table, place.clone(), value)?.values;
    Ok(equal(&columns(table, &key.columns, &now), wanted))
}

/// Makes sure that new rows of one table have their parents, now or at the commit.
async fn check_children(key: &ForeignKey, rows: &[(Arc<Table>, Row)], exec: &mut Exec<'_>) -> Result<()> {
    let mut children: Vec<_> =
        rows.iter().map(|(table, row)| (table, row, columns(table, &key.columns, row))).collect();
    children.retain(|(.., wanted)| !wanted.iter().any(Value::is_null));
    if children.is_empty() {
        return Ok(());
    }
    let wanted: Vec<&[Value]> = children.iter().map(|(.., wanted)| &wanted[..]).collect();
    let exist = parents_exist(key, &wanted, exec).await?;
    for ((table, row, wanted), exists) in children.into_iter().zip(exist) {
        if exists || !still_refers(table, key, &row_key(table, row), &wanted, exec).await? {
            continue;
        }
        if !exec.environment.deferred.waits(key) {
            return Err(missing(table, key, &wanted, exec));
        }
        exec.environment.deferred.push(Waiting {
            table: table.id,
            key: key.id,
            wanted,
            row: Some((table.rows.keyspace.clone(), row_key(table, row))),
        })?;
    }
    Ok(())
}
