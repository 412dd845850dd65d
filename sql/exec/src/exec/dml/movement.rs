//! Finds a row that has moved while a statement waited for it. Skipping it like a deleted row would lose the statement's change.
//!
//! A transaction that changes a row's key also writes a forwarding record, in the catalog's keyspace. A table has a fixed number of
//! slots for these, chosen by the old key. A statement that misses a row reads that slot:
//!
//! | the slot | the row |
//! |---|---|
//! | has the row's new key | is locked there |
//! | is unchanged since the snapshot | was deleted |
//! | has any other record | may have moved: `40001`, as PostgreSQL reports for a row that has left its partition |
//!
//! **Caveats:** two transactions above `READ COMMITTED` conflict if they write the same slot. Below cluster version 8 there is only a
//! flag for each partition and hypertable that a row has ever left.

use super::member::Layout;
use super::write::own_version;
use crate::exec::{Exec, table_access};
use crate::kv::repeat_if_unknown;
use bytes::Bytes;
use std::collections::BTreeSet;
use trandb_sql_catalog::catalog::{TEMPORARY, Table};
use trandb_sql_catalog::row_version::{RowVersion, checksum};
use trandb_sql_catalog::store::{CATALOG, FORWARDING, Lock, LockMode, Reading};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::{Result, SqlError, state};

/// The forwarding records of one table.
const SLOTS: u32 = 4096;

/// The size of a row's identity and the checksum of its old key.
const ORIGIN_BYTES: usize = 8;

/// A row's key and version, as a statement has seen them.
type Sought<'a> = (&'a Bytes, RowVersion);

fn slot_of(key: &[u8]) -> u32 {
    checksum(&[key]) % SLOTS
}

fn record_key(table: &Table, key: &[u8]) -> Bytes {
    format!("{FORWARDING}{}/{}", table.id, slot_of(key)).into()
}

/// Whether the rows of a table keep their identity. Compression removes it.
fn has_identities(table: &Table) -> bool {
    table_access(table).partitioning_column(table).is_none()
}

/// Whether a stored row is a version of the sought one, and not another row that has taken its key.
pub(super) fn is_same_row(table: &Table, (key, version): Sought<'_>, row: &StoredRow) -> bool {
    version == row.version && *key == row.key
        || !has_identities(table)
        || version.identity(key) == row.version.identity(&row.key)
}

/// Records that a row leaves its key, for `new_key` or for another partition.
///
/// A record is the writer's `xmin`, followed by the row's identity, a checksum of its old key, and its new key in this table.
pub(super) async fn record(
    table: &Table,
    row: &StoredRow,
    new_key: Option<&Bytes>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    if table.schema == TEMPORARY {
        return Ok(());
    }
    if !exec.database.has_version_8() && row.version == RowVersion::NONE {
        return if new_key.is_none() || !has_identities(table) {
            set_flag(table, exec).await
        } else {
            Ok(())
        };
    }
    if !exec.pending().moved_from.insert((table.id, slot_of(&row.key))) {
        return Ok(());
    }

    let mut record = own_version(exec).xmin().to_be_bytes().to_vec();
    // Key-value requests can read the record, but not a table with row-level security.
    if has_identities(table) && !table.security.is_enabled {
        record.extend(origin(row.version.identity(&row.key), &row.key));
        record.extend_from_slice(new_key.map_or(&[][..], |key| &key[..]));
    }
    exec.store.put(&CATALOG.into(), record_key(table, &row.key), Some(record.into()), None).await
}

fn origin(identity: u32, key: &[u8]) -> [u8; ORIGIN_BYTES] {
    (u64::from(identity) << 32 | u64::from(checksum(&[key]))).to_be_bytes()
}

