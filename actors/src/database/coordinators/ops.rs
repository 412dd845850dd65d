//! Operations of an open transaction: reads with its own writes over them, locks, and buffered writes.

use super::scan::{Reading, page};
use super::storage::Storage;
use bytes::Bytes;
use std::time::Duration;
use trandb_backend::rules;
use trandb_cluster::command::Condition;
use trandb_cluster::txn::{Coordinator, LockMode, OWN_VERSION, TxnKey, TxnOp, TxnResponse, TxnWrite};
use trandb_cluster::wire::Versioned;
use trandb_cluster::{EncodedKey, Error, Key, Timestamp};

fn written(value: Bytes) -> Versioned {
    Versioned { value, version: OWN_VERSION, ends: None }
}

/// Executes one operation.
///
/// # Errors
/// `conflict` when the transaction is a deadlock's victim or its snapshot is gone: then it can only be run again. After the errors of its
/// reads, `condition_failed` and `too_large` it stays open.
pub(super) async fn run(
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
                Ok(TxnResponse::Value(get_checked(storage, core, &keys).await?.pop().flatten()))
            }
            TxnOp::GetAll(keys) => {
                let keys = encode_all(storage, core, &keys)?;
                get_checked(storage, core, &keys).await.map(TxnResponse::Values)
            }
            TxnOp::Scan(scan) => page(storage, core, scan, Reading::Checked).await.map(TxnResponse::Page),
            _ => Err(Error::invalid("only a get or a scan can be checked")),
        },
        TxnOp::Get(key) => {
            let keys = [encode(storage, &key)?];
            Ok(TxnResponse::Value(get_all(storage, core, &keys, core.read_at()).await?.pop().flatten()))
        }
        TxnOp::GetForUpdate(key) => for_update(storage, core, &key).await.map(TxnResponse::Value),
        TxnOp::Lock(key) => for_update(storage, core, &key).await.map(|_| TxnResponse::Done),
        TxnOp::GetAll(keys) => {
            let keys = encode_all(storage, core, &keys)?;
            get_all(storage, core, &keys, core.read_at()).await.map(TxnResponse::Values)
        }
        TxnOp::Write(write) => match put(storage, core, vec![write]).await? {
            (1, _) => Ok(TxnResponse::Done),
            (_, current) => Err(rules::condition_failed(current)),
        },
        TxnOp::Writes(writes) => Ok(TxnResponse::Upto(put(storage, core, writes).await?.0)),
        TxnOp::Scan(scan) => page(storage, core, scan, Reading::Snapshot).await.map(TxnResponse::Page),
        TxnOp::Close(keyspace) => {
            core.close(storage.keyspace(Some(&keyspace))?);
            Ok(TxnResponse::Done)
        }
        TxnOp::Sql(op) => super::sql_ops::run(storage, core, op).await,
    }
}

pub(super) fn encode(storage: &mut impl Storage, key: &TxnKey) -> Result<EncodedKey, Error> {
    let keyspace = storage.keyspace(key.keyspace.as_deref())?;
    Ok(EncodedKey::new(keyspace, &Key::of(keyspace, key.key.clone())?))
}

/// Encodes several keys, each of which counts as an operation.
pub(super) fn encode_all(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[TxnKey],
) -> Result<Vec<EncodedKey>, Error> {
    core.make_room(keys.len().saturating_sub(1), 0, 0)?;
    keys.iter().map(|key| encode(storage, key)).collect()
}

/// Reads keys as the transaction sees them in a statement at `at`.
pub(super) async fn get_all(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[EncodedKey],
    at: Timestamp,
) -> Result<Vec<Option<Versioned>>, Error> {
    let others = keys.iter().filter(|key| core.own(key).is_none());
    let others: Vec<_> = others.map(|key| (key.clone(), core.get_at(key, at))).collect();
    let found = if others.is_empty() { Vec::new() } else { storage.read(others.clone()).await? };
    others.iter().try_for_each(|(key, at)| core.saw(key, *at))?;

    let mut found = found.into_iter();
    let value = |key| match core.own(key) {
        Some(own) => own.clone().map(written),
        None => found.next().flatten(),
    };
    Ok(keys.iter().map(value).collect())
}

