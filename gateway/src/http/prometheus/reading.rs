//! Remote read. An index applies the equality matchers or the time range, and all matchers are then checked here.

use super::connection::{Connection, Failed, array};
use super::matcher::Matcher;
use super::messages::{Label, Query, QueryResult, ReadRequest, ReadResponse, Sample, TimeSeries};
use super::selection::Selection;
use super::series::{Id, Labels, SERIES_PER_STATEMENT, id_in, read_samples, uuid};
use super::spans;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;
use trandb_backend::Backend;
use trandb_cluster::Error;
use trandb_sql::value::Value;

/// The only supported response type.
const SAMPLES: u32 = 0;

/// A request with more matchers in all its queries is refused as `too_large`.
const MATCHERS_MAX: usize = 128;

/// So is one whose series and samples take more memory.
const RESPONSE_BYTES_MAX: usize = 128 << 20;

/// The node's memory is checked whenever a response has grown by this much.
const CHECK_BYTES: usize = 1 << 20;

/// The labels that are kept before it is known whether their series have samples. The others are read again if so.
const KEPT_BYTES_MAX: usize = 8 << 20;

/// How long a request spends measuring the series without a finite span that it has found.
const MEASURE_TIME: Duration = Duration::from_secs(5);

const SELECT_LABELS: &str = "SELECT id, labels::text FROM prometheus.series WHERE id = ANY($1::uuid[])";

/// The labels in the second column of a row, and the memory that their series takes.
fn labels_in(row: &[Value]) -> Result<(Labels, usize), Error> {
    let text = if let [_, Value::Text(text), ..] = row { &**text } else { "" };
    let labels: Labels = serde_json::from_str(text)
        .map_err(|_| Error::invalid("prometheus.series has labels that are not an object of strings"))?;
    let bytes = size_of::<TimeSeries>() + labels.len() * size_of::<Label>() + text.len();
    Ok((labels, bytes))
}

/// The series that match a query, but may have no sample in its range.
#[derive(Default)]
struct Candidates {
    ids: Vec<Id>,
    /// The labels of the first ones, with their size.
    labels: BTreeMap<Id, (Labels, usize)>,
}

/// The size of a response.
struct Budget<'a> {
    backend: &'a dyn Backend,
    bytes: usize,
}

impl Budget<'_> {
    fn charge(&mut self, bytes: usize) -> Result<(), Error> {
        self.bytes += bytes;
        if self.bytes > RESPONSE_BYTES_MAX {
            let limit = RESPONSE_BYTES_MAX >> 20;
            return Err(Error::too_large(format!(
                "the response exceeds {limit} MiB: select fewer series or a shorter time"
            )));
        }
        // Encoding and compression each make a copy.
        if self.bytes % CHECK_BYTES < bytes {
            self.backend.check_memory(2 * self.bytes as u64)
        } else {
            Ok(())
        }
    }
}

pub(super) struct Reader<'a> {
    connection: Connection<'a>,
    budget: Budget<'a>,
    dot_matches_newline: bool,
    has_unmeasured: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        connection: Connection<'a>,
        backend: &'a dyn Backend,
        dot_matches_newline: bool,
    ) -> Self {
        Self { connection, budget: Budget { backend, bytes: 0 }, dot_matches_newline, has_unmeasured: false }
    }

    pub(super) async fn answer(mut self, request: ReadRequest) -> Result<ReadResponse, Failed> {
        let ReadRequest { queries, accepted_response_types: accepted } = request;
        if !accepted.is_empty() && !accepted.contains(&SAMPLES) {
            return Err(Error::invalid("only the response type SAMPLES is supported").into());
        }
        if queries.iter().map(|query| query.matchers.len().max(1)).sum::<usize>() > MATCHERS_MAX {
            return Err(Error::too_large(format!("the request has over {MATCHERS_MAX} matchers")).into());
        }
        let mut results = Vec::new();
        for query in queries {
            results.push(self.run(query).await?);
        }
        if self.has_unmeasured {
            spans::measure(&mut self.connection, MEASURE_TIME).await;
        }
        Ok(ReadResponse { results })
    }

    async fn run(&mut self, query: Query) -> Result<QueryResult, Failed> {
        let mut matchers = Vec::new();
        for matcher in query.matchers {
            matchers.push(Matcher::new(matcher, self.dot_matches_newline)?);
            tokio::task::yield_now().await;
        }
        let times_ms = query.first_ms..=query.last_ms;
        let Candidates { ids, mut labels } = match self.find_series(&matchers, &times_ms).await {
            // The first write creates the tables.
            Err(failed) if failed.is_missing_table() => return Ok(QueryResult::default()),
            found => found?,
        };
        let mut samples = BTreeMap::<Id, Vec<Sample>>::new();
        read_samples(&mut self.connection, ids, times_ms, |id, sample| {
            samples.entry(id).or_default().push(sample);
            self.budget.charge(size_of::<Sample>())
        })
        .await?;

        labels.retain(|id, _| samples.contains_key(id));
        labels.values().try_for_each(|(_, bytes)| self.budget.charge(*bytes))?;
        let missing: Vec<Id> = samples.keys().filter(|id| !labels.contains_key(*id)).copied().collect();
        for ids in missing.chunks(SERIES_PER_STATEMENT) {
            let params = [array(ids.iter().map(uuid))];
            let mut take = |row: &[Value]| {
                let found = labels_in(row)?;
                self.budget.charge(found.1)?;
                labels.insert(id_in(row)?, found);
                Ok(())
            };
            self.connection.query(SELECT_LABELS, &params, &mut take).await?;
        }

        let series = |(id, (labels, _)): (Id, (Labels, usize))| TimeSeries {
            labels: labels.into_iter().map(|(name, value)| Label { name, value }).collect(),
            samples: samples.remove(&id).unwrap_or_default(),
        };
        let mut timeseries: Vec<_> = labels.into_iter().map(series).collect();
        timeseries.sort_by(|a, b| a.labels.cmp(&b.labels));
        timeseries.iter_mut().for_each(|series| series.samples.sort_by_key(|sample| sample.time_ms));
        let samples = timeseries.iter().map(|series| series.samples.len() as u64).sum();
        metrics::counter!("trandb_prometheus_samples_total", "kind" => "read").increment(samples);
        Ok(QueryResult { timeseries })
    }

    async fn find_series(
        &mut self,
        matchers: &[Matcher],
        times_ms: &RangeInclusive<i64>,
    ) -> Result<Candidates, Failed> {
        let selection =
            Selection::new(&matchers.iter().filter_map(Matcher::required_label).collect(), times_ms);
        let (backend, mut found, mut kept_bytes) = (self.budget.backend, Candidates::default(), 0);
        let mut take = |row: &[Value]| {
            self.has_unmeasured |= matches!(row, [.., Value::Bool(true)]);
            let (labels, bytes) = labels_in(row)?;
            if !matchers.iter().all(|matcher| matcher.matches(&labels)) {
                return Ok(());
            }
            if found.ids.len() == found.ids.capacity() {
                backend.check_memory(2 * size_of_val(&found.ids[..]) as u64)?;
            }
            found.ids.push(id_in(row)?);
            kept_bytes += bytes;
            if kept_bytes <= KEPT_BYTES_MAX {
                found.labels.insert(id_in(row)?, (labels, bytes));
            }
            Ok(())
        };
        selection.run(&mut self.connection, &mut take).await?;
        found.ids.sort_unstable();
        Ok(found)
    }
}
