//! The series that the history keeps, and how they follow from two readings of `/metrics`.

use crate::telemetry::Buckets;
use Derivation::{Level, Mean, Quantile, Rate};
use std::collections::BTreeMap;
use std::time::Duration;

/// How a series is computed for the interval between two snapshots.
#[derive(Debug, Clone, Copy)]
enum Derivation {
    /// The increase per second of the total with the series' name.
    Rate,
    /// The value at the end.
    Level,
    /// The increase of the total with the series' name, divided by that of another total.
    Mean(&'static str),
    /// A quantile of the durations that a histogram has gained.
    Quantile(&'static str, f64),
}

/// The names appear in responses and in the history's file. `docs/administration/console.md` describes them.
const SERIES: &[(&str, Derivation)] = &[
    ("requests", Rate),
    ("statements", Rate),
    ("errors", Rate),
    ("request_p50_seconds", Quantile("request", 0.5)),
    ("request_p99_seconds", Quantile("request", 0.99)),
    ("statement_p50_seconds", Quantile("statement", 0.5)),
    ("statement_p99_seconds", Quantile("statement", 0.99)),
    ("lock_wait_seconds", Rate),
    ("cpu_cores", Rate),
    ("cpu_limit_cores", Level),
    ("scheduling_delay_seconds", Mean("timers")),
    ("memory_bytes", Level),
    ("memory_limit_bytes", Level),
    ("disk_bytes", Level),
    ("disk_available_bytes", Level),
    ("disk_written_bytes", Rate),
    ("disk_reads", Rate),
    ("wal_sync_p99_seconds", Quantile("wal_sync", 0.99)),
    ("client_received_bytes", Rate),
    ("client_sent_bytes", Rate),
    ("peer_received_bytes", Rate),
    ("peer_sent_bytes", Rate),
    ("peer_round_trip_seconds", Level),
    ("connections", Level),
    ("standby_lag_seconds", Level),
    ("nodes", Level),
];

/// One value of each series. NaN if it was not measured.
pub(super) type Values = [f32; SERIES.len()];

/// A point at which nothing was measured.
pub(super) const GAP: Values = [f32::NAN; SERIES.len()];

/// The names of the series, in the order of [`Values`].
pub(super) fn series_names() -> impl Iterator<Item = &'static str> {
    SERIES.iter().map(|(name, _)| *name)
}

/// The measurements that are not metrics.
#[derive(Debug, Clone, Copy, Default)]
pub struct NodeReadings {
    /// Seconds since the Unix epoch.
    pub time: u64,
    /// Monotonic time, for rates.
    pub uptime: Duration,
    /// The members of the cluster.
    pub nodes: usize,
    /// The cores that the node can use.
    pub cores: usize,
    /// The recorder's timers that have fired so far.
    pub timers: u64,
    /// The sum of their delays.
    pub timer_delay: Duration,
}

/// The totals and levels of a node at one moment.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    pub(super) time: u64,
    pub(super) uptime: Duration,
    sums: BTreeMap<&'static str, f64>,
    /// Cumulative counts for the bounds of [`Buckets::Seconds`], and for infinity.
    histograms: BTreeMap<&'static str, Vec<f64>>,
}

impl Snapshot {
    /// Reads the Prometheus text of this node.
    pub fn parse(metrics: &str, readings: NodeReadings) -> Self {
        let sums = BTreeMap::from([
            ("nodes", readings.nodes as f64),
            ("cpu_limit_cores", readings.cores as f64),
            ("timers", readings.timers as f64),
            ("scheduling_delay_seconds", readings.timer_delay.as_secs_f64()),
        ]);
        let mut snapshot = Self { time: readings.time, uptime: readings.uptime, sums, ..Self::default() };

        let (mut round_trips, mut linked) = (Vec::new(), Vec::new());
        for (name, labels, value) in metrics.lines().filter_map(sample) {
            match name {
                "peer_round_trip_seconds" if value > 0.0 => round_trips.push((labels, value)),
                "peer_up" if value > 0.0 => linked.push(labels),
                _ => snapshot.add(name, labels, value),
            }
        }

        // A slow link or peer leaves the nearest peer's round trip unchanged, so only the node that is at fault stands out.
        let current = round_trips.into_iter().filter(|(peer, _)| linked.contains(peer));
        if let Some(nearest) = current.map(|(_, seconds)| seconds).reduce(f64::min) {
            snapshot.sums.insert("peer_round_trip_seconds", nearest);
        }
        snapshot
    }

