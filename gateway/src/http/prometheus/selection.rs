//! Finds the series that may match a query: through the index of their labels, or that of their spans, whichever has fewer.

use super::connection::{Connection, Failed, TakeRow};
use super::series::{Labels, json, timestamp};
use super::spans;
use std::ops::RangeInclusive;
use trandb_sql::state;
use trandb_sql::value::Value;

const METRIC_NAME: &str = "__name__";

/// The first limit of the series that are counted in both indexes. It grows until one has fewer.
const COUNTED_FIRST: i64 = 64;
const COUNTED_FACTOR: i64 = 8;

/// All statements have the same parameters. `IS TRUE` keeps the planner from using an index for a condition.
const LABELS: &str = "labels @> $1::text::jsonb";
const STARTED: &str = "first_time <= $3::timestamptz";
const NOT_ENDED: &str = "last_time >= $2::timestamptz";
const NAME: &str = "left(labels ->> '__name__', 64) = left($4::text, 64)";
const ALL_PARAMETERS: &str = "num_nulls($1::text, $2::timestamptz, $3::timestamptz, $4::text) = 0";

pub(super) struct Selection {
    params: [Value; 4],
    has_name: bool,
    has_other_labels: bool,
}

impl Selection {
    pub(super) fn new(required: &Labels, times_ms: &RangeInclusive<i64>) -> Self {
        let name = required.get(METRIC_NAME);
        Self {
            params: [
                json(required),
                timestamp(*times_ms.start()),
                timestamp(times_ms.end().saturating_add(1)),
                Value::text(name.map_or("", String::as_str)),
            ],
            has_name: name.is_some(),
            has_other_labels: required.len() > usize::from(name.is_some()),
        }
    }

    /// Passes on the ID and the labels of each series, and whether its span is infinite.
    pub(super) async fn run(&self, connection: &mut Connection<'_>, take: TakeRow<'_>) -> Result<(), Failed> {
        let mut result = self.with_spans(connection, take).await;
        if result.as_ref().is_err_and(|failed| failed.state == state::UNDEFINED_COLUMN) {
            spans::add(connection).await;
            result = self.with_spans(connection, take).await;
        }
        if result.as_ref().is_err_and(spans::are_missing) {
            let select = format!("SELECT id, labels::text, false FROM prometheus.series WHERE {LABELS}");
            result = connection.query(&select, &self.params[..1], take).await;
        }
        result
    }

    async fn with_spans(&self, connection: &mut Connection<'_>, take: TakeRow<'_>) -> Result<(), Failed> {
        let by_span = if self.has_name { format!("{NAME} AND {NOT_ENDED}") } else { NOT_ENDED.to_owned() };
        let mut limit = COUNTED_FIRST;
        let condition = loop {
            if !self.has_other_labels || self.count(connection, &by_span, limit).await? < limit {
                break format!("{by_span} AND {STARTED} AND ({LABELS}) IS TRUE");
            }
            if self.count(connection, LABELS, limit).await? < limit {
                break format!("{LABELS} AND ({NOT_ENDED} AND {STARTED}) IS TRUE");
            }
            limit = limit.saturating_mul(COUNTED_FACTOR);
        };
        let select = format!(
            "SELECT id, labels::text, last_time = 'infinity' FROM prometheus.series WHERE {condition} AND {ALL_PARAMETERS}"
        );
        connection.query(&select, &self.params, take).await
    }

    async fn count(
        &self,
        connection: &mut Connection<'_>,
        condition: &str,
        limit: i64,
    ) -> Result<i64, Failed> {
        let select = format!(
            "SELECT count(*) FROM (SELECT FROM prometheus.series WHERE {condition} LIMIT {limit}) AS found WHERE {ALL_PARAMETERS}"
        );
        let mut count = 0;
        let mut take = |row: &[Value]| {
            count = row.first().and_then(Value::as_int).unwrap_or(0);
            Ok(())
        };
        connection.query(&select, &self.params, &mut take).await?;
        Ok(count)
    }
}
