//! `pg_blocking_pids`. Each session reports its transactions, and those that it waits for.

use crate::kv::Database;
use std::collections::BTreeSet;
use trandb_sql_catalog::privileges::key_value::needs_upgrade;
use trandb_sql_catalog::store::{Activity, AdvisoryMode};
use trandb_sql_types::error::Result;

/// The process IDs of the sessions that keep a session from acquiring a lock, in ascending order.
pub(crate) async fn blocking_pids(pid: i32, database: &dyn Database) -> Result<BTreeSet<i32>> {
    if !database.has_version_8() {
        return Err(needs_upgrade("pg_blocking_pids"));
    }
    if database.session(pid, None).await?.is_none_or(|session| session.blockers.is_empty()) {
        return Ok(BTreeSet::new());
    }

    let sessions = database.sessions().await;
    let Some(waiter) = sessions.iter().find(|session| session.pid == pid) else { return Ok(BTreeSet::new()) };
    Ok(match awaited_advisory_lock(waiter) {
        Some((numbers, mode)) => advisory_blockers(waiter, &numbers, mode, &sessions),
        None => direct_blockers(waiter, &sessions).map(|session| session.pid).collect(),
    })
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
