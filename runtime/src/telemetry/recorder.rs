//! The recorder behind `/metrics`.

use super::TelemetryError;
use super::metric_types::MetricKind::{Counter, Gauge, Histogram};
use super::metrics::METRICS;
use super::process::ProcessUsage;
use super::request_latency::RequestLatency;
use super::sharded::ShardedCounters;
use metrics::{Key, KeyName, Metadata, SharedString, Unit};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle, PrometheusRecorder};
use std::sync::Arc;
use std::time::Duration;

/// The interval of upkeep. A histogram keeps every observation until the next run, which takes a few MiB at 200,000 per second.
pub const UPKEEP_INTERVAL_MS: u64 = 2000;

/// The process's metrics.
#[derive(Debug, Clone)]
pub struct Metrics {
    handle: PrometheusHandle,
    requests: Arc<RequestLatency>,
    counters: Arc<ShardedCounters>,
}

impl Metrics {
    /// Installs the global recorder, which receives all later metrics of this process. Call it once per process.
    ///
    /// # Errors
    /// A recorder is already installed.
    pub fn install(version: &'static str, commit: &'static str) -> Result<Self, TelemetryError> {
        let recorder = recorder();
        let metrics = Self::of(&recorder);
        metrics::set_global_recorder(recorder)
            .map_err(|error| TelemetryError::AlreadyStarted(error.to_string()))?;
        describe();
        metrics::gauge!("trandb_build_info", "version" => version, "commit" => commit).set(1.0);
        Ok(metrics)
    }

    /// Renders all metrics in Prometheus's text format, with current values for the process's resource use.
    pub fn render(&self) -> String {
        let usage = ProcessUsage::read();
        if let Some(usage) = usage {
            metrics::gauge!("trandb_process_resident_bytes").set(usage.resident_bytes as f64);
            metrics::gauge!("trandb_process_cpu_seconds").set(usage.cpu_seconds);
            metrics::gauge!("trandb_process_open_fds").set(usage.open_fds as f64);
            metrics::gauge!("trandb_process_max_fds").set(usage.max_fds as f64);
            metrics::gauge!("trandb_process_threads").set(usage.threads as f64);
        }
        self.counters.flush();
        super::retired::without_retired(self.handle.render())
            + &self.requests.render()
            + &usage.map(|usage| usage.render()).unwrap_or_default()
    }

    /// Periodically folds observations into buckets, which would otherwise accumulate until the next scrape. It never returns, so run it as
    /// a task.
    pub async fn upkeep(self) {
        let mut tick = tokio::time::interval(Duration::from_millis(UPKEEP_INTERVAL_MS));
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tick.tick().await;
            self.handle.run_upkeep();
        }
    }

    pub(super) fn of(recorder: &Recorder) -> Self {
        Self {
            handle: recorder.exporter.handle(),
            requests: recorder.requests.clone(),
            counters: recorder.counters.clone(),
        }
    }
}

/// A recorder whose histograms have the buckets of the table.
pub(super) fn recorder() -> Recorder {
    let mut builder = PrometheusBuilder::new();
    for metric in METRICS {
        if let Histogram(buckets) = metric.kind {
            builder = builder
                .set_buckets_for_metric(Matcher::Full(metric.name.into()), buckets.bounds())
                .expect("no list of bounds is empty");
        }
    }
    Recorder { exporter: builder.build_recorder(), requests: Arc::default(), counters: Arc::default() }
}

/// Registers the help texts with the current recorder.
pub(super) fn describe() {
    for metric in METRICS {
        match metric.kind {
            Counter => metrics::describe_counter!(metric.name, metric.help),
            Gauge => metrics::describe_gauge!(metric.name, metric.help),
            Histogram(_) => metrics::describe_histogram!(metric.name, metric.help),
        }
    }
}

/// The Prometheus exporter's recorder, except for the metrics that every request changes.
pub(super) struct Recorder {
    exporter: PrometheusRecorder,
    requests: Arc<RequestLatency>,
    counters: Arc<ShardedCounters>,
}

impl metrics::Recorder for Recorder {
    fn describe_counter(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.exporter.describe_counter(key, unit, description);
    }

    fn describe_gauge(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.exporter.describe_gauge(key, unit, description);
    }

    fn describe_histogram(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.exporter.describe_histogram(key, unit, description);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> metrics::Counter {
        self.counters.register(key, self.exporter.register_counter(key, metadata))
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> metrics::Gauge {
        self.exporter.register_gauge(key, metadata)
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> metrics::Histogram {
        self.requests.register(key).unwrap_or_else(|| self.exporter.register_histogram(key, metadata))
    }
}
