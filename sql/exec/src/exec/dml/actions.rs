//! Foreign key actions: the effect of deleting or changing a referenced key on the rows that refer to it.

use super::lock::lock;
use super::member::Members;
use super::parents::{entry_of, index_of};
use super::references::{ParentChange, ROWS_AT_ONCE, Reference, columns, referencing_tables};
use super::triggers::Firing;
use super::violations::still_needed;
use super::writer::{Locked, Writer};
use crate::exec::{Exec, rows_with};
use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, Column, ObjectId, OnChange, Table, TriggerEvent};
use trandb_sql_catalog::deferred::Waiting;
use trandb_sql_catalog::store::{Amendment, Lock, LockMode, Reading};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::functions::cast;
use trandb_sql_expr::plan::TargetKind;
use trandb_sql_planner::bind::{default_value, write_rules};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, equal};

/// The referenced keys that the actions of one statement may change in turn.
const STEPS_MAX: usize = 10_000_000;

/// The writer of each foreign key's action: true for that of `ON UPDATE`.
type Writers = BTreeMap<(ObjectId, bool), Writer<'static>>;

impl ParentChange {
    fn action(&self) -> OnChange {
        if self.new.is_some() { self.reference.key.on_update } else { self.reference.key.on_delete }
    }

    fn event(&self) -> TriggerEvent {
        if self.new.is_none() && self.action() == OnChange::Cascade {
            TriggerEvent::Delete
        } else {
            TriggerEvent::Update
        }
    }

    /// The columns that the action sets: each one's position in the key, and in the referencing table.
    fn assigned(&self) -> Vec<(usize, usize)> {
        let Reference { from, key, .. } = &*self.reference;
        let is_set =
            |id: &u32| self.new.is_some() || key.set_columns.is_empty() || key.set_columns.contains(id);
        key.columns
            .iter()
            .enumerate()
            .filter(|(_, id)| is_set(id))
            .filter_map(|(part, id)| Some((part, from.place(*id)?)))
            .collect()
    }

    fn writer(&self, exec: &Exec<'_>) -> Result<Writer<'static>> {
        let from = &self.reference.from;
        let rules = write_rules(from, self.event() == TriggerEvent::Update, exec.environment)?;
        let firing = Firing { updated: self.assigned().into_iter().map(|(_, place)| place).collect() };
        Ok(Writer::new(Members::new(from, TargetKind::Table, rules.into()), firing))
    }
}

/// Runs the queued actions, and those that they cause.
///
/// # Errors
/// `23503`, and those of the changed rows.
pub(super) async fn run_actions(exec: &mut Exec<'_>) -> Result<()> {
    let mut writers = Writers::new();
    for _ in 0..STEPS_MAX {
        for (keyspace, keys) in std::mem::take(&mut exec.pending().foreign_keys().rekeyed) {
            for keys in keys.chunks(ROWS_AT_ONCE) {
                exec.store.lock(&keyspace, keys, Lock::Any(LockMode::Exclusive)).await?;
            }
        }
        let Some(change) = exec.pending().foreign_keys().parents.pop_front() else { return Ok(()) };
        exec.pause(1).await?;
        if change.old.iter().any(Value::is_null) {
            continue;
        }
        if !change.action().changes() {
            Box::pin(restrict(&change, change.action(), exec)).await?;
            continue;
        }
        Box::pin(change_as_owner(&change, &mut writers, exec)).await?;
    }
    let message = format!("a statement can run at most {STEPS_MAX} foreign key actions");
    Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message))
}

/// Makes the commit fail if another transaction adds a child of the old key unnoticed. With `may_be_replaced`, returns false instead
/// if another row has that key now.
async fn retire_key(change: &ParentChange, may_be_replaced: bool, exec: &mut Exec<'_>) -> Result<bool> {
    let Reference { to, key, .. } = &*change.reference;
    let Some(index) = index_of(key, to) else { return Ok(true) };
    let entry = entry_of(key, to, index, &change.old);
    if may_be_replaced && exec.store.get(&index.keyspace, entry.clone(), Reading::Current).await?.is_some() {
        return Ok(false);
    }
    exec.store.amend(Amendment::ForbidReferences(index.keyspace.clone(), entry)).await?;
    Ok(true)
}

/// The rows of one table that refer to a key.
struct Children<'a> {
    table: &'a Arc<Table>,
    columns: Vec<u32>,
    found: std::vec::IntoIter<StoredRow>,
    /// A child that went while its lock was awaited may be back under another key.
    needs_scan: bool,
}

impl<'a> Children<'a> {
    fn of(change: &'a ParentChange, catalog: &'a Catalog) -> Vec<Self> {
        let tables = referencing_tables(&change.reference.from, &change.reference.key, catalog);
        tables
            .into_iter()
            .map(|(table, columns)| Self { table, columns, found: Vec::new().into_iter(), needs_scan: true })
            .collect()
    }

