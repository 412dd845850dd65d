//! Executes the operations of the native protocol. [`TxnOp`] describes each one.

use crate::Storage;
use crate::keys::{EncodedWrite, encode_in, get_all, put};
use crate::locks::lock;
use crate::scan::page;
use trandb_api::txn::ReadMode;
use trandb_cluster::txn::{Coordinator, Keep, LockMode, TxnKey, TxnOp, TxnResponse, TxnWrite, WhenBusy};
use trandb_cluster::wire::Versioned;
use trandb_cluster::{EncodedKey, Error, Timestamp};

/// Executes one operation.
///
/// # Errors
/// `conflict` when the transaction is a deadlock's victim or its snapshot is gone: then it can only be run again. After the errors of its
/// reads, `condition_failed` and `too_large` it stays open.
pub async fn run(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    op: TxnOp,
) -> Result<TxnResponse, Error> {
    begin(storage, core, !matches!(op, TxnOp::Write(_))).await?;
    match op {
        TxnOp::Get(key) => {
            let keys = [encode(storage, &key)?];
            Ok(TxnResponse::Value(get_all(storage, core, &keys, ReadMode::Snapshot).await?.pop().flatten()))
        }
        TxnOp::GetForUpdate(key) => for_update(storage, core, &key).await.map(TxnResponse::Value),
        TxnOp::Lock(key) => for_update(storage, core, &key).await.map(|_| TxnResponse::Done),
        TxnOp::Write(write) => {
            let writes = vec![encode_write(storage, write)?];
            match put(storage, core, writes).await? {
                (1, _) => Ok(TxnResponse::Done),
                (_, current) => Err(condition_failed(current)),
            }
        }
        TxnOp::Writes(writes) => {
            let writes =
                writes.into_iter().map(|write| encode_write(storage, write)).collect::<Result<_, _>>()?;
            Ok(TxnResponse::Upto(put(storage, core, writes).await?.0))
        }
        TxnOp::Scan(scan) => page(storage, core, scan, ReadMode::Snapshot).await.map(TxnResponse::Page),
    }
}

/// Counts an operation. At the level read committed, one that `reads` gets a snapshot of its own.
async fn begin(storage: &mut impl Storage, core: &mut Coordinator, reads: bool) -> Result<(), Error> {
    core.count_op()?;
    if reads && core.wants_own_snapshots() {
        core.set_statement_snapshot(storage.timestamp().await?);
    }
    Ok(())
}

/// Executes several gets at once. Each counts as an operation.
pub(crate) async fn get_together(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[TxnKey],
) -> Result<Vec<Option<Versioned>>, Error> {
    begin(storage, core, true).await?;
    core.check_limits(keys.len().saturating_sub(1), 0, 0)?;
    let keys: Vec<EncodedKey> = keys.iter().map(|key| encode(storage, key)).collect::<Result<_, _>>()?;
    get_all(storage, core, &keys, ReadMode::Snapshot).await
}

/// Encodes a key.
///
/// # Errors
/// Its keyspace is missing, or the key is invalid.
pub fn encode(storage: &mut impl Storage, key: &TxnKey) -> Result<EncodedKey, Error> {
    encode_in(storage.keyspace(key.keyspace.as_deref())?, &key.key)
}

fn encode_write(storage: &mut impl Storage, write: TxnWrite) -> Result<EncodedWrite, Error> {
    Ok((encode(storage, &write.key)?, write.value, write.condition, write.lifetime))
}

/// Locks a key and returns its newest value, which must not change before the commit, at any level.
async fn for_update(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    key: &TxnKey,
) -> Result<Option<Versioned>, Error> {
    let wanted = vec![(encode(storage, key)?, LockMode::Exclusive, Keep::All)];
    let values = lock(storage, core, wanted, WhenBusy::Queue, false).await?;
    values
        .and_then(|mut values| values.pop())
        .ok_or_else(|| Error::internal("a queued lock request returned no value"))
}

/// The client error for a failed condition. Within a transaction, version 0 denotes its own write.
pub fn condition_failed(current: Option<Timestamp>) -> Error {
    Error::condition_failed(match current {
        Some(Timestamp::ZERO) => "the transaction itself has written the key".to_owned(),
        Some(version) => format!("the key's version is {version}"),
        None => "the key has no value".to_owned(),
    })
}
