//! Counts the bytes of the change log between two positions, for queries that monitor a slot. An LSN encodes only a time.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_sql_exec::kv::lsn;
use trandb_sql_exec::kv::replication::LogPosition;
use trandb_sql_planner::bind::LOG_BYTES;
use trandb_sql_session::Session;
use trandb_sql_session::natives::{Call, Native, Returns, required};
use trandb_sql_types::data_types::Type::{Numeric, PgLsn};
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::value::scalars::Lsn;
use trandb_sql_types::value::{Decimal, Value};

/// Beyond so many intervals, neighbors are joined.
const INTERVALS_MAX: usize = 4096;

/// The routine that measures the backlog of a slot.
pub const NATIVES: &[Native] = &[Native {
    name: LOG_BYTES,
    inputs: &[required("upto_lsn", PgLsn), required("since_lsn", PgLsn)],
    returns: Returns::Value(Numeric),
    body: |call| Box::pin(log_bytes(call)),
}];

/// The intervals that a node has counted, so that it reads a growing backlog only once.
#[derive(Default)]
pub(crate) struct CountedLog(Mutex<Intervals>);

/// By the position before each interval: its last position, and its bytes.
type Intervals = BTreeMap<u64, (u64, u64)>;

impl CountedLog {
    fn lock(&self) -> MutexGuard<'_, Intervals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The first interval that lies between two positions: its start, its end and its bytes.
    fn first_within(&self, since: u64, upto: u64) -> Option<(u64, u64, u64)> {
        self.lock()
            .range(since..upto)
            .map(|(start, (end, bytes))| (*start, *end, *bytes))
            .find(|(_, end, _)| *end <= upto)
    }

    fn insert(&self, since: u64, (upto, bytes): (u64, u64)) {
        let mut intervals = self.lock();
        intervals.insert(since, (upto, bytes));
        if intervals.len() > INTERVALS_MAX {
            let mut rest = std::mem::take(&mut *intervals);
            while let Some((start, (end, bytes))) = rest.pop_first() {
                intervals.extend(rest.remove(&end).map(|(end, more)| (start, (end, bytes + more))));
            }
        }
    }
}

async fn count_log(session: &Session, mut since: u64, upto: u64) -> Result<u64> {
    let (history, counted, mut total) =
        (session.shared.replication()?, session.shared.node.part::<CountedLog>(), 0);
    while since < upto {
        let (end, bytes) = match counted.first_within(since, upto) {
            Some((start, end, bytes)) if start == since => (end, bytes),
            next => {
                let limit = next.map_or(upto, |(start, ..)| start);
                let (mut position, mut bytes) = (LogPosition::after(since), 0);
                while position.at == since || position.key.is_some() {
                    session.check_cancelled()?;
                    let (values, end) = history.change_log(None, position, limit).await?;
                    bytes += values.iter().map(|stored| stored.value.len() as u64).sum::<u64>();
                    position = end;
                }
                counted.insert(since, (position.at, bytes));
                (position.at, bytes)
            }
        };
        (since, total) = (end, total + bytes);
    }
    Ok(total)
}

/// Without a change log for all of that time, it is the difference of the two numbers.
async fn log_bytes(call: Call<'_>) -> Result<Value> {
    let [Some(upto), Some(since)] =
        ["upto_lsn", "since_lsn"].map(|name| call.arg(name).as_scalar::<Lsn>().map(|lsn| lsn.0))
    else {
        return Ok(Value::Null);
    };
    let session = call.session;
    let mut bytes = i128::from(upto) - i128::from(since);
    let (first, last) = (lsn::timestamp(upto.min(since)), lsn::timestamp(upto.max(since)));
    if last <= session.shared.replication()?.position().await? {
        match count_log(session, first, last).await {
            Err(error) if error.state() == state::OBJECT_NOT_IN_PREREQUISITE_STATE => {}
            counted => bytes = bytes.signum() * i128::from(counted?),
        }
    }
    Ok(Value::numeric(Decimal::wide(bytes, 0)))
}
