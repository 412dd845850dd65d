//! Reads and writes of single keys.

use crate::{Storage, predecessors};
use bytes::Bytes;
use trandb_api::txn::{Control, ReadMode};
use trandb_cluster::command::Condition;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{Coordinator, OWN_VERSION};
use trandb_cluster::wire::Versioned;
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp};

/// A key, its new value, the condition of the write, and the value's lifetime.
pub(super) type EncodedWrite = (EncodedKey, Option<Bytes>, Condition, Option<Lifetime>);

fn written(value: Bytes) -> Versioned {
    Versioned { value, version: OWN_VERSION, ends: None }
}

#[inline(always)]
pub(super) fn encode_in(keyspace: KeyspaceId, key: &[u8]) -> Result<EncodedKey, Error> {
    keyspace.keys().check(key)?;
    Ok(EncodedKey::from_parts(keyspace, key))
}

/// Loads the spilled state of the keys of an operation.
pub(super) async fn load_spilled<T>(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    items: &[T],
    key_of: fn(&T) -> &EncodedKey,
) -> Result<(), Error> {
    let read = core.load_of(items.iter().map(key_of));
    if let Some(read) = read {
        let page = Box::pin(storage.read_spilled(read)).await?;
        core.set_loaded(page);
    }
    Ok(())
}

/// Fetches the snapshot, if one is due.
pub(super) async fn take_due_snapshot(
    storage: &mut impl Storage,
    core: &mut Coordinator,
) -> Result<(), Error> {
    if core.needs_snapshot() {
        predecessors::wait_to_read(storage, core).await?;
        core.set_statement_snapshot(storage.timestamp().await?);
    }
    Ok(())
}

/// The same for the time at which constraints are read.
pub(super) async fn take_due_check_time(
    storage: &mut impl Storage,
    core: &mut Coordinator,
) -> Result<(), Error> {
    if core.needs_check_time() {
        predecessors::wait_to_read(storage, core).await?;
        core.set_check_time(storage.timestamp().await?);
    }
    Ok(())
}

/// The time at which committed values are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadTime {
    /// The latest version needs no timestamp.
    Latest,
    /// A new timestamp is due.
    New,
    /// That of [`time_of`].
    Known,
}

impl ReadTime {
    pub(super) fn of<'k>(
        core: &Coordinator,
        mut keys: impl ExactSizeIterator<Item = &'k EncodedKey>,
        mode: ReadMode,
    ) -> Self {
        if mode == ReadMode::Latest && keys.len() == 1 && !core.has_one_snapshot() {
            return Self::Latest;
        }
        let is_due = match mode.is_at_snapshot() {
            true => core.needs_snapshot() && !keys.all(|key| core.has_seen(key)),
            false => core.needs_check_time(),
        };
        if is_due { Self::New } else { Self::Known }
    }
}

/// The timestamp of a statement's reads in a mode.
#[inline]
pub(super) fn time_of(core: &Coordinator, mode: ReadMode) -> Timestamp {
    if mode.is_at_snapshot() { core.read_at() } else { core.checks_at() }
}

/// Reads keys as the transaction sees them.
pub(super) async fn get_all(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    keys: &[EncodedKey],
    mode: ReadMode,
) -> Result<Vec<Option<Versioned>>, Error> {
    load_spilled(storage, core, keys, |key| key).await?;
    let others: Vec<EncodedKey> = keys.iter().filter(|key| core.own(key).is_none()).cloned().collect();
    let time = ReadTime::of(core, others.iter(), mode);
    if time != ReadTime::Known && !others.is_empty() {
        predecessors::wait_to_read(storage, core).await?;
    }
    let found = match time {
        _ if others.is_empty() => {
            if mode == ReadMode::Checked {
                take_due_check_time(storage, core).await?;
            }
            Vec::new()
        }
        ReadTime::Latest => storage.read_latest(others).await?,
        ReadTime::Known => read_at(storage, core, others, time_of(core, mode)).await?,
        ReadTime::New => {
            let (at, found) = Box::pin(storage.read_now(others)).await?;
            core.set_check_time(at);
            found
        }
    };

    let (at, mut found) = (time_of(core, mode), found.into_iter());
    let mut values = Vec::with_capacity(keys.len());
    for key in keys {
        let at = core.get_at(key, at);
        values.push(match core.own(key) {
            Some(own) => own.clone().map(written),
            None => core.record_read(key, at).map(|()| found.next().flatten())?,
        });
        if mode == ReadMode::Checked {
            core.check(key, at)?;
        }
    }
    Ok(values)
}

