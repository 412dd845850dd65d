//! Detects that an awaited row may have moved to another partition. Skipping it like a deleted row would lose the statement's change.
//!
//! A moved row leaves nothing behind. So its partition gets a flag, outside of the transaction and before that can commit.
//!
//! The same goes for a row whose access method partitions it by an updated column, because that is part of its key.
//!
//! **Caveat:** the flag is never cleared, so a concurrent `DELETE` in such a partition also counts as a move.

use crate::exec::{Exec, table_access};
use crate::kv::repeat_if_unknown;
use bytes::Bytes;
use trandb_sql_catalog::catalog::{TEMPORARY, Table};
use trandb_sql_types::error::{Result, SqlError, state};

fn flag_of(partition: &Table) -> Bytes {
    format!("moved-from-{}", partition.id).into()
}

async fn is_flagged(partition: &Table, exec: &Exec<'_>) -> Result<bool> {
    Ok(repeat_if_unknown(|| exec.database.number(flag_of(partition))).await? != 0)
}

/// Called before a row leaves a partition.
pub(super) async fn flag(partition: &Table, exec: &mut Exec<'_>) -> Result<()> {
    if partition.schema != TEMPORARY
        && exec.pending().moved_from.insert(partition.id)
        && !is_flagged(partition, exec).await?
    {
        repeat_if_unknown(|| exec.database.set(flag_of(partition), 1)).await?;
    }
    Ok(())
}

/// Called for a row that was found through a parent table, and is gone now that it is locked.
pub(super) async fn require_deleted(table: &Table, key: &Bytes, exec: &Exec<'_>) -> Result<()> {
    let is_own_change = exec.written.as_ref().is_some_and(|written| written.has_touched(table, key));
    if (table.is_partition() || table_access(table).partitioning_column(table).is_some())
        && !is_own_change
        && is_flagged(table, exec).await?
    {
        let message = "tuple to be locked was deleted or moved to another partition due to concurrent update";
        return Err(SqlError::new(state::SERIALIZATION_FAILURE, message));
    }
    Ok(())
}
