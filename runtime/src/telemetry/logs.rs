//! Log lines: their filter, their two formats, and the node's id on each.

use super::{TelemetryError, trace};
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::EnvFilter;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer};
use tracing_subscriber::fmt::{FmtContext, MakeWriter};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{Layer, Registry};
use trandb_cluster::NodeId;

/// A layer of the subscriber.
pub(super) type BoxedLayer = Box<dyn Layer<Registry> + Send + Sync>;

/// The default filter. It precedes `RUST_LOG`, whose directives override it for the same target. A bare `RUST_LOG=debug` leaves the caps on
/// libraries in place: `ractor_cluster` logs whole messages, including keys and values, at debug level, and a warning for each connection
/// attempt while a peer is down. The node itself logs once that a peer is down.
const BASE: &str = "info,ractor=warn,ractor_cluster=error,sled=warn,fjall=warn,lsm_tree=warn,hyper=info,h2=info,opentelemetry=warn";

/// Joins the base filter, whether request spans are on, and the text of `RUST_LOG`.
pub(super) fn filter(rust_log: Option<&str>, traced: bool) -> Result<EnvFilter, TelemetryError> {
    let spans = if traced { "info" } else { "off" };
    let mut directives = format!("{BASE},{}={spans}", trace::TARGET);
    if let Some(rust_log) = rust_log.filter(|text| !text.trim().is_empty()) {
        directives.push(',');
        directives.push_str(rust_log);
    }
    EnvFilter::try_new(directives).map_err(|error| TelemetryError::LogFilter(error.to_string()))
}

/// The layer that writes lines to `writer`, in the format that `is_json` selects at that moment.
///
/// Each format stores the fields of a span when it is created, so both must see every span.
pub(super) fn layer<W>(is_json: Arc<AtomicBool>, colour: bool, writer: W, label: NodeLabel) -> BoxedLayer
where
    W: for<'w> MakeWriter<'w> + Clone + Send + Sync + 'static,
{
    let json = tracing_subscriber::fmt::layer()
        .with_writer(writer.clone())
        .json()
        .flatten_event(true)
        .with_current_span(false)
        .map_event_format(|format| Labelled {
            format,
            label: label.clone(),
            json: true,
            is_json: is_json.clone(),
        });
    let human =
        tracing_subscriber::fmt::layer().with_writer(writer).with_ansi(colour).map_event_format(|format| {
            Labelled { format: format.with_ansi(colour), label, json: false, is_json }
        });
    json.and_then(human).boxed()
}

/// The node ID that is added to every log line once it is set. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct NodeLabel(Arc<OnceLock<NodeId>>);

impl NodeLabel {
    /// Adds this ID to all later lines. A process has one node, so only the first call has an effect.
    pub fn set(&self, node: NodeId) {
        self.0.get_or_init(|| node);
    }

    pub(super) fn get(&self) -> Option<NodeId> {
        self.0.get().copied()
    }
}

/// A format with the node's id as the last field, where the event does not name a node itself.
struct Labelled<F> {
    format: F,
    label: NodeLabel,
    json: bool,
    /// The current format. The other one writes nothing.
    is_json: Arc<AtomicBool>,
}

impl<S, N, F> FormatEvent<S, N> for Labelled<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        if self.json != self.is_json.load(Ordering::Relaxed) {
            return Ok(());
        }
        let label = self.label.get().filter(|_| event.metadata().fields().field("node").is_none());
        let Some(node) = label else { return self.format.format_event(context, writer, event) };
        let mut line = String::new();
        self.format.format_event(context, Writer::new(&mut line), event)?;
        let line = line.trim_end();
        match line.strip_suffix('}').filter(|_| self.json) {
            Some(open) => writeln!(writer, "{open},\"node\":\"{node}\"}}"),
            None => writeln!(writer, "{line} node={node}"),
        }
    }
}
