//! Operations of an open transaction: reads at its snapshot with its own writes over them, and buffered writes.

use crate::database::{Database, Range, RequestContext};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use trandb_cluster::command::Condition;
use trandb_cluster::limits::{SCAN_PAGE_ENTRIES_DEFAULT, SCAN_PAGE_ENTRIES_MAX};
use trandb_cluster::txn::{Coordinator, LockMode, TxnKey, TxnOp, TxnResponse, TxnWrite};
use trandb_cluster::wire::{Entry, KeyOp, KeyResult, Page, ScanRequest, Versioned};
use trandb_cluster::{EncodedKey, Error, ErrorCode, Key, Timestamp};
use trandb_gateway::rules;

/// The version of what the transaction itself has written.
pub(super) const OWN: Timestamp = Timestamp::ZERO;

fn written(value: Bytes) -> Versioned {
    Versioned { value, version: OWN, ends: None }
}

/// Does one operation.
///
/// # Errors
/// `conflict` when it gives way in a deadlock or its snapshot is gone: then it can only be run again. Those of the reads that
/// it takes, `condition_failed`, and `too_large` at the transaction's bounds: then it stays open.
pub(super) async fn run(
    database: &Database,
    core: &mut Coordinator,
    op: TxnOp,
    request: &RequestContext,
) -> Result<TxnResponse, Error> {
    core.count_op()?;
    if core.wants_own_snapshots() && !matches!(op, TxnOp::Write(_)) {
        core.set_statement_snapshot(database.timestamp(request).await?);
    }
    match op {
        TxnOp::Statement => {
            if core.wants_statement_snapshots() {
                core.set_statement_snapshot(database.timestamp(request).await?);
            }
            Ok(TxnResponse::Done)
        }
        TxnOp::Checked(op) => match *op {
            TxnOp::Get(key) => {
                let key = encode(database, &key)?;
                let value = get(database, core, &key, core.checks_at(), request).await?;
                core.check(&key, core.checks_at())?;
                Ok(TxnResponse::Value(value))
            }
            TxnOp::GetAll(keys) => {
                let keys = encode_all(database, core, &keys)?;
                let at = core.checks_at();
                let values = get_all(database, core, &keys, at, request).await?;
                keys.iter().try_for_each(|key| core.check(key, at))?;
                Ok(TxnResponse::Values(values))
            }
            TxnOp::Scan(scan) => {
                Ok(TxnResponse::Page(page(database, core, scan, Reading::Checked, request).await?))
            }
            _ => Err(Error::invalid("only a get or a scan can be checked")),
        },
        TxnOp::Get(key) => {
            let key = encode(database, &key)?;
            Ok(TxnResponse::Value(get(database, core, &key, core.read_at(), request).await?))
        }
        TxnOp::GetForUpdate(key) => {
            let key = encode(database, &key)?;
            Ok(TxnResponse::Value(for_update(database, core, key, request).await?))
        }
        TxnOp::Lock(key) => {
            let key = encode(database, &key)?;
            for_update(database, core, key, request).await?;
            Ok(TxnResponse::Done)
        }
        TxnOp::GetAll(keys) => {
            let keys = encode_all(database, core, &keys)?;
            Ok(TxnResponse::Values(get_all(database, core, &keys, core.read_at(), request).await?))
        }
        TxnOp::Write(write) => match put(database, core, vec![write], request).await? {
            (1, _) => Ok(TxnResponse::Done),
            (_, current) => Err(rules::condition_failed(current)),
        },
        TxnOp::Writes(writes) => Ok(TxnResponse::Upto(put(database, core, writes, request).await?.0)),
        TxnOp::Scan(scan) => {
            Ok(TxnResponse::Page(page(database, core, scan, Reading::Snapshot, request).await?))
        }
        TxnOp::Close(keyspace) => {
            core.close(database.keyspace(Some(&keyspace))?);
            Ok(TxnResponse::Done)
        }
        TxnOp::Sql(op) => super::sql_ops::run(database, core, op, request).await,
    }
}

/// Counts what ends the transaction before its commit.
fn count_conflict(cause: &'static str, error: &Error) {
    if error.code == ErrorCode::Conflict {
        metrics::counter!("trandb_txn_aborts_total", "cause" => cause).increment(1);
    }
}

fn encode(database: &Database, key: &TxnKey) -> Result<EncodedKey, Error> {
    let keyspace = database.keyspace(key.keyspace.as_deref())?;
    Ok(EncodedKey::new(keyspace, &Key::of(keyspace, key.key.clone())?))
}

