//! The trace context that comes with a request, and the status of its span.

use hyper::HeaderMap;
use tracing::Span;
use trandb_cluster::ErrorCode;
use trandb_cluster::wire::TraceContext;
use trandb_runtime::telemetry::record_status;

/// A longer `tracestate` is ignored. The standard asks for at least 512 bytes.
const TRACESTATE_BYTES_MAX: usize = 2048;

/// Length of a version 00 header: `00-` 32 digits `-` 16 digits `-` 2 digits.
const TRACEPARENT_BYTES: usize = 55;

/// Parses a `traceparent` header. A malformed one is treated as absent, as the standard requires.
pub(crate) fn parse_traceparent(header: &str) -> Option<TraceContext> {
    let mut parts = header.split('-');
    let version = hexadecimal(parts.next()?, 2)?;
    let trace_id = hexadecimal(parts.next()?, 32)?;
    let span_id = u64::try_from(hexadecimal(parts.next()?, 16)?).ok()?;
    let flags = hexadecimal(parts.next()?, 2)?;
    // Version 255 is forbidden; version 0 has exactly four parts, later ones may have more.
    let valid = version != 0xff
        && (version != 0 || header.len() == TRACEPARENT_BYTES)
        && trace_id != 0
        && span_id != 0;
    valid.then_some(TraceContext { trace_id, span_id, sampled: flags & 1 == 1 })
}

/// Joins the `tracestate` headers. None if there is none.
pub(crate) fn tracestate(headers: &HeaderMap) -> Option<String> {
    let parts: Vec<&str> =
        headers.get_all("tracestate").iter().filter_map(|part| part.to_str().ok()).collect();
    Some(parts.join(",")).filter(|state| (1..=TRACESTATE_BYTES_MAX).contains(&state.len()))
}

/// Records the error code of a request in its span. As in OpenTelemetry's conventions for HTTP servers, only the codes of the class 5xx
/// make the span a failure.
pub(crate) fn record_error(span: &Span, code: ErrorCode) {
    let row = code.row();
    record_status(span, "db.response.status_code", row.name, (row.http >= 500).then_some(row.name));
}

fn hexadecimal(text: &str, digits: usize) -> Option<u128> {
    let lower = text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    (lower && text.len() == digits).then(|| u128::from_str_radix(text, 16).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_example_of_the_standard() {
        let context = parse_traceparent("00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01");
        assert_eq!(
            context,
            Some(TraceContext {
                trace_id: 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736,
                span_id: 0x00f0_67aa_0ba9_02b7,
                sampled: true
            })
        );
    }

    #[test]
    fn malformed_headers_are_ignored() {
        for header in [
            "",
            "00",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7",
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
            "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-more",
            "00-+bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        ] {
            assert_eq!(parse_traceparent(header), None, "{header}");
        }
    }
}