/// Reads keys that must not change before the commit, at any level.
async fn get_checked(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[EncodedKey],
) -> Result<Vec<Option<Versioned>>, Error> {
    let at = core.checks_at();
    let values = get_all(storage, core, keys, at).await?;
    keys.iter().try_for_each(|key| core.check(key, core.get_at(key, at)))?;
    Ok(values)
}

/// Locks a key and returns its newest value, which must not change before the commit, at any level.
async fn for_update(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    key: &TxnKey,
) -> Result<Option<Versioned>, Error> {
    let keys = [encode(storage, key)?];
    lock(storage, core, &keys, LockMode::Exclusive, None).await?;
    let (at, mut values) = newest(storage, core, &keys).await?;
    core.locked(&keys[0], LockMode::Exclusive, at)?;
    Ok(values.pop().flatten())
}

/// Returns a new timestamp and the values of keys as of then, with the transaction's own writes over them.
pub(super) async fn newest(
    storage: &mut impl Storage,
    core: &Coordinator,
    keys: &[EncodedKey],
) -> Result<(Timestamp, Vec<Option<Versioned>>), Error> {
    let at = storage.timestamp().await?;
    let found = storage.read(keys.iter().map(|key| (key.clone(), at)).collect()).await?;
    let seen = |(key, found)| core.own(key).map_or(found, |own| own.clone().map(written));
    Ok((at, keys.iter().zip(found).map(seen).collect()))
}

/// See [`Storage::lock`].
pub(super) async fn lock(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[EncodedKey],
    mode: LockMode,
    wait: Option<Duration>,
) -> Result<bool, Error> {
    if core.is_read_only() {
        return Err(Error::invalid("the transaction is read only"));
    }
    keys.iter().try_for_each(|key| core.will_lock(key))?;
    storage.lock(core.txn(), keys, mode, wait).await
}

/// Buffers writes in order, up to the first one whose condition fails. Returns their number, and the version that failed the condition.
async fn put(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    writes: Vec<TxnWrite>,
) -> Result<(usize, Option<Timestamp>), Error> {
    let mut encoded = Vec::with_capacity(writes.len());
    let (mut write_bytes, mut read_bytes, mut conditional) = (0, 0, Vec::new());
    for TxnWrite { key, value, condition, lifetime } in writes {
        let key = encode(storage, &key)?;
        Coordinator::check_size(&key, value.as_ref())?;
        if let Some(value) = &value {
            storage.admit(&key, value).await?;
        }
        write_bytes += key.as_bytes().len() + value.as_ref().map_or(0, Bytes::len);
        if condition != Condition::Any {
            read_bytes += 2 * (key.as_bytes().len() + 32);
            conditional.push(key.clone());
        }
        encoded.push((key, value, condition, lifetime));
    }
    if encoded.len() > 1 {
        // From here on nothing can be refused half-way.
        core.make_room(encoded.len() - 1, write_bytes, read_bytes)?;
    }

    let mut found = Vec::new().into_iter();
    if !conditional.is_empty() {
        if core.wants_own_snapshots() {
            core.set_statement_snapshot(storage.timestamp().await?);
        }
        let reads = conditional.iter().map(|key| (key.clone(), core.condition_at(key))).collect();
        found = storage.read(reads).await?.into_iter();
    }

    let count = encoded.len();
    for (done, (key, value, condition, lifetime)) in encoded.into_iter().enumerate() {
        if condition != Condition::Any {
            let (at, found) = (core.condition_at(&key), found.next().flatten());
            let current = match core.own(&key) {
                Some(own) => own.as_ref().map(|_| OWN_VERSION),
                None => {
                    core.saw(&key, at)?;
                    found.map(|found| found.version)
                }
            };
            let holds = match condition {
                Condition::Any => true,
                Condition::Absent => current.is_none(),
                Condition::Present => current.is_some(),
                Condition::Version(version) => current == Some(version),
            };
            if !holds {
                return Ok((done, current));
            }
            core.looked_at(&key, at)?;
        }
        let lifetime = lifetime.or_else(|| storage.lifetime(&key));
        core.write(key, value, lifetime)?;
    }
    Ok((count, None))
}
