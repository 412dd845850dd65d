//! Finds a row that has moved while a statement waited for it. Skipping it like a deleted row would lose the statement's change.
//!
//! A transaction that changes a row's key also writes a forwarding record, in the catalog's keyspace. A table has a fixed number of
//! slots for these, chosen by the old key. Above `READ COMMITTED`, two writers of a slot would conflict, so each session has one slot of
//! its own instead. A statement that misses a row reads the slot of its key, and those of the sessions:
//!
//! | the slots | the row |
//! |---|---|
//! | have the row's new key | is locked there |
//! | are unchanged since the snapshot | was deleted |
//! | have any other new record | may have moved: a small table is searched for it; otherwise `40001`, as for a row that has left its partition |
//!
//! For a cursor, the snapshot is the one at which it found its rows.

use super::large::read_locked;
use super::member::Layout;
use super::write::own_version;
use crate::operators::keys::after;
use crate::operators::{BATCH, Exec, table_access};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::{TEMPORARY, Table};
use trandb_sql_catalog::row_version::{RowVersion, checksum};
use trandb_sql_catalog::store::{
    CATALOG, FORWARDING, Lock, LockMode, Range, ReadMode, ReadScope, stored_range,
};
use trandb_sql_catalog::stored::{StoredRow, row_key};
use trandb_sql_expr::plan::LockWait;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

/// The slots of one table for keys.
const SLOTS: u32 = 4096;

/// Those for sessions, which share a slot if their process IDs differ by a multiple of this prime.
const SESSION_SLOTS: i32 = 4093;

/// A search for a row whose record was overwritten reads so many pages at most, and is repeated so often while the row moves on.
const SEARCH_PAGES_MAX: usize = 4;
const SEARCHES_MAX: usize = 16;

/// The size of a row's identity and the checksum of its old key.
const ORIGIN_BYTES: usize = 8;

/// Forwarding records by their keys.
type Slots = BTreeMap<Bytes, Bytes>;

/// A row's key and version, as a statement has seen them.
type SeenRow<'a> = (&'a Bytes, RowVersion);

fn slot_of(key: &[u8]) -> u32 {
    checksum(&[key]) % SLOTS
}

fn record_key(table: &Table, key: &[u8]) -> Bytes {
    format!("{FORWARDING}{}/{}", table.id, slot_of(key)).into()
}

fn session_prefix(table: &Table) -> String {
    format!("{FORWARDING}{}/session/", table.id)
}

/// Whether the rows of a table keep their identity. Compression removes it.
fn has_identities(table: &Table) -> bool {
    table_access(table).partitioning_column(table).is_none()
}

/// Whether a stored row is a version of the sought one, and not another row that has taken its key.
pub(super) fn is_same_row(table: &Table, (key, version): SeenRow<'_>, row: &StoredRow) -> bool {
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
    let (slot, key) = if exec.store.has_single_snapshot() {
        let session = exec.environment.connection.rem_euclid(SESSION_SLOTS);
        (SLOTS + 1, format!("{}{session}", session_prefix(table)).into())
    } else {
        (slot_of(&row.key), record_key(table, &row.key))
    };
    if !exec.pending().moved_from.insert((table.id, slot)) {
        return Ok(());
    }

    let mut record = own_version(exec).xmin().to_be_bytes().to_vec();
    // Key-value requests can read the record, but not a table with row-level security.
    if has_identities(table) && !table.security.is_enabled {
        record.extend(origin(row.version.identity(&row.key), &row.key));
        record.extend_from_slice(new_key.map_or(&[][..], |key| &key[..]));
    }
    exec.store.write(&CATALOG.into(), key, Some(record.into())).await
}

fn origin(identity: u32, key: &[u8]) -> [u8; ORIGIN_BYTES] {
    (u64::from(identity) << 32 | u64::from(checksum(&[key]))).to_be_bytes()
}

