//! Stores a part of a remote write. Series are committed before their samples, and every step can be repeated.

use super::connection::{Connection, Failed, array};
use super::messages::{Metadata, Sample};
use super::series::{Id, Labels, TIMES_MS, id_in, id_of, json, read_samples, timestamp, uuid};
use super::spans::{self, Coverage, Span};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use trandb_cluster::txn::Bounds;
use trandb_sql::state;
use trandb_sql::value::Value;

/// A series whose labels are longer, or such metadata, is rejected.
pub(super) const TEXT_BYTES_MAX: usize = 64 << 10;

/// A batch is stored when it takes about this much memory, by the following estimates.
pub(super) const BATCH_BYTES_MAX: usize = 10 << 20;
const ROW_BYTES: usize = 512;
const LABEL_BYTES: usize = 128;

/// The same for one transaction with new series. Each label has an index entry.
const NEW_SERIES_BYTES_MAX: usize = 2 << 20;

/// How often the samples are inserted after conflicts with other requests. Then Prometheus has to repeat its request.
const ATTEMPTS_MAX: usize = 5;

const METRIC_TYPES: [&str; 8] =
    ["unknown", "counter", "gauge", "histogram", "gaugehistogram", "summary", "info", "stateset"];

const CONFLICTING_SAMPLE: &str = "a series already has another value at the time of a sample";

const SELECT_SERIES: &str = "SELECT id FROM prometheus.series WHERE id = ANY($1::uuid[])";
const INSERT_SERIES: &str = "INSERT INTO prometheus.series (labels, id) \
    SELECT labels::jsonb, id FROM unnest($1::text[], $2::uuid[]) AS new (labels, id) ON CONFLICT DO NOTHING";
const INSERT_SERIES_WITH_SPANS: &str = "INSERT INTO prometheus.series (labels, id, first_time, last_time) \
    SELECT labels::jsonb, id, first_time, last_time \
    FROM unnest($1::text[], $2::uuid[], $3::timestamptz[], $4::timestamptz[]) AS new (labels, id, first_time, last_time) \
    ON CONFLICT DO NOTHING";
const INSERT_METADATA: &str = "INSERT INTO prometheus.metadata (id, metric, type, help, unit) \
    SELECT * FROM unnest($1::uuid[], $2::text[], $3::text[], $4::text[], $5::text[]) ON CONFLICT DO NOTHING";
const INSERT_SAMPLES: &str = "INSERT INTO prometheus.samples (series_id, time, value) \
    SELECT * FROM unnest($1::uuid[], $2::timestamptz[], $3::float8[])";

/// The valid rows of a request that are not stored yet. They are in key order, so concurrent requests do not deadlock.
pub(super) struct Batch {
    series: BTreeMap<Id, Arc<Labels>>,
    /// The bits of each value, by series and time.
    samples: BTreeMap<(Id, i64), u64>,
    metadata: BTreeMap<Id, [String; 4]>,
    bytes: usize,
    bytes_max: usize,
    /// Unknown until the first series are looked up.
    has_spans: Option<bool>,
    /// A span was added or extended, which happens about once an hour for each series.
    has_changed_spans: bool,
    has_unmeasured: bool,
    /// Why something was left out of the request.
    pub(super) rejection: Option<&'static str>,
}

/// Returns the ID of texts, if they can be stored.
pub(super) fn checked_id<'a>(texts: impl Iterator<Item = &'a String> + Clone) -> Result<Id, &'static str> {
    if texts.clone().any(|text| text.contains('\0')) {
        return Err("a label or metadata contains a zero byte");
    }
    if texts.clone().map(String::len).sum::<usize>() > TEXT_BYTES_MAX {
        return Err("the labels of a series or the metadata of a metric are too long");
    }
    Ok(id_of(texts))
}

fn series_bytes(labels: &Labels) -> usize {
    ROW_BYTES + labels.iter().map(|(name, value)| LABEL_BYTES + 2 * (name.len() + value.len())).sum::<usize>()
}

