//! Remote write. Series are committed before their samples, and every step can be repeated.

use super::connection::{Connection, Failed, array};
use super::messages::{Label, Metadata, TimeSeries, WriteRequest};
use super::series::{Id, Labels, TIMES_MS, id_in, id_of, json, read_samples, timestamp, uuid};
use std::collections::BTreeMap;
use trandb_cluster::Error;
use trandb_sql::state;
use trandb_sql::value::Value;

/// A request with more samples and metadata is refused as `too_large`.
const ROWS_MAX: usize = 100_000;

/// A series whose labels are longer, or such metadata, is rejected.
const TEXT_BYTES_MAX: usize = 64 << 10;

/// The labels of the new series in one transaction. Each has an index entry.
const LABELS_AT_ONCE: usize = 50_000;

const METRIC_TYPES: [&str; 8] =
    ["unknown", "counter", "gauge", "histogram", "gaugehistogram", "summary", "info", "stateset"];

const CONFLICTING_SAMPLE: &str = "a series already has another value at the time of a sample";

const SELECT_SERIES: &str = "SELECT id FROM prometheus.series WHERE id = ANY($1::uuid[])";
const INSERT_SERIES: &str = "INSERT INTO prometheus.series (id, labels) \
    SELECT id, labels::jsonb FROM unnest($1::uuid[], $2::text[]) AS new (id, labels) ON CONFLICT DO NOTHING";
const INSERT_METADATA: &str = "INSERT INTO prometheus.metadata (id, metric, type, help, unit) \
    SELECT * FROM unnest($1::uuid[], $2::text[], $3::text[], $4::text[], $5::text[]) ON CONFLICT DO NOTHING";
const INSERT_SAMPLES: &str = "INSERT INTO prometheus.samples (series_id, time, value) \
    SELECT * FROM unnest($1::uuid[], $2::timestamptz[], $3::float8[])";

/// The valid part of a request. Rows are in key order, so concurrent requests do not deadlock.
#[derive(Default)]
pub(super) struct Batch {
    series: BTreeMap<Id, Labels>,
    /// The bits of each value, by series and time.
    samples: BTreeMap<(Id, i64), u64>,
    metadata: BTreeMap<Id, [String; 4]>,
    /// Why something was left out.
    rejection: Option<&'static str>,
}

/// Returns the ID of texts, if they can be stored.
fn checked_id<'a>(texts: impl Iterator<Item = &'a String> + Clone) -> Result<Id, &'static str> {
    if texts.clone().any(|text| text.contains('\0')) {
        return Err("a label or metadata contains a zero byte");
    }
    if texts.clone().map(String::len).sum::<usize>() > TEXT_BYTES_MAX {
        return Err("the labels of a series or the metadata of a metric are too long");
    }
    Ok(id_of(texts))
}

/// An empty value is the same as no label.
fn label_set(labels: Vec<Label>) -> Result<Labels, &'static str> {
    let mut set = Labels::new();
    for Label { name, value } in labels.into_iter().filter(|label| !label.value.is_empty()) {
        if name.is_empty() || set.insert(name, value).is_some() {
            return Err("a label name is empty or repeated");
        }
    }
    if set.is_empty() { Err("a series has no labels") } else { Ok(set) }
}

impl Batch {
    pub(super) fn new(request: WriteRequest) -> Result<Self, Error> {
        if !request.symbols.is_empty() {
            return Err(Error::invalid("remote write 2.0 is not supported"));
        }
        let rows = request.metadata.len()
            + request.timeseries.iter().map(|series| series.samples.len().max(1)).sum::<usize>();
        if rows > ROWS_MAX {
            return Err(Error::too_large(format!("the request has {rows} samples, the limit is {ROWS_MAX}")));
        }

        let mut batch = Self::default();
        for series in request.timeseries {
            batch.rejection = batch.add_series(series).err().or(batch.rejection);
        }
        for metadata in request.metadata {
            batch.rejection = batch.add_metadata(metadata).err().or(batch.rejection);
        }
        Ok(batch)
    }

