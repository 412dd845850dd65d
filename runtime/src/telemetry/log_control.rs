//! Connects the log's filter with its three destinations, and changes them while the node runs.

use super::logs::{self, BoxedLayer, NodeLabel};
use super::records::{Event, RecentRecords};
use super::standard_error::QueuedWriter;
use super::{TelemetryError, TelemetryOptions, log_export};
use crate::config::{Config, LogFormat};
use crate::node_request::{LogPage, LogQuery};
use opentelemetry_sdk::logs::SdkLogger;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tracing_subscriber::filter::EnvFilter;
use tracing_subscriber::layer::Context;
use tracing_subscriber::{Layer, Registry, reload};
use trandb_cluster::Error;

/// Changes the level and format of the log, and reads its recent records. Clones share the log.
#[derive(Debug, Clone)]
pub struct LogControl {
    filter: reload::Handle<EnvFilter, Registry>,
    rust_log: Option<String>,
    is_traced: bool,
    on_terminal: bool,
    is_json: Arc<AtomicBool>,
    recent: Arc<RecentRecords>,
}

impl LogControl {
    /// Returns the layer of the subscriber too.
    pub(super) fn new(
        options: &TelemetryOptions,
        config: &Config,
        label: NodeLabel,
        exporter: Option<SdkLogger>,
    ) -> Result<(Self, BoxedLayer), TelemetryError> {
        let (rust_log, is_traced) = (options.log_filter.clone(), options.traces.is_some());
        let (filter, handle) = reload::Layer::new(filter(rust_log.as_deref(), config, is_traced)?);
        let is_json = Arc::new(AtomicBool::new(config.log_format(options.on_terminal) == LogFormat::Json));
        let recent = Arc::<RecentRecords>::default();

        let lines = logs::layer(is_json.clone(), options.colour, || QueuedWriter, label.clone());
        let layer = lines.and_then(Records { recent: recent.clone(), exporter, label }).with_filter(filter);
        let on_terminal = options.on_terminal;
        Ok((Self { filter: handle, rust_log, is_traced, on_terminal, is_json, recent }, layer.boxed()))
    }

    /// Applies `node.log_level` and `node.log_format` of a valid configuration.
    pub(crate) fn follow(&self, config: &Config) {
        self.is_json.store(config.log_format(self.on_terminal) == LogFormat::Json, Ordering::Relaxed);
        let reloaded = filter(self.rust_log.as_deref(), config, self.is_traced)
            .map_err(|error| error.to_string())
            .and_then(|filter| self.filter.reload(filter).map_err(|error| error.to_string()));
        if let Err(error) = reloaded {
            tracing::error!(error, "cannot change the log level");
        }
    }

    pub(crate) fn recent(&self, query: &LogQuery) -> Result<LogPage, Error> {
        self.recent.select(query)
    }
}

/// The setting replaces the variable: a reload could not change the level of a node that has `RUST_LOG` otherwise.
fn filter(rust_log: Option<&str>, config: &Config, is_traced: bool) -> Result<EnvFilter, TelemetryError> {
    let setting = Some(config.node.log_level.as_str()).filter(|level| !level.trim().is_empty());
    logs::filter(setting.or(rust_log), is_traced)
}

/// Keeps events in memory, and exports them.
struct Records {
    recent: Arc<RecentRecords>,
    exporter: Option<SdkLogger>,
    label: NodeLabel,
}

impl Layer<Registry> for Records {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, Registry>) {
        let Some(event) = Event::of(event) else { return };
        if let Some(exporter) = &self.exporter {
            log_export::emit(exporter, &event, self.label.get());
        }
        self.recent.push(event);
    }
}
