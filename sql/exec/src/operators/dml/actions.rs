//! Foreign key actions: the effect of deleting or changing a referenced key on the rows that refer to it.
//!
//! The actions run one by one in the order of the queue, which fixes the order of triggers and errors. Their requests are made for a
//! whole window of the queue (`children.rs`).

use super::children::{Place, Searches, Wanted};
use super::member::Members;
use super::parents::{entry_of, index_of};
use super::references::{ParentChange, ROWS_PER_BATCH, Reference, columns};
use super::triggers::Firing;
use super::violations::still_needed;
use super::writer::{Locked, Writer};
use crate::operators::Exec;
use crate::operators::queue::Queued;
use bytes::Bytes;
use std::collections::btree_map::{BTreeMap, Entry};
use std::slice::from_ref;
use trandb_sql_catalog::deferred::Waiting;
use trandb_sql_catalog::definitions::{Column, ObjectId, OnChange, TriggerEvent};
use trandb_sql_catalog::store::{KeyspaceName, Lock, LockMode, ReadMode};
use trandb_sql_expr::functions::cast;
use trandb_sql_expr::plan::TargetKind;
use trandb_sql_planner::bind::{default_value, write_rules};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Value, equal};

/// The referenced keys that the actions of one statement may change in turn.
const STEPS_MAX: usize = 10_000_000;

/// The writer of each foreign key's action: true for that of `ON UPDATE`.
type Writers = BTreeMap<(ObjectId, bool), Writer<'static>>;

/// A change, and the place of its old key in the searches. None if another row has that key now.
type Step<'w> = (&'w ParentChange, Option<Place>);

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

    /// The search for the children of the old key, for this action.
    fn wanted(&self, action: OnChange) -> Wanted<'_> {
        let mode = match self.event() {
            _ if !action.changes() => LockMode::KeyShare,
            TriggerEvent::Delete => LockMode::Exclusive,
            _ => LockMode::Update,
        };
        Wanted { from: &self.reference.from, key: &self.reference.key, values: &self.old, mode }
    }

    /// The keyspace of the referenced index, and the old key there.
    fn entry(&self) -> Option<(&KeyspaceName, Bytes)> {
        let Reference { to, key, .. } = &*self.reference;
        index_of(key, to).map(|index| (&index.keyspace, entry_of(key, to, index, &self.old)))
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
    let (mut writers, mut steps) = (Writers::new(), 0);
    while steps <= STEPS_MAX {
        for (keyspace, mut queue) in std::mem::take(&mut exec.pending().foreign_keys().rekeyed) {
            while let Some(keys) = queue.next(exec).await? {
                for keys in keys.chunks(ROWS_PER_BATCH) {
                    exec.store.lock(&keyspace, keys, Lock::Any(LockMode::Exclusive)).await?;
                }
            }
        }
        if exec.pending().foreign_keys().parents.is_empty() {
            return Ok(());
        }
        steps += Box::pin(run_window(&mut writers, exec)).await?;
    }
    let message = format!("a statement can run at most {STEPS_MAX} foreign key actions");
    Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message))
}

/// Runs the oldest actions, and returns their number. The window is large, because a table without an index is read once for each.
async fn run_window(writers: &mut Writers, exec: &mut Exec<'_>) -> Result<usize> {
    let mut queue = std::mem::take(&mut exec.pending().foreign_keys().parents);
    let (mut changes, mut bytes) = (Vec::new(), 0);
    while bytes <= exec.batch_bytes_max()
        && let Some(mut more) = queue.next(exec).await?
    {
        bytes += more.iter().map(ParentChange::bytes).sum::<usize>();
        changes.append(&mut more);
    }
    exec.pending().foreign_keys().parents = queue;
    let count = changes.len();
    changes.retain(|change| !change.old.iter().any(Value::is_null));

    let mut are_retired = Vec::with_capacity(changes.len());
    for changes in changes.chunks(ROWS_PER_BATCH) {
        are_retired.extend(retire_keys(changes, None, exec).await?);
        exec.pause(changes.len()).await?;
    }
    let retired = changes.iter().zip(&are_retired).filter(|(_, is_retired)| **is_retired);
    let (mut searches, places) =
        Searches::new(retired.map(|(change, _)| change.wanted(change.action())).collect(), exec);
    let mut places = places.into_iter();
    let steps: Vec<Step<'_>> = (changes.iter().zip(are_retired))
        .map(|(change, is_retired)| (change, if is_retired { places.next() } else { None }))
        .collect();

    let owner_of = |(change, _): &Step<'_>| change.action().changes().then_some(change.reference.from.id);
    let runs: Vec<_> = steps
        .chunk_by(|one, next| owner_of(one) == owner_of(next))
        .map(|run| (owner_of(&run[0]), run))
        .collect();
    for (table, run) in runs {
        match table {
            Some(table) => Box::pin(run_as_owner(table, run, &mut searches, writers, exec)).await?,
            None => run_steps(run, &mut searches, writers, exec).await?,
        }
    }
    Ok(count)
}

/// Makes the commit fail if another transaction adds a child of an old key unnoticed. Returns false instead for a key that another
/// row has now, if its action accepts that. `action` replaces those of the changes.
async fn retire_keys(
    changes: &[ParentChange],
    action: Option<OnChange>,
    exec: &mut Exec<'_>,
) -> Result<Vec<bool>> {
    let mut groups: BTreeMap<_, (Vec<usize>, Vec<Bytes>)> = BTreeMap::new();
    for (position, change) in changes.iter().enumerate() {
        if let Some((keyspace, entry)) = change.entry() {
            let may_be_replaced = action.unwrap_or(change.action()) == OnChange::NoAction;
            groups.entry((keyspace, may_be_replaced)).or_default().extend([(position, entry)]);
        }
    }

    let mut are_retired = vec![true; changes.len()];
    for ((keyspace, may_be_replaced), (positions, mut entries)) in groups {
        if may_be_replaced {
            let values = exec.store.get_all(keyspace, &entries, ReadMode::Current).await?;
            positions.iter().zip(&values).for_each(|(at, value)| are_retired[*at] = value.is_none());
            entries = entries
                .into_iter()
                .zip(values)
                .filter_map(|(key, value)| value.is_none().then_some(key))
                .collect();
        }
        if !entries.is_empty() {
            exec.store.forbid_references(keyspace, &entries).await?;
        }
    }
    Ok(are_retired)
}

