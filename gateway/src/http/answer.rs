//! The outermost layer, common to all requests: admission, authentication, request IDs, tracing, metrics and error bodies.

use super::problem::Failure;
use super::server::Client;
use super::{
    RequestInfo, Server, access, admin, admission, invitations, keys, keyspaces, prometheus, session,
    sign_in, txn,
};
use crate::metrics::{Kind, Outcome};
use crate::trace::{parse_traceparent, record_error, tracestate};
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, header};
use axum::response::{IntoResponse, Response};
use tokio::time::Instant;
use tower::Service;
use tracing::Instrument;
use trandb_backend::request_span;
use trandb_cluster::ErrorCode;
use trandb_runtime::telemetry::record_status;

/// Carries the request ID, in both requests and responses.
pub(super) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

const RESOURCE_POLICY: HeaderName = HeaderName::from_static("cross-origin-resource-policy");

const FETCH_DEST: HeaderName = HeaderName::from_static("sec-fetch-dest");

const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// The longest request ID that is accepted from a client. It is repeated in logs.
const REQUEST_ID_BYTES_MAX: usize = 128;

/// Answers one request.
pub(super) async fn answer(server: &Server, mut router: Router, mut request: Request<Body>) -> Response {
    let started = Instant::now();
    let kind = kind(request.method(), request.uri().path());
    let id = request_id(request.headers(), server);
    let trace = request
        .headers()
        .get(TRACEPARENT)
        .and_then(|header| header.to_str().ok())
        .and_then(parse_traceparent);
    let state = trace.and_then(|_| tracestate(request.headers()));
    let (span, trace) = request_span(span_name(kind), trace, state.as_deref(), server.node());
    span.record("request_id", id.as_str());
    let client = request.extensions().get::<Client>().cloned();
    let from = client.as_ref().map(|client| client.from);
    let cross_origin = admission::cross_origin(&request);
    let is_script = request.headers().get(FETCH_DEST).is_some_and(|dest| dest == "empty");
    let is_data = ["/keys", "/txn/"].iter().any(|prefix| request.uri().path().starts_with(prefix));
    let is_remote_write = request.uri().path() == prometheus::WRITE_PATH;
    let checked = server.options.admission.check(&request);
    let is_admitted = checked.is_ok();
    if is_admitted && cross_origin.is_some() && *request.method() == Method::OPTIONS {
        return admission::preflight(cross_origin);
    }
    let user = match checked.and_then(|()| sign_in::presented(&request)) {
        Ok(presented) => sign_in::user_of(server, presented, client.as_ref()).await,
        Err(failure) => Err(failure),
    };
    let mut response = match user {
        Ok(user) => {
            request.extensions_mut().insert(RequestInfo { trace, user, from });
            match router.call(request).instrument(span.clone()).await {
                Ok(response) => response,
                Err(impossible) => match impossible {},
            }
        }
        Err(failure) => failure.into_response(),
    };

    let mut outcome = Outcome::Ok;
    if let Some(failure) = response.extensions_mut().remove::<Failure>() {
        let failure = if is_remote_write { prometheus::for_retry(failure) } else { failure };
        outcome = Outcome::Failed(failure.error().code);
        record_error(&span, failure.error().code);
        if failure.error().code == ErrorCode::Internal {
            tracing::error!(request_id = %id, error = %failure.error(), "request failed");
        }
        // The router may have added to the headers, as it does with the allowed methods.
        let headers = std::mem::take(response.headers_mut());
        response = failure.render(&id);
        for (name, value) in headers {
            if let Some(name) = name.filter(|name| !response.headers().contains_key(name) && is_kept(name)) {
                response.headers_mut().insert(name, value);
            }
        }
    }
    let status = i64::from(response.status().as_u16());
    let is_unexplained = status >= 500 && outcome == Outcome::Ok;
    record_status(&span, "http.response.status_code", status, is_unexplained.then_some("_OTHER"));
    server.metrics.count(kind, outcome);
    server.metrics.took(kind, started.elapsed(), 1);
    let headers = response.headers_mut();
    if is_data {
        // Also on a 404, which a cache would otherwise keep for a heuristic time.
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("private, no-cache"));
        headers.append(header::VARY, keys::KEYSPACE_HEADER.into());
    }
    if is_script {
        // The page prompts for credentials itself, and the browser's own dialog would appear first.
        headers.remove(header::WWW_AUTHENTICATE);
    }
    if let Some(origin) = cross_origin.filter(|_| is_admitted) {
        admission::allow_origin(headers, origin);
    }
    if let Ok(id) = HeaderValue::from_str(&id) {
        headers.insert(REQUEST_ID, id);
    }
    // No page of another site can load a value as a script or image of its own.
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(RESOURCE_POLICY, HeaderValue::from_static("same-origin"));
    response
}

/// Whether a header of the empty response also applies to the rendered one.
fn is_kept(name: &HeaderName) -> bool {
    *name != header::CONTENT_LENGTH
}