    fn add(&mut self, name: &str, labels: &str, value: f64) {
        let label = |wanted| label_of(labels, wanted);
        let (series, has_failed) = match name {
            "requests_total" if is_data_request(label("kind")) => {
                ("requests", !matches!(label("outcome"), "ok" | "not_found" | "condition_failed"))
            }
            "sql_statements_total" => ("statements", label("state") != "00000"),
            "request_seconds_bucket" if is_data_request(label("kind")) => {
                return self.add_bucket("request", label("le"), value);
            }
            "sql_statement_seconds_bucket" => return self.add_bucket("statement", label("le"), value),
            "wal_sync_seconds_bucket" => return self.add_bucket("wal_sync", label("le"), value),
            _ => match series_of(name, labels) {
                Some(series) => (series, false),
                None => return,
            },
        };
        *self.sums.entry(series).or_default() += value;
        if has_failed {
            *self.sums.entry("errors").or_default() += value;
        }
    }

    fn add_bucket(&mut self, histogram: &'static str, bound: &str, count: f64) {
        let Ok(bound) = bound.parse::<f64>() else { return };
        let bounds = Buckets::Seconds.bounds();
        let counts = self.histograms.entry(histogram).or_insert_with(|| vec![0.0; bounds.len() + 1]);
        counts[bounds.partition_point(|known| *known < bound)] += count;
    }

    /// The values for the interval from an earlier snapshot of the same process.
    pub(super) fn since(&self, earlier: &Self) -> Values {
        let seconds = self.uptime.saturating_sub(earlier.uptime).as_secs_f64();
        let total = |snapshot: &Self, name: &str| snapshot.sums.get(name).copied().unwrap_or(0.0);
        let increase = |name: &str| (total(self, name) - total(earlier, name)).max(0.0);

        std::array::from_fn(|at| {
            let value = match SERIES[at] {
                (name, Rate) => increase(name) / seconds,
                (name, Level) => self.sums.get(name).copied().unwrap_or(f64::NAN),
                (name, Mean(count)) => increase(name) / increase(count),
                (_, Quantile(histogram, fraction)) => self.quantile(earlier, histogram, fraction),
            };
            if value.is_finite() { value as f32 } else { f32::NAN }
        })
    }

    /// Interpolates within a bucket, as Prometheus does. NaN without observations.
    fn quantile(&self, earlier: &Self, histogram: &str, fraction: f64) -> f64 {
        let count =
            |snapshot: &Self, at: usize| snapshot.histograms.get(histogram).map_or(0.0, |all| all[at]);
        let gained = |at: usize| count(self, at) - count(earlier, at);
        let bounds = Buckets::Seconds.bounds();
        let rank = fraction * gained(bounds.len());
        if rank <= 0.0 {
            return f64::NAN;
        }

        let (mut lower, mut below) = (0.0, 0.0);
        for (at, &upper) in bounds.iter().enumerate() {
            if gained(at) >= rank {
                return lower + (upper - lower) * (rank - below) / (gained(at) - below);
            }
            (lower, below) = (upper, gained(at));
        }
        lower
    }
}

/// The name without its prefix, the labels and the value of a line.
fn sample(line: &str) -> Option<(&str, &str, f64)> {
    let (series, value) = line.strip_prefix("trandb_")?.rsplit_once(' ')?;
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    Some((name, labels, value.parse().ok()?))
}

