//! Finds the sessions that block a session. Each session reports its transactions, the transactions that it waits for, and its weak table locks.

use super::transaction::row_checksum;
use crate::database::Database;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Excluded, ObjectId};
use trandb_sql_catalog::store::{Activity, AdvisoryMode, SessionState, WeakLock};
use trandb_sql_types::error::Result;

/// Added to a mode in [`Activity::weak_locks`], it means that the session waits for the weak locks of that mode and stronger ones.
const AWAITED: u8 = 128;

/// In place of a mode, these mark the lock of a client's session on its database, and the lock of a transaction on itself.
const DATABASE: u8 = 32;
const TRANSACTION: u8 = 64;

/// Distinguishes the numbers of transactions and waiters from OIDs.
const NO_OID: u32 = 1 << 31;

/// The process IDs of the sessions that keep a session from acquiring a lock, in ascending order.
pub(crate) async fn blocking_pids(pid: i32, database: &dyn Database) -> Result<BTreeSet<i32>> {
    // The waits of a forwarded statement are known only to its leader, so the session's own entry cannot rule them out.
    let may_wait = |session: Activity| {
        session.state == SessionState::Active
            || !session.blockers.is_empty()
            || session.locks.entries().iter().any(|(_, is_granted)| !is_granted)
    };
    if !database.session(pid, None).await?.is_some_and(may_wait) {
        return Ok(BTreeSet::new());
    }

    let sessions = database.sessions().await;
    let Some(waiter) = sessions.iter().find(|session| session.pid == pid) else { return Ok(BTreeSet::new()) };
    Ok(match awaited_advisory_lock(waiter) {
        Some((numbers, mode)) => advisory_blockers(waiter, &numbers, mode, &sessions),
        None => direct_blockers(waiter, &sessions)
            .chain(weak_blockers(waiter, &sessions).into_iter().map(|(session, _)| session))
            .map(|session| session.pid)
            .collect(),
    })
}

/// Whether a transaction has locked a row against changes, and is known not to have changed it.
pub(crate) async fn is_only_locked(keyspace: &str, key: &[u8], database: &dyn Database) -> bool {
    let row = row_checksum(keyspace, key);
    database.sessions().await.iter().any(|session| session.unchanged_rows.entries().contains(&row))
}

/// The state of the weak locks that a strong one waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TableUsers {
    Ended,
    /// With one of them, unless the waiter's own node has not answered.
    Running(Option<WeakLock>),
    /// One of their sessions waits for this one in turn.
    Deadlocked,
}

/// The entry in [`Activity::weak_locks`] of a session that waits for weak locks.
pub fn awaited_uses(table: ObjectId, excluded: Excluded) -> (u32, u8) {
    (table, AWAITED + excluded.weakest() as u8)
}

/// The entry of a client's session.
pub fn database_entry(database: ObjectId) -> (u32, u8) {
    (database, DATABASE)
}

/// The entry of a transaction that has weak locks. Like PostgreSQL's virtual transaction ID, it lets others wait for its end.
pub fn transaction_entry(number: u32) -> (u32, u8) {
    (number | NO_OID, TRANSACTION)
}

pub fn is_transaction_entry(entry: &(u32, u8)) -> bool {
    entry.1 == TRANSACTION
}

/// The entries with which a session waits for the end of another session's transactions.
pub fn awaited_transactions(other: &Activity) -> Vec<(u32, u8)> {
    let entries = other.weak_locks.entries();
    entries
        .iter()
        .copied()
        .filter(is_transaction_entry)
        .map(|(number, _)| (number, AWAITED + TRANSACTION))
        .collect()
}

/// An entry by which a waiter finds itself among the sessions. It names no table.
pub fn waiter_token(random: u64) -> (u32, u8) {
    (random as u32 | NO_OID, u8::MAX)
}

