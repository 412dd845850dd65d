//! Buffers of rows that spill to disk beyond the statement's memory limit.

use super::{BATCH, Exec};
use crate::kv::Scratch;
use crate::spill::unpack_rows;
use std::collections::VecDeque;
use std::sync::Arc;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, Value, pack};

/// The maximum size of one write. Each of several lists that are read concurrently holds this much in memory.
const PART_BYTES: usize = 256 << 10;

/// The minimum number of cached pages, so that a few readers can be at different positions.
const PAGES_MIN: usize = 6;

/// Spilled rows, in the order in which they were written. After closing, a clone reads them again.
#[derive(Default, Clone)]
pub(super) struct SpilledRows {
    parts: VecDeque<Part>,
    /// The rows that are not written yet.
    open: Vec<u8>,
    open_rows: usize,
}

/// Rows that are read together.
#[derive(Clone, Copy)]
pub(super) struct Part {
    /// The rows' block number on disk.
    number: usize,
    pub(super) rows: usize,
}

/// Spilled rows with random access.
pub(super) struct Pages {
    parts: Vec<Part>,
    /// The first row of each part.
    starts: Vec<usize>,
    count: usize,
    /// The cached parts, the most recently used first.
    loaded: Vec<(usize, Vec<Row>)>,
    loaded_max: usize,
}

/// Buffered rows, whose memory stays charged until they are returned.
#[derive(Default)]
pub(super) struct RowsInMemory {
    rows: std::vec::IntoIter<Row>,
    bytes: usize,
}

impl RowsInMemory {
    pub(super) fn new(rows: Vec<Row>, bytes: usize) -> Self {
        Self { rows: rows.into_iter(), bytes }
    }

    /// Returns the next batch, or `None` at the end.
    pub(super) fn next(&mut self, exec: &mut Exec<'_>) -> Option<Vec<Row>> {
        let share = self.bytes / self.rows.len().max(1);
        let batch: Vec<Row> = self.rows.by_ref().take(BATCH).collect();
        let gone = if self.rows.len() == 0 { self.bytes } else { share * batch.len() };
        self.bytes -= gone;
        exec.release(gone);
        Some(batch).filter(|batch| !batch.is_empty())
    }
}

/// Collects rows in memory, and moves them to disk at the memory limit.
#[derive(Default)]
pub(super) struct RowCollector {
    pub(super) rows: Vec<Row>,
    /// The statement memory charged for the rows.
    pub(super) bytes: usize,
    /// All of them, if they are on disk.
    pub(super) kept: Option<SpilledRows>,
}

impl RowCollector {
    /// Adds rows of the given total size.
    pub(super) async fn add(
        &mut self,
        more: impl Iterator<Item = Row>,
        weight: usize,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let is_full = self.kept.is_none() && !exec.fits_in_memory(weight);
        if is_full && exec.may_keep(self.bytes + weight) {
            let kept = self.kept.insert(SpilledRows::default());
            for row in self.rows.drain(..) {
                kept.push(&row, exec).await?;
            }
            exec.release(std::mem::take(&mut self.bytes));
        }
        if let Some(kept) = &mut self.kept {
            for row in more {
                kept.push(&row, exec).await?;
            }
            return Ok(());
        }
        exec.charge(weight)?;
        self.bytes += weight;
        self.rows.extend(more);
        Ok(())
    }

    /// Converts the rows for use by several readers.
    pub(super) async fn share(self, exec: &mut Exec<'_>) -> Result<Shared> {
        match self.kept {
            None => Ok(Shared::Here(self.rows.into())),
            Some(mut kept) => {
                kept.close(exec).await?;
                Ok(Shared::Disk(kept))
            }
        }
    }
}

/// Rows that are read more than once.
#[derive(Clone)]
pub(super) enum Shared {
    Here(Arc<Vec<Row>>),
    /// Each reader has a clone.
    Disk(SpilledRows),
}