/// Empty if there is no such label. The labels that are read here have no commas or quotes in their values.
fn label_of<'a>(labels: &'a str, wanted: &str) -> &'a str {
    let value = |pair: &'a str| pair.strip_prefix(wanted)?.strip_prefix("=\"")?.split('"').next();
    labels.split(',').find_map(value).unwrap_or_default()
}

/// Administration, health checks and change feeds say nothing about the speed of reads and writes.
fn is_data_request(kind: &str) -> bool {
    matches!(kind, "get" | "exists" | "put" | "delete" | "scan" | "change" | "batch")
        || kind.starts_with("txn_")
}

/// The series to which a metric's value is added.
fn series_of(name: &str, labels: &str) -> Option<&'static str> {
    Some(match name {
        "txn_lock_wait_seconds_sum" => "lock_wait_seconds",
        "process_cpu_seconds" => "cpu_cores",
        "process_resident_bytes" => "memory_bytes",
        "memory_limit_bytes" => "memory_limit_bytes",
        "wal_bytes" => "disk_bytes",
        "tier_bytes" if label_of(labels, "tier") == "warm" => "disk_bytes",
        "disk_available_bytes" => "disk_available_bytes",
        "wal_bytes_total" | "run_written_bytes_total" => "disk_written_bytes",
        "tier_misses_total" if label_of(labels, "tier") != "hot" => "disk_reads",
        "client_received_bytes_total" => "client_received_bytes",
        "client_sent_bytes_total" => "client_sent_bytes",
        "peer_received_bytes_total" => "peer_received_bytes",
        "peer_sent_bytes_total" => "peer_sent_bytes",
        "connections" => "connections",
        "standby_lag_seconds" => "standby_lag_seconds",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_levels_and_quantiles_cover_only_their_interval() {
        let snapshot = |seconds: u64, metrics: &str, fast: u32, slow: u32| {
            let bounds = Buckets::Seconds.bounds().iter().map(f64::to_string).chain(["+Inf".to_owned()]);
            let buckets = bounds.map(|bound| {
                let count = if bound.parse::<f64>().unwrap() < 0.2 { fast } else { fast + slow };
                format!("\ntrandb_request_seconds_bucket{{kind=\"get\",le=\"{bound}\"}} {count}")
            });
            let readings = NodeReadings { uptime: Duration::from_secs(seconds), ..NodeReadings::default() };
            Snapshot::parse(&buckets.fold(metrics.to_owned(), |text, line| text + &line), readings)
        };
        let earlier = snapshot(5, r#"trandb_requests_total{kind="get",outcome="ok"} 1000"#, 1000, 0);
        let metrics = r#"# HELP trandb_requests_total Requests.
trandb_requests_total{kind="get",outcome="ok"} 1070
trandb_requests_total{kind="get",outcome="not_found"} 10
trandb_requests_total{kind="put",outcome="unavailable"} 20
trandb_requests_total{kind="cluster",outcome="ok"} 500
trandb_wal_bytes 30
trandb_tier_bytes{tier="warm"} 12
trandb_tier_bytes{tier="hot"} 1000
trandb_peer_up{peer="n2"} 0
trandb_peer_up{peer="n3"} 1
trandb_peer_round_trip_seconds{peer="n2"} 0.001
trandb_peer_round_trip_seconds{peer="n3"} 0.25"#;
        let values = snapshot(15, metrics, 1000, 100).since(&earlier);

        let value = |wanted: &str| values[series_names().position(|name| name == wanted).unwrap()];
        assert_eq!(["requests", "errors", "disk_bytes"].map(value), [10.0, 2.0, 42.0]);
        assert_eq!(["request_p50_seconds", "peer_round_trip_seconds"].map(value), [0.15, 0.25]);
        assert!(value("statement_p99_seconds").is_nan() && value("disk_available_bytes").is_nan());
    }
}
