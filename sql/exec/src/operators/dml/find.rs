//! Finds and locks the rows of `UPDATE` and `DELETE`, one batch at a time.
//!
//! A plain scan of the target alternates with the writes, unless these could move a row into its path. Any other plan runs to its end
//! before the first write, and its rows wait in a queue.

use super::change_log;
use super::member::{Member, locate};
use super::part::Part;
use super::recheck::{is_touched, lock_newest, newest_versions, recheck_target};
use super::source::has_node;
use super::write::own_version;
use super::writer::{Locked, already_modified};
use crate::operators::fetch::rows_of;
use crate::operators::pushdown::is_long;
use crate::operators::queue::{Queue, Queued};
use crate::operators::scan::{ScanState, WHOLE_TABLE};
use crate::operators::{Exec, NO_OUTER, Operator, Outer};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_api::boxed;
use trandb_sql_catalog::definitions::TriggerTiming;
use trandb_sql_catalog::encoding::has_pointers;
use trandb_sql_catalog::row_patch::RowPatch;
use trandb_sql_catalog::store::{Lock, LockMode, Range, ReadMode};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::{Change, ChangeKind, Expr, LockWait, Plan, Scan, TargetKind};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, equal};

/// A batch ends once it has so many rows. They are locked together.
pub(super) const LOCK_BATCH_ROWS: usize = 4096;

/// A filter's constant parts are evaluated in advance for a page of more rows.
const SHORT_PAGE_ROWS: usize = 64;

/// The patch with which an `UPDATE` writes its rows, unless it needs them whole.
#[inline]
pub(super) fn patch_of<'c>(change: &'c Change, exec: &Exec<'_>) -> Option<&'c RowPatch> {
    change.patch().filter(|_| !change.facts().needs_database && !change_log::is_logged(&change.table, exec))
}

/// A row that the statement's snapshot shows.
pub(super) struct Candidate {
    pub(super) member: Arc<Member>,
    pub(super) key: Bytes,
    /// The target's row, followed by those that it was joined with.
    pub(super) found: Row,
    /// Its further matches in the join. One of them is used if the first fails its recheck.
    alternatives: Vec<Row>,
    /// Its newest version, once it is locked.
    pub(super) newest: Option<StoredRow>,
}

impl Candidate {
    /// For a row of the target.
    pub(super) fn of(found: Row, part: &mut Part<'_>, exec: &Exec<'_>) -> Result<Self> {
        let change = part.change;
        let (table, key) = locate(&change.table, change.target, &found, &exec.environment.catalog)?;
        let member = part.writer.members.get(table, exec.environment)?;
        Ok(Self { member, key, found, alternatives: Vec::new(), newest: None })
    }

    /// Fails if a trigger or function of the statement has changed or deleted the row before it was locked.
    pub(super) async fn require_unchanged(&self, action: &str, exec: &mut Exec<'_>) -> Result<()> {
        let table = self.member.table();
        let is_changed = match &self.newest {
            Some(row) => {
                let values = self.member.layout.in_target(&row.values);
                row.version.xmin() == own_version(exec).xmin() && !equal(&values, &self.found[..values.len()])
            }
            None => {
                let (keyspace, end) =
                    (table.rows.keyspace.clone(), Some([&self.key[..], &[0]].concat().into()));
                let range =
                    Range { keyspace, start: self.key.clone(), end, limit: 1, read_mode: ReadMode::Snapshot };
                !exec.store.written(range).await?.entries.is_empty()
            }
        };
        if is_changed && !exec.has_touched(table, &self.key).await? {
            Err(already_modified(action))
        } else {
            Ok(())
        }
    }
}

/// A row of the plan.
struct Found {
    row: Row,
    /// If it was read from the table: the row as it is stored, decoded and encoded. It is not decoded again if its lock returns the same.
    stored: Option<(StoredRow, Bytes)>,
}

/// The rows that are not in a batch yet.
enum Source<'p> {
    Ended,
    Table(&'p Scan, Box<ScanState<'p>>),
    Running(Box<Operator<'p>>),
    Queued(Box<Queue<Row>>),
}

impl<'p> Source<'p> {
    fn of(plan: &'p Plan, change: &Change, exec: &Exec<'_>) -> Self {
        match plan {
            Plan::Scan(scan) if is_read_directly(scan, change) && exec.measured.is_none() => {
                Self::Table(scan, Box::new(ScanState::new(scan, Outer::default())))
            }
            _ => Self::Running(Box::new(Operator::new(plan, Outer::default()))),
        }
    }

