//! Request spans and their export by OTLP (protobuf over HTTP).
//!
//! ```text
//!   span_with_parent ──▶ tracing ──▶ OpenTelemetry layer ──▶ batch thread ──▶ Exporter ──▶ collector
//!   (this target only)                (sampler)               (bounded queue,    (own small
//!                                                              drops when full)   runtime)
//! ```

use super::TelemetryError;
use super::otlp::{Exporter, OtlpOptions, TRACES};
use opentelemetry::trace::{
    SpanContext, SpanId, Status, TraceContextExt, TraceFlags, TraceId, TraceState, TracerProvider,
};
use opentelemetry::{Context, Value};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use tracing::{Level, Span, field};
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::{Layer, Registry};
use trandb_cluster::wire::TraceContext;

/// Target of the spans that are exported, and of no others.
pub(super) const TARGET: &str = "trandb::request";

/// Creates a span for an incoming request, or for the part of one that another node has delegated. It joins the trace of `parent`, or
/// starts a new trace. A no-op without export. Its fields `node`, `partition`, `txn` and `request_id` can be recorded later.
pub fn span_with_parent(name: &'static str, parent: Option<&TraceContext>) -> Span {
    span_with_state(name, parent, None)
}

/// The same with the caller's `tracestate` header, which is ignored if it is malformed. Without one, the span inherits the state of the
/// current span if that belongs to the same trace.
pub fn span_with_state(name: &'static str, parent: Option<&TraceContext>, state: Option<&str>) -> Span {
    if !enabled() {
        return Span::none();
    }
    let span = tracing::info_span!(
        target: TARGET,
        parent: None,
        "request",
        otel.name = name,
        otel.kind = "server",
        node = field::Empty,
        partition = field::Empty,
        txn = field::Empty,
        request_id = field::Empty,
    );
    if let Some(parent) = parent {
        // This fails only if the span is not exported, in which case its parent is irrelevant.
        let _ = span.set_parent(Context::new().with_remote_span_context(span_context(parent, state)));
    }
    span
}

/// Records the code of a response as `attribute`. A failure also sets the span's status and `error.type`. Messages are not recorded,
/// because they may contain keys and values.
pub fn record_status(
    span: &Span,
    attribute: &'static str,
    code: impl Into<Value>,
    failure: Option<&'static str>,
) {
    if span.is_disabled() {
        return;
    }
    span.set_attribute(attribute, code);
    if let Some(failure) = failure {
        span.set_attribute("error.type", failure);
        span.set_status(Status::error(""));
    }
}

/// Creates a span for a local step of the current span. A no-op without export.
pub fn child_span(name: &'static str) -> Span {
    if !enabled() {
        return Span::none();
    }
    tracing::info_span!(target: TARGET, "step", otel.name = name, partition = field::Empty, node = field::Empty)
}

/// The context of the current span, for propagation in a message. `None` if export is off or no request span is entered.
pub fn current_trace_context() -> Option<TraceContext> {
    if !enabled() {
        return None;
    }
    let context = Span::current().context();
    let span = context.span();
    let span = span.span_context();
    span.is_valid().then(|| TraceContext {
        trace_id: u128::from_be_bytes(span.trace_id().to_bytes()),
        span_id: u64::from_be_bytes(span.span_id().to_bytes()),
        sampled: span.is_sampled(),
    })
}

/// Whether request spans are enabled. The result is cached for this call site.
fn enabled() -> bool {
    tracing::enabled!(target: TARGET, Level::INFO)
}

fn span_context(context: &TraceContext, state: Option<&str>) -> SpanContext {
    let trace_id = TraceId::from_bytes(context.trace_id.to_be_bytes());
    let inherited = || {
        let current = Span::current().context();
        let span = current.span();
        (span.span_context().trace_id() == trace_id).then(|| span.span_context().trace_state().clone())
    };
    let state: Option<TraceState> = state.map_or_else(inherited, |state| state.parse().ok());
    SpanContext::new(
        trace_id,
        SpanId::from_bytes(context.span_id.to_be_bytes()),
        TraceFlags::default().with_sampled(context.sampled),
        true,
        state.unwrap_or_default(),
    )
}

/// The layer that turns request spans into OpenTelemetry's.
pub(super) fn layer(provider: &SdkTracerProvider) -> Box<dyn Layer<Registry> + Send + Sync> {
    tracing_opentelemetry::layer()
        .with_tracer(provider.tracer("trandb"))
        .with_location(false)
        .with_threads(false)
        .with_tracked_inactivity(false)
        .with_filter(filter_fn(|metadata| metadata.target() == TARGET))
        .boxed()
}

/// Builds the pipeline from spans to the collector.
pub(super) fn provider(
    options: &OtlpOptions,
    version: &'static str,
) -> Result<SdkTracerProvider, TelemetryError> {
    let exporter = Exporter::new(
        &TRACES,
        options,
        opentelemetry_otlp::SpanExporter::builder().with_http(),
        |builder| builder.build(),
    )?;
    Ok(SdkTracerProvider::builder()
        .with_resource(options.resource(version))
        .with_batch_exporter(exporter)
        .build())
}

impl SpanExporter for Exporter<opentelemetry_otlp::SpanExporter> {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.run(batch.len(), self.otlp.export(batch))
    }

    fn shutdown_with_timeout(&self, timeout: std::time::Duration) -> OTelSdkResult {
        self.otlp.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.otlp.set_resource(resource);
    }
}
