//! A very large write stops maintaining automatic indexes, so that their entries do not use up the size of its transaction.

use crate::catalog::{Index, ObjectId};
use crate::error::Result;
use crate::exec::Exec;
use crate::index::markers;
use std::collections::BTreeSet;

/// The entries that a statement writes to automatic indexes: a fifth of the default `txn.ops_max`.
const ENTRIES_MAX: u64 = 2_000_000;

/// After each such number of entries, the node must have this many bytes free for each entry so far, which the commit needs.
const CHECK_EVERY: u64 = 50_000;
const COMMIT_BYTES_PER_ENTRY: u64 = 512;

/// A statement's writes to automatic indexes.
#[derive(Debug, Default)]
pub(super) struct AutomaticWrites {
    entries: u64,
    is_exhausted: bool,
    abandoned: BTreeSet<ObjectId>,
}

/// Whether to write an entry of an automatic index. If not, the index has a marker, which is rolled back only with the statement.
pub(super) async fn is_maintained(index: &Index, exec: &mut Exec<'_>) -> Result<bool> {
    let entries = exec.pending().automatic.entries + 1;
    let lacks_memory = entries.is_multiple_of(CHECK_EVERY)
        && !exec.database.has_memory_for(entries * COMMIT_BYTES_PER_ENTRY);
    let writes = &mut exec.pending().automatic;
    writes.entries = entries;
    writes.is_exhausted |= lacks_memory || entries > ENTRIES_MAX;
    if !writes.is_exhausted {
        return Ok(true);
    }
    if writes.abandoned.insert(index.id) {
        let marker = markers::of_statement(exec.database.random());
        exec.store.put(&index.keyspace, marker, Some(Default::default()), None).await?;
    }
    Ok(false)
}
