//! The rows of a cursor that may still be fetched, by position. The older ones continue on disk.

use crate::Shared;
use std::collections::VecDeque;
use trandb_memory::{Account, Charge, Kind};
use trandb_sql_exec::operators::{out_of_memory, spill_bytes};
use trandb_sql_exec::spill::RowFile;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, weight};

/// The size of a block on disk.
const BLOCK_BYTES: usize = 64 << 10;

/// A cursor spills beyond this size, however much memory is free.
const MEMORY_BYTES_MAX: usize = 16 << 20;

pub(super) struct CursorRows {
    /// The rows just before `recent`.
    file: Option<RowFile>,
    /// The block that was read last, with the position of its first row.
    loaded: (usize, Vec<Row>),
    loaded_bytes: usize,
    /// The rows after those on disk, with the position of the first one and their size.
    recent: VecDeque<Row>,
    recent_start: usize,
    recent_bytes: usize,
    /// The size of all rows that were ever added.
    pub(super) total_bytes: usize,
    /// What the cursor holds besides its rows.
    other_bytes: usize,
    charge: Charge,
    /// The largest size that its account has permitted.
    granted_bytes: usize,
}

fn row_bytes(row: &Row) -> usize {
    weight(std::slice::from_ref(row))
}

impl CursorRows {
    pub(super) fn new(account: &Account, other_bytes: usize) -> Self {
        Self {
            file: None,
            loaded: (0, Vec::new()),
            loaded_bytes: 0,
            recent: VecDeque::new(),
            recent_start: 0,
            recent_bytes: 0,
            total_bytes: 0,
            other_bytes,
            charge: account.charge(Kind::Cursor),
            granted_bytes: 0,
        }
    }

    /// Includes the rows that were forgotten.
    pub(super) fn len(&self) -> usize {
        self.recent_start + self.recent.len()
    }

    fn bytes(&self) -> usize {
        self.other_bytes
            + self.recent_bytes
            + self.loaded_bytes
            + self.file.as_ref().map_or(0, RowFile::index_bytes)
    }

    pub(super) fn append(&mut self, rows: Vec<Row>) {
        let bytes: usize = rows.iter().map(row_bytes).sum();
        (self.recent_bytes, self.total_bytes) = (self.recent_bytes + bytes, self.total_bytes + bytes);
        self.recent.extend(rows);
        self.charge.set(self.bytes());
    }

    /// Frees the rows before a position, unless later ones are on disk too.
    pub(super) fn forget_before(&mut self, position: usize) {
        if position < self.recent_start {
            return;
        }
        (self.file, self.loaded, self.loaded_bytes) = Default::default();
        self.drop_recent((position - self.recent_start).min(self.recent.len()));
    }

    fn drop_recent(&mut self, count: usize) {
        self.recent_bytes -= self.recent.drain(..count).map(|row| row_bytes(&row)).sum::<usize>();
        self.recent_start += count;
        self.charge.set(self.bytes());
    }

    /// Moves the rows to disk if they are many. After an error they are all still there.
    pub(super) async fn spill_if_large(&mut self, shared: &Shared) -> Result<()> {
        let limit = spill_bytes(shared.statement_bytes_max, &self.charge, &*shared.database);
        if self.loaded_bytes > limit {
            (self.loaded, self.loaded_bytes) = Default::default();
            self.charge.set(self.bytes());
        }
        if self.recent_bytes > MEMORY_BYTES_MAX.min(limit / 2) {
            self.file = self.file.take().or_else(|| shared.database.scratch().map(RowFile::new));
            while self.write_block().await? {}
        }
        if self.recent_bytes > shared.statement_bytes_max {
            return Err(SqlError::new(state::OUT_OF_MEMORY, "out of memory").detail(
                "The rows of a cursor exceed postgres.statement_bytes_max, and the node has no disk.",
            ));
        }
        if self.bytes() <= self.granted_bytes {
            return Ok(());
        }
        self.charge.set(self.granted_bytes);
        let granted = self.charge.check(self.bytes());
        self.charge.set(self.bytes());
        granted.map(|()| self.granted_bytes = self.bytes()).map_err(out_of_memory)
    }

    /// False if there is no row or no disk.
    async fn write_block(&mut self) -> Result<bool> {
        let Some(file) = self.file.as_mut().filter(|_| !self.recent.is_empty()) else { return Ok(false) };
        let count = file.append_block(self.recent.make_contiguous(), BLOCK_BYTES).await?;
        self.drop_recent(count);
        Ok(true)
    }

    /// The row at a position from zero, which must not have been forgotten.
    pub(super) async fn get(&mut self, position: usize) -> Result<&[Value]> {
        let missing = || SqlError::internal("a cursor has lost one of its rows");
        if let Some(offset) = position.checked_sub(self.recent_start) {
            return self.recent.get(offset).map(Vec::as_slice).ok_or_else(missing);
        }
        if !(self.loaded.0..self.loaded.0 + self.loaded.1.len()).contains(&position) {
            let file = self.file.as_ref().ok_or_else(missing)?;
            let file_start = self.recent_start - file.row_count();
            let (start, rows) =
                file.read_block(file.block_of(position.checked_sub(file_start).ok_or_else(missing)?)).await?;
            (self.loaded_bytes, self.loaded) = (weight(&rows), (file_start + start, rows));
            self.charge.set(self.bytes());
        }
        self.loaded.1.get(position - self.loaded.0).map(Vec::as_slice).ok_or_else(missing)
    }
}
