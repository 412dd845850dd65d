//! The span of a series: `first_time` and `last_time`, between which all its samples lie. Reads skip the series that have ended.
//!
//! A series that was inserted without a span has an infinite one, until `measure_series` has locked it and read its samples. A finite span
//! only grows, in whole hours, so a sample within it needs no lock. For any other sample, the span is extended in the same transaction: by
//! remote write, or else by a trigger. That also holds after 12 hours without a sample, so the update locks out `drop_ended_series`, which
//! waits for 24.
//!
//! `spans.sql` adds all this to the tables in the first request of a user who may alter them.

use super::connection::{Connection, Failed, array, unexpected_type};
use super::series::{Id, id_in, timestamp, uuid};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use trandb_sql::state;
use trandb_sql::value::Value;

const HOUR_MS: i64 = 3_600_000;

/// How long the request that adds the spans measures existing series. Later requests continue.
const UPGRADE_TIME: Duration = Duration::from_secs(20);

const SELECT: &str = "SELECT id, first_time, last_time, last_time = 'infinity', last_time < now() - interval '12 hours' \
    FROM prometheus.series WHERE id = ANY($1::uuid[])";
const EXTEND: &str = "SELECT prometheus.extend_series($1::uuid[], $2::timestamptz[], $3::timestamptz[])";

/// The times of the first and the last sample of a series in a request.
pub(super) type Span = (i64, i64);

/// The state of a stored series, for the samples of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    Covered,
    MustExtend,
    Unmeasured,
}

/// The parameters for the IDs, the first times and the last times of series.
pub(super) fn columns(series: &[(Id, Span)]) -> [Value; 3] {
    let hour = |time_ms: i64| time_ms - time_ms.rem_euclid(HOUR_MS);
    [
        array(series.iter().map(|(id, _)| uuid(id))),
        array(series.iter().map(|(_, (first, _))| timestamp(hour(*first)))),
        array(series.iter().map(|(_, (_, last))| timestamp(hour(*last) + HOUR_MS))),
    ]
}

/// Returns those of the series that are stored.
pub(super) async fn coverage(
    connection: &mut Connection<'_>,
    series: &BTreeMap<Id, Span>,
) -> Result<BTreeMap<Id, Coverage>, Failed> {
    let (ids, mut found) = ([array(series.keys().map(uuid))], BTreeMap::new());
    let mut take = |row: &[Value]| {
        let [
            _,
            Value::Timestamp(first),
            Value::Timestamp(last),
            Value::Bool(is_infinite),
            Value::Bool(has_ended),
        ] = row
        else {
            return Err(unexpected_type());
        };
        let id = id_in(row)?;
        let covers = |time_ms| matches!(timestamp(time_ms), Value::Timestamp(time) if (*first..=*last).contains(&time));
        let coverage = match series.get(&id) {
            _ if *is_infinite => Coverage::Unmeasured,
            Some(span) if !has_ended && covers(span.0) && covers(span.1) => Coverage::Covered,
            _ => Coverage::MustExtend,
        };
        found.insert(id, coverage);
        Ok(())
    };
    connection.query(SELECT, &ids, &mut take).await?;
    Ok(found)
}

/// Extends spans in a transaction that the next statement commits.
pub(super) async fn extend(connection: &mut Connection<'_>, series: &[(Id, Span)]) -> Result<(), Failed> {
    connection.begin_with(EXTEND, &columns(series)).await
}

/// Whether a statement has failed because the tables have no spans, or the user may not see them.
pub(super) fn are_missing(failed: &Failed) -> bool {
    [state::UNDEFINED_COLUMN, state::INSUFFICIENT_PRIVILEGE].contains(&&*failed.state)
}

/// Tries to add the spans. If that fails, the user may not, or a concurrent request has added them.
pub(super) async fn add(connection: &mut Connection<'_>) {
    if connection.script(include_str!("spans.sql")).await.is_ok() {
        measure(connection, UPGRADE_TIME).await;
    }
}

/// Gives series a finite span, for about the given time.
pub(super) async fn measure(connection: &mut Connection<'_>, time: Duration) {
    let until = Instant::now() + time;
    while maintain(connection, "SELECT prometheus.measure_series()").await && Instant::now() < until {}
}

/// Deletes some of the series that retention has left without samples.
pub(super) async fn drop_ended(connection: &mut Connection<'_>) {
    maintain(connection, "SELECT prometheus.drop_ended_series()").await;
}

/// Returns whether a function has changed any series. No result depends on it, and it fails on a read-only cluster, for example.
async fn maintain(connection: &mut Connection<'_>, call: &str) -> bool {
    let mut has_worked = false;
    let mut take = |row: &[Value]| {
        has_worked = matches!(row, [Value::Int(1..)]);
        Ok(())
    };
    let result = match connection.begin_with("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", &[]).await {
        Ok(()) => connection.query(call, &[], &mut take).await,
        failed => failed,
    };
    if let Err(failed) = &result {
        tracing::debug!(state = %failed.state, call, "cannot maintain the series of Prometheus");
    }
    result.is_ok() && has_worked
}