    async fn next(&mut self, patch: Option<&RowPatch>, exec: &mut Exec<'_>) -> Result<Option<Vec<Found>>> {
        let bare = |rows: Vec<Row>| rows.into_iter().map(|row| Found { row, stored: None }).collect();
        let rows: Option<Vec<Found>> = match self {
            Self::Ended => None,
            Self::Table(scan, state) => read_page((scan, patch), state, exec).await?,
            Self::Running(operator) => operator.next(exec).await?.map(bare),
            Self::Queued(queue) => queue.next(exec).await?.map(bare),
        };
        if rows.is_none() {
            *self = Self::Ended;
        }
        Ok(rows)
    }

    /// Whether rows remain that depend on the contents of tables.
    fn is_reading(&self) -> bool {
        matches!(self, Self::Table(..) | Self::Running(_))
    }

    /// Runs the plan to its end.
    async fn gather(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let mut queue = Box::<Queue<Row>>::default();
        while let Some(rows) = self.next(None, exec).await? {
            rows.into_iter().for_each(|found| _ = queue.push(found.row));
            queue.bound(exec).await?;
        }
        *self = Self::Queued(queue);
        Ok(())
    }
}

/// Whether a scan of the target reads one ordered index, and needs nothing else.
fn is_plain(scan: &Scan, change: &Change) -> bool {
    let Scan { table, access, filter, .. } = scan;
    change.target == TargetKind::Table
        && table.id == change.table.id
        && table.hypertable.is_none()
        && !access.is_combined()
        && access.searches.is_empty()
        && access.spatial.is_none()
        && !filter.as_ref().is_some_and(Expr::observes_effects)
}

/// Whether the stored rows are read here. A long scan with a selective filter is cheaper at the leaders.
fn is_read_directly(scan: &Scan, change: &Change) -> bool {
    let passes_many = || {
        let known = scan.estimate.zip(scan.table.statistics.as_ref());
        known.is_some_and(|(estimate, statistics)| 4.0 * estimate.rows >= statistics.rows as f64)
    };
    scan.has_version
        && scan.reader.as_ref().is_none_or(|reader| reader.places.len() == scan.table.columns.len() + 1)
        && is_plain(scan, change)
        && (scan.filter.is_none() || !is_long(scan) || passes_many())
}

/// Whether a plan can go on after the first writes, because these stay behind its position.
fn can_alternate(plan: &Plan, part: &Part<'_>) -> bool {
    let (Plan::Scan(scan), change) = (plan, part.change) else { return false };
    let (table, mut changed) = (&scan.table, change.updated_places());
    if !changed.is_empty() {
        changed.extend(change.rules.generated.iter().map(|(place, _)| *place));
    }
    let mut keys = table.rows.needs().chain(scan.access.index_of(table).needs());
    part.is_whole_statement
        && !change.has_overlap
        && is_plain(scan, change)
        && keys.all(|id| table.place(id).is_some_and(|place| !changed.contains(&place)))
        && !table.triggers.iter().any(|trigger| trigger.is_per_row && trigger.timing != TriggerTiming::After)
}

/// Reads the next rows of [`Source::Table`], perhaps none as yet.
async fn read_page(
    (scan, patch): (&Scan, Option<&RowPatch>),
    state: &mut ScanState<'_>,
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Found>>> {
    let Some(entries) = state.next_encoded(exec).await? else { return Ok(None) };
    exec.pause(entries.len()).await?;
    let is_short = entries.len() <= SHORT_PAGE_ROWS;
    let computed = scan.filter.as_ref().filter(|_| !is_short).map(|filter| exec.computed_once(filter));
    let filter = computed.as_ref().or(scan.filter.as_ref());

    let mut page = Vec::with_capacity(entries.len());
    if entries.iter().any(|(_, value)| has_pointers(value)) {
        let rows = rows_of(scan, &WHOLE_TABLE, entries, ReadMode::Snapshot, exec).await?;
        for row in rows.into_iter().flatten() {
            if passes(filter, &row.values, exec)? {
                page.push(Found { row: row.values, stored: None });
            }
        }
        return Ok(Some(page));
    }
    for (key, value) in entries {
        let mut stored = match patch.filter(|_| RowPatch::applies_to(&value)) {
            Some(patch) => patch.read_whole(key, &value)?,
            None => read_row(&scan.table, key, value.clone())?,
        };
        stored.values.push(stored.version.into());
        if !passes(filter, &stored.values, exec)? {
            continue;
        }
        let row = stored.values.clone();
        stored.values.pop();
        page.push(Found { row, stored: Some((stored, value)) });
    }
    Ok(Some(page))
}

fn passes(filter: Option<&Expr>, row: &[Value], exec: &Exec<'_>) -> Result<bool> {
    filter.map_or(Ok(true), |filter| Ok(exec.value(filter, row, &NO_OUTER)?.is_true()))
}

/// The rows to change, each once.
pub(super) struct ToChange<'p> {
    plan: &'p Plan,
    /// None for a view.
    lock: Option<LockMode>,
    source: Source<'p>,
    /// Whether the rows that it reads from the table are written with the change's patch.
    is_patched: bool,
    locked: std::vec::IntoIter<Candidate>,
    /// For each of these, the stored form that the patch applies to. Empty if there is none.
    patched: std::vec::IntoIter<Option<Bytes>>,
    /// See [`Locked::rewrites`].
    rewrites: u64,
    /// [`Exec::nested_rewrites`] before the first batch.
    first_rewrites: u64,
}

