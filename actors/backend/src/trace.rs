//! The spans of requests and statements.

use tracing::Span;
use tracing::field::display;
use trandb_cluster::NodeId;
use trandb_cluster::wire::TraceContext;
use trandb_runtime::telemetry::{current_trace_context, span_with_state};

/// Returns a request's span on this node, and the trace context for its further steps. That is the span's context if traces are exported,
/// and otherwise the client's, so that a node without export does not break a trace. `state` is the client's `tracestate`.
pub fn request_span(
    name: &'static str,
    parent: Option<TraceContext>,
    state: Option<&str>,
    node: NodeId,
) -> (Span, Option<TraceContext>) {
    let span = span_with_state(name, parent.as_ref(), state);
    if span.is_disabled() {
        return (span, parent);
    }
    span.record("node", display(node));
    let context = span.in_scope(current_trace_context).or(parent);
    (span, context)
}
