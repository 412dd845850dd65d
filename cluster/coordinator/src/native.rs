//! Executes the operations of the native protocol. [`TxnOp`] describes each one.

use crate::Storage;
use crate::keys::{EncodedWrite, control, encode_in, get_all, put, take_due_check_time};
use crate::locks::{lock, waiting};
use crate::scan::{page, written};
use std::time::Duration;
use trandb_api::txn::{Control, ReadMode};
use trandb_cluster::txn::{
    Coordinator, Keep, LockMode, SqlOp, TxnKey, TxnOp, TxnResponse, TxnWrite, WhenBusy,
};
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
    core.count_op()?;
    if core.wants_own_snapshots() && !matches!(op, TxnOp::Write(_)) {
        core.set_statement_snapshot(storage.timestamp().await?);
    }
    match op {
        TxnOp::Statement => {
            if core.wants_statement_snapshots() {
                core.set_statement_snapshot(storage.timestamp().await?);
            }
            Ok(TxnResponse::Done)
        }
        TxnOp::Checked(op) => match *op {
            TxnOp::Get(key) => {
                let keys = [encode(storage, &key)?];
                Ok(TxnResponse::Value(
                    get_all(storage, core, &keys, ReadMode::Checked).await?.pop().flatten(),
                ))
            }
            TxnOp::GetAll(keys) => {
                let keys = encode_all(storage, core, &keys)?;
                get_all(storage, core, &keys, ReadMode::Checked).await.map(TxnResponse::Values)
            }
            TxnOp::Scan(scan) => page(storage, core, scan, ReadMode::Checked).await.map(TxnResponse::Page),
            _ => Err(Error::invalid("only a get or a scan can be checked")),
        },
        TxnOp::Get(key) => {
            let keys = [encode(storage, &key)?];
            Ok(TxnResponse::Value(get_all(storage, core, &keys, ReadMode::Snapshot).await?.pop().flatten()))
        }
        TxnOp::GetForUpdate(key) => for_update(storage, core, &key).await.map(TxnResponse::Value),
        TxnOp::Lock(key) => for_update(storage, core, &key).await.map(|_| TxnResponse::Done),
        TxnOp::GetAll(keys) => {
            let keys = encode_all(storage, core, &keys)?;
            get_all(storage, core, &keys, ReadMode::Snapshot).await.map(TxnResponse::Values)
        }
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
        TxnOp::Close(keyspace) => {
            core.close(storage.keyspace(Some(&keyspace))?);
            Ok(TxnResponse::Done)
        }
        TxnOp::Sql(op) => run_sql(storage, core, op).await,
    }
}

async fn run_sql(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    op: SqlOp,
) -> Result<TxnResponse, Error> {
    let keys = encode_all(storage, core, op.keys())?;
    let done = |()| TxnResponse::Done;
    match op {
        SqlOp::Lock { mode, keep, wait_ms, .. } => {
            let (count, when_busy) = (keys.len(), waiting(core, Duration::from_millis(wait_ms.into())));
            let wanted = keys.into_iter().map(|key| (key, mode, keep)).collect();
            let Some(values) = lock(storage, core, wanted, when_busy, false).await? else {
                core.uncount_ops(count.saturating_sub(1));
                return Ok(TxnResponse::Done);
            };
            Ok(TxnResponse::Values(values))
        }
        SqlOp::GetCurrent(_) => {
            get_all(storage, core, &keys, ReadMode::Current).await.map(TxnResponse::Values)
        }
        SqlOp::ScanCurrent(scan) => page(storage, core, scan, ReadMode::Current).await.map(TxnResponse::Page),
        SqlOp::ForbidReferences(_) => {
            take_due_check_time(storage, core).await?;
            keys.iter().try_for_each(|key| core.forbid_references(key)).map(done)
        }
        SqlOp::Savepoints(count) => control(storage, core, Control::Savepoints(count)).await.map(done),
        SqlOp::RollBack => control(storage, core, Control::RollBack).await.map(done),
        SqlOp::Discard(keyspace) => control(storage, core, Control::Discard(keyspace.0)).await.map(done),
        SqlOp::DoubleBounds => control(storage, core, Control::DoubleLimits).await.map(done),
        SqlOp::Written(scan) => Box::pin(written(storage, core, &scan)).await.map(TxnResponse::Page),
        SqlOp::Unlock(_) | SqlOp::ForbidWrites(..) => Err(Error::denied("only SQL requests this operation")),
    }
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

/// Encodes several keys, each of which counts as an operation.
fn encode_all(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[TxnKey],
) -> Result<Vec<EncodedKey>, Error> {
    core.check_limits(keys.len().saturating_sub(1), 0, 0)?;
    keys.iter().map(|key| encode(storage, key)).collect()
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