    async fn lock_next(
        &mut self,
        key: &[Value],
        mode: LockMode,
        exec: &mut Exec<'_>,
    ) -> Result<Option<StoredRow>> {
        loop {
            let Some(row) = self.found.next() else {
                if !std::mem::take(&mut self.needs_scan) {
                    return Ok(None);
                }
                self.found = rows_with(exec, self.table, &self.columns, key).await?.into_iter();
                continue;
            };
            let seen = columns(self.table, &self.columns, &row.values);
            match lock(self.table, &row, mode, exec).await? {
                Some(row) if equal(&columns(self.table, &self.columns, &row.values), &seen) => {
                    return Ok(Some(row));
                }
                _ => self.needs_scan = true,
            }
        }
    }
}

/// Fails if the old key has children, unless the check can be deferred.
async fn restrict(change: &ParentChange, action: OnChange, exec: &mut Exec<'_>) -> Result<()> {
    if !retire_key(change, action != OnChange::Restrict, exec).await? {
        return Ok(());
    }
    let Reference { from, key, .. } = &*change.reference;
    for mut children in Children::of(change, &exec.environment.catalog) {
        if children.lock_next(&change.old, LockMode::KeyShare, exec).await?.is_none() {
            continue;
        }
        if action == OnChange::Restrict || !exec.environment.deferred.waits(key) {
            return Err(still_needed(from, key, &change.old, &exec.environment.catalog));
        }
        return exec.environment.deferred.push(Waiting {
            table: from.id,
            key: key.id,
            wanted: change.old.clone(),
            row: None,
        });
    }
    Ok(())
}

/// Runs an action as the owner of the referencing table, whose checks, defaults and `BEFORE` triggers it evaluates.
async fn change_as_owner(change: &ParentChange, writers: &mut Writers, exec: &mut Exec<'_>) -> Result<()> {
    let owner = exec.environment.authority.as_owner_of(change.reference.from.id, &exec.environment.catalog);
    if owner.user() == exec.environment.authority.user() {
        return change_children(change, writers, exec).await;
    }
    let caller = exec.store.0.act_as(Some(owner));
    let environment = exec.store.0.environment_like(exec.environment);
    let mut inner = Exec::new(
        &mut *exec.store.0,
        exec.database.clone(),
        &environment,
        &[],
        exec.sequences.clone(),
        exec.locks.clone(),
        exec.is_cancelled.clone(),
        exec.memory_max,
    );
    (inner.written, inner.memory, inner.stayed) = (exec.written.take(), exec.memory, exec.stayed);
    let result = change_children(change, writers, &mut inner).await;

    (exec.written, exec.memory, exec.stayed) = (inner.written.take(), inner.memory, inner.stayed);
    drop(inner);
    exec.store.0.act_as(caller);
    result
}

/// Deletes or updates the children of the old key, as one statement for their triggers.
async fn change_children(change: &ParentChange, writers: &mut Writers, exec: &mut Exec<'_>) -> Result<()> {
    let writer = match writers.entry((change.reference.key.id, change.new.is_some())) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(change.writer(exec)?),
    };
    retire_key(change, false, exec).await?;
    let (event, target) = (change.event(), writer.members.root.clone());
    let mode = if event == TriggerEvent::Delete { LockMode::Exclusive } else { LockMode::Update };
    writer.firing.before_statement(&target, event, exec).await?;

    let mut has_kept_key = false;
    for mut children in Children::of(change, &exec.environment.catalog) {
        while let Some(row) = children.lock_next(&change.old, mode, exec).await? {
            let mut old = Locked {
                member: writer.members.get(children.table, exec.environment)?,
                row,
                rewrites: exec.nested_rewrites(),
            };
            if event == TriggerEvent::Delete {
                writer.delete(&mut old, exec).await?;
                continue;
            }
            let mut row = old.row.values.clone();
            for (part, place) in change.assigned() {
                old.member.layout.set(&mut row, place, new_value(change, part, place, exec).await?);
            }
            has_kept_key |= equal(
                &columns(children.table, &children.columns, &old.row.values),
                &columns(children.table, &children.columns, &row),
            );
            writer.update(&mut old, row, exec).await?;
        }
    }
    writer.firing.after_statement(&target, event, exec).await?;

    // A default, or a new key that was rounded to fit, may be the very value that went.
    if has_kept_key { restrict(change, OnChange::NoAction, exec).await } else { Ok(()) }
}

/// The value that an action gives to one column of the foreign key.
async fn new_value(change: &ParentChange, part: usize, place: usize, exec: &mut Exec<'_>) -> Result<Value> {
    let Reference { from, to, key, .. } = &*change.reference;
    let column = &from.columns[place];
    let (value, ty) = match (change.action(), &change.new) {
        (OnChange::Cascade, Some(new)) => {
            (new[part].clone(), to.column(key.to_columns[part]).map_or(column.ty(), Column::ty))
        }
        (OnChange::SetDefault, _) if let Some(default) = default_value(from, place, exec.environment)? => {
            return exec.of_row(&default, &[]).await;
        }
        _ => (Value::Null, column.ty()),
    };
    cast(value, ty, column.ty(), column.modifier(), false, Some(exec.environment))
}
