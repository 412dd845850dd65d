//! Takes and releases the locks of `LOCK TABLE` and of schema changes.
//!
//! ```text
//! lock the keys ─▶ name the holder in the catalog ─▶ wait for the listed weak locks ─▶ revoke those of silent nodes
//! ```

use super::records::{edit_records, revoke, withdraw};
use super::wait::{KEYS_PER_REQUEST, PAUSE_MICROS, Wait, Waited, conflicts, deadlock, wait_for_locks};
use crate::Session;
use crate::errors::without_transaction;
use crate::schema::catalog_steps::{CatalogSteps, RetryPolicy};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::{Catalog, LockHolder, ObjectId, TableLocks};
use trandb_sql_catalog::store::{Begin, CATALOG, Lock, LockMode as KeyMode, LockTarget};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_exec::locks::{Grant, HeldTables, TableRequest, holder_key, table_keys};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::LockMode;

/// A deadlock may be due only to the statements that queue behind a waiting request. So the request lets them pass, this many times.
const YIELDS_MAX: u32 = 3;

/// Keeps the objects that still need this lock. No other session sees a temporary or an uncommitted one.
pub(super) fn retain_unlocked(session: &mut Session, objects: &mut Vec<ObjectId>, request: TableRequest) {
    let (open, mut seen) = (session.transaction(), BTreeSet::new());
    objects.retain(|&id| {
        open.written_by.object(id).is_some_and(|object| !object.is_temporary())
            && !open.store.locks.tables.covers(id, request)
            && seen.insert(id)
    });
}

/// Locks relations or a database until the transaction ends. False if the request has given up.
pub(super) async fn request_tables(
    session: &mut Session,
    tables: &[ObjectId],
    request: TableRequest,
    wait: &mut Wait,
) -> Result<bool> {
    let database = session.shared.database.clone();
    let held = &mut session.open.as_mut().ok_or_else(without_transaction)?.store.locks.tables;
    if held.companion.is_none() {
        let companion = Box::new(KvTransaction::begin(database.clone(), Begin::lock_holder()).await?);
        held.companion.insert(companion).join_session(&session.locks.transactions);
    }
    session.register_table_user();

    // Of two requests that keep yielding to each other, the later one fails, as in PostgreSQL.
    let catalog = session.committed_catalog(false).await?;
    let mut holders =
        tables.iter().filter_map(|id| catalog.access.table_locks.get(id)).flat_map(|it| &it.holders);
    let held = &session.transaction().store.locks.tables;
    let is_later = holders.any(|holder| held.grants().all(|own| own.token != Some(holder.token)));

    for yields in 1..=YIELDS_MAX + u32::from(!is_later) {
        let mut grant =
            Grant { tables: tables.to_vec(), request, keys: Vec::new(), token: None, listed: Vec::new() };
        let acquired = acquire(session, &mut grant, wait).await;
        if let Ok(Waited::Ended(_)) = acquired {
            let list = session.locks.list.clone();
            let held = &mut session.transaction().store.locks.tables;
            let unlisted = tables.iter().filter(|table| !held.has_mode(**table, request.mode));
            grant.listed =
                unlisted.map(|table| list.add(LockTarget::table(*table, request.mode), true)).collect();
            held.add_grant(grant);
            return Ok(true);
        }
        release_grants(session, vec![grant]).await;
        if acquired? == Waited::GaveUp || wait.steps.is_some() {
            return Ok(false);
        }
        database.sleep(PAUSE_MICROS * u64::from(yields)).await;
    }
    Err(deadlock())
}

/// The grant records what must be released in any case.
async fn acquire(session: &mut Session, grant: &mut Grant, wait: &mut Wait) -> Result<Waited> {
    let TableRequest { mode, excludes } = grant.request;
    for tables in grant.tables.clone().chunks(KEYS_PER_REQUEST) {
        let keys = tables.iter().flat_map(|table| table_keys(*table, mode)).collect();
        let _waiting = Vec::from_iter(
            tables.iter().map(|id| session.locks.list.add(LockTarget::table(*id, mode), false)),
        );
        if !lock_keys(session, grant, keys, wait).await? {
            return Ok(Waited::GaveUp);
        }
    }
    let Some(excluded) = excludes else { return Ok(Waited::Ended(true)) };

    let token = session.shared.database.random();
    if !lock_keys(session, grant, vec![(holder_key(token), KeyMode::Exclusive)], wait).await? {
        return Ok(Waited::GaveUp);
    }
    grant.token = Some(token);
    let own =
        Vec::from_iter(session.transaction().store.locks.tables.grants().filter_map(|grant| grant.token));
    let announce = |_, locks: &mut TableLocks| {
        // Apart from two `SHARE` locks, the keys admit no other holder, so those that remain have died.
        locks
            .holders
            .retain(|other| other.token != token && (mode == LockMode::Share || own.contains(&other.token)));
        locks.holders.push(LockHolder { token, excludes: excluded });
    };
    let records = |catalog: &Catalog| edit_records(grant.tables.iter().copied(), catalog, announce);
    CatalogSteps::of(session).take_step(None, &records, RetryPolicy::UntilCancelled).await?;
    session.shared.database.wait_for_nodes().await;

    let catalog = session.committed_catalog(false).await?;
    let weak = conflicts(&grant.tables, excluded, &catalog);
    let waited = wait_for_locks(session, &weak, (&grant.tables, mode), wait).await?;
    if waited == Waited::Ended(false) {
        session.transaction().store.locks.tables.weak.follow(&catalog, &BTreeSet::new())?;
        revoke(CatalogSteps::of(session), &weak, None).await?;
        let catalog = session.committed_catalog(true).await?;
        session.transaction().store.locks.tables.weak.follow(&catalog, &weak.into_keys().collect())?;
    }
    Ok(waited)
}

/// Locks keys in the companion transaction. False if the request gives up.
async fn lock_keys(
    session: &mut Session,
    grant: &mut Grant,
    keys: Vec<(Bytes, KeyMode)>,
    wait: &mut Wait,
) -> Result<bool> {
    let mut by_mode = BTreeMap::<KeyMode, Vec<Bytes>>::new();
    keys.iter().for_each(|(key, mode)| by_mode.entry(*mode).or_default().push(key.clone()));
    grant.keys.extend(keys);
    for (mode, keys) in by_mode.into_iter().rev() {
        for keys in keys.chunks(KEYS_PER_REQUEST) {
            loop {
                let ((length, rest), held) =
                    (wait.for_keys()?, &mut session.transaction().store.locks.tables);
                let companion = held.companion.as_mut().ok_or_else(without_transaction)?;
                if companion.try_lock(&CATALOG.into(), keys, Lock::Any(mode), length).await?.is_some() {
                    break;
                }
                if length.is_zero() {
                    return Ok(false);
                }
                *wait = rest;
                session.check_cancelled()?;
            }
        }
    }
    Ok(true)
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
pub(crate) async fn release_table_locks(session: &Session, held: &mut HeldTables) {
    held.end_uses();
    if let Some(mut companion) = held.companion.take() {
        Box::pin(withdraw(CatalogSteps::of(session), &Vec::from_iter(held.grants()))).await;
        companion.abort().await;
    }
    held.clear();
}