impl Batch {
    /// It also stays within the limits of a transaction.
    pub(super) fn new(bounds: Bounds) -> Self {
        Self {
            series: BTreeMap::new(),
            samples: BTreeMap::new(),
            metadata: BTreeMap::new(),
            bytes: 0,
            bytes_max: BATCH_BYTES_MAX.min(bounds.ops.saturating_mul(LABEL_BYTES)).min(bounds.bytes / 2),
            has_spans: None,
            has_changed_spans: false,
            has_unmeasured: false,
            rejection: None,
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= self.bytes_max
    }

    pub(super) fn add_sample(&mut self, id: Id, labels: &Arc<Labels>, sample: Sample) {
        if !TIMES_MS.contains(&sample.time_ms) {
            self.rejection = Some("the time of a sample is outside the years 1 to 9999");
            return;
        }
        if self.series.insert(id, labels.clone()).is_none() {
            self.bytes += series_bytes(labels);
        }
        self.bytes += ROW_BYTES;
        if *self.samples.entry((id, sample.time_ms)).or_insert(sample.bits) != sample.bits {
            self.rejection = Some(CONFLICTING_SAMPLE);
        }
    }

    pub(super) fn add_metadata(&mut self, Metadata { kind, metric, help, unit }: Metadata) {
        let Some(kind) = METRIC_TYPES.get(kind as usize) else {
            self.rejection = Some("the type of a metric is invalid");
            return;
        };
        let row = [metric, (*kind).to_owned(), help, unit];
        match checked_id(row.iter()) {
            Ok(id) => {
                self.bytes += 2 * ROW_BYTES + 4 * row.iter().map(String::len).sum::<usize>();
                self.metadata.insert(id, row);
            }
            Err(reason) => self.rejection = Some(reason),
        }
    }

    /// Commits the rows, and removes them.
    pub(super) async fn store(&mut self, connection: &mut Connection<'_>) -> Result<(), Failed> {
        match self.insert(connection).await {
            Err(failed) if failed.is_missing_table() => {
                // This fails if a concurrent request has created them.
                let created = create_tables(connection).await;
                match self.insert(connection).await {
                    Err(failed) if failed.is_missing_table() => return created.and(Err(failed)),
                    inserted => inserted?,
                }
            }
            inserted => inserted?,
        }
        metrics::counter!("trandb_prometheus_samples_total", "kind" => "write")
            .increment(self.samples.len() as u64);
        (self.series, self.samples, self.metadata, self.bytes) = Default::default();
        Ok(())
    }

    /// Does a step of the maintenance of spans, unless the request has left them as they were.
    pub(super) async fn maintain(&self, connection: &mut Connection<'_>) {
        if self.has_unmeasured {
            spans::measure(connection, Duration::ZERO).await;
        } else if self.has_changed_spans {
            spans::drop_ended(connection).await;
        }
    }

    async fn insert(&mut self, connection: &mut Connection<'_>) -> Result<(), Failed> {
        if !self.metadata.is_empty() {
            let mut params = vec![array(self.metadata.keys().map(uuid))];
            params.extend(
                (0..4).map(|column| array(self.metadata.values().map(|row| Value::text(&*row[column])))),
            );
            connection.execute(INSERT_METADATA, &params).await?;
        }
        let mut attempts = 1;
        while !self.samples.is_empty() {
            let Err(failed) = self.insert_samples(connection).await else { break };
            match &*failed.state {
                _ if attempts == ATTEMPTS_MAX => return Err(failed),
                state::UNIQUE_VIOLATION => self.skip_stored_samples(connection).await?,
                state::SERIALIZATION_FAILURE | state::DEADLOCK_DETECTED => {}
                _ => return Err(failed),
            }
            attempts += 1;
        }
        Ok(())
    }

    async fn insert_samples(&mut self, connection: &mut Connection<'_>) -> Result<(), Failed> {
        let mut series = BTreeMap::<Id, Span>::new();
        for (id, time_ms) in self.samples.keys() {
            series.entry(*id).or_insert((*time_ms, *time_ms)).1 = *time_ms;
        }
        let mut stored = self.find_series(connection, &series).await?;
        let mut new = series.clone();
        new.retain(|id, _| !stored.contains_key(id));
        if !new.is_empty() {
            self.insert_series(connection, &new).await?;
            if self.has_spans == Some(true) {
                // A concurrent request may have inserted them with other spans.
                stored.append(&mut spans::coverage(connection, &new).await?);
                self.has_changed_spans = true;
            }
        }

        series.retain(|id, _| self.has_spans == Some(true) && stored.get(id) != Some(&Coverage::Covered));
        if !series.is_empty() {
            self.has_changed_spans = true;
            self.has_unmeasured |= stored.values().any(|coverage| *coverage == Coverage::Unmeasured);
            spans::extend(connection, &Vec::from_iter(series)).await?;
        }
        let params = [
            array(self.samples.keys().map(|(id, _)| uuid(id))),
            array(self.samples.keys().map(|(_, time_ms)| timestamp(*time_ms))),
            array(self.samples.values().map(|bits| Value::Float(f64::from_bits(*bits)))),
        ];
        connection.execute(INSERT_SAMPLES, &params).await
    }

    /// Returns those of the series that are stored.
    async fn find_series(
        &mut self,
        connection: &mut Connection<'_>,
        series: &BTreeMap<Id, Span>,
    ) -> Result<BTreeMap<Id, Coverage>, Failed> {
        if self.has_spans != Some(false) {
            let mut found = spans::coverage(connection, series).await;
            if found.as_ref().is_err_and(|failed| failed.state == state::UNDEFINED_COLUMN) {
                spans::add(connection).await;
                found = spans::coverage(connection, series).await;
            }
            if self.has_spans.is_none() && found.is_ok() {
                connection.script("SET prometheus.extends_series = on").await?;
                self.has_spans = Some(true);
            }
            if self.has_spans.is_some() || !found.as_ref().is_err_and(spans::are_missing) {
                return found;
            }
            self.has_spans = Some(false);
        }

        let (ids, mut found) = ([array(series.keys().map(uuid))], BTreeMap::new());
        let mut take = |row: &[Value]| id_in(row).map(|id| _ = found.insert(id, Coverage::Covered));
        connection.query(SELECT_SERIES, &ids, &mut take).await?;
        Ok(found)
    }

    async fn insert_series(
        &self,
        connection: &mut Connection<'_>,
        new: &BTreeMap<Id, Span>,
    ) -> Result<(), Failed> {
        let (statement, parameters) =
            if self.has_spans == Some(true) { (INSERT_SERIES_WITH_SPANS, 4) } else { (INSERT_SERIES, 2) };
        let (mut part, mut bytes) = (Vec::new(), 0);
        for (at, (id, span)) in new.iter().enumerate() {
            part.push((*id, *span));
            bytes += series_bytes(&self.series[id]);
            if bytes >= NEW_SERIES_BYTES_MAX.min(self.bytes_max / 2) || at + 1 == new.len() {
                let mut params = vec![array(part.iter().map(|(id, _)| json(&self.series[id])))];
                params.extend(spans::columns(&part));
                connection.execute(statement, &params[..parameters]).await?;
                (part, bytes) = (Vec::new(), 0);
            }
        }
        Ok(())
    }

    /// For a repeated request. As in Prometheus, the first value at a time stays.
    async fn skip_stored_samples(&mut self, connection: &mut Connection<'_>) -> Result<(), Failed> {
        let (first, last) = self
            .samples
            .keys()
            .fold((i64::MAX, i64::MIN), |(first, last), (_, time)| (first.min(*time), last.max(*time)));
        let ids = self.series.keys().copied().collect();
        read_samples(connection, ids, first..=last, |id, stored| {
            if self.samples.remove(&(id, stored.time_ms)).is_some_and(|bits| bits != stored.bits) {
                self.rejection = Some(CONFLICTING_SAMPLE);
            }
            Ok(())
        })
        .await
    }
}

/// A user who was given the schema needs no privilege on the database.
async fn create_tables(connection: &mut Connection<'_>) -> Result<(), Failed> {
    let schema = connection.script("CREATE SCHEMA IF NOT EXISTS prometheus").await;
    match connection.script(include_str!("schema.sql")).await {
        Err(failed) if failed.is_missing_table() => schema.and(Err(failed)),
        created => created,
    }
}