impl<'p> ToChange<'p> {
    pub(super) async fn find(
        plan: &'p Plan,
        mode: LockMode,
        part: &mut Part<'_>,
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let lock = (part.change.target != TargetKind::View).then_some(mode);
        let (locked, rewrites) = (Vec::new().into_iter(), exec.nested_rewrites());
        let source = Source::of(plan, part.change, exec);
        let is_patched = matches!(source, Source::Table(..)) && patch_of(part.change, exec).is_some();
        let mut rows = Self {
            plan,
            lock,
            source,
            is_patched,
            locked,
            patched: Default::default(),
            rewrites,
            first_rewrites: rewrites,
        };
        boxed(|| rows.lock_batch(part, exec)).await?;
        Ok(rows)
    }

    /// Goes on with rows that were returned before, after the last one. They may have further columns now.
    pub(super) fn repeat(&mut self, rows: Queue<Row>) {
        self.source = Source::Queued(Box::new(rows));
    }

    /// Returns the next row that still meets the condition once it is locked, and the row of the plan for it.
    pub(super) async fn next(
        &mut self,
        condition: Option<&Expr>,
        part: &mut Part<'_>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Row, Locked)>> {
        loop {
            let Some(Candidate { member, key, found, alternatives, newest }) = self.locked.next() else {
                if matches!(self.source, Source::Ended) {
                    return Ok(None);
                }
                boxed(|| self.lock_batch(part, exec)).await?;
                continue;
            };
            let (table, rewrites, patched) = (member.table(), self.rewrites, self.patched.next().flatten());
            if self.lock.is_none() {
                let row = StoredRow::with_key(key, found[..table.columns.len()].to_vec());
                return Ok(Some((found, Locked { member, row, rewrites })));
            }

            let Some(row) = newest else { continue };
            if is_touched(table, &row, exec).await? {
                continue;
            }
            part.writer.patched = patched.and_then(|encoded| Some((part.change.patch()?, encoded)));
            for mut found in std::iter::once(found).chain(alternatives) {
                if recheck_target(&member.layout, &mut found, &row, condition, exec).await? != Some(false) {
                    return Ok(Some((found, Locked { member, row, rewrites })));
                }
            }
        }
    }

    async fn lock_batch(&mut self, part: &mut Part<'_>, exec: &mut Exec<'_>) -> Result<()> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let patch = self.is_patched.then(|| part.change.patch()).flatten();
        while rows.len() < LOCK_BATCH_ROWS
            && bytes <= exec.batch_bytes_max()
            && let Some(mut more) = self.source.next(patch, exec).await?
        {
            bytes += more.iter().map(|found| found.row.bytes()).sum::<usize>();
            match rows.is_empty() {
                true => rows = more,
                false => rows.append(&mut more),
            }
        }
        if self.source.is_reading() && !can_alternate(self.plan, part) {
            boxed(|| self.source.gather(exec)).await?;
            // A join may return a row again in a later batch.
            if self.lock.is_some() && has_node(self.plan, &|node| matches!(node, Plan::Join(_))) {
                exec.pending().touched.get_or_insert_default();
            }
        }

