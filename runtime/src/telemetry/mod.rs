//! What a node shows of itself: logs, traces and metrics.
//!
//! [`Telemetry::start`] is called once per process, before anything else logs or counts. Everywhere else the
//! macros of `tracing` and `metrics` are used directly; where nothing was started (the simulation, tests)
//! they cost nothing.
//!
//! - **Logs** go to standard error, for people or as JSON. Fields carry the names `node`, `partition`, `txn`
//!   and `request_id`. Never keys or values at info or above. `node.log_level` and `RUST_LOG` decide what is
//!   logged; libraries that print payloads or heartbeats are capped unless these name them. Records at info or above
//!   are also kept in memory, and exported by OTLP on request.
//! - **Traces** are exported by OTLP over HTTP when the usual `OTEL_` variables ask for it. Only spans made
//!   by [`span_with_parent`] and [`child_span`] are exported: one tree per request, continued on other nodes
//!   by carrying [`current_trace_context`] in the message. Without OTLP all three are no-ops.
//! - **Waits** of a statement for other nodes, locks and its commit are measured on request, by a [`WaitMeter`].
//! - **Metrics** have one table of names in `metrics`; [`Metrics::render`] is what `/metrics` answers.

mod https;
mod log_control;
mod log_export;
mod logs;
mod metrics;
mod otlp;
mod process;
mod profile;
mod recorder;
mod records;
mod request_latency;
mod retired;
mod sharded;
#[cfg(test)]
mod tests;
mod trace;
mod waits;

pub use log_control::LogControl;
pub use logs::NodeLabel;
pub use metrics::{Buckets, METRICS, Metric, MetricKind};
pub use otlp::{LOGS, OtlpOptions, Signal, TRACES};
pub use process::ProcessUsage;
pub use profile::{PROFILE_MEMORY_BYTES, take_profile};
pub use recorder::{Metrics, UPKEEP_INTERVAL_MS};
pub use trace::{child_span, current_trace_context, span_with_parent};
pub use waits::{CommitWait, LockWait, RoundTrips, WaitMeter, Waits, metered};

use crate::config::Config;
use opentelemetry::logs::LoggerProvider;
use opentelemetry_sdk::logs::SdkLoggerProvider;
use opentelemetry_sdk::trace::SdkTracerProvider;
use std::time::Duration;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// How long spans may take to leave at the end. A collector that does not answer must not hold up a node
/// that is done.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// What telemetry needs to know.
#[derive(Debug, Clone)]
pub struct TelemetryOptions {
    /// Whether standard error is a terminal.
    pub on_terminal: bool,
    /// Whether log lines may be coloured.
    pub colour: bool,
    /// The text of `RUST_LOG`, if set.
    pub log_filter: Option<String>,
    /// Where spans go, if anywhere.
    pub traces: Option<OtlpOptions>,
    /// Where log records go, besides standard error.
    pub logs: Option<OtlpOptions>,
    /// The program's version, for `trandb_build_info` and the trace resource.
    pub version: &'static str,
    /// The commit it was built from.
    pub commit: &'static str,
}

/// Why telemetry cannot start.
#[derive(Debug, thiserror::Error)]
pub enum TelemetryError {
    /// `RUST_LOG` cannot be understood.
    #[error("RUST_LOG: {0}")]
    LogFilter(String),
    /// An `OTEL_` variable cannot be honoured.
    #[error("{variable}: {message}")]
    Variable {
        /// Its name.
        variable: &'static str,
        /// What is wrong.
        message: String,
    },
    /// The exporter cannot be built.
    #[error("cannot export {0}: {1}")]
    Exporter(&'static str, String),
    /// Somebody else already records logs or metrics in this process.
    #[error("telemetry is already started: {0}")]
    AlreadyStarted(String),
}

/// Telemetry of this process, running.
#[derive(Debug)]
pub struct Telemetry {
    metrics: Metrics,
    node: NodeLabel,
    logs: LogControl,
    tracer: Option<SdkTracerProvider>,
    log_exporter: Option<SdkLoggerProvider>,
}

impl Telemetry {
    /// Starts logs, metrics and, if asked for, traces. Once per process.
    ///
    /// # Errors
    /// A filter or variable that cannot be honoured, or a second start.
    pub fn start(options: &TelemetryOptions, config: &Config) -> Result<Self, TelemetryError> {
        let version = options.version;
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
        let metrics = Metrics::install(options.version, options.commit)?;
        Ok(Self { metrics, node, logs, tracer, log_exporter })
    }

    /// The metrics of this process.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// What puts the node's id on log lines, once it is known.
    pub fn node_label(&self) -> &NodeLabel {
        &self.node
    }

    /// Controls the log of this process.
    pub fn logs(&self) -> &LogControl {
        &self.logs
    }

    /// Sends the queued spans and log records. Blocks for three seconds at the most for each; call it outside the runtime.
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
