//! Finds the conflicting rows of `ON CONFLICT`, for many proposed rows at once.
//!
//! The locks are those that each row would take by itself, in the same order, and the request ends at the first one that is busy. So
//! statements that sort their rows do not deadlock. A row without a result here is probed by itself, and may wait.

use super::large::read_locked;
use super::member::{Member, Members};
use super::{exclusion, write};
use crate::operators::{Exec, table_access};
use bytes::Bytes;
use foldhash::fast::FixedState;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Index, ObjectId, Table, TriggerEvent, TriggerTiming};
use trandb_sql_catalog::store::{KeyspaceName, Lock, LockMode, LockRequest, LockResult, ReadMode, Values};
use trandb_sql_catalog::stored::{StoredRow, unique_entry};
use trandb_sql_expr::plan::Conflict;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The result of probing for a proposed row.
pub(super) enum Outcome {
    Free,
    /// A row that stays as it is.
    Skipped,
    Locked(StoredRow),
}

/// One entry of a proposed row in an arbiter index.
struct Probe {
    /// The position of the proposed row.
    row: usize,
    member: Arc<Member>,
    /// The position among the secondary indexes. None for the primary key.
    index: Option<usize>,
    entry: Bytes,
    /// The key of the row that has the entry, as far as that is known.
    holder: Option<Bytes>,
}

impl Probe {
    fn index(&self) -> &Index {
        let table = self.member.table();
        self.index.map_or(&table.rows, |position| &table.indexes[position])
    }
}

/// The arbiter indexes of a table in the order in which they are probed, each with its [position](Probe::index).
fn arbiters<'t>(table: &'t Table, conflict: &Conflict, catalog: &Catalog) -> Vec<(Option<usize>, &'t Index)> {
    let is_named = |index: &Index| {
        let mut lineage = std::iter::successors(Some((table, index)), |(table, index)| {
            let parent = &**catalog.table(table.partition_parent()?)?;
            Some((parent, parent.all_indexes().find(|above| Some(above.id) == index.parent)?))
        });
        conflict.indexes.is_empty() || lineage.any(|(_, index)| conflict.indexes.contains(&index.id))
    };
    let position = |index: &Index| table.indexes.iter().position(|other| other.id == index.id);
    // A hidden index may never be committed, so it must not make a statement skip a row.
    table
        .all_indexes()
        .filter(|index| index.is_unique && is_named(index))
        .map(|index| (position(index), index))
        .collect()
}

/// The results of one `INSERT … ON CONFLICT` that are known ahead.
pub(super) struct Conflicts<'c> {
    pub(super) clause: &'c Conflict,
    /// By index and entry. A free entry is locked.
    known: HashMap<(ObjectId, Bytes), Outcome, FixedState>,
    /// See [`Deferred::writers`](trandb_sql_catalog::deferred::Deferred::writers), for each table that they concern.
    writers: BTreeMap<ObjectId, u32>,
    /// False once it is clear that looking ahead does not work for this statement.
    pub(super) looks_ahead: bool,
}

impl<'c> Conflicts<'c> {
    pub(super) fn new(clause: &'c Conflict) -> Self {
        Self { clause, known: HashMap::default(), writers: BTreeMap::new(), looks_ahead: true }
    }

    fn updates(&self) -> bool {
        self.clause.update.is_some()
    }

    /// Finds the row that a new one conflicts with. See [`super::TableAccess::find_conflict`] for the locks.
    pub(super) async fn find(
        &mut self,
        table: &Arc<Table>,
        row: &[Value],
        exec: &mut Exec<'_>,
    ) -> Result<Outcome> {
        if self
            .writers
            .get(&table.id)
            .is_some_and(|known| *known != exec.environment.deferred.writers(table.id))
        {
            self.known.clear();
            self.looks_ahead = false;
        }
        let updates = self.updates();
        for (_, index) in arbiters(table, self.clause, &exec.environment.catalog) {
            let entry = if self.known.is_empty() { None } else { unique_entry(table, index, row) };
            let known = entry.and_then(|entry| match self.known.get(&(index.id, entry.clone()))? {
                Outcome::Free => Some(Outcome::Free),
                Outcome::Skipped => Some(Outcome::Skipped),
                Outcome::Locked(_) => self.known.remove(&(index.id, entry)),
            });
            let outcome = match known {
                Some(outcome) => outcome,
                None => match table_access(table).find_conflict(table, index, row, updates, exec).await? {
                    Some(found) if updates => Outcome::Locked(found),
                    Some(_) => Outcome::Skipped,
                    None => Outcome::Free,
                },
            };
            if !matches!(outcome, Outcome::Free) {
                return Ok(outcome);
            }
        }
        if table.indexes.iter().any(Index::is_exclusion)
            && Box::pin(exclusion::has_conflict(table, &self.clause.indexes, row, exec)).await?
        {
            return Ok(Outcome::Skipped);
        }
        Ok(Outcome::Free)
    }

