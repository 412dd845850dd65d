//! Keeps automatic indexes from using up the size limits of a transaction.
//!
//! The first entry doubles the limits. Entries may take a fraction of the original limits. Beyond that, the transaction marks the indexes
//! as incomplete instead.

use crate::operators::Exec;
use trandb_sql_catalog::definitions::Index;
use trandb_sql_catalog::index::{Entry, markers};
use trandb_sql_catalog::store::TransactionSize;
use trandb_sql_types::error::Result;

/// The limits are this many times the share of entries. The margin covers their locks, their copies in savepoints, and reads.
const SHARES: u64 = 5;

/// After each such number of entries, the node must have this many bytes free for each entry so far, which the commit needs.
const CHECK_EVERY: u64 = 50_000;
const COMMIT_BYTES_PER_ENTRY: u64 = 512;

/// Counts work for automatic indexes. False if the transaction cannot afford it.
async fn charge(work: TransactionSize, exec: &mut Exec<'_>) -> Result<bool> {
    let limits = exec.database.transaction_limits();
    let writes = &mut exec.store.automatic;
    let before = writes.size;
    let (operations, bytes) = (before.operations + work.operations, before.bytes + work.bytes);
    let lacks_memory = before.operations / CHECK_EVERY < operations / CHECK_EVERY
        && !exec.database.has_memory_for(operations * COMMIT_BYTES_PER_ENTRY);
    writes.size = TransactionSize { operations, bytes };
    writes.is_exhausted |=
        lacks_memory || operations > limits.operations / SHARES || bytes > limits.bytes / SHARES;

    let is_affordable = !writes.is_exhausted;
    if before.operations == 0 {
        exec.store.double_limits().await?;
    }
    Ok(is_affordable)
}

/// Marks an index as incomplete, within the transaction.
async fn abandon(index: &Index, exec: &mut Exec<'_>) -> Result<()> {
    if exec.store.automatic.abandoned.insert(index.keyspace.clone()) {
        let marker = markers::of_transaction(exec.database.random());
        exec.store.write(&index.keyspace, marker, Some(Default::default())).await?;
    }
    Ok(())
}

/// Whether to write or delete an entry of an automatic index. If not, the index has a marker.
pub(super) async fn is_maintained(index: &Index, entry: &Entry, exec: &mut Exec<'_>) -> Result<bool> {
    let work = TransactionSize { operations: 1, bytes: (entry.key.len() + entry.value.len()) as u64 };
    if charge(work, exec).await? { Ok(true) } else { abandon(index, exec).await.map(|()| false) }
}