impl Exec<'_> {
    /// Whether this many more spillable bytes should stay in memory.
    pub(super) fn fits_in_memory(&self, bytes: usize) -> bool {
        self.memory + bytes <= self.spill_bytes()
    }

    /// Whether an operator that holds this many bytes should spill them. Small amounts would only create many small lists.
    pub(super) fn may_keep(&mut self, gathered: usize) -> bool {
        gathered >= self.spill_bytes() / 4 && self.has_scratch()
    }

    /// Whether there is a disk for temporary data.
    pub(super) fn has_scratch(&mut self) -> bool {
        if self.scratch.is_none() {
            self.scratch = self.database.scratch();
        }
        self.scratch.is_some()
    }

    /// The size of one write, which is smaller if memory is scarce.
    pub(super) fn part_bytes(&self) -> usize {
        PART_BYTES.min(self.memory_max / 16).min(self.charge.spill_bytes() / 32).max(1)
    }

    pub(super) fn disk(&mut self) -> Result<&mut dyn Scratch> {
        match &mut self.scratch {
            Some(scratch) => Ok(&mut **scratch),
            None => Err(SqlError::internal("no temporary storage is available for spilled rows")),
        }
    }
}

impl SpilledRows {
    pub(super) async fn push(&mut self, row: &[Value], exec: &mut Exec<'_>) -> Result<()> {
        reserve(row.iter().map(Value::weight).sum())?;
        pack(row, &mut self.open);
        self.open_rows += 1;
        if self.open.len() >= exec.part_bytes() { self.close(exec).await } else { Ok(()) }
    }

    /// Ends writing.
    pub(super) async fn close(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        if !self.open.is_empty() {
            let number = exec.disk()?.keep(std::mem::take(&mut self.open)).await?;
            self.parts.push_back(Part { number, rows: std::mem::take(&mut self.open_rows) });
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.open.is_empty()
    }

    /// Returns the next batch, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        match self.parts.pop_front() {
            Some(part) => part.read(exec).await.map(Some),
            None => Ok(None),
        }
    }

    pub(super) async fn into_parts(mut self, exec: &mut Exec<'_>) -> Result<Vec<Part>> {
        self.close(exec).await?;
        Ok(self.parts.into())
    }

    /// Converts the rows for random access.
    pub(super) async fn into_pages(self, exec: &mut Exec<'_>) -> Result<Pages> {
        let parts = self.into_parts(exec).await?;
        let (mut starts, mut count) = (Vec::with_capacity(parts.len()), 0);
        for part in &parts {
            starts.push(count);
            count += part.rows;
        }
        // Rows take a few times as much in memory as on disk.
        let loaded_max = (exec.spill_bytes() / 8 / exec.part_bytes()).max(PAGES_MIN);
        Ok(Pages { parts, starts, count, loaded: Vec::new(), loaded_max })
    }
}

impl Part {
    pub(super) async fn read(&self, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        let bytes = exec.disk()?.read(self.number).await?;
        reserve(bytes.len())?;
        unpack_rows(&bytes)
    }
}

impl Pages {
    pub(super) fn len(&self) -> usize {
        self.count
    }

    fn page_of(&self, place: usize) -> usize {
        self.starts.partition_point(|start| *start <= place).saturating_sub(1)
    }

    /// Whether all these rows can be in memory together.
    pub(super) fn can_hold(&self, from: usize, to: usize) -> bool {
        from >= to || self.page_of(to - 1) - self.page_of(from) + 2 < self.loaded_max
    }

    /// Returns some rows from a position on, or none beyond the last row.
    pub(super) async fn from(&mut self, place: usize, exec: &mut Exec<'_>) -> Result<&[Row]> {
        if place >= self.count {
            return Ok(&[]);
        }
        let page = self.page_of(place);
        match self.loaded.iter().position(|(loaded, _)| *loaded == page) {
            Some(0) => {}
            Some(at) => self.loaded[..=at].rotate_right(1),
            None => {
                self.loaded.truncate(self.loaded_max - 1);
                self.loaded.insert(0, (page, self.parts[page].read(exec).await?));
            }
        }
        Ok(&self.loaded[0].1[place - self.starts[page]..])
    }
}
