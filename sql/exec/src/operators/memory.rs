//! A statement's memory. Two limits apply: `postgres.statement_bytes_max`, and what the session's account leaves.

use super::Exec;
pub use crate::kv::{out_of_memory, spill_bytes};
use trandb_sql_types::budget::{Allowance, TURN, spend};
use trandb_sql_types::error::{Result, SqlError, state};

/// A page in transit is in memory in three forms: as stored entries, as rows, and as messages.
const PAGE_COPIES: usize = 3;

/// The memory of an entry besides its key and value.
const ENTRY_BYTES: usize = 64;

impl Exec<'_> {
    /// Charges memory to the statement.
    ///
    /// # Errors
    /// `53200` beyond a limit.
    #[inline]
    pub fn charge(&mut self, bytes: usize) -> Result<()> {
        self.memory += bytes;
        if self.memory > self.memory_max {
            return Err(self.too_large_for_memory("The statement's working set"));
        }
        self.charge.resize(self.memory + self.transit).map_err(out_of_memory)?;
        spend(bytes)
    }

    /// The error of something that is too large for the statement's memory.
    pub(super) fn too_large_for_memory(&self, what: &str) -> SqlError {
        let limit = self.memory_max >> 20;
        SqlError::new(state::OUT_OF_MEMORY, "out of memory")
            .detail(format!("{what} exceeds the memory limit of {limit} MiB per statement."))
            .hint("Select fewer rows or columns, or raise postgres.statement_bytes_max.")
    }

    /// Releases charged memory.
    pub fn release(&mut self, bytes: usize) {
        self.set_memory(self.memory.saturating_sub(bytes));
    }

    pub(super) fn set_memory(&mut self, bytes: usize) {
        self.memory = bytes;
        self.charge.set(self.memory + self.transit);
    }

    /// Counts batches that are in transit between operators. They never fail the statement, but make it and others spill sooner.
    pub(super) fn note_transit(&mut self, bytes: usize) {
        self.note_buffer(bytes.min(self.charge.spill_bytes() / 2));
    }

    /// The same for a buffer that cannot be made smaller.
    pub(super) fn note_buffer(&mut self, bytes: usize) {
        self.transit = self.transit.max(bytes);
        self.set_memory(self.memory);
    }

    /// Counts a page of a scan, and returns the most entries that the next one may have.
    pub(super) fn next_page_size(&mut self, entries: usize, bytes: usize) -> usize {
        let bytes = PAGE_COPIES * (bytes + ENTRY_BYTES * entries);
        self.note_transit(bytes);
        (self.charge.spill_bytes() / 2 / (bytes / entries.max(1)).max(1)).max(1)
    }

    /// The size from which the statement spills.
    pub fn spill_bytes(&self) -> usize {
        let share = self.charge.spill_bytes();
        let unused = share.saturating_sub(self.transit).max(share / 2);
        spill_bytes(self.memory_max, &self.charge, &*self.database).min(unused)
    }

    /// The work that may go into one batch. It keeps a batch of large rows small.
    pub(super) fn batch_allowance(&self) -> Allowance {
        Allowance::of(TURN.min(self.memory_max / 8).min(self.charge.spill_bytes() / 2))
    }
}
