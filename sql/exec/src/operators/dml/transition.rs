//! The rows of a transition table. They continue in a file of their own, because the statements of a trigger read them.

use crate::operators::queue::Queued;
use crate::operators::{BATCH, Exec};
use crate::spill::RowFile;
use futures_util::future::BoxFuture;
use std::fmt;
use trandb_sql_expr::functions::variables::TransitionRows;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// See the [module](self).
#[derive(Default)]
pub(super) struct TransitionTable {
    /// The rows that precede `rows`.
    file: Option<RowFile>,
    rows: Vec<Row>,
    /// The size of `rows`, and how much of it counts against the statement's memory so far.
    bytes: usize,
    charged: usize,
}

impl fmt::Debug for TransitionTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TransitionTable").finish_non_exhaustive()
    }
}

impl TransitionTable {
    /// Returns the row's size. The caller must [settle](Self::settle) the table from time to time.
    pub(super) fn push(&mut self, row: Row) -> usize {
        let bytes = row.bytes();
        self.bytes += bytes;
        self.rows.push(row);
        bytes
    }

    /// The table's size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// See [`crate::operators::queue::Queue::settle`].
    pub(super) async fn settle(&mut self, is_full: bool, exec: &mut Exec<'_>) -> Result<()> {
        let spills = is_full && !self.rows.is_empty();
        if spills && self.file.is_none() {
            self.file = exec.database.scratch().map(RowFile::new);
        }
        if let Some(file) = self.file.as_mut().filter(|_| spills) {
            let (rows, mut done) = (std::mem::take(&mut self.rows), 0);
            while done < rows.len() {
                done += file.append_block(&rows[done..], exec.part_bytes()).await?;
            }
            self.bytes = 0;
            exec.release(std::mem::take(&mut self.charged));
        }
        exec.charge(self.bytes - std::mem::replace(&mut self.charged, self.bytes))
    }
}

impl TransitionRows for TransitionTable {
    fn batch(&self, number: usize) -> BoxFuture<'_, Result<Option<Vec<Row>>>> {
        Box::pin(async move {
            let spilled = self.file.as_ref().map_or(0, RowFile::block_count);
            match &self.file {
                Some(file) if number < spilled => Ok(Some(file.read_block(number).await?.1)),
                _ => Ok(self.rows.chunks(BATCH).nth(number - spilled).map(<[Row]>::to_vec)),
            }
        })
    }
}