/// Locks the rows that are no longer at their keys, unless they were deleted. None if one is locked and the statement does not wait.
pub(super) async fn follow(
    layout: &Layout,
    gone: &[SeenRow<'_>],
    (mode, wait): (LockMode, LockWait),
    exec: &mut Exec<'_>,
) -> Result<Option<Vec<Option<StoredRow>>>> {
    let table = &layout.table;

    let keys: Vec<_> = gone.iter().map(|(key, _)| record_key(table, key)).collect();
    let records = exec.store.get_all(&CATALOG.into(), &keys, ReadMode::Current).await?;
    let of_sessions = session_records(table, exec).await?;
    let mut rows = Vec::with_capacity(gone.len());
    for (&sought, record) in gone.iter().zip(records) {
        let (mut key, identity) = (sought.0.clone(), sought.1.identity(sought.0));
        let may_have_record = record.is_some()
            || of_sessions.iter().any(|record| record.is_new || record.new_key(identity, &key).is_some());
        let (mut visited, mut found, mut searches) = (BTreeSet::from([key.clone()]), None, 0);
        while may_have_record && found.is_none() {
            let next = match forwarded(table, &key, identity, exec).await? {
                Forwarding::None => None,
                Forwarding::To { key, .. } if visited.insert(key.clone()) => Some(key),
                // The row had returned to a key before the snapshot, and was deleted there.
                Forwarding::To { is_new: false, .. } => None,
                _ if searches < SEARCHES_MAX => {
                    searches += 1;
                    search(table, sought, exec).await?
                }
                _ => return Err(may_have_moved()),
            };
            let Some(next) = next else { break };
            key = next;
            let is_sought = |row: &StoredRow| is_same_row(table, sought, row);
            let value = exec.store.get(&table.rows.keyspace, &key, ReadMode::Current).await?;
            // Another row may have that key by now, and must not be locked.
            if is_version_of(table, sought, &key, value, exec).await? {
                let locked = exec.try_lock(&table.rows.keyspace, &key, Lock::Present(mode), wait).await?;
                let Some(value) = locked else { return Ok(None) };
                found = read_locked(table, key.clone(), value, |_| false, exec).await?.filter(is_sought);
            }
        }
        rows.push(found);
    }
    Ok(Some(rows))
}

/// The contents of a slot.
struct Record {
    bytes: Bytes,
    /// Another transaction may have written the slot since the snapshot.
    is_new: bool,
}

impl Record {
    /// The transaction's own record counts as new, because it would hide one that is.
    fn new(bytes: Bytes, at_snapshot: Option<&Bytes>, exec: &Exec<'_>) -> Self {
        let is_own = bytes.starts_with(&own_version(exec).xmin().to_be_bytes());
        Self { is_new: is_own || at_snapshot != Some(&bytes), bytes }
    }

    /// None if it is about another row, and empty if the row has left its partition.
    fn new_key(&self, identity: u32, key: &[u8]) -> Option<Bytes> {
        let new_key = self.bytes.get(size_of::<u32>()..)?.strip_prefix(&origin(identity, key))?;
        Some(self.bytes.slice_ref(new_key))
    }
}

/// The records that may be about the row at a key.
async fn records_for(table: &Table, key: &[u8], exec: &mut Exec<'_>) -> Result<Vec<Record>> {
    let (mut records, slot) = (session_records(table, exec).await?, record_key(table, key));
    if let Some(bytes) = exec.store.get(&CATALOG.into(), &slot, ReadMode::Current).await? {
        let at_snapshot = exec.store.get(&CATALOG.into(), &slot, ReadMode::Snapshot).await?;
        records.push(Record::new(bytes, at_snapshot.as_ref(), exec));
    }
    Ok(records)
}

async fn session_records(table: &Table, exec: &mut Exec<'_>) -> Result<Vec<Record>> {
    let current = read_slots(session_prefix(table), ReadMode::Current, exec).await?;
    if current.is_empty() {
        return Ok(Vec::new());
    }
    let at_snapshot = read_slots(session_prefix(table), ReadMode::Snapshot, exec).await?;
    Ok(current.into_iter().map(|(slot, bytes)| Record::new(bytes, at_snapshot.get(&slot), exec)).collect())
}

async fn read_slots(prefix: String, read_mode: ReadMode, exec: &mut Exec<'_>) -> Result<Slots> {
    let prefix = Bytes::from(prefix);
    let (end, mut next, mut slots) = (after(&prefix), Some(prefix), BTreeMap::new());
    while let Some(start) = next {
        let range = Range { keyspace: CATALOG.into(), start, end: end.clone(), limit: BATCH, read_mode };
        let page = exec.store.scan(range).await?;
        slots.extend(page.entries);
        next = page.next;
    }
    Ok(slots)
}

/// What the records say about a row that is not at a key.
enum Forwarding {
    /// It has not moved.
    None,
    /// `is_new` if it has moved since the snapshot.
    To { key: Bytes, is_new: bool },
    /// Its record may have been overwritten, or names no key.
    Unknown,
}

async fn forwarded(table: &Table, key: &Bytes, identity: u32, exec: &mut Exec<'_>) -> Result<Forwarding> {
    let mut records = records_for(table, key, exec).await?;
    let is_new = records.iter().any(|record| record.is_new);
    records.retain(|record| record.is_new == is_new);
    Ok(match records.iter().find_map(|record| record.new_key(identity, key)) {
        Some(key) if !key.is_empty() => Forwarding::To { key, is_new },
        None if !is_new => Forwarding::None,
        _ => Forwarding::Unknown,
    })
}

/// The key of a row in a new snapshot of its table. None if it has been deleted.
async fn search(table: &Table, sought: SeenRow<'_>, exec: &mut Exec<'_>) -> Result<Option<Bytes>> {
    if !has_identities(table) || table.is_partition() || table.security.is_enabled {
        return Err(may_have_moved());
    }
    exec.store.await_predecessors().await?;
    let (keyspace, mut reader) = (&table.rows.keyspace, exec.database.reader(ReadScope::More, None)?);
    let mut start = Bytes::new();
    for _ in 0..SEARCH_PAGES_MAX {
        let range = Range {
            keyspace: keyspace.clone(),
            start,
            end: None,
            limit: BATCH,
            read_mode: ReadMode::Snapshot,
        };
        let page = reader.scan(stored_range(range), false).await?;
        for (key, value) in page.entries {
            if !is_version_of(table, sought, &key, Some(value), exec).await? {
                continue;
            }
            // Another row may have the same identity by chance.
            let earlier = exec.store.get(keyspace, &key, ReadMode::Snapshot).await?;
            if key == *sought.0 || !is_version_of(table, sought, &key, earlier, exec).await? {
                return Ok(Some(key));
            }
        }
        let Some(next) = page.next else { return Ok(None) };
        start = next;
    }
    Err(may_have_moved())
}

async fn is_version_of(
    table: &Table,
    sought: SeenRow<'_>,
    key: &Bytes,
    value: Option<Bytes>,
    exec: &mut Exec<'_>,
) -> Result<bool> {
    let row = read_locked(table, key.clone(), value, |_| false, exec).await?;
    Ok(row.is_some_and(|row| is_same_row(table, sought, &row)))
}

/// Follows a `WHERE CURRENT OF` that has changed nothing. Fails if the cursor's row exists with another key, because the clause
/// searches by the fetched one. `fetched` has the values of that key, and the row's version.
///
/// # Errors
/// `0A000`, and database errors.
pub async fn require_fetched_key(table: &Table, fetched: &[Value], exec: &mut Exec<'_>) -> Result<()> {
    let Some((version, values)) = fetched.split_last().filter(|_| has_identities(table)) else {
        return Ok(());
    };
    let mut row = vec![Value::Null; table.columns.len()];
    table.key_places().zip(values).for_each(|(place, value)| row[place] = value.clone());
    let fetched_key = row_key(table, &row);
    let sought = (&fetched_key, RowVersion::of(version).unwrap_or_default());

    // A trigger or a policy has skipped the row.
    let keyspace = &table.rows.keyspace;
    let value = exec.store.get(keyspace, &fetched_key, ReadMode::Snapshot).await?;
    if is_version_of(table, sought, &fetched_key, value, exec).await? {
        return Ok(());
    }

    let mut next = Some(Bytes::new());
    while let Some(start) = next {
        let range = Range {
            keyspace: keyspace.clone(),
            start,
            end: None,
            limit: BATCH,
            read_mode: ReadMode::Snapshot,
        };
        let page = exec.store.scan(stored_range(range)).await?;
        for (key, value) in page.entries {
            if is_version_of(table, sought, &key, Some(value), exec).await? {
                return Err(SqlError::unsupported("WHERE CURRENT OF a row whose primary key has changed"));
            }
        }
        next = page.next;
    }
    Ok(())
}

/// Fails if the row that a foreign key check has waited for may have left its partition.
pub(super) async fn require_in_partition(table: &Table, key: &Bytes, exec: &mut Exec<'_>) -> Result<()> {
    let has_left = |record: &Record| record.is_new && record.bytes.len() <= size_of::<u32>() + ORIGIN_BYTES;
    if table.is_partition() && records_for(table, key, exec).await?.iter().any(has_left) {
        return Err(may_have_moved());
    }
    Ok(())
}

fn may_have_moved() -> SqlError {
    let message =
        "tuple to be locked was deleted or moved to another partition or key due to concurrent update";
    SqlError::new(state::SERIALIZATION_FAILURE, message)
}