/// Runs actions as the owner of the referencing table, whose checks, defaults and `BEFORE` triggers they evaluate.
async fn run_as_owner(
    table: ObjectId,
    steps: &[Step<'_>],
    searches: &mut Searches<'_>,
    writers: &mut Writers,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let owner = exec.environment.authority.as_owner_of(table, &exec.environment.catalog);
    if owner.user() == exec.environment.authority.user() {
        return run_steps(steps, searches, writers, exec).await;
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
    (inner.written, inner.scratch) = (exec.written.take(), exec.scratch.take());
    (inner.memory, inner.transit, inner.worked) = (exec.memory, exec.transit, exec.worked);
    std::mem::swap(&mut inner.charge, &mut exec.charge);
    let result = run_steps(steps, searches, writers, &mut inner).await;

    (exec.written, exec.scratch) = (inner.written.take(), inner.scratch.take());
    (exec.memory, exec.transit, exec.worked) = (inner.memory, inner.transit, inner.worked);
    std::mem::swap(&mut inner.charge, &mut exec.charge);
    drop(inner);
    exec.store.0.act_as(caller);
    result
}

async fn run_steps(
    steps: &[Step<'_>],
    searches: &mut Searches<'_>,
    writers: &mut Writers,
    exec: &mut Exec<'_>,
) -> Result<()> {
    for &(change, place) in steps {
        exec.pause(1).await?;
        match place {
            Some(place) if change.action().changes() => {
                Box::pin(change_children(change, place, searches, writers, exec)).await?
            }
            Some(place) if searches.lock_next(place, exec).await?.is_none() => {}
            Some(_) => Box::pin(report_child(change, change.action(), exec)).await?,
            None => Box::pin(require_no_children(change, exec)).await?,
        }
    }
    Ok(())
}

/// `NO ACTION` for one key, as things are now.
async fn require_no_children(change: &ParentChange, exec: &mut Exec<'_>) -> Result<()> {
    if !retire_keys(from_ref(change), Some(OnChange::NoAction), exec).await?[0] {
        return Ok(());
    }
    let (mut searches, places) = Searches::new(vec![change.wanted(OnChange::NoAction)], exec);
    match searches.lock_next(places[0], exec).await? {
        Some(_) => report_child(change, OnChange::NoAction, exec).await,
        None => Ok(()),
    }
}

/// Fails because the old key has a child, unless another row has that key now or the check can be deferred.
async fn report_child(change: &ParentChange, action: OnChange, exec: &mut Exec<'_>) -> Result<()> {
    if action == OnChange::NoAction
        && let Some((keyspace, entry)) = change.entry()
        && exec.store.get(keyspace, &entry, ReadMode::Current).await?.is_some()
    {
        return Ok(());
    }
    let Reference { from, key, .. } = &*change.reference;
    if action == OnChange::Restrict || !exec.environment.deferred.waits(key) {
        return Err(still_needed(from, key, &change.old, &exec.environment.catalog));
    }
    let waiting = Waiting { table: from.id, key: key.id, wanted: change.old.clone(), row: None };
    exec.environment.deferred.push(waiting, exec.memory_max)
}

/// Deletes or updates the children of the old key, as one statement for their triggers.
async fn change_children(
    change: &ParentChange,
    place: Place,
    searches: &mut Searches<'_>,
    writers: &mut Writers,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let writer = match writers.entry((change.reference.key.id, change.new.is_some())) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => entry.insert(change.writer(exec)?),
    };
    let (event, target) = (change.event(), writer.members.root.clone());
    writer.firing.before_statement(&target, event, exec).await?;

    let mut has_kept_key = false;
    while let Some((table, ids, row)) = searches.lock_next(place, exec).await? {
        let member = writer.members.get(&table, exec.environment)?;
        let mut old = Locked { member, row, rewrites: exec.nested_rewrites() };
        if event == TriggerEvent::Delete {
            if writer.delete(&mut old, exec).await? {
                searches.note_change((&*table, &old.row), None);
            }
        } else {
            let mut row = old.row.values.clone();
            for (part, place) in change.assigned() {
                old.member.layout.set(&mut row, place, new_value(change, part, place, exec).await?);
            }
            has_kept_key |= equal(&columns(&table, &ids, &old.row.values), &columns(&table, &ids, &row));
            match writer.replace(&mut old, row, exec).await? {
                Some((member, row)) => {
                    searches.note_change((&*table, &old.row), Some((&**member.table(), &row[..])));
                    writer.written(&member, Some(&old), row, exec).await?;
                }
                // A trigger has skipped the row, perhaps after it left its partition. It must be read again.
                None => searches.note_change((&*table, &old.row), Some((&*table, &old.row.values[..]))),
            }
        }
        exec.pause(1).await?;
        exec.bound_queues().await?;
    }
    writer.firing.after_statement(&target, event, exec).await?;

    // A default, or a new key that was rounded to fit, may equal the removed value.
    if has_kept_key { Box::pin(require_no_children(change, exec)).await } else { Ok(()) }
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
