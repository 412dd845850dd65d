//! Foreign keys are checked at the end of a statement, which may have written both sides.
//!
//! A child holds a key-share lock on its parent, and deleting a parent takes an exclusive lock. So one transaction waits for the other, and
//! then sees its committed changes.

use super::member::Member;
use super::parents::{columns_in, parent_lock, parents_exist, to_member};
use super::violations::{key_text, missing};
use super::write::are_identical;
use crate::operators::Exec;
use crate::operators::queue::{Definitions, Queue, Queued, key_value, pop_key, pop_record, values_bytes};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use trandb_sql_catalog::deferred::Waiting;
use trandb_sql_catalog::definitions::{Catalog, ForeignKey, Index, ObjectId, OnChange, Table};
use trandb_sql_catalog::store::{KeyspaceName, LockRequest, ReadMode};
use trandb_sql_catalog::stored::row_key;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, equal};

/// Rows that are locked together.
pub(super) const ROWS_PER_BATCH: usize = 1024;

/// With more children, each foreign key has a request of its own.
const CHILDREN_AHEAD_MAX: usize = 64;

/// A foreign key, seen from a table that stores referenced rows.
#[derive(Debug, Clone)]
pub(super) struct Reference {
    /// The table that declares it, which may be partitioned.
    pub(super) from: Arc<Table>,
    pub(super) to: Arc<Table>,
    /// It refers to `to`, even if it was declared for an ancestor.
    pub(super) key: ForeignKey,
    /// The table that the declaration names.
    declared_to: ObjectId,
}

impl Reference {
    /// Returns the foreign keys to a table and to its partitioned ancestors, oldest first as in PostgreSQL.
    pub(super) fn all_to(table: &Arc<Table>, catalog: &Catalog) -> Vec<Arc<Self>> {
        let ancestors = if table.is_partition() { catalog.ancestors(table) } else { Vec::new() };
        let mut all = Vec::new();
        for named in ancestors.into_iter().chain([table]) {
            for (from, key) in
                catalog.references_to(named.id).into_iter().filter(|(_, key)| key.parent.is_none())
            {
                all.push(Arc::new(Self {
                    from,
                    to: table.clone(),
                    key: to_member(&key, named, table),
                    declared_to: named.id,
                }));
            }
        }
        all.sort_by_key(|reference| reference.key.id);
        all
    }

    pub(super) fn values(&self, parent: &[Value]) -> Row {
        columns(&self.to, &self.key.to_columns, parent)
    }

    /// A cascade also passes on a change between equal values, such as 1.0 and 1.00.
    fn is_unchanged(&self, old: &[Value], new: &[Value]) -> bool {
        let text = |values| key_text(&self.to, &self.key.to_columns, values);
        let is_exact = || old.iter().all(|value| matches!(value, Value::Int(_) | Value::Text(_)));
        equal(old, new) && (self.key.on_update != OnChange::Cascade || is_exact() || text(old) == text(new))
    }
}

/// Returns the tables that store the referencing rows of a foreign key, each with its numbers of the key's columns.
pub(super) fn referencing_tables<'a>(
    from: &'a Arc<Table>,
    key: &ForeignKey,
    catalog: &'a Catalog,
) -> Vec<(&'a Arc<Table>, Vec<u32>)> {
    let tables = if from.is_partitioned() { catalog.members(from.id) } else { vec![from] };
    tables.into_iter().map(|table| (table, columns_in(table, from, &key.columns))).collect()
}

/// A referenced key that was deleted, or replaced by `new`.
#[derive(Debug)]
pub(super) struct ParentChange {
    pub(super) reference: Arc<Reference>,
    pub(super) old: Row,
    pub(super) new: Option<Row>,
}

/// A row that needs a parent.
#[derive(Debug)]
struct Child {
    key: Bytes,
    wanted: Row,
}

impl Queued for ParentChange {
    type Shared = Definitions<Reference>;

    fn bytes(&self) -> usize {
        size_of::<Self>() + values_bytes(&self.old) + self.new.as_deref().map_or(0, values_bytes)
    }

    fn into_row(self, references: &mut Self::Shared) -> Row {
        let mut row = self.old;
        row.push(self.new.map_or(Value::Null, |new| Value::Record(new.into())));
        references.push(self.reference, &mut row);
        row
    }

    fn from_row(mut row: Row, references: &Self::Shared) -> Option<Self> {
        let reference = references.pop(&mut row)?;
        let new = pop_record(&mut row)?.map(|new| new.to_vec());
        Some(Self { reference, old: row, new })
    }
}

impl Queued for Child {
    type Shared = ();

    fn bytes(&self) -> usize {
        self.key.bytes() + self.wanted.bytes()
    }

    fn into_row(mut self, (): &mut ()) -> Row {
        self.wanted.push(key_value(&self.key));
        self.wanted
    }

    fn from_row(mut row: Row, (): &()) -> Option<Self> {
        Some(Self { key: pop_key(&mut row)?, wanted: row })
    }
}

/// Rows by their table and the position of the foreign key.
type Children = BTreeMap<(ObjectId, usize), (Arc<Table>, Queue<Child>)>;

