//! The export of log records over OTLP.

use super::TelemetryError;
use super::otlp::{Exporter, LOGS, OtlpOptions};
use super::records::Event;
use crate::node_request::LogLevel;
use opentelemetry::logs::{LogRecord, Logger, Severity};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::logs::{LogBatch, LogExporter, SdkLogger, SdkLoggerProvider};
use std::time::{Duration, UNIX_EPOCH};
use trandb_cluster::NodeId;

/// Builds the pipeline to the collector. Its queue is bounded, and drops records when it is full.
pub(super) fn provider(
    options: &OtlpOptions,
    version: &'static str,
) -> Result<SdkLoggerProvider, TelemetryError> {
    let builder = opentelemetry_otlp::LogExporter::builder().with_http();
    let exporter = Exporter::new(&LOGS, options, builder, |builder| builder.build())?;
    Ok(SdkLoggerProvider::builder()
        .with_resource(options.resource(version))
        .with_batch_exporter(exporter)
        .build())
}

/// Queues an event. Its fields become attributes, and `node` names the writer unless the event has such a field.
pub(super) fn emit(logger: &SdkLogger, event: &Event, node: Option<NodeId>) {
    let severity = match event.level {
        LogLevel::Info => Severity::Info,
        LogLevel::Warn => Severity::Warn,
        LogLevel::Error => Severity::Error,
    };
    let mut record = logger.create_log_record();
    record.set_timestamp(UNIX_EPOCH + Duration::from_micros(event.time_us));
    record.set_severity_number(severity);
    record.set_severity_text(severity.name());
    record.set_target(event.target);
    record.set_body(event.message.clone().into());
    record.add_attributes(event.fields.iter().cloned());
    if let Some(node) = node.filter(|_| event.fields.iter().all(|(name, _)| *name != "node")) {
        record.add_attribute("node", node.to_string());
    }
    logger.emit(record);
}

impl LogExporter for Exporter<opentelemetry_otlp::LogExporter> {
    async fn export(&self, batch: LogBatch<'_>) -> OTelSdkResult {
        let count = batch.iter().count();
        self.run(count, self.otlp.export(batch))
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.otlp.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.otlp.set_resource(resource);
    }
}
