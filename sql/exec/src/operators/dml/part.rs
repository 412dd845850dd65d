//! One change of a statement while it runs: its assignments and its result.

use super::find::{ToChange, patch_of};
use super::lock_ahead::{KeyedRow, lock_by_key};
use super::recheck::is_touched;
use super::write::own_version;
use super::writer::{Locked, Writer};
use crate::operators::queue::{Queue, Queued, pop_record};
use crate::operators::spill::RowCollector;
use crate::operators::{BATCH, Exec, NO_OUTER};
use futures_util::future::{BoxFuture, Either};
use trandb_api::{Immediate, boxed};
use trandb_sql_catalog::store::LockMode;
use trandb_sql_expr::plan::{Assignments, Change, Expr, Plan, TargetKind};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, Value};

/// The result of a change.
#[derive(Default)]
pub struct Changed {
    /// The number of rows.
    pub count: u64,
    /// The rows of `RETURNING`.
    pub(in crate::operators) rows: RowCollector,
}

impl Changed {
    /// Takes the rows of `RETURNING`, unless they are on disk.
    pub fn take_rows(&mut self) -> Option<Vec<Row>> {
        self.rows.kept.is_none().then(|| std::mem::take(&mut self.rows.rows))
    }

    /// Reads the next of those on disk. `exec` has run the change.
    ///
    /// # Errors
    /// Those of the disk, and `57014`.
    pub fn next_spilled<'f>(&'f mut self, exec: &'f mut Exec<'_>) -> BoxFuture<'f, Result<Option<Vec<Row>>>> {
        Box::pin(async move {
            let Some(kept) = &mut self.rows.kept else { return Ok(None) };
            kept.close(exec).await?;
            exec.pause(BATCH).await?;
            kept.next(exec).await
        })
    }
}

/// A change that is running.
pub(super) struct Part<'a> {
    pub(super) change: &'a Change,
    /// The `WHERE` of `COPY FROM`.
    pub(super) filter: Option<&'a Expr>,
    /// The rows of `COPY FROM`, which come before those of the plan.
    pub(super) incoming: Vec<Row>,
    /// The change is not in a `WITH`.
    pub(super) is_whole_statement: bool,
    pub(super) writer: Writer<'a>,
    pub(super) changed: Changed,
}

impl<'a> Part<'a> {
    #[inline(always)]
    pub(super) fn new(change: &'a Change, filter: Option<&'a Expr>, exec: &Exec<'_>) -> Self {
        Self {
            change,
            filter,
            incoming: Vec::new(),
            is_whole_statement: true,
            writer: Writer::of_change(change, &exec.environment.catalog),
            changed: Changed::default(),
        }
    }

    /// See [`lock_by_key`].
    async fn lock_named_row(
        &mut self,
        (plan, mode): (&Plan, LockMode),
        old: &mut Option<Locked>,
        exec: &mut Exec<'_>,
    ) -> Result<bool> {
        let (Plan::Scan(scan), TargetKind::Table, true) = (plan, self.change.target, self.is_whole_statement)
        else {
            return Ok(false);
        };
        let (change, rewrites) = (self.change, exec.nested_rewrites());
        let is_only_read = !change.facts().needs_database;
        let (patch, mut found) = (scan.facts().reads_one_key.then(|| patch_of(change, exec)).flatten(), None);
        let is_done = lock_by_key((scan, patch), (mode, is_only_read), &mut found, exec).await?;
        if exec.pending().touched.is_some()
            && let Some(keyed) = &found
            && is_touched(&change.table, &keyed.row, exec).await?
        {
            return Ok(is_done);
        }
        if let Some(KeyedRow { row, patched }) = found {
            self.writer.patched = patch.zip(patched);
            *old = Some(Locked { member: self.writer.members.root.clone(), row, rewrites });
        }
        Ok(is_done)
    }

    pub(super) async fn delete_all(
        &mut self,
        found: &Plan,
        condition: Option<&Expr>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let mut old = None;
        if !self.lock_named_row((found, LockMode::Exclusive), &mut old, exec).await? {
            return boxed(|| async move {
                let mut rows = ToChange::find(found, LockMode::Exclusive, self, exec).await?;
                while let Some((found, old)) = rows.next(condition, self, exec).await? {
                    self.delete(old, found, exec).await?;
                }
                Ok(())
            })
            .await;
        }
        let Some(old) = old else { return Ok(()) };
        let returned = self.change.returning.as_ref().map(|_| &old.row.values[..]);
        let found = returned.map(|values| [values, &[old.row.version.into()]].concat());
        self.delete(old, found.unwrap_or_default(), exec).await
    }

    pub(super) async fn update_all(
        &mut self,
        found: &Plan,
        condition: Option<&Expr>,
        assignments: &Assignments,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let mut old = None;
        if !self.lock_named_row((found, LockMode::Update), &mut old, exec).await? {
            return boxed(|| self.update_found(found, condition, assignments, exec)).await;
        }
        let Some(old) = &mut old else { return Ok(()) };
        // With its version, it is the row that the scan would return.
        old.row.values.push(old.row.version.into());
        let mut row = assigned(assignments, old, &old.row.values, exec).await?;
        row.pop();
        old.row.values.pop();
        let row = self.writer.update(old, row, exec).await?;
        self.output(row, &[], exec).await
    }