/// Several keys, each of which counts as an operation.
pub(super) fn encode_all(
    database: &Database,
    core: &mut Coordinator,
    keys: &[TxnKey],
) -> Result<Vec<EncodedKey>, Error> {
    core.make_room(keys.len().saturating_sub(1), 0, 0)?;
    keys.iter().map(|key| encode(database, key)).collect()
}

/// A key as the transaction sees it.
async fn get(
    database: &Database,
    core: &mut Coordinator,
    key: &EncodedKey,
    at: Timestamp,
    request: &RequestContext,
) -> Result<Option<Versioned>, Error> {
    Ok(get_all(database, core, std::slice::from_ref(key), at, request).await?.pop().flatten())
}

/// Several of them.
pub(super) async fn get_all(
    database: &Database,
    core: &mut Coordinator,
    keys: &[EncodedKey],
    at: Timestamp,
    request: &RequestContext,
) -> Result<Vec<Option<Versioned>>, Error> {
    let others: Vec<EncodedKey> = keys.iter().filter(|key| core.own(key).is_none()).cloned().collect();
    let mut found = match others.is_empty() {
        true => Vec::new(),
        false => read(database, &others, |_| at, request).await?,
    }
    .into_iter();
    others.iter().try_for_each(|key| core.saw(key, at))?;
    let value = |key| match core.own(key) {
        Some(own) => own.clone().map(written),
        None => found.next().flatten(),
    };
    Ok(keys.iter().map(value).collect())
}

/// A key's newest value, once its lock is held. It must not change from then on until the commit, at any level.
async fn for_update(
    database: &Database,
    core: &mut Coordinator,
    key: EncodedKey,
    request: &RequestContext,
) -> Result<Option<Versioned>, Error> {
    let keys = [key];
    lock(database, core, &keys, LockMode::Exclusive, None, request).await?;
    let (at, mut values) = newest(database, core, &keys, request).await?;
    core.locked(&keys[0], LockMode::Exclusive, at)?;
    Ok(values.pop().flatten())
}

/// A new timestamp, and the values of keys as of then, with the transaction's own writes over them.
pub(super) async fn newest(
    database: &Database,
    core: &Coordinator,
    keys: &[EncodedKey],
    request: &RequestContext,
) -> Result<(Timestamp, Vec<Option<Versioned>>), Error> {
    let at = database.timestamp(request).await?;
    let found = read(database, keys, |_| at, request).await?;
    let seen = |(key, found)| core.own(key).map_or(found, |own| own.clone().map(written));
    Ok((at, keys.iter().zip(found).map(seen).collect()))
}

/// See [`Database::lock_keys`].
pub(super) async fn lock(
    database: &Database,
    core: &mut Coordinator,
    keys: &[EncodedKey],
    mode: LockMode,
    wait: Option<Duration>,
    request: &RequestContext,
) -> Result<bool, Error> {
    if core.is_read_only() {
        return Err(Error::invalid("the transaction is read only"));
    }
    keys.iter().try_for_each(|key| core.will_lock(key))?;
    let locked = database.lock_keys(core.txn(), keys, mode, wait, request).await;
    locked.inspect_err(|error| count_conflict("deadlock", error))
}

async fn read(
    database: &Database,
    keys: &[EncodedKey],
    at: impl Fn(&EncodedKey) -> Timestamp,
    request: &RequestContext,
) -> Result<Vec<Option<Versioned>>, Error> {
    let reads = keys.iter().map(|key| KeyOp::Get { key: key.clone(), at: Some(at(key)) }).collect();
    let replies = database.execute_settled(reads, request).await.into_iter();
    replies
        .map(|reply| match reply.result {
            Ok(KeyResult::Value(value)) => Ok(value),
            Err(error) => {
                count_conflict("too_old", &error);
                Err(error)
            }
            other => Err(Error::internal(format!("a read was answered with {other:?}"))),
        })
        .collect()
}

