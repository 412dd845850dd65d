//! Reads the change records of one transaction, page by page.

use std::collections::VecDeque;
use std::sync::Arc;
use trandb_sql_catalog::change_log::ChangeRecord;
use trandb_sql_exec::kv::replication::{LogPosition, LogValue, Replication};
use trandb_sql_types::error::{Result, SqlError};

/// A clone reads the same records again.
#[derive(Clone)]
pub(super) struct LogReader {
    /// The position of the transaction.
    pub(super) at: u64,
    /// The tables whose rows it reads.
    keyspaces: Arc<[u32]>,
    page: VecDeque<LogValue>,
    next_page: Option<LogPosition>,
}

/// A record that is not decoded yet.
pub(super) struct Stored {
    /// That of its row.
    pub(super) keyspace: Option<u32>,
    values: Vec<bytes::Bytes>,
}

impl Stored {
    pub(super) fn decode(&self) -> Result<ChangeRecord> {
        ChangeRecord::decode(&self.values)
    }
}

impl LogReader {
    pub(super) fn new(at: u64, keyspaces: Arc<[u32]>) -> Self {
        Self::continuing(at, keyspaces, &[], Some(LogPosition::after(at - 1)))
    }

    /// The first values have been read already.
    pub(super) fn continuing(
        at: u64,
        keyspaces: Arc<[u32]>,
        first: &[LogValue],
        next_page: Option<LogPosition>,
    ) -> Self {
        Self { at, keyspaces, page: first.iter().cloned().collect(), next_page }
    }

    pub(super) async fn next(&mut self, history: &dyn Replication) -> Result<Option<Stored>> {
        let mut values = Vec::new();
        loop {
            if let Some(LogValue { keyspace, value, .. }) = self.page.pop_front() {
                let is_last = ChangeRecord::is_last(&value);
                values.push(value);
                if is_last {
                    return Ok(Some(Stored { keyspace, values }));
                }
            } else if let Some(from) = self.next_page.take() {
                let (page, end) = history.change_log(Some(&self.keyspaces), from, self.at).await?;
                (self.page, self.next_page) = (page.into(), Some(end).filter(|end| end.key.is_some()));
            } else if values.is_empty() {
                return Ok(None);
            } else {
                return Err(SqlError::internal("a change record is incomplete"));
            }
        }
    }
}
