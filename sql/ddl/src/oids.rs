//! Allocates OIDs. Each allocation is a replicated write, so a transaction that creates many objects takes them in growing blocks.

use crate::NEXT_ID;
use bytes::Bytes;
use futures_util::lock::Mutex;
use std::ops::Range;
use trandb_sql_catalog::definitions::{FIRST_ID, OBJECT_ID_END, ObjectId};
use trandb_sql_exec::kv::Database;
use trandb_sql_types::error::{Result, SqlError, state};

const BLOCK_MAX: i64 = 64;

/// The OIDs that a transaction has reserved. At most a third of them stay unused.
#[derive(Default)]
pub struct OidAllocator(Mutex<Reserved>);

#[derive(Default)]
struct Reserved {
    /// Values of the counter.
    unused: Range<i64>,
    used: i64,
}

impl OidAllocator {
    /// Returns the OID of a new object or keyspace.
    pub(crate) async fn allocate(&self, database: &dyn Database) -> Result<ObjectId> {
        let mut reserved = self.0.lock().await;
        if reserved.unused.is_empty() {
            let count = (reserved.used / 2).clamp(1, BLOCK_MAX);
            let end = database.allocate(Bytes::from_static(NEXT_ID), count).await? + 1;
            reserved.unused = end - count..end;
        }
        reserved.used += 1;

        let id = reserved.unused.next().and_then(|number| u32::try_from(number).ok()?.checked_add(FIRST_ID));
        id.filter(|id| *id < OBJECT_ID_END)
            .ok_or_else(|| SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "no OIDs are left for new objects"))
    }
}