fn kind(method: &Method, path: &str) -> Kind {
    if let Some(rest) = path.strip_prefix(txn::PREFIX) {
        return match (rest.split_once('/').map_or("", |(_, part)| part), method) {
            ("", &Method::GET | &Method::HEAD) => Kind::TxnOutcome,
            ("commit", &Method::POST) => Kind::TxnCommit,
            ("abort", &Method::POST) => Kind::TxnAbort,
            (part, _) if part == "keys" || part.starts_with("keys/") => Kind::TxnOp,
            _ => Kind::Other,
        };
    }
    if path == "/watch" {
        return Kind::Watch;
    }
    if path.starts_with(keys::PREFIX) {
        return match *method {
            Method::GET => Kind::Get,
            Method::HEAD => Kind::Exists,
            Method::PUT => Kind::Put,
            Method::DELETE => Kind::Delete,
            Method::POST => Kind::Change,
            _ => Kind::Other,
        };
    }
    match path {
        "/keys" => Kind::Scan,
        "/txn" => Kind::TxnBegin,
        "/batch" => Kind::Batch,
        "/batch/id" => Kind::TxnNames,
        session::PATH if method != Method::GET => Kind::SignIn,
        "/admin/cluster" => Kind::Cluster,
        "/admin/verify" => Kind::Verify,
        "/admin/checkpoint" => Kind::Checkpoint,
        invitations::PATH => Kind::Invitations,
        _ if path.strip_prefix(invitations::PATH).is_some_and(|rest| rest.starts_with('/')) => {
            Kind::Invitations
        }
        _ if path.starts_with(keyspaces::PATH) => Kind::Keyspaces,
        _ if access::is_access_path(path) => Kind::Access,
        _ if path.starts_with(admin::NODES) && method == Method::DELETE => Kind::RemoveNode,
        _ => Kind::Other,
    }
}

fn span_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Watch => "GET /watch",
        Kind::Get => "GET /keys/{key}",
        Kind::Exists => "HEAD /keys/{key}",
        Kind::Put => "PUT /keys/{key}",
        Kind::Delete => "DELETE /keys/{key}",
        Kind::Scan => "GET /keys",
        Kind::Cluster => "GET /admin/cluster",
        Kind::Verify => "GET /admin/verify",
        Kind::Checkpoint => "POST /admin/checkpoint",
        Kind::TxnBegin => "POST /txn",
        Kind::TxnOp => "/txn/{id}/keys",
        Kind::TxnCommit => "POST /txn/{id}/commit",
        Kind::TxnAbort => "POST /txn/{id}/abort",
        Kind::TxnOutcome => "GET /txn/{id}",
        Kind::Batch => "POST /batch",
        Kind::TxnNames => "POST /batch/id",
        Kind::Invitations => "/admin/invitations",
        Kind::RemoveNode => "DELETE /admin/nodes/{node}",
        Kind::Keyspaces => "/admin/keyspaces",
        Kind::Change => "POST /keys/{key}",
        Kind::Access => "/admin/users",
        Kind::Topology | Kind::Ping | Kind::SignIn | Kind::Job | Kind::Replication | Kind::Other => "http",
    }
}

/// The client's request ID if it is valid, or else the node's ID and a counter.
fn request_id(headers: &HeaderMap, server: &Server) -> String {
    let given = headers.get(REQUEST_ID).and_then(|value| value.to_str().ok()).filter(|id| {
        (1..=REQUEST_ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic())
    });
    match given {
        Some(id) => id.to_owned(),
        None => server.next_request_id(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_kind_follows_method_and_path() {
        for (method, path, expected) in [
            (Method::GET, "/keys/k", Kind::Get),
            (Method::HEAD, "/keys/txn/1-1/commit", Kind::Exists),
            (Method::POST, "/keys/k", Kind::Change),
            (Method::GET, "/keys", Kind::Scan),
            (Method::POST, "/txn", Kind::TxnBegin),
            (Method::GET, "/txn/1-1", Kind::TxnOutcome),
            (Method::POST, "/txn/1-1/commit", Kind::TxnCommit),
            (Method::POST, "/txn/1-1/abort", Kind::TxnAbort),
            (Method::GET, "/txn/1-1/keys", Kind::TxnOp),
            (Method::PUT, "/txn/1-1/keys/commit", Kind::TxnOp),
            (Method::POST, "/txn/1-1/keys/k/lock", Kind::TxnOp),
            (Method::POST, "/batch", Kind::Batch),
            (Method::GET, "/txn/1-1/commit", Kind::Other),
            (Method::POST, "/txn/1-1/nowhere", Kind::Other),
            (Method::GET, "/admin/verify", Kind::Verify),
            (Method::POST, "/admin/checkpoint", Kind::Checkpoint),
            (Method::POST, "/admin/invitations", Kind::Invitations),
            (Method::DELETE, "/admin/invitations/17", Kind::Invitations),
            (Method::DELETE, "/admin/nodes/n3", Kind::RemoveNode),
            (Method::PUT, "/admin/keyspaces/orders", Kind::Keyspaces),
            (Method::GET, "/nowhere", Kind::Other),
        ] {
            assert_eq!(kind(&method, path), expected, "{method} {path}");
        }
    }
}
