//! Takes and releases the locks of `LOCK TABLE` and of schema changes.
//!
//! ```text
//! lock the keys ─▶ name the holder in the catalog ─▶ wait for the listed weak locks ─▶ revoke those of silent nodes
//! ```

use super::weak::register_table_user;
use super::{Wait, is_permanent, not_available, with_roots};
use crate::Session;
use crate::errors::without_transaction;
use crate::schema::catalog_steps::{CatalogSteps, Records, RetryPolicy};
use bytes::Bytes;
use futures_util::future::{Either, select};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trandb_sql_catalog::definitions::{
    AccessData, AccessRecord, Catalog, Excluded, LockHolder, Lockers, ObjectId, TEMPORARY, TableLocks,
};
use trandb_sql_catalog::store::{Begin, CATALOG, Lock, LockMode as KeyMode, LockTarget};
use trandb_sql_exec::kv::{Feature, KvTransaction, SqlTransaction};
use trandb_sql_exec::locks::{
    Grant, HeldTables, TableRequest, TableUsers, awaited_uses, holder_key, table_keys, table_users,
    waiter_token,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;

/// The steps of `LockTimeout` that [`Wait::AtCommit`] allows.
const COMMIT_STEPS_MAX: usize = 25;

/// The number of keys per lock request.
const KEYS_PER_REQUEST: usize = 1024;

/// The pause before a request reads the sessions' lists again or starts again, in microseconds, if there is no lock to wait for.
const PAUSE_MICROS: u64 = 25_000;

/// A deadlock may be due only to the statements that queue behind a waiting request. So the request lets them pass, this many times.
const YIELDS_MAX: u32 = 3;

pub(super) fn exclusive(key: Bytes) -> Option<(Bytes, KeyMode)> {
    Some((key, KeyMode::Exclusive))
}

fn is_orphan(table: ObjectId, catalog: &Catalog) -> bool {
    catalog.table(table).is_none() && catalog.access.table_locks.contains_key(&table)
}

/// The records of these tables that an edit changes. One that is left empty, or has no table, is removed.
pub(super) fn holder_records(
    tables: impl Iterator<Item = ObjectId>,
    catalog: &Catalog,
    edit: impl Fn(&mut TableLocks),
) -> Records {
    let record = |table: ObjectId| {
        let old =
            catalog.access.table_locks.get(&table).map(|locks| TableLocks::clone(locks)).unwrap_or_default();
        let (mut new, id) = (old.clone(), AccessRecord::id_for_locks(table));
        edit(&mut new);
        let is_kept = !new.is_empty() && catalog.table(table).is_some();
        (new != old || is_orphan(table, catalog))
            .then(|| (id, is_kept.then(|| AccessRecord::object(id, AccessData::TableLocks(new)))))
    };
    tables.filter_map(record).collect()
}

/// Locks tables until the transaction ends. Returns whether it has taken a new lock.
pub(super) async fn request_tables(
    session: &mut Session,
    mut tables: Vec<ObjectId>,
    request: TableRequest,
    wait: Wait,
) -> Result<bool> {
    let database = session.shared.database.clone();
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    // No other session sees a temporary or an uncommitted table.
    let mut seen = BTreeSet::new();
    tables.retain(|&id| {
        open.written_by.table(id).is_some_and(|table| table.schema != TEMPORARY)
            && !open.store.locks.tables.covers(id, request)
            && seen.insert(id)
    });
    if tables.is_empty() || request.mode == LockMode::AccessShare && database.is_in_recovery() {
        return Ok(false);
    }
    if open.store.locks.tables.companion.is_none() {
        let companion = open
            .store
            .locks
            .tables
            .companion
            .insert(Box::new(KvTransaction::begin(database.clone(), Begin::lock_holder()).await?));
        companion.join_session(&session.locks.transactions);
    }
    register_table_user(session);

    let mut yields = 0;
    loop {
        let mut grant =
            Grant { tables: tables.clone(), request, keys: Vec::new(), token: None, listed: Vec::new() };
        let acquired = acquire(session, &mut grant, wait).await;
        if let Ok(true) = acquired {
            let list = session.locks.list.clone();
            let held = &mut session.transaction().store.locks.tables;
            let unlisted = tables.iter().filter(|table| !held.has_mode(**table, request.mode));
            grant.listed =
                unlisted.map(|table| list.add(LockTarget::table(*table, request.mode), true)).collect();
            held.add_grant(grant);
            return Ok(true);
        }
        release_grants(session, vec![grant]).await;
        acquired?;
        yields += 1;
        if yields > YIELDS_MAX {
            return Err(SqlError::new(state::DEADLOCK_DETECTED, "deadlock detected"));
        }
        database.sleep(PAUSE_MICROS * u64::from(yields)).await;
    }
}

/// False after a deadlock with a weak lock. The grant records what must be released in any case.
async fn acquire(session: &mut Session, grant: &mut Grant, wait: Wait) -> Result<bool> {
    let TableRequest { mode, excludes } = grant.request;
    let has_holders = session.shared.database.has_feature(Feature::ValidatedLocks);
    if let Some(excluded) = excludes.filter(|_| !has_holders) {
        make_permanent(CatalogSteps::of(session), &grant.tables, excluded).await?;
        if !wait_for_users(session, grant, excluded, wait).await? {
            return Ok(false);
        }
    }
    for table in grant.tables.clone().chunks(KEYS_PER_REQUEST) {
        let keys = table.iter().flat_map(|table| table_keys(*table, mode, !has_holders)).collect();
        let _waiting = Vec::from_iter(
            table.iter().map(|id| session.locks.list.add(LockTarget::table(*id, mode), false)),
        );
        lock_for_grant(session, grant, keys, wait).await?;
    }
    let Some(excluded) = excludes else { return Ok(true) };
    if !has_holders {
        // A node that knows of a finalized upgrade may have removed the records, but not since the keys were locked.
        let catalog = session.shared.catalog(true).await?;
        if grant.tables.iter().all(|table| is_permanent(&catalog, *table)) {
            return Ok(true);
        }
    }

    let token = session.shared.database.random();
    lock_for_grant(session, grant, vec![(holder_key(token), KeyMode::Exclusive)], wait).await?;
    grant.token = Some(token);
    let own =
        Vec::from_iter(session.transaction().store.locks.tables.grants().filter_map(|grant| grant.token));
    let announce = |locks: &mut TableLocks| {
        // Apart from two `SHARE` locks, the keys admit no other holder, so those that remain have died.
        locks
            .holders
            .retain(|other| other.token != token && (mode == LockMode::Share || own.contains(&other.token)));
        locks.holders.push(LockHolder { token, excludes: excluded });
    };
    let tables = || grant.tables.iter().copied();
    CatalogSteps::of(session)
        .take_step(None, &|catalog| holder_records(tables(), catalog, announce), RetryPolicy::UntilCancelled)
        .await?;
    session.shared.database.wait_for_nodes().await;
    wait_for_users(session, grant, excluded, wait).await
}

async fn lock_for_grant(
    session: &mut Session,
    grant: &mut Grant,
    keys: Vec<(Bytes, KeyMode)>,
    wait: Wait,
) -> Result<()> {
    let mut by_mode = BTreeMap::<KeyMode, Vec<Bytes>>::new();
    keys.iter().for_each(|(key, mode)| by_mode.entry(*mode).or_default().push(key.clone()));
    grant.keys.extend(keys);
    for (mode, keys) in by_mode.into_iter().rev() {
        for keys in keys.chunks(KEYS_PER_REQUEST) {
            lock_keys(session, None, (keys, mode), grant.tables[0], wait).await?;
        }
    }
    Ok(())
}

/// Locks keys of a table in the given transaction, or else in the companion.
pub(super) async fn lock_keys(
    session: &mut Session,
    mut store: Option<&mut SqlTransaction>,
    (keys, mode): (&[Bytes], KeyMode),
    table: ObjectId,
    wait: Wait,
) -> Result<()> {
    let (keyspace, mut lock_timeout) = (CATALOG.into(), session.settings.known().lock_timeout);
    for steps in 1.. {
        let open = session.open.as_mut().ok_or_else(without_transaction)?;
        let step = match wait {
            Wait::No => Duration::ZERO,
            Wait::AtCommit => lock_timeout.step()?,
            Wait::Yes => lock_timeout.wait()?,
        };
        let locked = match (&mut store, &mut open.store.locks.tables.companion) {
            (Some(store), _) => store.try_lock(&keyspace, keys, Lock::Any(mode), step).await?,
            (None, Some(companion)) => companion.try_lock(&keyspace, keys, Lock::Any(mode), step).await?,
            (None, None) => return Err(without_transaction()),
        };
        if locked.is_some() {
            break;
        }
        if wait == Wait::No || wait == Wait::AtCommit && steps == COMMIT_STEPS_MAX {
            return Err(not_available(table, wait, &open.catalog));
        }
        session.check_cancelled()?;
    }
    Ok(())
}

/// Waits until no other transaction has a weak lock that the grant excludes. False if one of them waits for this session.
async fn wait_for_users(
    session: &mut Session,
    grant: &Grant,
    excluded: Excluded,
    wait: Wait,
) -> Result<bool> {
    let (database, catalog) = (session.shared.database.clone(), session.shared.catalog(false).await?);
    let tables = BTreeSet::from_iter(grant.tables.iter().flat_map(|table| with_roots(*table, &catalog)));
    let target = |table: &ObjectId| LockTarget::table(*table, grant.request.mode);
    let _waiting = Vec::from_iter(
        grant.tables.iter().take(KEYS_PER_REQUEST).map(|table| session.locks.list.add(target(table), false)),
    );
    let awaited = |table: &ObjectId| session.locks.weak_locks.insert(awaited_uses(*table, excluded));
    let _awaited = Vec::from_iter(tables.iter().map(awaited));
    let token = waiter_token(database.random());
    let _token = session.locks.weak_locks.insert(token);

    let (mut lock_timeout, mut step) = (session.settings.known().lock_timeout, None);
    let (mut sessions, mut is_complete) = database.sessions_and_jobs(None).await;
    let mut was_deadlocked = false;
    loop {
        let users = table_users(token, &sessions);
        let awaited = match users {
            TableUsers::Ended if is_complete || grant.token.is_none() => return Ok(true),
            TableUsers::Ended => break,
            _ if wait == Wait::No => return Err(not_available(grant.tables[0], wait, &catalog)),
            // The nodes answer at different moments, so a cycle must be seen twice.
            TableUsers::Deadlocked if was_deadlocked => return Ok(false),
            TableUsers::Deadlocked => None,
            TableUsers::Running(lock) => lock,
        };
        was_deadlocked = users == TableUsers::Deadlocked;

        let mut listing = Box::pin(async {
            if awaited.is_none() {
                database.sleep(PAUSE_MICROS).await;
            }
            database.sessions_and_jobs(awaited).await
        });
        (sessions, is_complete) = loop {
            let mut timer = match step.take() {
                Some(timer) => timer,
                None => database.sleep(lock_timeout.step()?.as_micros() as u64),
            };
            if let Either::Right((listed, _)) = select(&mut timer, &mut listing).await {
                step = Some(timer);
                break listed;
            }
            session.check_cancelled()?;
        };
    }

    let revoke =
        |catalog: &Catalog| holder_records(tables.iter().copied(), catalog, |locks| locks.revoke(excluded));
    CatalogSteps::of(session).take_step(None, &revoke, RetryPolicy::UntilCancelled).await?;
    CatalogSteps::of(session).wait_for_writers().await?;
    // Its own weak locks stay valid.
    let catalog = session.shared.catalog(true).await?;
    let records = &catalog.access.table_locks;
    session.transaction().store.locks.tables.renew_uses(|table, mode| {
        records.get(&table).filter(|_| tables.contains(&table)).map(|locks| locks.revocations(mode))
    });
    Ok(true)
}

/// Below cluster version 12: makes these statements lock the tables' keys from now on, on every node.
async fn make_permanent(steps: CatalogSteps<'_>, tables: &[ObjectId], excluded: Excluded) -> Result<()> {
    let lockers = if excluded == Excluded::Readers { Lockers::All } else { Lockers::Writers };
    for known in [None, Some(lockers)] {
        let raise = |catalog: &Catalog| -> Records {
            let record = |&table: &ObjectId| {
                let old = catalog.access.table_locks.get(&table);
                let mut new = old.map(|locks| TableLocks::clone(locks)).unwrap_or_default();
                let is_due = new.is_empty() && new.known < Some(lockers) && catalog.table(table).is_some();
                (new.required, new.known) = (new.required.max(lockers), new.known.max(known));
                let id = AccessRecord::id_for_locks(table);
                is_due.then(|| (id, Some(AccessRecord::object(id, AccessData::TableLocks(new)))))
            };
            tables.iter().filter_map(record).collect()
        };
        if raise(&*steps.shared.catalog(known.is_some()).await?).is_empty() {
            break;
        }
        if known.is_some() {
            steps.wait_for_writers().await?;
        }
        steps.take_step(None, &raise, RetryPolicy::UntilCancelled).await?;
    }
    Ok(())
}

/// Removes the grants' holders from the catalog. If that fails, the next statement that finds their keys free does it.
async fn withdraw(steps: CatalogSteps<'_>, grants: &[&Grant]) {
    let tokens = Vec::from_iter(grants.iter().filter_map(|grant| grant.token));
    if tokens.is_empty() {
        return;
    }
    let tables = BTreeSet::from_iter(grants.iter().flat_map(|grant| &grant.tables).copied());
    let remove = |locks: &mut TableLocks| locks.holders.retain(|holder| !tokens.contains(&holder.token));
    let change = |catalog: &Catalog| {
        let orphans =
            catalog.access.table_locks.keys().filter(|id| is_orphan(**id, catalog) && !tables.contains(id));
        holder_records(tables.iter().chain(orphans).copied(), catalog, remove)
    };
    drop(steps.take_step(None, &change, RetryPolicy::Brief).await);
}

/// Releases grants that the open transaction does not list.
async fn release_grants(session: &mut Session, grants: Vec<Grant>) {
    withdraw(CatalogSteps::of(session), &Vec::from_iter(&grants)).await;
    let Some(held) = session.open.as_mut().map(|open| &mut open.store.locks.tables) else { return };
    let modes = held.remaining_modes(&grants);
    if let Some(companion) = &mut held.companion {
        for modes in modes.chunks(KEYS_PER_REQUEST) {
            // The locks then last until the transaction ends.
            drop(companion.unlock(CATALOG, modes).await);
        }
    }
}

/// Releases the grants since the last savepoint.
pub(crate) async fn roll_back_table_locks(session: &mut Session) {
    let grants = session.transaction().store.locks.tables.take_latest_grants();
    if !grants.is_empty() {
        Box::pin(release_grants(session, grants)).await;
    }
}

/// Releases the locks of a transaction that has ended.
pub(crate) async fn release_table_locks(session: &Session, mut held: HeldTables) {
    held.end_uses();
    if let Some(mut companion) = held.companion.take() {
        Box::pin(withdraw(CatalogSteps::of(session), &Vec::from_iter(held.grants()))).await;
        companion.abort().await;
    }
}
