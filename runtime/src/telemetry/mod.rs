//! A node's observability: logs, traces and metrics.
//!
//! [`Telemetry::start`] is called once per process, before anything is logged or recorded. All other code uses the macros of `tracing` and
//! `metrics` directly. They cost nothing if telemetry was not started, as in the simulation and in tests.
//!
//! - **Logs** go to standard error through a bounded queue, in human-readable form or as JSON. The standard fields are `node`, `partition`, `txn` and `request_id`.
//!   Keys and values are never logged at info or above. `node.log_level` and `RUST_LOG` set the filter. Libraries that log payloads or
//!   heartbeats are capped unless the filter names them. Records at info or above are also kept in memory, and optionally exported by OTLP.
//! - **Traces** are exported by OTLP over HTTP if the standard `OTEL_` variables enable it. Only spans created by [`span_with_parent`] and
//!   [`child_span`] are exported: one tree per request, which continues on other nodes because messages carry [`current_trace_context`].
//!   Without OTLP all three are no-ops.
//! - **Waits** of a statement for other nodes, locks and its commit are measured on request, by a [`WaitMeter`].
//! - **Metrics** are listed in one table in `metrics`. [`Metrics::render`] produces the response to `/metrics`. The owner of a
//!   keyspace, peer, partition or backup destination calls [`remove_series`] when it ends.

mod https;
mod log_control;
mod log_export;
mod logs;
mod metric_types;
mod metrics;
mod otlp;
mod process;
mod profile;
mod recorder;
mod records;
mod sharded;
mod standard_error;
#[cfg(test)]
mod tests;
mod trace;
mod waits;

pub use log_control::LogControl;
pub use logs::NodeLabel;
pub use metric_types::{Buckets, Metric, MetricKind};
pub use metrics::METRICS;
pub use otlp::{LOGS, OtlpOptions, Signal, TRACES};
pub use process::ProcessUsage;
pub use profile::{PROFILE_MEMORY_BYTES, take_profile};
pub use recorder::{Metrics, remove_series};
pub use standard_error::{flush_log, flush_log_unless_stalled};
pub use trace::{child_span, current_trace_context, record_status, span_with_parent, span_with_state};
pub use waits::{CommitWait, LockWait, RoundTrips, WaitMeter, Waits, metered};

use crate::config::Config;
use opentelemetry::logs::LoggerProvider;
use opentelemetry_sdk::logs::SdkLoggerProvider;
use opentelemetry_sdk::trace::SdkTracerProvider;
use std::time::Duration;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The timeout for flushing an exporter at shutdown. An unresponsive collector must not delay the node's exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// The options for starting telemetry.
#[derive(Debug, Clone)]
pub struct TelemetryOptions {
    /// Whether standard error is a terminal.
    pub on_terminal: bool,
    /// Whether log lines may be coloured.
    pub colour: bool,
    /// The text of `RUST_LOG`, if set.
    pub log_filter: Option<String>,
    /// The destination of spans, if they are exported.
    pub traces: Option<OtlpOptions>,
    /// The destination of log records in addition to standard error.
    pub logs: Option<OtlpOptions>,
    /// The program's version, for `trandb_build_info` and the trace resource.
    pub version: &'static str,
    /// The commit it was built from.
    pub commit: &'static str,
}

/// Why telemetry cannot start.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// `RUST_LOG` cannot be parsed.
    #[error("RUST_LOG: {0}")]
    LogFilter(String),
    /// An `OTEL_` variable has an invalid or unsupported value.
    #[error("{variable}: {message}")]
    Variable {
        /// Its name.
        variable: &'static str,
        /// A description of the problem.
        message: String,
    },
    /// The exporter cannot be built.
    #[error("cannot export {0}: {1}")]
    Exporter(&'static str, String),
    /// This process already has a log subscriber or a metrics recorder.
    #[error("telemetry is already started: {0}")]
    AlreadyStarted(String),
}

/// The running telemetry of this process.
#[derive(Debug)]
pub struct Telemetry {
    metrics: Metrics,
    node: NodeLabel,
    logs: LogControl,
    tracer: Option<SdkTracerProvider>,
    log_exporter: Option<SdkLoggerProvider>,
}

impl Telemetry {
    /// Starts logs, metrics and, if configured, traces. Call it once per process.
    ///
    /// # Errors
    /// An invalid filter or variable, or a second start.
    pub fn start(options: &TelemetryOptions, config: &Config) -> Result<Self, TelemetryError> {
        let version = options.version;
        let metrics = Metrics::install(version, options.commit)?;
        let tracer = options.traces.as_ref().map(|to| trace::provider(to, version)).transpose();
        let log_exporter = options.logs.as_ref().map(|to| log_export::provider(to, version)).transpose();
        // An exporter that cannot be built must not keep the database down.
        let failures = [("traces", tracer.as_ref().err()), ("logs", log_exporter.as_ref().err())]
            .map(|(signal, error)| Some((signal, error?.to_string())));
        let (tracer, log_exporter) = (tracer.unwrap_or_default(), log_exporter.unwrap_or_default());
        let logger = log_exporter.as_ref().map(|provider| provider.logger("trandb"));
        let node = NodeLabel::default();
        let (logs, log_layer) = LogControl::new(options, config, node.clone(), logger)?;

        let mut layers = vec![log_layer];
        layers.extend(tracer.as_ref().map(trace::layer));
        tracing_subscriber::registry()
            .with(layers)
            .try_init()
            .map_err(|error| TelemetryError::AlreadyStarted(error.to_string()))?;
        for (signal, error) in failures.into_iter().flatten() {
            tracing::warn!(error, "{signal} are not exported");
        }
        Ok(Self { metrics, node, logs, tracer, log_exporter })
    }

    /// The metrics of this process.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// The handle that adds the node's ID to log lines once it is known.
    pub fn node_label(&self) -> &NodeLabel {
        &self.node
    }

    /// Controls the log of this process.
    pub fn logs(&self) -> &LogControl {
        &self.logs
    }

    /// Flushes the queued spans and log records, and blocks for at most three seconds for each. Call it outside the runtime.
    pub fn shutdown(self) {
        if let Some(tracer) = self.tracer
            && let Err(error) = tracer.shutdown_with_timeout(FLUSH_TIMEOUT)
        {
            tracing::warn!(%error, "the last spans may not have been exported");
        }
        if let Some(exporter) = self.log_exporter
            && let Err(error) = exporter.shutdown_with_timeout(FLUSH_TIMEOUT)
        {
            tracing::warn!(%error, "the last log records may not have been exported");
        }
    }
}
