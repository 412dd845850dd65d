//! `/keys/{key}`: one key. Its value is the body, its version the entity tag.

use super::problem::Failure;
use super::query::{Query, percent_decode};
use super::{Http, RequestInfo, Serving, body, conditions, json};
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde_json::json;
use trandb_backend::rules;
use trandb_cluster::command::WriteOutcome;
use trandb_cluster::extension::Extension;
use trandb_cluster::layout::FollowerRead;
use trandb_cluster::times::parse_ms;
use trandb_cluster::wire::{self, KeyOp, KeyResult, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp};

/// The path prefix before a key.
pub(super) const PREFIX: &str = "/keys/";

/// Names the keyspace when the query does not.
pub(super) const KEYSPACE_HEADER: HeaderName = HeaderName::from_static("x-trandb-keyspace");

/// The value's expiry time, in milliseconds since 1970.
const ENDS_HEADER: HeaderName = HeaderName::from_static("x-trandb-ends");

const OCTETS: HeaderValue = HeaderValue::from_static("application/octet-stream");

pub(super) async fn get(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["at", "keyspace", "staleness"])?;
    let key = key(&http, &request, &query)?;
    let at = query.at()?;
    let info = RequestInfo::of(&request);
    let result = match query.text("staleness")?.map(parse_ms).transpose().map_err(Error::invalid)? {
        Some(_) if at.is_some() => return Err(Error::invalid("at and staleness cannot be combined").into()),
        Some(staleness_ms) => {
            let read = FollowerRead {
                keyspace: keyspace_name(request.headers(), &query)?,
                key: key.user_key(),
                staleness_ms,
            };
            let found = info
                .run(&http, false, |context| http.backend.extension(Extension::Read(read), context))
                .await??;
            KeyResult::Value(wire::decode(&found)?)
        }
        None => run(&http, info, KeyOp::Get { key, at }).await?,
    };
    match result {
        KeyResult::Value(Some(value)) => found_value(request.headers(), value),
        KeyResult::Value(None) => Err(absent()),
        _ => Err(Error::unexpected_response().into()),
    }
}

/// Returns the headers of a GET, which requires reading the value. The router removes the body.
pub(super) async fn head(serving: Serving, request: Request) -> Result<Response, Failure> {
    get(serving, request).await
}

pub(super) async fn put(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["ttl", "keyspace"])?;
    let lifetime = query.lifetime()?;
    let key = key(&http, &request, &query)?;
    let condition = conditions::of_write(request.headers())?;
    let info = RequestInfo::of(&request);
    let value = body::read(request.into_body(), body::Purpose::Value, &http).await?;
    let write = rules::ending(rules::write(key, Some(value.bytes), condition)?, lifetime)?;
    let result = run(&http, info, KeyOp::Write(write)).await;
    drop(value.permit);
    let version = written(result?)?;
    // A string, because JSON parsers round numbers above 2^53.
    let mut response = json(StatusCode::OK, &json!({ "version": version.to_string() }));
    response.headers_mut().insert(header::ETAG, conditions::etag(version));
    Ok(response)
}

pub(super) async fn delete(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let query = Query::parse(request.uri().query(), &["keyspace"])?;
    let key = key(&http, &request, &query)?;
    let condition = conditions::of_write(request.headers())?;
    let write = rules::write(key, None, condition)?;
    written(run(&http, RequestInfo::of(&request), KeyOp::Write(write)).await?)?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// The keyspace that a request names, by parameter or header.
pub(super) fn keyspace_name(headers: &HeaderMap, query: &Query) -> Result<Option<String>, Failure> {
    let by_query = query.text("keyspace")?;
    let by_header = headers
        .get(KEYSPACE_HEADER)
        .map(|value| {
            value.to_str().map_err(|_| Error::invalid(format!("header {KEYSPACE_HEADER} is not text")))
        })
        .transpose()?;
    match (by_query, by_header) {
        (Some(query), Some(header)) if query != header => {
            Err(Error::invalid(format!("the query names keyspace {query:?}, the header {header:?}")).into())
        }
        (query, header) => Ok(query.or(header).map(str::to_owned)),
    }
}

/// Runs one operation.
pub(super) async fn run(http: &Http, info: RequestInfo, op: KeyOp) -> Result<KeyResult, Failure> {
    let is_write = op.is_write();
    let mut replies = info.run(http, is_write, |context| http.backend.execute(vec![op], context)).await?;
    let reply = replies.pop().ok_or_else(|| Error::internal("no response to an operation"))?;
    Ok(reply.result?)
}

/// The key that the path names.
pub(super) fn key(http: &Http, request: &Request, query: &Query) -> Result<EncodedKey, Failure> {
    let keyspace = keyspace_name(request.headers(), query)?;
    let keyspace: KeyspaceId = http.backend.keyspace(keyspace.as_deref())?;
    let encoded = request.uri().path().strip_prefix(PREFIX).expect("routed by this prefix");
    Ok(rules::key(keyspace, decode_key(encoded)?)?)
}

/// Decodes a percent-encoded key from a path.
pub(super) fn decode_key(encoded: &str) -> Result<Bytes, Error> {
    let key = percent_decode(encoded)
        .map_err(|error| Error::invalid(format!("the key has a {}", error.message)))?;
    Ok(Bytes::from(key))
}

/// Responds with a value, its version and its expiry time, or with 304 if the client has it. A transaction's own write has version 0 and no
/// entity tag, because it gets its version at commit.
pub(super) fn found_value(headers: &HeaderMap, found: Versioned) -> Result<Response, Failure> {
    let Versioned { value, version, ends } = found;
    let is_committed = version != Timestamp::ZERO;
    conditions::check_read(headers, is_committed.then_some(version))?;
    let mut response = match is_committed && conditions::is_known(headers, version)? {
        true => StatusCode::NOT_MODIFIED.into_response(),
        false => ([(header::CONTENT_TYPE, OCTETS)], value).into_response(),
    };
    if is_committed {
        response.headers_mut().insert(header::ETAG, conditions::etag(version));
    }
    if let Some(end) = ends {
        response.headers_mut().insert(ENDS_HEADER, end.millis().into());
    }
    Ok(response)
}

pub(super) fn absent() -> Failure {
    Error::not_found("the key has no value").into()
}

/// The new version from the result of a write.
pub(super) fn written(result: KeyResult) -> Result<Timestamp, Failure> {
    match result {
        KeyResult::Write(WriteOutcome::Done { version, .. } | WriteOutcome::Changed { version, .. }) => {
            Ok(version)
        }
        KeyResult::Write(WriteOutcome::Misfit(error)) => Err(Error::from(error).into()),
        KeyResult::Write(WriteOutcome::ConditionFailed { current }) => {
            Err(Failure::from(rules::condition_failed(current)).with_current(current))
        }
        KeyResult::Write(WriteOutcome::Blocked(blocker)) => Err(rules::blocked(&blocker).into()),
        KeyResult::Write(WriteOutcome::Moved) => Err(Error::moved().into()),
        KeyResult::Write(WriteOutcome::Dropped) => Err(rules::keyspace_dropped().into()),
        _ => Err(Error::unexpected_response().into()),
    }
}
