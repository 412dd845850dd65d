//! The rows of `pg_locks`.

use super::activity::{LOCKS_ID, database_id};
use super::rows::{flag, int};
use super::{id, text};
use trandb_sql_catalog::store::{Activity, LockTarget, SessionState, TransactionId};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::parse::ast::LockMode;
use trandb_sql_types::value::{Row, Value};

/// The columns that not every row has.
const VIRTUAL_XID: usize = 5;
const TRANSACTION_ID: usize = 6;
const FAST_PATH: usize = 14;

const WEAK_MODES: [LockMode; 3] = [LockMode::AccessShare, LockMode::RowShare, LockMode::RowExclusive];

fn virtual_xid(session: &Activity) -> Value {
    Value::text(format!("{}/{}", session.pid, session.transaction_started.unwrap_or(0) as u32))
}

fn row(session: &Activity, target: &LockTarget, is_granted: bool, environment: &Environment) -> Row {
    let nulls = |count| std::iter::repeat_n(Value::Null, count);
    let (kind, relation, key, mode) = match target {
        LockTarget::Table(table, mode) => ("relation", id(*table), nulls(3).collect(), mode.as_str()),
        LockTarget::Row(table, mode) => ("tuple", id(*table), nulls(3).collect(), mode.as_str()),
        LockTarget::Advisory(numbers) | LockTarget::SharedAdvisory(numbers) => {
            let low = numbers.last().copied().unwrap_or_default();
            let high = if let [high, _] = numbers[..] { high } else { low >> 32 };
            let key = vec![id(high as u32), id(low as u32), int(numbers.len() as i64)];
            ("advisory", Value::Null, key, target.as_advisory().map_or("", |(_, mode)| mode.name()))
        }
    };
    let state = [
        virtual_xid(session),
        int(session.pid.into()),
        text(mode),
        flag(is_granted),
        flag(false),
        Value::Null,
    ];
    [text(kind), database_id(session, environment), relation]
        .into_iter()
        .chain(nulls(4))
        .chain(key)
        .chain(state)
        .collect()
}

/// The locks that a transaction takes without a request: on itself, and on the tables of ordinary statements.
fn fast_path_rows(session: &Activity, environment: &Environment) -> Vec<Row> {
    let weak = session.weak_locks.entries().clone().into_iter();
    let mut targets: Vec<LockTarget> = weak
        .filter_map(|(table, mode)| Some(LockTarget::table(table, *WEAK_MODES.get(usize::from(mode))?)))
        .collect();
    // Monitoring tools rely on finding at least the lock of their own query.
    if session.pid == environment.connection {
        targets.push(LockTarget::table(LOCKS_ID, LockMode::AccessShare));
    }
    let requested = session.locks.entries().clone();
    targets.retain(|target| requested.iter().all(|(other, _)| other != target));

    let mut rows: Vec<Row> = targets.iter().map(|target| row(session, target, true, environment)).collect();
    if session.state != SessionState::Idle {
        let mut own = row(session, &LockTarget::table(0, LockMode::Exclusive), true, environment);
        own[..3].clone_from_slice(&[text("virtualxid"), Value::Null, Value::Null]);
        own[VIRTUAL_XID] = virtual_xid(session);
        rows.push(own);
    }
    rows.iter_mut().for_each(|row| row[FAST_PATH] = flag(true));
    rows
}

/// A row lock is listed while a session waits for it. The rows of its holders and waiters then have a holder's transaction ID.
pub(super) fn rows(sessions: &[Activity], environment: &Environment) -> Vec<Row> {
    let holder_of = |transaction: &TransactionId| {
        sessions.iter().find(|session| session.transactions.entries().contains(transaction))
    };
    let (mut rows, mut held) = (Vec::new(), Vec::new());
    for session in sessions {
        let requested = session.locks.entries().clone();
        for (target, is_granted) in &requested {
            let mut own = row(session, target, *is_granted, environment);
            let blocker = session.blockers.iter().find_map(|blocker| Some((blocker, holder_of(blocker)?)));
            if let (LockTarget::Row(table, _), false, Some((blocker, holder))) = (target, is_granted, blocker)
            {
                own[TRANSACTION_ID] = id(blocker.0 as u32);
                if !held.contains(&(*table, blocker)) {
                    held.push((*table, blocker));
                    let mut granted = row(holder, target, true, environment);
                    granted[TRANSACTION_ID] = own[TRANSACTION_ID].clone();
                    rows.push(granted);
                }
            }
            rows.push(own);
        }
        rows.extend(fast_path_rows(session, environment));
    }
    rows
}
