//! Loads a keyspace that no other session writes, in sorted batches that its partitions store as blocks of a run.
//!
//! ```text
//! push, push, … ─▶ advance, until false ─▶ push, push, … ─▶ flush ─▶ advance, until false
//! ```
//!
//! Each call of `advance` is short, so that the caller can notice a cancellation. After an error, any of the puts may be missing.

mod runs;
mod stream;

use super::Database;
use bytes::Bytes;
use std::sync::Arc;
use stream::Stream;
use trandb_sql_catalog::encoding::LARGE_VALUES;
use trandb_sql_catalog::store::KeyspaceName;
use trandb_sql_types::error::{Result, SqlError};

/// See the [module](self).
pub struct SortedLoad {
    rows: Stream,
    /// Their keys follow those of all rows. In one stream with these, they would put ascending rows out of order.
    large_values: Stream,
}

impl SortedLoad {
    pub fn new(
        database: Arc<dyn Database>,
        keyspace: KeyspaceName,
        statement_bytes_max: usize,
        duplicate: SqlError,
    ) -> Self {
        Self {
            rows: Stream::new(database.clone(), keyspace.clone(), statement_bytes_max, duplicate.clone()),
            large_values: Stream::new(database, keyspace, statement_bytes_max / 2, duplicate),
        }
    }

    /// Adds a put. It replaces an earlier one of its key, unless the key must be new.
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8], is_new: bool) {
        let stream = if key.starts_with(LARGE_VALUES) { &mut self.large_values } else { &mut self.rows };
        stream.push(key, value, is_new);
    }

    /// The memory that it holds between two rounds of [`Self::advance`].
    pub fn bytes(&self) -> usize {
        self.rows.bytes() + self.large_values.bytes()
    }

    /// Makes [`Self::advance`] continue until all puts are durable.
    pub fn flush(&mut self) {
        self.rows.flush();
        self.large_values.flush();
    }

    /// Makes [`Self::advance`] free the memory that the load holds.
    pub fn shrink(&mut self) {
        self.rows.shrink();
        self.large_values.shrink();
    }

    /// After the error for a duplicate: the key and value of the put that has caused it, if that is known.
    pub fn take_duplicate(&mut self) -> Option<(Bytes, Bytes)> {
        self.rows.duplicate_put.take()
    }

    /// Does a part of the work that is due. Returns whether there may be more.
    ///
    /// # Errors
    /// The load's error for a duplicate, and database errors.
    pub async fn advance(&mut self) -> Result<bool> {
        Ok(self.rows.advance().await? || self.large_values.advance().await?)
    }
}
