//! Finds the sessions that block a session. Each session reports its transactions, the transactions that it waits for, and its weak table locks.

use super::transaction::row_checksum;
use crate::database::Database;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Excluded, ObjectId};
use trandb_sql_catalog::store::{Activity, AdvisoryMode, SessionState, WeakLock};
use trandb_sql_types::error::Result;

/// Added to a mode in [`Activity::weak_locks`], it means that the session waits for the weak locks of that mode and stronger ones.
const AWAITED: u8 = 128;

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

/// An entry by which a waiter finds itself among the sessions. It names no table.
pub fn waiter_token(random: u64) -> (u32, u8) {
    (random as u32 | 1 << 31, u8::MAX)
}

/// Finds the weak locks that conflict with the [`awaited_uses`] of the session whose list has this [`waiter_token`].
pub fn table_users(token: (u32, u8), sessions: &[Activity]) -> TableUsers {
    let Some(waiter) = sessions.iter().find(|session| session.weak_locks.entries().contains(&token)) else {
        return if sessions.is_empty() { TableUsers::Ended } else { TableUsers::Running(None) };
    };
    let blockers = weak_blockers(waiter, sessions);
    let Some(first) = blockers.first().map(|(session, entry)| (session.pid, *entry)) else {
        return TableUsers::Ended;
    };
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
    let awaited: BTreeSet<(u32, u8)> =
        entries.into_iter().filter_map(|(table, mode)| Some((table, mode.checked_sub(AWAITED)?))).collect();
    let conflicts = |&(table, used): &(u32, u8)| {
        used < AWAITED && awaited.range((table, 0)..=(table, used)).next().is_some()
    };
    let others = sessions.iter().filter(|other| other.pid != waiter.pid);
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
