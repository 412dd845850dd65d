//! Remote read. The index of the labels applies the equality matchers, and all matchers are then checked here.

use super::connection::{Connection, Failed};
use super::matcher::Matcher;
use super::messages::{Label, Query, QueryResult, ReadRequest, ReadResponse, Sample, TimeSeries};
use super::series::{Id, Labels, id_in, json, read_samples};
use std::collections::BTreeMap;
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

const SELECT_SERIES: &str = "SELECT id, labels::text FROM prometheus.series WHERE labels @> $1::text::jsonb";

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
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        connection: Connection<'a>,
        backend: &'a dyn Backend,
        dot_matches_newline: bool,
    ) -> Self {
        Self { connection, budget: Budget { backend, bytes: 0 }, dot_matches_newline }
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
        Ok(ReadResponse { results })
    }

    async fn run(&mut self, query: Query) -> Result<QueryResult, Failed> {
        let mut matchers = Vec::new();
        for matcher in query.matchers {
            matchers.push(Matcher::new(matcher, self.dot_matches_newline)?);
            tokio::task::yield_now().await;
        }
        let mut found = match self.find_series(&matchers).await {
            // The first write creates the tables.
            Err(failed) if failed.is_missing_table() => return Ok(QueryResult::default()),
            found => found?,
        };
        let ids = found.keys().copied().collect();
        read_samples(&mut self.connection, ids, query.first_ms..=query.last_ms, |id, sample| {
            found.entry(id).and_modify(|series| series.samples.push(sample));
            self.budget.charge(size_of::<Sample>())
        })
        .await?;

        let mut timeseries: Vec<_> =
            found.into_values().filter(|series| !series.samples.is_empty()).collect();
        timeseries.sort_by(|a, b| a.labels.cmp(&b.labels));
        timeseries.iter_mut().for_each(|series| series.samples.sort_by_key(|sample| sample.time_ms));
        let samples = timeseries.iter().map(|series| series.samples.len() as u64).sum();
        metrics::counter!("trandb_prometheus_samples_total", "kind" => "read").increment(samples);
        Ok(QueryResult { timeseries })
    }

    async fn find_series(&mut self, matchers: &[Matcher]) -> Result<BTreeMap<Id, TimeSeries>, Failed> {
        let required = [json(&matchers.iter().filter_map(Matcher::required_label).collect())];
        let mut found = BTreeMap::new();
        let mut take = |row: &[Value]| {
            let text = if let [_, Value::Text(text)] = row { &**text } else { "" };
            let labels: Labels = serde_json::from_str(text).map_err(|_| {
                Error::invalid("prometheus.series has labels that are not an object of strings")
            })?;
            if matchers.iter().all(|matcher| matcher.matches(&labels)) {
                self.budget
                    .charge(size_of::<TimeSeries>() + labels.len() * size_of::<Label>() + text.len())?;
                let labels = labels.into_iter().map(|(name, value)| Label { name, value }).collect();
                found.insert(id_in(row)?, TimeSeries { labels, ..TimeSeries::default() });
            }
            Ok(())
        };
        self.connection.query(SELECT_SERIES, &required, &mut take).await?;
        Ok(found)
    }
}