/// Finds the weak locks that conflict with the [`awaited_uses`] of the session whose list has this [`waiter_token`].
pub fn table_users(token: (u32, u8), sessions: &[Activity]) -> TableUsers {
    let Some(waiter) = sessions.iter().find(|session| session.weak_locks.entries().contains(&token)) else {
        return TableUsers::Running(None);
    };
    let blockers = weak_blockers(waiter, sessions);
    let Some(&(session, entry)) = blockers.first() else { return TableUsers::Ended };
    // A job or a worker has no process ID by which its node could find it.
    let transaction = session.weak_locks.entries().iter().copied().find(is_transaction_entry);
    let first = (session.pid, transaction.unwrap_or(entry));
    let mut pending = Vec::from_iter(blockers.into_iter().map(|(session, _)| session));

    let mut seen = BTreeSet::new();
    while let Some(next) = pending.pop() {
        if next.pid == waiter.pid {
            return TableUsers::Deadlocked;
        }
        if seen.insert(next.pid) {
            pending.extend(direct_blockers(next, sessions));
            // Of several such waiters in a cycle, only the one with the highest process ID finds it. Jobs have no stable ID.
            if next.pid < waiter.pid.max(0) {
                pending.extend(weak_blockers(next, sessions).into_iter().map(|(session, _)| session));
            }
        }
    }
    TableUsers::Running(Some(first))
}

fn weak_blockers<'a>(waiter: &Activity, sessions: &'a [Activity]) -> Vec<(&'a Activity, (u32, u8))> {
    let entries = waiter.weak_locks.entries().clone();
    blocking_sessions(waiter.pid, &entries, sessions)
}

/// The other sessions that have a lock which the entries of a process wait for, each with one such lock.
pub fn blocking_sessions<'a>(
    pid: i32,
    entries: &[(u32, u8)],
    sessions: &'a [Activity],
) -> Vec<(&'a Activity, (u32, u8))> {
    let awaited: BTreeSet<(u32, u8)> =
        entries.iter().filter_map(|&(table, mode)| Some((table, mode.checked_sub(AWAITED)?))).collect();
    let conflicts = |&(table, used): &(u32, u8)| {
        used < AWAITED && awaited.range((table, 0)..=(table, used)).next().is_some()
    };
    let others = sessions.iter().filter(|other| other.pid != pid);
    others
        .filter_map(|other| Some((other, other.weak_locks.entries().iter().copied().find(conflicts)?)))
        .collect()
}

fn direct_blockers<'a>(waiter: &'a Activity, sessions: &'a [Activity]) -> impl Iterator<Item = &'a Activity> {
    sessions.iter().filter(|other| other.transactions.entries().iter().any(|id| waiter.blockers.contains(id)))
}

fn awaited_advisory_lock(session: &Activity) -> Option<(Vec<i64>, AdvisoryMode)> {
    let entries = session.locks.entries();
    let (numbers, mode) = entries.iter().find(|(_, is_granted)| !is_granted)?.0.as_advisory()?;
    Some((numbers.to_vec(), mode))
}

/// A waiter knows only its predecessor in the queue. It is blocked by all predecessors and holders whose mode conflicts with its own.
fn advisory_blockers(
    waiter: &Activity,
    numbers: &[i64],
    mode: AdvisoryMode,
    sessions: &[Activity],
) -> BTreeSet<i32> {
    let conflicts = |(other, other_mode): (&[i64], AdvisoryMode)| {
        other == numbers && mode.max(other_mode) == AdvisoryMode::Exclusive
    };
    let (mut blockers, mut seen, mut pending) = (BTreeSet::new(), BTreeSet::from([waiter.pid]), vec![waiter]);
    while let Some(next) = pending.pop() {
        for session in direct_blockers(next, sessions).filter(|session| seen.insert(session.pid)) {
            if session.locks.entries().iter().any(|(target, _)| target.as_advisory().is_some_and(conflicts)) {
                blockers.insert(session.pid);
            }
            if awaited_advisory_lock(session).is_some_and(|(other, _)| other == numbers) {
                pending.push(session);
            }
        }
    }
    blockers
}