    /// The statement has written a row, or replaced this version of it.
    pub(super) fn note_write(&mut self, table: &Table, row: &[Value], catalog: &Catalog) {
        if self.known.is_empty() || !self.writers.contains_key(&table.id) {
            return;
        }
        for (_, index) in arbiters(table, self.clause, catalog) {
            let Some(entry) = unique_entry(table, index, row) else { continue };
            match self.updates() {
                true => self.known.remove(&(index.id, entry)),
                false => self.known.insert((index.id, entry), Outcome::Skipped),
            };
        }
    }

    /// Probes for the first of these rows of the target, and returns for how many. Their columns at `missing` are still to be computed.
    pub(super) async fn look_ahead(
        &mut self,
        rows: &[Row],
        missing: &[usize],
        members: &mut Members,
        exec: &mut Exec<'_>,
    ) -> Result<usize> {
        self.known.clear();
        self.writers.clear();
        let (mut probes, mut count) = (Vec::with_capacity(rows.len()), 0);
        // A row that fails here fails again in its turn, after the rows before it.
        while count < rows.len()
            && self.looks_ahead
            && let Ok(more) = self.probes_of(count, &rows[count], missing, members, exec).await
        {
            probes.extend(more);
            count += 1;
        }
        if probes.is_empty() {
            return Ok(count);
        }

        // The lock of a primary key tells both whether it is free and which row has it.
        let (has_single_snapshot, updates) = (exec.store.has_single_snapshot(), self.updates());
        let is_direct = !(has_single_snapshot && updates) && probes.iter().all(|probe| probe.index.is_none());
        if !is_direct {
            find_holders(&mut probes, exec).await?;
        }
        let lock = |probe: &Probe| match &probe.holder {
            Some(key) => {
                let lock = if updates { Lock::Present(LockMode::Update) } else { Lock::Absent };
                (probe.member.table().rows.keyspace.clone(), key.clone(), lock)
            }
            None => {
                let lock = if updates && is_direct { Lock::Any(LockMode::Update) } else { Lock::Absent };
                (probe.index().keyspace.clone(), probe.entry.clone(), lock)
            }
        };
        let keys: Vec<_> = probes.iter().map(lock).collect();
        let ahead = LockRequest::InOrder { keys: &keys, ends_at_unwanted: updates };
        let LockResult::Values(values) = exec.store.lock_ahead(ahead).await? else {
            self.looks_ahead = false;
            return Ok(0);
        };
        let covered = probes.get(values.len()).map_or(count, |probe| probe.row);
        probes.truncate(values.len());

        for (probe, value) in probes.iter_mut().zip(&values) {
            if is_direct && value.is_some() {
                probe.holder = Some(probe.entry.clone());
            }
        }

        // A row that the only snapshot does not show is left to the probe that reports it.
        let mut seen = Values::new();
        if has_single_snapshot {
            let rows = probes.iter().zip(&values).map(|(probe, value)| {
                Some((&probe.member.table().rows.keyspace, value.as_ref().and(probe.holder.clone())?))
            });
            seen = read_all(rows.collect(), ReadMode::Checked, exec).await?;
        }
        for (position, (probe, value)) in probes.into_iter().zip(values).enumerate() {
            if seen.get(position).is_none_or(|seen| *seen == value)
                && let Some(outcome) = self.outcome(&probe, value, exec).await?
            {
                self.known.insert((probe.index().id, probe.entry), outcome);
            }
        }
        Ok(covered)
    }