    fn add_series(&mut self, series: TimeSeries) -> Result<(), &'static str> {
        let labels = label_set(series.labels)?;
        let id = checked_id(labels.iter().flat_map(|(name, value)| [name, value]))?;
        if !series.samples.is_empty() {
            self.series.insert(id, labels);
        }
        for sample in series.samples {
            if !TIMES_MS.contains(&sample.time_ms) {
                self.rejection = Some("the time of a sample is outside the years 1 to 9999");
            } else if *self.samples.entry((id, sample.time_ms)).or_insert(sample.bits) != sample.bits {
                self.rejection = Some(CONFLICTING_SAMPLE);
            }
        }
        match series.exemplars.is_empty() && series.histograms.is_empty() {
            true => Ok(()),
            false => Err("exemplars and native histograms are not supported"),
        }
    }

    fn add_metadata(&mut self, Metadata { kind, metric, help, unit }: Metadata) -> Result<(), &'static str> {
        let kind = *METRIC_TYPES.get(kind as usize).ok_or("the type of a metric is invalid")?;
        let row = [metric, kind.to_owned(), help, unit];
        self.metadata.insert(checked_id(row.iter())?, row);
        Ok(())
    }

    /// Commits the valid part. If there was any other, it then fails as `invalid`, which Prometheus does not retry.
    pub(super) async fn store(mut self, connection: &mut Connection<'_>) -> Result<(), Failed> {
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
        self.rejection.map_or(Ok(()), |reason| {
            Err(Error::invalid(format!("{reason}; the rest of the request was stored")).into())
        })
    }

    async fn insert(&mut self, connection: &mut Connection<'_>) -> Result<(), Failed> {
        if !self.metadata.is_empty() {
            let mut params = vec![array(self.metadata.keys().map(uuid))];
            params.extend(
                (0..4).map(|column| array(self.metadata.values().map(|row| Value::text(&*row[column])))),
            );
            connection.execute(INSERT_METADATA, &params).await?;
        }
        if self.samples.is_empty() {
            return Ok(());
        }
        self.insert_series(connection).await?;
        match self.insert_samples(connection).await {
            Err(failed) if failed.state == state::UNIQUE_VIOLATION => {
                self.skip_stored_samples(connection).await?;
                self.insert_samples(connection).await
            }
            inserted => inserted,
        }
    }

    async fn insert_series(&self, connection: &mut Connection<'_>) -> Result<(), Failed> {
        let mut new: BTreeMap<Id, &Labels> = self.series.iter().map(|(id, labels)| (*id, labels)).collect();
        let ids = [array(new.keys().map(uuid))];
        connection
            .query(SELECT_SERIES, &ids, &mut |row| id_in(row).map(|id| new.remove(&id)).map(drop))
            .await?;

        let longest = new.values().map(|labels| labels.len()).max().unwrap_or(1);
        for part in Vec::from_iter(new).chunks(LABELS_AT_ONCE.div_ceil(longest)) {
            let ids = array(part.iter().map(|(id, _)| uuid(id)));
            let labels = array(part.iter().map(|(_, labels)| json(labels)));
            connection.execute(INSERT_SERIES, &[ids, labels]).await?;
        }
        Ok(())
    }

    async fn insert_samples(&self, connection: &mut Connection<'_>) -> Result<(), Failed> {
        if self.samples.is_empty() {
            return Ok(());
        }
        let params = [
            array(self.samples.keys().map(|(id, _)| uuid(id))),
            array(self.samples.keys().map(|(_, time_ms)| timestamp(*time_ms))),
            array(self.samples.values().map(|bits| Value::Float(f64::from_bits(*bits)))),
        ];
        connection.execute(INSERT_SAMPLES, &params).await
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