    async fn update_found(
        &mut self,
        found: &Plan,
        condition: Option<&Expr>,
        assignments: &Assignments,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let mut rows = ToChange::find(found, LockMode::Update, self, exec).await?;
        // A volatile function sees the rows that the statement has changed already. Subqueries and other functions must not.
        let needs_database =
            self.change.facts().needs_database && assignments.iter().any(|(_, expr)| expr.needs_database());
        let is_volatile = needs_database && assignments.iter().any(|(_, expr)| expr.calls_volatile_routine());
        if is_volatile {
            exec.hide_own_writes();
        } else if needs_database {
            return Box::pin(self.compute_then_update(rows, condition, assignments, exec)).await;
        }
        while let Some((found, old)) = rows.next(condition, self, exec).await? {
            let row = assigned(assignments, &old, &found, exec).await?;
            self.update(old, row, &found, exec).await?;
        }
        Ok(())
    }

    /// Computes all new rows before it writes the first. Those that do not fit in memory are locked again for that.
    async fn compute_then_update(
        &mut self,
        mut rows: ToChange<'_>,
        condition: Option<&Expr>,
        assignments: &Assignments,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let (mut first, mut bytes, mut rest) = (Vec::new(), 0, Queue::default());
        while let Some((mut found, old)) = rows.next(condition, self, exec).await? {
            let row = assigned(assignments, &old, &found, exec).await?;
            if bytes <= exec.batch_bytes_max() {
                bytes += size_of::<Locked>() + 2 * row.bytes() + found.bytes();
                first.push((old, row, found));
            } else {
                found.push(Value::Record(row.into()));
                rest.push(found);
                rest.bound(exec).await?;
            }
        }

        for (old, row, found) in first {
            self.update_once(old, row, &found, exec).await?;
        }
        if !rest.is_empty() {
            rows.repeat(rest);
        }
        while let Some((mut found, old)) = rows.next(condition, self, exec).await? {
            let row =
                pop_record(&mut found).flatten().ok_or_else(|| SqlError::internal("a new row is missing"))?;
            self.update_once(old, row.to_vec(), &found, exec).await?;
        }
        Ok(())
    }

    /// Updates a row, unless a join has returned it in an earlier batch too.
    async fn update_once(
        &mut self,
        old: Locked,
        row: Row,
        found: &[Value],
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        if exec.has_touched(old.member.table(), &old.row.key).await? {
            return Ok(());
        }
        self.update(old, row, found, exec).await
    }

    pub(super) async fn update(
        &mut self,
        mut old: Locked,
        row: Row,
        found: &[Value],
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let row = self.writer.update(&mut old, row, exec).await?;
        self.output(row, &found[self.change.target.width(&self.change.table)..], exec).await
    }

    pub(super) async fn delete(&mut self, mut old: Locked, found: Row, exec: &mut Exec<'_>) -> Result<()> {
        if self.writer.delete(&mut old, exec).await? { self.count(found, exec).await } else { Ok(()) }
    }

    /// Counts a new row, unless it was skipped. `RETURNING` sees it followed by its version and `rest`.
    #[inline(always)]
    pub(super) fn output<'f>(
        &'f mut self,
        row: Option<Row>,
        rest: &[Value],
        exec: &'f mut Exec<'_>,
    ) -> impl Future<Output = Result<()>> {
        let Some(mut row) = row else { return Either::Left(Immediate::ready(Ok(()))) };
        if self.change.returning.is_some() {
            row.extend((self.change.target != TargetKind::View).then(|| own_version(exec).into()));
            row.extend_from_slice(rest);
        }
        self.count(row, exec)
    }

    #[inline]
    fn count<'f>(
        &'f mut self,
        row: Row,
        exec: &'f mut Exec<'_>,
    ) -> Either<Immediate<'f, Result<()>>, impl Future<Output = Result<()>>> {
        self.changed.count += 1;
        let Some(returning) = &self.change.returning else { return Either::Left(exec.bound_queues()) };
        Either::Right(async move {
            let values = exec.compute_all(returning, &row, &NO_OUTER).await?;
            let bytes = values.bytes();
            self.changed.rows.add(std::iter::once(values), bytes, exec).await?;
            exec.bound_queues().await
        })
    }
}

/// Returns a row with its new values, which are computed from `found`.
pub(super) async fn assigned(
    assignments: &Assignments,
    old: &Locked,
    found: &[Value],
    exec: &mut Exec<'_>,
) -> Result<Row> {
    // `RETURNING` extends the row to the width of `found`.
    let (layout, mut row) = (&old.member.layout, Row::with_capacity(found.len().max(old.row.values.len())));
    row.extend_from_slice(&old.row.values);
    for (places, expr) in assignments {
        match (&places[..], exec.of_row(expr, found).await?) {
            ([_, _, ..], Value::Record(values)) => places
                .iter()
                .zip(&*values)
                .for_each(|(place, value)| layout.set(&mut row, *place, value.clone())),
            (_, value) => layout.set(&mut row, places[0], value),
        }
    }
    Ok(row)
}
