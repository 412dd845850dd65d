//! Sorting. Input that exceeds memory is sorted in runs, which are spilled to disk and merged.

use super::gather::Each;
use super::pushdown::{send_first, top_step};
use super::rank_limit::FirstRows;
use super::sort_prefix::sort_keyed;
use super::spill::{RowsInMemory, SpilledRows};
use super::{BATCH, Exec, Operator, Outer, computed_weight};
use trandb_sql_expr::eval::order;
use trandb_sql_expr::plan::{Plan, SortKey};
use trandb_sql_expr::pushdown::Step;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;

use trandb_sql_types::value::{Row, weight};

/// The minimum number of runs that are merged at once, however little memory there is.
const MERGED_RUNS_MIN: usize = 16;

/// The sort keys of a row, and the row.
type Keyed = (Row, Row);

pub(super) enum Sorted<'p> {
    Here(RowsInMemory),
    Merged(Merge<'p>),
}

/// A merge of sorted runs.
pub(super) struct Merge<'p> {
    keys: &'p [SortKey],
    /// The run with the next row is last.
    runs: Vec<Run>,
}

/// A sorted run. Each row begins with its sort keys.
struct Run {
    number: usize,
    next: Row,
    rows: std::vec::IntoIter<Row>,
    rest: SpilledRows,
}

/// Returns the next row, reading from disk if none is buffered.
async fn pull(
    rows: &mut std::vec::IntoIter<Row>,
    rest: &mut SpilledRows,
    exec: &mut Exec<'_>,
) -> Result<Option<Row>> {
    loop {
        if let Some(row) = rows.next() {
            return Ok(Some(row));
        }
        let Some(more) = rest.next(exec).await? else { return Ok(None) };
        *rows = more.into_iter();
    }
}

impl<'p> Merge<'p> {
    async fn begin(keys: &'p [SortKey], runs: Vec<SpilledRows>, exec: &mut Exec<'_>) -> Result<Self> {
        let mut merge = Self { keys, runs: Vec::with_capacity(runs.len()) };
        for (number, mut rest) in runs.into_iter().enumerate() {
            let mut rows = Vec::new().into_iter();
            if let Some(next) = pull(&mut rows, &mut rest, exec).await? {
                merge.place(Run { number, next, rows, rest });
            }
        }
        Ok(merge)
    }

    /// Inserts a run in the order of its next row. Of equal rows, the earlier one comes first.
    fn place(&mut self, run: Run) {
        let comes_later = |other: &Run| {
            order(self.keys, &other.next, &run.next).then(other.number.cmp(&run.number)).is_gt()
        };
        let at = self.runs.partition_point(comes_later);
        self.runs.insert(at, run);
    }

    /// The next row, with its keys.
    async fn pop(&mut self, exec: &mut Exec<'_>) -> Result<Option<Row>> {
        let Some(mut run) = self.runs.pop() else { return Ok(None) };
        let Some(next) = pull(&mut run.rows, &mut run.rest, exec).await? else { return Ok(Some(run.next)) };
        let row = std::mem::replace(&mut run.next, next);
        self.place(run);
        Ok(Some(row))
    }

    /// Returns the next batch, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        let (mut batch, allowance) = (Vec::with_capacity(BATCH), exec.batch_allowance());
        while batch.len() < BATCH
            && allowance.is_left()
            && let Some(mut row) = self.pop(exec).await?
        {
            batch.push(row.split_off(self.keys.len()));
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }
}

/// Merges neighboring runs until one part of each fits in memory.
async fn reduce_runs(
    keys: &[SortKey],
    mut runs: Vec<SpilledRows>,
    exec: &mut Exec<'_>,
) -> Result<Vec<SpilledRows>> {
    // Rows take about twice as much in memory as on disk.
    let run_bytes = 2 * exec.part_bytes();
    let runs_max = (exec.spill_bytes() / run_bytes).max(MERGED_RUNS_MIN);
    exec.note_transit(run_bytes * runs.len().min(runs_max));
    let mut position = 0;
    while runs.len() > runs_max {
        let count = (runs.len() - runs_max + 1).min(runs_max);
        position = if position + count > runs.len() { 0 } else { position };
        let mut merge = Merge::begin(keys, runs.drain(position..position + count).collect(), exec).await?;
        let mut merged = SpilledRows::default();
        while let Some(row) = merge.pop(exec).await? {
            merged.push(&row, exec).await?;
            exec.pause(1).await?;
        }
        merged.close(exec).await?;
        runs.insert(position, merged);
        position += 1;
    }
    Ok(runs)
}

