//! Merges compressed rows into a scan that is ordered by time.
//!
//! The batches of all series overlap, so a k-way merge would hold one of each. Instead, each pass finds the next N rows, and skips the
//! chunks and batches that cannot have any of them. N grows from pass to pass.

use super::source::Source;
use crate::operators::scan::ScanState;
use crate::operators::{BATCH, Exec};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use trandb_sql_catalog::definitions::{Hypertable, TimeSpan};
use trandb_sql_expr::plan::Direction;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, Value};

/// The rows of the first pass at least, and the factor for the next one.
const PASS_ROWS_MIN: usize = 16;
const PASS_GROWTH: usize = 16;

/// A pass takes at most this fraction of the statement's memory.
const MEMORY_DIVISOR: usize = 8;

/// The place of a row in the output: the rank of its time, its batch, and its position there.
type Position = (i64, Bytes, usize);

/// The first rows of those that a pass has seen.
#[derive(Default)]
struct Pass {
    rows: BTreeMap<Position, Row>,
    bytes: usize,
    /// The first row that did not fit. It and all later rows are left to later passes.
    end: Option<Position>,
}

impl Pass {
    fn add(&mut self, position: Position, row: Row, (rows_max, bytes_max): (usize, usize)) {
        let size = |row: &Row| size_of::<(Position, Row)>() + row.iter().map(Value::weight).sum::<usize>();
        if self.end.as_ref().is_some_and(|end| position >= *end) {
            return;
        }
        self.bytes += size(&row);
        self.rows.insert(position, row);
        while (self.rows.len() > rows_max || self.rows.len() > 1 && self.bytes > bytes_max)
            && let Some((position, row)) = self.rows.pop_last()
        {
            (self.bytes, self.end) = (self.bytes - size(&row), Some(position));
        }
    }
}

/// See the [module](self).
pub(super) struct Merge<'p> {
    source: Source<'p>,
    /// The position of the time in the scan's rows.
    time: usize,
    is_descending: bool,
    /// The start of the next pass. None after the last.
    start: Option<Position>,
    pass_rows: usize,
    compressed: VecDeque<Row>,
    plain: VecDeque<Row>,
    has_more_plain: bool,
}

impl<'p> Merge<'p> {
    pub(super) fn new(mut source: Source<'p>, direction: Direction) -> Result<Self> {
        let (scan, table) = (source.scan, &source.scan.table);
        let mut key = scan.access.index_of(table).columns.iter().chain(&table.rows.columns);
        let part = key.find(|part| table.place(part.column) == table.time_place());
        let time = (0..scan.width()).find(|column| Some(scan.ordinal(*column)) == table.time_place());
        let (part, time) =
            part.zip(time).ok_or_else(|| SqlError::internal("an ordered scan lacks its time column"))?;

        let is_descending = part.descending != (direction == Direction::Backward);
        if is_descending {
            source.chunks.reverse();
        }
        Ok(Self {
            source,
            time,
            is_descending,
            start: Some((i64::MIN, Bytes::new(), 0)),
            pass_rows: scan.first_page.unwrap_or(0).max(PASS_ROWS_MIN),
            compressed: VecDeque::new(),
            plain: VecDeque::new(),
            has_more_plain: true,
        })
    }

    /// Maps times to numbers that ascend in the output.
    fn ranks(&self, times: TimeSpan) -> TimeSpan {
        if self.is_descending { TimeSpan { first: !times.last, last: !times.first } } else { times }
    }

    fn rank(&self, row: &Row) -> i64 {
        let time = Hypertable::time_of(&row[self.time]).unwrap_or(i64::MAX);
        if self.is_descending { !time } else { time }
    }

    async fn run_pass(&self, start: &Position, exec: &mut Exec<'_>) -> Result<Pass> {
        let (mut pass, limits) = (Pass::default(), (self.pass_rows, exec.memory_max / MEMORY_DIVISOR));
        let is_needed = |times, pass: &Pass| {
            self.ranks(times)
                .overlaps(TimeSpan { first: start.0, last: pass.end.as_ref().map_or(i64::MAX, |end| end.0) })
        };
        for chunk in &self.source.chunks {
            if !is_needed(*chunk, &pass) {
                continue;
            }
            let mut batches = self.source.batches(&[*chunk]);
            while let Some(mut page) = batches.next_page(exec).await? {
                page.sort_by_key(|batch| self.ranks(batch.times));
                for batch in page {
                    if !is_needed(batch.times, &pass) {
                        continue;
                    }
                    // The key may share its memory with the whole page.
                    let key = Bytes::copy_from_slice(&batch.key);
                    let rows = self.source.rows(&batch.value, exec).await?.into_iter();
                    rows.map(|(at, row)| ((self.rank(&row), key.clone(), at), row))
                        .filter(|(position, _)| position >= start)
                        .for_each(|(position, row)| pass.add(position, row, limits));
                }
            }
        }
        Ok(pass)
    }

    /// No compressed row that is still to come has a lower rank.
    fn next_compressed_rank(&self) -> Option<i64> {
        let unread = || {
            let start = self.start.as_ref()?.0;
            self.source.chunks.iter().map(|chunk| self.ranks(*chunk).first.max(start)).min()
        };
        self.compressed.front().map(|row| self.rank(row)).or_else(unread)
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(super) async fn next(
        &mut self,
        plain: &mut ScanState<'_>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Vec<Row>>> {
        while self.plain.is_empty() && self.has_more_plain {
            let rows = plain.next(exec).await?;
            (self.has_more_plain, self.plain) = (rows.is_some(), rows.unwrap_or_default().into());
        }
        let bound = self.next_compressed_rank();
        let count =
            self.plain.iter().take_while(|row| bound.is_none_or(|bound| self.rank(row) <= bound)).count();
        if count > 0 || bound.is_none() {
            return Ok((count > 0).then(|| self.plain.drain(..count).collect()));
        }

        if self.compressed.is_empty()
            && let Some(start) = self.start.take()
        {
            let pass = self.run_pass(&start, exec).await?;
            (self.compressed, self.start) = (pass.rows.into_values().collect(), pass.end);
            self.pass_rows = self.pass_rows.saturating_mul(PASS_GROWTH);
        }
        let bound = self.plain.front().map_or(i64::MAX, |row| self.rank(row));
        let count = self.compressed.iter().take(BATCH).take_while(|row| self.rank(row) <= bound).count();
        Ok(Some(self.compressed.drain(..count).collect()))
    }
}