/// The changes of a statement that concern foreign keys.
#[derive(Default)]
pub(super) struct ForeignKeyQueue {
    children: Children,
    /// Those whose parent was missing after a batch of `COPY`. It may be in a later one.
    orphans: Children,
    /// In the order of the changes: a row can take a key only after another one has given it up, whose children have moved by then.
    pub(super) parents: Queue<ParentChange>,
    /// By keyspace, rows that have left their partition or have other values in a unique index now. Their locks must become exclusive.
    pub(super) rekeyed: BTreeMap<KeyspaceName, Queue<Bytes>>,
}

impl ForeignKeyQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.children.is_empty()
            && self.orphans.is_empty()
            && self.parents.is_empty()
            && self.rekeyed.is_empty()
    }

    /// Its size in memory.
    pub(super) fn bytes(&self) -> usize {
        let children = self.children.values().chain(self.orphans.values()).map(|(_, queue)| queue.bytes());
        children.chain(self.rekeyed.values().map(Queue::bytes)).sum::<usize>() + self.parents.bytes()
    }

    /// See [`Queue::settle`].
    pub(super) async fn settle(&mut self, is_full: bool, exec: &mut Exec<'_>) -> Result<()> {
        for (_, queue) in self.children.values_mut().chain(self.orphans.values_mut()) {
            queue.settle(is_full, exec).await?;
        }
        for queue in self.rekeyed.values_mut() {
            queue.settle(is_full, exec).await?;
        }
        self.parents.settle(is_full, exec).await
    }
}

pub fn columns(table: &Table, ids: &[u32], row: &[Value]) -> Row {
    ids.iter().map(|id| table.place(*id).map_or(Value::Null, |place| row[place].clone())).collect()
}

fn is_disabled(table: &Table, key: &ForeignKey, exec: &Exec<'_>) -> bool {
    table.disabled_foreign_keys.contains(&key.id) || exec.environment.is_replica
}

/// Queues the checks of the foreign keys that a row has new values for.
pub(super) fn note_child(table: &Arc<Table>, old: Option<&Row>, row: &Row, exec: &mut Exec<'_>) {
    if table.foreign_keys.is_empty() {
        return;
    }
    // A pending check finds its row by the primary key, so a row that moves needs a new one.
    let has_moved = old.is_some_and(|old| {
        !are_identical(table, table.rows.needs(), old, row) && row_key(table, old) != row_key(table, row)
    });
    let mut row_id = None;
    for (position, key) in table.foreign_keys.iter().enumerate() {
        if !has_moved && old.is_some_and(|old| are_identical(table, key.columns.iter().copied(), old, row)) {
            continue;
        }
        let wanted = columns(table, &key.columns, row);
        let is_new = old.is_none_or(|old| !equal(&columns(table, &key.columns, old), &wanted));
        let may_be_pending = || !key.is_not_valid || exec.environment.deferred.has_waiting(key);
        if key.needs_parent(&wanted)
            && (is_new || has_moved && may_be_pending())
            && !is_disabled(table, key, exec)
        {
            let child = Child { key: row_id.get_or_insert_with(|| row_key(table, row)).clone(), wanted };
            let written = exec.pending();
            let queue = written.foreign_keys().children.entry((table.id, position));
            let bytes = queue.or_insert_with(|| (table.clone(), Queue::default())).1.push(child);
            written.growth += bytes;
        }
    }
}

/// Queues the actions for a row that was deleted or updated. The new row may be in another partition.
pub(super) fn note_parent(
    member: &Member,
    before: &[Value],
    after: Option<(&Member, &[Value])>,
    exec: &mut Exec<'_>,
) {
    let (table, catalog) = (member.table(), &exec.environment.catalog);
    for reference in member.references(catalog) {
        let is_kept = |(other, after): (&Member, &[Value])| {
            other.table().id == table.id
                && are_identical(table, reference.key.to_columns.iter().copied(), before, after)
        };
        if after.is_some_and(is_kept) {
            continue;
        }
        let old = reference.values(before);
        let new = after.and_then(|(member, row)| {
            Some(
                member.references(catalog).iter().find(|other| other.key.id == reference.key.id)?.values(row),
            )
        });
        if new.as_ref().is_none_or(|new| !reference.is_unchanged(&old, new))
            && !is_disabled(table, &reference.key, exec)
        {
            let written = exec.pending();
            let bytes =
                written.foreign_keys().parents.push(ParentChange { reference: reference.clone(), old, new });
            written.growth += bytes;
        }
    }

    let Some((_, after)) = after.filter(|(other, _)| other.table().id == table.id) else { return };
    let is_rekeyed = |index: &Index| {
        let mut places = index.columns.iter().filter_map(|part| table.place(part.column));
        index.is_unique && index.only_if.is_none() && places.any(|place| before[place] != after[place])
    };
    if table.enforced_indexes().any(is_rekeyed) {
        note_rekeyed(table, row_key(table, before), exec);
    }
}