    /// Interprets the result of a probe's lock. None if another transaction has changed the entry since it was read.
    async fn outcome(
        &self,
        probe: &Probe,
        value: Option<Bytes>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Outcome>> {
        let (key, value) = match (&probe.holder, value) {
            (None, None) => return Ok(Some(Outcome::Free)),
            (Some(_), Some(_)) if probe.index.is_none() && !self.updates() => {
                return Ok(Some(Outcome::Skipped));
            }
            (Some(key), Some(value)) => (key.clone(), value),
            _ => return Ok(None),
        };
        let (table, index) = (probe.member.table(), probe.index());
        let Some(row) = read_locked(table, key, Some(value), |_| false, exec).await? else { return Ok(None) };
        if probe.index.is_some() && unique_entry(table, index, &row.values).as_ref() != Some(&probe.entry) {
            return Ok(None);
        }
        Ok(Some(if self.updates() { Outcome::Locked(row) } else { Outcome::Skipped }))
    }

    /// The entries of a proposed row. If they cannot be known ahead, there are none, and the statement stops looking ahead.
    async fn probes_of(
        &mut self,
        position: usize,
        row: &Row,
        missing: &[usize],
        members: &mut Members,
        exec: &mut Exec<'_>,
    ) -> Result<Vec<Probe>> {
        let (member, mut row) = members.route(row.clone(), exec).await?;
        let table = member.table();
        let arbiters = arbiters(table, self.clause, &exec.environment.catalog);
        let writers = exec.environment.deferred.writers(table.id);
        if self.writers.insert(table.id, writers).is_none() && !is_predictable(&member, &arbiters, missing) {
            self.looks_ahead = false;
            return Ok(Vec::new());
        }
        write::generate(&member.rules, &mut row, exec).await?;

        let mut probes = Vec::with_capacity(arbiters.len());
        for (number, index) in arbiters {
            if let Some(entry) = unique_entry(table, index, &row) {
                probes.push(Probe {
                    row: position,
                    member: member.clone(),
                    index: number,
                    entry,
                    holder: None,
                });
            }
        }
        Ok(probes)
    }
}

/// Whether the entries of a proposed row follow from its values, and tell which row has them.
fn is_predictable(member: &Member, arbiters: &[(Option<usize>, &Index)], missing: &[usize]) -> bool {
    let table = member.table();
    let mut unknown: Vec<usize> = missing.iter().filter_map(|place| member.layout.place(*place)).collect();
    for (place, expr) in &member.rules.generated {
        let mut is_unknown = false;
        expr.columns(0, &mut |source| is_unknown |= unknown.contains(&source));
        unknown.extend(is_unknown.then_some(*place));
    }
    let is_known = |id: u32| table.place(id).is_some_and(|place| !unknown.contains(&place));
    table_access(table).stores_rows_by_key(table)
        && arbiters.iter().all(|(_, index)| !index.is_building && index.needs().all(is_known))
        && !member.rules.generated.iter().any(|(_, expr)| expr.needs_database())
        && !table.triggers.iter().any(|trigger| {
            trigger.is_per_row
                && trigger.timing != TriggerTiming::After
                && trigger.events.contains(&TriggerEvent::Insert)
        })
}

/// Reads the entries. A row's probes after its first conflict are removed.
async fn find_holders(probes: &mut Vec<Probe>, exec: &mut Exec<'_>) -> Result<()> {
    let entries = probes.iter().map(|probe| Some((&probe.index().keyspace, probe.entry.clone()))).collect();
    let values = read_all(entries, ReadMode::Current, exec).await?;
    let mut conflicting = None;
    for (mut probe, value) in std::mem::take(probes).into_iter().zip(values) {
        if conflicting == Some(probe.row) {
            continue;
        }
        if let Some(value) = value {
            probe.holder = Some(if probe.index.is_some() { value } else { probe.entry.clone() });
            conflicting = Some(probe.row);
        }
        probes.push(probe);
    }
    Ok(())
}

/// Reads keys with one request for each keyspace.
async fn read_all(
    keys: Vec<Option<(&KeyspaceName, Bytes)>>,
    read_mode: ReadMode,
    exec: &mut Exec<'_>,
) -> Result<Values> {
    let mut values = vec![None; keys.len()];
    let mut groups: BTreeMap<&KeyspaceName, (Vec<usize>, Vec<Bytes>)> = BTreeMap::new();
    for (position, key) in keys.into_iter().enumerate() {
        if let Some((keyspace, key)) = key {
            groups.entry(keyspace).or_default().extend([(position, key)]);
        }
    }
    for (keyspace, (positions, keys)) in groups {
        let found = exec.store.get_all(keyspace, &keys, read_mode).await?;
        positions.into_iter().zip(found).for_each(|(position, value)| values[position] = value);
    }
    Ok(values)
}