fn sort_here(keys: &[SortKey], rows: &mut [Keyed]) -> Result<()> {
    spend(rows.len() * rows.len().max(1).ilog2() as usize * STEP)?;
    sort_keyed(keys, rows);
    Ok(())
}

/// Sorts the buffered rows, and spills them as a run.
async fn keep_run(keys: &[SortKey], rows: &mut Vec<Keyed>, exec: &mut Exec<'_>) -> Result<SpilledRows> {
    sort_here(keys, rows)?;
    let mut run = SpilledRows::default();
    for (mut keyed, row) in rows.drain(..) {
        keyed.extend(row);
        run.push(&keyed, exec).await?;
    }
    run.close(exec).await?;
    Ok(run)
}

pub(super) async fn sort<'p>(
    input: &'p Plan,
    keys: &'p [SortKey],
    (limit, presorted): (Option<usize>, usize),
    first: Option<&FirstRows<'p>>,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Sorted<'p>> {
    let by = Each::of_keys(keys);
    let mut running = Operator::new(input, outer.clone());
    let mut sent = None;
    if let Some(limit) = limit.filter(|_| presorted == 0) {
        let step = |exec: &Exec<'_>| top_step(keys, limit, exec);
        sent = send_first((input, &mut running), (step, limit), outer, exec).await?;
    } else if let Some(first) = first.filter(|_| presorted == 0) {
        let step = |exec: &Exec<'_>| first.to_limit(keys, exec).map(Box::new).map(Step::Ranks);
        sent = send_first((input, &mut running), (step, 0), outer, exec).await?;
    }
    // The keys of the previous row, and those of the last row that is still within the limit.
    let (mut previous, mut threshold, mut count): (Row, Option<Row>, usize) = Default::default();
    let (mut all, mut runs): (Vec<Keyed>, Vec<SpilledRows>) = Default::default();
    let mut bytes = 0;
    'input: while let Some(rows) = match &mut sent {
        Some(sent) => sent.next(exec).await?,
        None => running.next(exec).await?,
    } {
        for row in rows {
            let values = by.values(&row, outer, exec).await?;
            if presorted > 0 {
                if limit.is_some_and(|limit| count >= limit)
                    && order(&keys[..presorted], &previous, &values).is_ne()
                {
                    break 'input;
                }
                previous.clone_from(&values);
                count += 1;
            }
            if threshold.as_ref().is_some_and(|threshold| order(keys, &values, threshold).is_ge()) {
                continue;
            }
            let more = weight(std::slice::from_ref(&row))
                + computed_weight(keys.iter().map(|key| &key.expr), &values);
            if !exec.fits_in_memory(more) && exec.may_keep(bytes) {
                runs.push(keep_run(keys, &mut all, exec).await?);
                exec.release(std::mem::take(&mut bytes));
            }
            exec.charge(more)?;
            bytes += more;
            all.push((values, row));
        }
        // Rows beyond the limit can be discarded.
        if let Some(limit) = limit.filter(|limit| all.len() / 2 > limit.saturating_add(256)) {
            sort_here(keys, &mut all)?;
            let kept = bytes / all.len() * limit;
            all.truncate(limit);
            threshold = all.last().map(|(values, _)| values.clone());
            exec.release(bytes - kept);
            bytes = kept;
        }
    }
    if runs.is_empty() {
        sort_here(keys, &mut all)?;
        let rows = all.into_iter().map(|(_, row)| row).take(limit.unwrap_or(usize::MAX)).collect();
        return Ok(Sorted::Here(RowsInMemory::new(rows, bytes)));
    }
    runs.push(keep_run(keys, &mut all, exec).await?);
    exec.release(bytes);
    let runs = Box::pin(reduce_runs(keys, runs, exec)).await?;
    Merge::begin(keys, runs, exec).await.map(Sorted::Merged)
}