/// Locks the rows that are no longer at their keys, unless they were deleted. None if one is locked and the statement does not wait.
pub(super) async fn follow(
    layout: &Layout,
    gone: &[Sought<'_>],
    (mode, wait): (LockMode, LockWait),
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Option<StoredRow>>>> {
    let table = &layout.table;
    let may_be_flagged = layout.is_tree && table.is_partition() || !has_identities(table);
    if may_be_flagged && !exec.database.has_version_8() && is_flagged(table, exec).await? {
        return Err(may_have_moved());
    }

    let keys = gone.iter().map(|(key, _)| record_key(table, key)).collect();
    let records = exec.store.get_all(&CATALOG.into(), keys, Reading::Current).await?;
    let mut rows = Vec::with_capacity(gone.len());
    for (&sought, record) in gone.iter().zip(records) {
        let (mut key, mut visited, mut found) = (sought.0.clone(), BTreeSet::new(), None);
        while record.is_some()
            && found.is_none()
            && visited.insert(key.clone())
            && let Some(next) = forwarded(table, &key, sought.1.identity(sought.0), exec).await?
        {
            key = next;
            let read = |value: Option<Bytes>| -> Result<Option<StoredRow>> {
                let row = value.map(|value| read_row(table, key.clone(), value)).transpose()?;
                Ok(row.filter(|row| is_same_row(table, sought, row)))
            };
            // Another row may have that key by now, and must not be locked.
            if read(exec.store.get(&table.rows.keyspace, key.clone(), Reading::Current).await?)?.is_some() {
                let locked = exec.try_lock(&table.rows.keyspace, &key, Lock::Present(mode), wait).await?;
                let Some(value) = locked else { return Ok(None) };
                found = read(value)?;
            }
        }
        rows.push(found);
    }
    Ok(Some(rows))
}

/// The key that a row has moved to from this one. None if it has not moved.
async fn forwarded(table: &Table, key: &Bytes, identity: u32, exec: &mut Exec<'_>) -> Result<Option<Bytes>> {
    let slot = record_key(table, key);
    let Some(record) = exec.store.get(&CATALOG.into(), slot.clone(), Reading::Current).await? else {
        return Ok(None);
    };
    match record.get(size_of::<u32>()..).and_then(|rest| rest.strip_prefix(&origin(identity, key))) {
        Some([]) => Err(may_have_moved()),
        Some(new_key) => Ok(Some(record.slice_ref(new_key))),
        None if is_new(slot, &record, exec).await? => Err(may_have_moved()),
        None => Ok(None),
    }
}

/// Fails if the row that a foreign key check has waited for may have left its partition.
pub(super) async fn require_in_partition(table: &Table, key: &Bytes, exec: &mut Exec<'_>) -> Result<()> {
    let slot = record_key(table, key);
    if table.is_partition()
        && let Some(record) = exec.store.get(&CATALOG.into(), slot.clone(), Reading::Current).await?
        && record.len() <= size_of::<u32>() + ORIGIN_BYTES
        && is_new(slot, &record, exec).await?
    {
        return Err(may_have_moved());
    }
    Ok(())
}

/// Whether another transaction may have written a slot since the snapshot. The transaction's own record would hide that.
async fn is_new(slot: Bytes, record: &Bytes, exec: &mut Exec<'_>) -> Result<bool> {
    let is_own = record.starts_with(&own_version(exec).xmin().to_be_bytes());
    Ok(is_own || exec.store.get(&CATALOG.into(), slot, Reading::Snapshot).await?.as_ref() != Some(record))
}

fn may_have_moved() -> SqlError {
    let message =
        "tuple to be locked was deleted or moved to another partition or key due to concurrent update";
    SqlError::new(state::SERIALIZATION_FAILURE, message)
}

fn flag_of(table: &Table) -> Bytes {
    format!("moved-from-{}", table.id).into()
}

async fn is_flagged(table: &Table, exec: &Exec<'_>) -> Result<bool> {
    Ok(repeat_if_unknown(|| exec.database.number(flag_of(table))).await? != 0)
}

/// Sets the flag outside of the transaction, before that can commit.
async fn set_flag(table: &Table, exec: &mut Exec<'_>) -> Result<()> {
    if exec.pending().moved_from.insert((table.id, SLOTS)) && !is_flagged(table, exec).await? {
        repeat_if_unknown(|| exec.database.set(flag_of(table), 1)).await?;
    }
    Ok(())
}