/// Reads committed values for a statement at `at`. Those that the transaction knows need no request.
async fn read_at(
    storage: &mut impl Storage,
    core: &Coordinator,
    keys: Vec<EncodedKey>,
    at: Timestamp,
) -> Result<Vec<Option<Versioned>>, Error> {
    match keys.iter().map(|key| core.known_at(key, core.get_at(key, at))).collect() {
        Some(known) => Ok(known),
        None => {
            let with_time = |key: EncodedKey| {
                let at = core.get_at(&key, at);
                (key, at)
            };
            storage.read(keys.into_iter().map(with_time).collect()).await
        }
    }
}

/// Buffers writes in order, up to the first one whose condition fails. Returns their number, and the version that failed the condition.
pub(super) async fn put(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    encoded: Vec<EncodedWrite>,
) -> Result<(usize, Option<Timestamp>), Error> {
    let (mut write_bytes, mut read_bytes, mut conditional) = (0, 0, Vec::new());
    for (key, value, condition, _) in &encoded {
        Coordinator::check_size(key, value.as_ref())?;
        if let Some(value) = value.as_ref().filter(|_| !key.is_change_record()) {
            storage.admit(key, value, core.has_spilled()).await?;
        }
        write_bytes += key.as_bytes().len() + value.as_ref().map_or(0, Bytes::len);
        if *condition != Condition::Any {
            read_bytes += 2 * (key.as_bytes().len() + 32);
            conditional.push(key.clone());
        }
    }
    if encoded.len() > 1 {
        // After this check, no limit can reject the writes halfway through.
        core.check_limits(encoded.len() - 1, write_bytes, read_bytes)?;
    }

    let mut found = Vec::new().into_iter();
    if !conditional.is_empty() {
        load_spilled(storage, core, &conditional, |key| key).await?;
        if core.wants_own_snapshots() {
            core.set_statement_snapshot(storage.timestamp().await?);
        }
        take_due_check_time(storage, core).await?;
        let reads = conditional.iter().map(|key| (key.clone(), core.condition_at(key))).collect();
        found = storage.read(reads).await?.into_iter();
    }

    let (count, mut last) = (encoded.len(), None::<(KeyspaceId, Option<Lifetime>)>);
    for (done, (key, value, condition, lifetime)) in encoded.into_iter().enumerate() {
        if condition != Condition::Any {
            let (at, found) = (core.condition_at(&key), found.next().flatten());
            let current = match core.own(&key) {
                Some(own) => own.as_ref().map(|_| OWN_VERSION),
                None => {
                    core.record_read(&key, at)?;
                    found.map(|found| found.version)
                }
            };
            if !condition.holds(current) {
                return Ok((done, current));
            }
            core.record_condition(&key, at)?;
        }
        last = last.filter(|(keyspace, _)| *keyspace == key.keyspace());
        let (_, default) = *last.get_or_insert_with(|| (key.keyspace(), storage.lifetime(&key)));
        core.write(key, value, lifetime.or(default))?;
    }
    Ok((count, None))
}

/// Changes the savepoints, writes or limits.
pub(super) async fn control(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    control: Control,
) -> Result<(), Error> {
    // These end the validation of pending values, which a function's variables may still contain.
    if matches!(control, Control::RollBack | Control::Discard(_)) {
        predecessors::wait(storage, core).await?;
    }
    match control {
        Control::Savepoints(count) => core.set_savepoints(count)?,
        Control::RollBack => storage.lower_locks(core.txn(), core.roll_back()?).await,
        Control::Discard(keyspace) => core.discard(KeyspaceId(keyspace))?,
        Control::DoubleLimits => core.double_bounds(),
    }
    Ok(())
}