        let mut patched = Vec::new();
        let batch = match self.lock {
            Some(mode) if !rows.is_empty() && rows.iter().all(|found| found.stored.is_some()) => {
                lock_stored(
                    &part.writer.members.root,
                    rows,
                    mode,
                    self.is_patched.then_some(&mut patched),
                    exec,
                )
                .await?
            }
            lock => {
                let may_repeat = lock.is_some() && !matches!(self.plan, Plan::Scan(_));
                let mut batch = candidates(rows, may_repeat, part, exec)?;
                if let Some(mode) = lock {
                    lock_candidates(batch.iter_mut().collect(), mode, exec).await?;
                }
                batch
            }
        };

        // Another transaction has given a row a new key, where the scan would find this statement's write.
        let has_moved = |row: &Candidate| row.newest.as_ref().is_some_and(|newest| newest.key != row.key);
        if self.source.is_reading() && batch.iter().any(has_moved) {
            boxed(|| self.source.gather(exec)).await?;
        }
        if self.lock.is_some() && exec.nested_rewrites() != self.first_rewrites {
            let action =
                if matches!(part.change.kind, ChangeKind::Delete { .. }) { "deleted" } else { "updated" };
            for row in &batch {
                row.require_unchanged(action, exec).await?;
            }
        }
        (self.locked, self.patched, self.rewrites) =
            (batch.into_iter(), patched.into_iter(), exec.nested_rewrites());
        Ok(())
    }
}

fn candidates(
    rows: Vec<Found>,
    may_repeat: bool,
    part: &mut Part<'_>,
    exec: &Exec<'_>,
) -> Result<Vec<Candidate>> {
    let (mut all, mut places) = (Vec::<Candidate>::with_capacity(rows.len()), BTreeMap::new());
    for found in rows {
        let candidate = Candidate::of(found.row, part, exec)?;
        let place = match may_repeat {
            true => *places.entry((candidate.member.table().id, candidate.key.clone())).or_insert(all.len()),
            false => all.len(),
        };
        match all.get_mut(place) {
            Some(first) => first.alternatives.push(candidate.found),
            None => all.push(candidate),
        }
    }
    Ok(all)
}

/// Locks rows with one request for each table, and sets their newest versions.
pub(super) async fn lock_candidates(
    rows: Vec<&mut Candidate>,
    mode: LockMode,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let mut by_table: BTreeMap<_, Vec<&mut Candidate>> = BTreeMap::new();
    rows.into_iter().for_each(|row| by_table.entry(row.member.table().id).or_default().push(row));
    for rows in by_table.into_values() {
        let seen: Vec<_> = rows.iter().map(|row| (&row.key, &row.found[..])).collect();
        let newest = lock_newest(&rows[0].member.layout, &seen, (mode, LockWait::Wait), exec).await?;
        rows.into_iter().zip(newest.into_iter().flatten()).for_each(|(row, newest)| row.newest = newest);
    }
    Ok(())
}

/// The same for the rows of [`Source::Table`]. `patched` receives [`ToChange::patched`].
async fn lock_stored(
    member: &Arc<Member>,
    rows: Vec<Found>,
    mode: LockMode,
    mut patched: Option<&mut Vec<Option<Bytes>>>,
    exec: &mut Exec<'_>,
) -> Result<Vec<Candidate>> {
    let keys: Vec<Bytes> = rows.iter().filter_map(|row| Some(row.stored.as_ref()?.0.key.clone())).collect();
    let values = exec.store.lock(&member.table().rows.keyspace, &keys, Lock::Present(mode)).await?;

    let (mut batch, mut places, mut changed) = (Vec::with_capacity(rows.len()), Vec::new(), Vec::new());
    for ((Found { row: found, stored }, key), value) in rows.into_iter().zip(keys).zip(values) {
        let (newest, encoded) = stored.filter(|(_, encoded)| value.as_ref() == Some(encoded)).unzip();
        if let Some(patched) = &mut patched {
            patched.push(encoded.filter(|encoded| RowPatch::applies_to(encoded)));
        }
        if newest.is_none() {
            places.push(batch.len());
            changed.push(value);
        }
        batch.push(Candidate { member: member.clone(), key, found, alternatives: Vec::new(), newest });
    }

    if !changed.is_empty() {
        let seen: Vec<_> = places.iter().map(|&place| (&batch[place].key, &batch[place].found[..])).collect();
        let newest = newest_versions(&member.layout, &seen, changed, (mode, LockWait::Wait), exec).await?;
        places.into_iter().zip(newest.into_iter().flatten()).for_each(|(at, row)| batch[at].newest = row);
    }
    Ok(batch)
}