/// Queues a row whose lock must become exclusive.
pub(super) fn note_rekeyed(table: &Table, key: Bytes, exec: &mut Exec<'_>) {
    let written = exec.pending();
    let bytes = written.foreign_keys().rekeyed.entry(table.rows.keyspace.clone()).or_default().push(key);
    written.growth += bytes;
}

/// Refuses to move a row out of a referenced partitioned table, which would cascade as a deletion.
pub(super) fn check_movable(source: &Member, destination: &Member, exec: &Exec<'_>) -> Result<()> {
    let catalog = &exec.environment.catalog;
    let is_left = |reference: &Arc<Reference>| {
        reference.declared_to != source.table().id
            && destination.references(catalog).iter().all(|other| other.key.id != reference.key.id)
    };
    if source.references(catalog).iter().any(is_left) {
        let message = "cannot move tuple across partitions when a non-root ancestor of the source partition is directly referenced in a foreign key";
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

/// Whether a row still references these values. A foreign key action of the same statement, for example, may have changed or deleted it.
pub(super) async fn still_refers(
    table: &Table,
    key: &ForeignKey,
    place: &Bytes,
    wanted: &[Value],
    exec: &mut Exec<'_>,
) -> Result<bool> {
    let value = exec.store.get(&table.rows.keyspace, place, ReadMode::Current).await?;
    let now =
        super::large::read_locked(table, place.clone(), value, |id| key.columns.contains(&id), exec).await?;
    Ok(now.is_some_and(|now| equal(&columns(table, &key.columns, &now.values), wanted)))
}

/// Locks the parents of a few queued rows ahead, together with the statement's new keys.
pub(super) async fn lock_parents_ahead(exec: &mut Exec<'_>) -> Result<()> {
    let Some(queue) = exec.written.as_ref().and_then(|written| written.foreign_keys.as_deref()) else {
        return Ok(());
    };
    let length = |(_, children): &(_, Queue<Child>)| children.in_memory().map(VecDeque::len);
    let count = queue.children.values().map(length).sum::<Option<usize>>().unwrap_or(0);
    // An action may change or remove a child before it is checked.
    if !(1..=CHILDREN_AHEAD_MAX).contains(&count) || !queue.parents.is_empty() {
        return Ok(());
    }
    let mut locks = Vec::with_capacity(count);
    for ((_, position), (table, children)) in &queue.children {
        for child in children.in_memory().into_iter().flatten() {
            let lock = parent_lock(&table.foreign_keys[*position], &child.wanted, &exec.environment.catalog);
            let lock = lock.filter(|lock| !locks.contains(lock));
            locks.extend(lock);
        }
    }
    exec.store.lock_ahead(LockRequest::Together(&locks)).await.map(drop)
}

/// Checks that the queued rows have their parents. Unless this `is_final`, those without one stay queued.
pub(super) async fn check_children(is_final: bool, exec: &mut Exec<'_>) -> Result<()> {
    let queue = exec.pending().foreign_keys();
    let orphans = if is_final { std::mem::take(&mut queue.orphans) } else { Children::new() };
    for (group, (table, mut queue)) in orphans.into_iter().chain(std::mem::take(&mut queue.children)) {
        let key = &table.foreign_keys[group.1];
        while let Some(children) = queue.next(exec).await? {
            let orphans = without_parent(key, children, exec).await?;
            if is_final {
                report_orphans(&table, key, orphans, exec).await?;
                continue;
            }
            for orphan in orphans {
                let written = exec.pending();
                let queue = written.foreign_keys().orphans.entry(group);
                let bytes = queue.or_insert_with(|| (table.clone(), Queue::default())).1.push(orphan);
                written.growth += bytes;
            }
            exec.bound_queues().await?;
        }
    }
    Ok(())
}

async fn without_parent(key: &ForeignKey, children: Vec<Child>, exec: &mut Exec<'_>) -> Result<Vec<Child>> {
    let mut exist = Vec::with_capacity(children.len());
    for children in children.chunks(ROWS_PER_BATCH) {
        let wanted: Vec<&[Value]> = children.iter().map(|child| &child.wanted[..]).collect();
        exist.extend(parents_exist(key, &wanted, exec).await?);
        exec.pause(children.len()).await?;
    }
    Ok(children.into_iter().zip(exist).filter_map(|(child, exists)| (!exists).then_some(child)).collect())
}

/// Fails for the first of these rows that is still there, or defers their checks.
async fn report_orphans(
    table: &Table,
    key: &ForeignKey,
    orphans: Vec<Child>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    // A large `COPY` may have moved the table to another keyspace since.
    let table = exec.environment.catalog.table(table.id).map_or(table, |now| now);
    for Child { key: row, wanted } in orphans {
        if !still_refers(table, key, &row, &wanted, exec).await? {
            continue;
        }
        if !exec.environment.deferred.waits(key) {
            return Err(missing(table, key, &wanted, &exec.environment.catalog));
        }
        let row = Some((table.rows.keyspace.clone(), row));
        exec.environment
            .deferred
            .push(Waiting { table: table.id, key: key.id, wanted, row }, exec.memory_max)?;
    }
    Ok(())
}