/// Does writes in order, up to the first one whose condition does not hold. Answers how many, and the version that this one has found.
async fn put(
    database: &Database,
    core: &mut Coordinator,
    writes: Vec<TxnWrite>,
    request: &RequestContext,
) -> Result<(usize, Option<Timestamp>), Error> {
    let mut encoded = Vec::with_capacity(writes.len());
    let (mut write_bytes, mut read_bytes, mut asked) = (0, 0, Vec::new());
    for TxnWrite { key, value, condition, lifetime } in writes {
        let key = encode(database, &key)?;
        if let Some(value) = &value {
            database.admit(&key, value.len())?;
        }
        write_bytes += key.as_bytes().len() + value.as_ref().map_or(0, Bytes::len);
        if condition != Condition::Any {
            read_bytes += 2 * (key.as_bytes().len() + 32);
            asked.push(key.clone());
        }
        encoded.push((key, value, condition, lifetime));
    }
    if encoded.len() > 1 {
        // From here on nothing can be refused half-way.
        core.make_room(encoded.len() - 1, write_bytes, read_bytes)?;
    }
    let mut found = Vec::new().into_iter();
    if read_bytes > 0 {
        if core.wants_own_snapshots() {
            core.set_statement_snapshot(database.timestamp(request).await?);
        }
        found = read(database, &asked, |key| core.condition_at(key), request).await?.into_iter();
    }
    let count = encoded.len();
    for (done, (key, value, condition, lifetime)) in encoded.into_iter().enumerate() {
        if condition != Condition::Any {
            let (at, found) = (core.condition_at(&key), found.next().flatten());
            let current = match core.own(&key) {
                Some(own) => own.as_ref().map(|_| OWN),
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
        let lifetime = lifetime.or_else(|| database.lifetime(&key));
        core.write(key, value, lifetime)?;
    }
    Ok((count, None))
}

/// How a scan reads.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reading {
    /// At the snapshot.
    Snapshot,
    /// At [`Coordinator::checks_at`].
    Current,
    /// The same, and the commit checks the range whatever the isolation level.
    Checked,
}

/// A page of a scan as the transaction sees it.
pub(super) async fn page(
    database: &Database,
    core: &mut Coordinator,
    scan: ScanRequest,
    reading: Reading,
    request: &RequestContext,
) -> Result<Page, Error> {
    let keyspace = database.keyspace(scan.keyspace.as_deref())?;
    let range = Range::of(&scan, keyspace)?;
    let at = range.at.unwrap_or(if reading == Reading::Snapshot { core.read_at() } else { core.checks_at() });
    let keys_only = scan.keys_only;
    let limit = match scan.limit as usize {
        0 => SCAN_PAGE_ENTRIES_DEFAULT,
        limit => limit.min(SCAN_PAGE_ENTRIES_MAX),
    };
    let found = database.scan_range(&range, limit, at, keys_only, request).await;
    let found = found.inspect_err(|error| count_conflict("too_old", error))?;
    // Where what was read ends: behind the last key, if there may be more.
    let covered = match (&found.cursor, found.entries.last()) {
        (Some(_), Some(last)) => EncodedKey::after(keyspace, &last.key),
        _ => range.end.clone(),
    };
    let mut entries: BTreeMap<_, _> =
        found.entries.into_iter().map(|entry| (entry.key.clone(), entry)).collect();
    let mut changed = false;
    for (key, value) in core.own_in(&range.start, &covered) {
        changed = true;
        let user_key = key.user_key();
        match value {
            Some(value) => {
                let value = if keys_only { Bytes::new() } else { value.clone() };
                entries.insert(user_key.clone(), Entry { key: user_key, value, version: OWN });
            }
            None => drop(entries.remove(&user_key)),
        }
    }
    let mut entries: Vec<Entry> = entries.into_values().collect();
    let mut upto = covered;
    let mut cursor = found.cursor;
    if entries.len() > limit {
        entries.truncate(limit);
        let last = entries.last().expect("a limit is at least one");
        upto = EncodedKey::after(keyspace, &last.key);
        cursor = Some(Range::cursor(at, &last.key));
    } else if changed && cursor.is_some() {
        // What was read last may be deleted by the transaction itself; it goes on after it all the same.
        cursor = found_cursor(at, &upto);
    }
    match reading {
        Reading::Checked => core.check_range(range.start, upto, at)?,
        Reading::Current | Reading::Snapshot => core.saw_range(range.start, upto, at)?,
    }
    Ok(Page { entries, cursor, at })
}

/// Goes on at `next`, which is some key and a zero byte.
fn found_cursor(at: Timestamp, next: &EncodedKey) -> Option<Bytes> {
    let next = next.user_key();
    let last = next.len().checked_sub(1)?;
    Some(Range::cursor(at, &next.slice(..last)))
}
