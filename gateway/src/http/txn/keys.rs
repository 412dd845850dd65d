//! `/txn/{id}/keys`: reads and writes within a transaction.

use super::super::body::{self, Purpose};
use super::super::keys::{absent, decode_key, found_value, keyspace_name};
use super::super::problem::Failure;
use super::super::query::Query;
use super::super::scan::{PageBody, parse_scan};
use super::super::{Http, RequestInfo, Serving, conditions, json};
use super::{send_request, split};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde_json::json;
use trandb_cluster::Error;
use trandb_cluster::txn::{TxnId, TxnKey, TxnOp, TxnRequest, TxnResponse, TxnWrite};
use trandb_cluster::wire::Versioned;

/// The path segment between the ID and a key.
const BEFORE_KEY: &str = "keys/";

/// The path suffix that locks a key.
const AFTER_LOCKED: &str = "/lock";

/// The query parameters of a scan within a transaction, which has its own point in time.
pub(crate) const SCAN_PARAMETERS: [&str; 8] =
    ["prefix", "start", "end", "limit", "cursor", "keys_only", "reverse", "keyspace"];

pub(crate) async fn get(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let value = read(&http, RequestInfo::of(&request), parse_read(&request)?).await?;
    found_value(request.headers(), value)
}

pub(crate) async fn head(serving: Serving, request: Request) -> Result<Response, Failure> {
    get(serving, request).await
}

pub(crate) async fn put(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let (txn, key, query) = target(&request, &["ttl", "keyspace"], "")?;
    let lifetime = query.lifetime()?;
    let condition = conditions::of_write(request.headers())?;
    let info = RequestInfo::of(&request);
    let value = body::read(request.into_body(), Purpose::Value, &http).await?;
    let write = TxnWrite { key, value: Some(value.bytes), condition, lifetime };
    let result = send_request(&http, info, TxnRequest::Op { txn, op: TxnOp::Write(write) }).await;
    drop(value.permit);
    done(result?)?;
    // It gets its version when the transaction commits.
    Ok(json(StatusCode::OK, &json!({ "version": null })))
}

pub(crate) async fn delete(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let (txn, key, _) = target(&request, &["keyspace"], "")?;
    let condition = conditions::of_write(request.headers())?;
    let op = TxnOp::Write(TxnWrite { key, value: None, condition, lifetime: None });
    done(send_request(&http, RequestInfo::of(&request), TxnRequest::Op { txn, op }).await?)?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(crate) async fn lock(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let (txn, key, _) = target(&request, &["keyspace"], AFTER_LOCKED)?;
    done(
        send_request(&http, RequestInfo::of(&request), TxnRequest::Op { txn, op: TxnOp::Lock(key) }).await?,
    )?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(crate) async fn page(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let scan = parse_scan(&request, &SCAN_PARAMETERS)?;
    let (txn, _) = split(&request)?;
    let keys_only = scan.keys_only;
    match send_request(&http, RequestInfo::of(&request), TxnRequest::Op { txn, op: TxnOp::Scan(scan) })
        .await?
    {
        TxnResponse::Page(page) => Ok(json(StatusCode::OK, &PageBody::new(&page, keys_only))),
        _ => Err(Error::unexpected_response().into()),
    }
}

/// Parses a read request.
fn parse_read(request: &Request) -> Result<TxnRequest, Failure> {
    let (txn, key, query) = target(request, &["for_update", "keyspace"], "")?;
    let op = match query.parsed("for_update", "true or false")?.unwrap_or(false) {
        true => TxnOp::GetForUpdate(key),
        false => TxnOp::Get(key),
    };
    Ok(TxnRequest::Op { txn, op })
}

async fn read(http: &Http, info: RequestInfo, request: TxnRequest) -> Result<Versioned, Failure> {
    match send_request(http, info, request).await? {
        TxnResponse::Value(found) => found.ok_or_else(absent),
        _ => Err(Error::unexpected_response().into()),
    }
}

fn done(response: TxnResponse) -> Result<(), Failure> {
    match response {
        TxnResponse::Done => Ok(()),
        _ => Err(Error::unexpected_response().into()),
    }
}

/// The transaction and key that a path names before `after`, and the query.
fn target(request: &Request, known: &[&str], after: &str) -> Result<(TxnId, TxnKey, Query), Failure> {
    let query = Query::parse(request.uri().query(), known)?;
    let (txn, rest) = split(request)?;
    let key = rest.strip_prefix(BEFORE_KEY).expect("routed by this");
    let key = key.strip_suffix(after).ok_or_else(|| {
        Error::invalid(format!("to lock a key, send {} to its path followed by {after}", request.method()))
    })?;
    let keyspace = keyspace_name(request.headers(), &query)?;
    Ok((txn, TxnKey { key: decode_key(key)?, keyspace }, query))
}
