//! The reference of metrics.

use super::{code_list, prose, table};
use trandb_runtime::telemetry::{METRICS, MetricKind};

const INTRODUCTION: &str = "# Metrics

`GET /metrics` returns these metrics, and Prometheus's standard `process_*` metrics. A node reports only its own state, and some series appear only
after their first event. [Monitoring](../administration/monitoring.md) explains how to scrape them, and which to watch.
";

pub(super) fn page() -> String {
    let mut metrics = METRICS.to_vec();
    metrics.sort_by_key(|metric| metric.name);
    let rows = metrics.iter().map(|metric| {
        let kind = match metric.kind {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
            MetricKind::Histogram(_) => "histogram",
        };
        [code_list([metric.name]), kind.to_owned(), code_list(metric.labels), prose(metric.help)]
    });
    format!("{INTRODUCTION}{}", table(["metric", "type", "labels", "meaning"], rows))
}
