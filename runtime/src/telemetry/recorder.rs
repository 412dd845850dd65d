//! The recorder behind `/metrics`.
//!
//! The Prometheus exporter's own recorder cannot remove a series. This one uses the same registry and text format.

use super::TelemetryError;
use super::metric_types::MetricKind;
use super::metrics::METRICS;
use super::process::ProcessUsage;
use super::sharded::{Distribution, Total};
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, SharedString, Unit};
use metrics_exporter_prometheus::LabelSet;
use metrics_exporter_prometheus::formatting::{write_help_line, write_metric_line, write_type_line};
use metrics_util::registry::{Registry, Storage};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// The global recorder. The `metrics` crate offers no way to reach it.
static INSTALLED: OnceLock<Metrics> = OnceLock::new();

/// Removes every series whose `label` has a value for which `has_ended` holds. Existing handles of such a series no longer have an effect,
/// and a later use of its name starts it again from zero.
pub fn remove_series(label: &str, has_ended: impl Fn(&str) -> bool) {
    if let Some(metrics) = INSTALLED.get() {
        metrics.remove(label, &has_ended);
    }
}

/// The process's metrics. Clones share them.
#[derive(Clone)]
pub struct Metrics(Arc<Registry<Key, Values>>);

impl Metrics {
    pub(super) fn new() -> Self {
        Self(Arc::new(Registry::new(Values)))
    }

    /// Installs the global recorder, which receives all later metrics of this process. Call it once per process.
    ///
    /// # Errors
    /// A recorder is already installed.
    pub fn install(version: &'static str, commit: &'static str) -> Result<Self, TelemetryError> {
        let metrics = INSTALLED.get_or_init(Self::new).clone();
        metrics::set_global_recorder(metrics.clone())
            .map_err(|error| TelemetryError::AlreadyStarted(error.to_string()))?;
        metrics::gauge!("trandb_build_info", "version" => version, "commit" => commit).set(1.0);
        Ok(metrics)
    }

    pub(super) fn remove(&self, label: &str, has_ended: &dyn Fn(&str) -> bool) {
        let stays = |key: &Key| !key.labels().any(|it| it.key() == label && has_ended(it.value()));
        self.0.retain_counters(|key, _| stays(key));
        self.0.retain_gauges(|key, _| stays(key));
        self.0.retain_histograms(|key, _| stays(key));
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

        let mut families = Families::default();
        for (key, total) in self.0.get_counter_handles() {
            families.add(&key, None, None, total.get());
        }
        for (key, bits) in self.0.get_gauge_handles() {
            families.add(&key, None, None, f64::from_bits(bits.load(Ordering::Relaxed)));
        }
        for (key, distribution) in self.0.get_histogram_handles() {
            let buckets = distribution.buckets();
            for (bound, count) in &buckets {
                families.add(&key, Some("bucket"), Some(bound.as_str()), count);
            }
            families.add(&key, Some("sum"), None, distribution.sum());
            families.add(&key, Some("count"), None, buckets.last().map_or(0, |(_, count)| *count));
        }
        families.render() + &usage.map(|usage| usage.render()).unwrap_or_default()
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Metrics")
    }
}

/// The lines of each metric's samples.
#[derive(Default)]
struct Families(BTreeMap<String, String>);

impl Families {
    fn add(&mut self, key: &Key, suffix: Option<&'static str>, bound: Option<&str>, value: impl Display) {
        let lines = self.0.entry(key.name().to_owned()).or_default();
        let labels = LabelSet::from_key_and_global(key, &Default::default());
        write_metric_line(lines, key.name(), suffix, &labels, bound.map(|bound| ("le", bound)), value, None);
    }

    fn render(self) -> String {
        let mut text = String::new();
        for (name, lines) in self.0 {
            if let Some(metric) = METRICS.iter().find(|metric| metric.name == name) {
                let kind = match metric.kind {
                    MetricKind::Counter => "counter",
                    MetricKind::Gauge => "gauge",
                    MetricKind::Histogram(_) => "histogram",
                };
                write_help_line(&mut text, &name, None, None, metric.help);
                write_type_line(&mut text, &name, None, None, kind);
            }
            text += &lines;
            text.push('\n');
        }
        text
    }
}

/// Creates the value of a new series.
struct Values;

impl Storage<Key> for Values {
    type Counter = Arc<Total>;
    /// The bits of an `f64`.
    type Gauge = Arc<AtomicU64>;
    type Histogram = Arc<Distribution>;

    fn counter(&self, key: &Key) -> Self::Counter {
        Arc::new(Total::new(key.name()))
    }

    fn gauge(&self, _: &Key) -> Self::Gauge {
        Arc::default()
    }

    fn histogram(&self, key: &Key) -> Self::Histogram {
        let bounds = METRICS.iter().find_map(|metric| match metric.kind {
            MetricKind::Histogram(buckets) if metric.name == key.name() => Some(buckets.bounds()),
            _ => None,
        });
        Arc::new(Distribution::new(bounds.unwrap_or_default()))
    }
}

/// Descriptions come from the table of metrics.
impl metrics::Recorder for Metrics {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        self.0.get_or_create_counter(key, |total| Counter::from_arc(total.clone()))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        self.0.get_or_create_gauge(key, |bits| Gauge::from_arc(bits.clone()))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        self.0.get_or_create_histogram(key, |distribution| Histogram::from_arc(distribution.clone()))
    }
}
