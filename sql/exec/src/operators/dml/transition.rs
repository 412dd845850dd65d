//! The rows of a transition table. They continue in a file of their own, because the statements of a trigger read them.

use crate::kv::Scratch;
use crate::operators::queue::Queued;
use crate::operators::{BATCH, Exec};
use futures_util::future::BoxFuture;
use futures_util::lock::Mutex;
use std::fmt;
use trandb_sql_expr::functions::variables::TransitionRows;
use trandb_sql_types::budget::reserve;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, pack, unpack};

/// See the [module](self).
#[derive(Default)]
pub(super) struct TransitionTable {
    file: Option<Mutex<Box<dyn Scratch>>>,
    /// The numbers of the batches in the file. They precede `rows`.
    spilled: Vec<usize>,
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

    /// Its size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// See [`crate::operators::queue::Queue::settle`].
    pub(super) async fn settle(&mut self, is_full: bool, exec: &mut Exec<'_>) -> Result<()> {
        let spills = is_full && !self.rows.is_empty();
        if spills && self.file.is_none() {
            self.file = exec.database.scratch().map(Mutex::new);
        }
        if let Some(file) = self.file.as_mut().filter(|_| spills) {
            let (mut rows, mut batch) = (std::mem::take(&mut self.rows).into_iter(), Vec::new());
            while let Some(row) = rows.next() {
                pack(&row, &mut batch);
                if batch.len() >= exec.part_bytes() || rows.len() == 0 {
                    self.spilled.push(file.get_mut().keep(std::mem::take(&mut batch)).await?);
                }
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
            let Some((file, &stored)) = self.file.as_ref().zip(self.spilled.get(number)) else {
                return Ok(self.rows.chunks(BATCH).nth(number - self.spilled.len()).map(<[Row]>::to_vec));
            };
            let bytes = file.lock().await.read(stored).await?;
            reserve(bytes.len())?;
            let (mut rest, mut rows) = (&bytes[..], Vec::new());
            while !rest.is_empty() {
                rows.push(unpack(&mut rest)?);
            }
            Ok(Some(rows))
        })
    }
}
