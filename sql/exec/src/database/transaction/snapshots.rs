//! The snapshots of nested statements and cursors at `READ COMMITTED`.
//!
//! The coordinator has one statement snapshot. When a function's statement replaces it, the calling statement goes on reading the
//! committed rows of its own timestamp directly, overlaid with the transaction's writes.

use crate::lazy::LazyMap;
use trandb_api::Timestamp;
use trandb_sql_types::error::{Result, SqlError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StatementSnapshot {
    /// The statement has not read yet.
    Pending,
    /// It is the coordinator's.
    Current,
    Past(Timestamp),
}

/// The snapshot of each nesting level.
#[derive(Default)]
pub(super) struct Snapshots {
    /// Those after the last one are pending.
    levels: Vec<StatementSnapshot>,
    pub(super) level: usize,
    /// Those of cursors, by slot.
    saved: LazyMap<usize, Timestamp>,
}

impl Snapshots {
    #[inline]
    pub(super) fn get(&self) -> StatementSnapshot {
        self.levels.get(self.level).copied().unwrap_or(StatementSnapshot::Pending)
    }

    #[inline]
    pub(super) fn begin_statement(&mut self) {
        self.levels.truncate(self.level);
    }

    #[inline]
    pub(super) fn is_current_in_use(&self) -> bool {
        self.levels.contains(&StatementSnapshot::Current)
    }

    /// The coordinator's snapshot, of this timestamp, is about to be replaced.
    pub(super) fn pin(&mut self, at: Timestamp) {
        self.replace(StatementSnapshot::Current, StatementSnapshot::Past(at));
    }

    /// The coordinator has taken a snapshot. It also serves the enclosing statements that have not read yet.
    #[inline]
    pub(super) fn record_snapshot(&mut self) {
        self.replace(StatementSnapshot::Pending, StatementSnapshot::Current);
        while self.levels.len() <= self.level {
            self.levels.push(StatementSnapshot::Current);
        }
    }

    pub(super) fn save(&mut self, slot: usize, at: Timestamp) {
        self.saved.insert(slot, at);
    }

    /// Makes a saved snapshot that of the current level.
    pub(super) fn restore(&mut self, slot: usize) -> Result<()> {
        let at = *self.saved.get(&slot).ok_or_else(|| SqlError::internal("a cursor has no snapshot"))?;
        self.levels.resize(self.level, StatementSnapshot::Pending);
        self.levels.push(StatementSnapshot::Past(at));
        Ok(())
    }

    #[inline]
    fn replace(&mut self, old: StatementSnapshot, new: StatementSnapshot) {
        self.levels.iter_mut().filter(|level| **level == old).for_each(|level| *level = new);
    }
}
