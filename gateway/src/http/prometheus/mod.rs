//! Prometheus remote write 1.0 and remote read, on the tables of `schema.sql`. Each request is a SQL session of its user.

mod batch;
mod connection;
mod matcher;
mod messages;
mod reading;
mod selection;
mod series;
mod spans;
#[cfg(test)]
mod tests;
mod writing;

use super::body::{self, Purpose};
use super::problem::Failure;
use super::query::Query;
use super::sql::Caller;
use super::{Http, Serving};
use crate::options::MEMORY_WAIT;
use axum::extract::Request;
use axum::http::{HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};
use connection::{Connection, Failed};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use tokio::time::Instant;
use trandb_backend::{Backend, MemoryReservation, wait_for_memory};
use trandb_cluster::Error;

pub(super) const WRITE_PATH: &str = "/prometheus/write";

/// The memory that a byte of a read request takes at most once it is decoded.
const DECODED_BYTES_PER_BYTE: usize = 48;

/// Prometheus repeats a write only after a 5xx status, and discards its samples after any other.
pub(super) fn for_retry(failure: Failure) -> Failure {
    match failure.status() {
        StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT => {
            failure.with_status(StatusCode::SERVICE_UNAVAILABLE)
        }
        _ => failure,
    }
}

fn header_text(request: &Request, name: HeaderName) -> &str {
    request.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// A request of remote write 2.0 would decode as an empty one of 1.0.
fn check_format(request: &Request) -> Result<(), Failure> {
    let message = header_text(request, header::CONTENT_TYPE).split_once("proto=");
    if message.is_none_or(|(_, name)| name.trim_start_matches('"').starts_with("prometheus."))
        && ["", "snappy"].contains(&header_text(request, header::CONTENT_ENCODING))
    {
        return Ok(());
    }
    let error = Error::invalid("only version 1.0 of the protocol with Snappy compression is supported");
    Err(Failure::from(error).with_status(StatusCode::UNSUPPORTED_MEDIA_TYPE))
}

async fn reserve(backend: &dyn Backend, bytes: usize) -> Result<MemoryReservation, Error> {
    wait_for_memory(Instant::now() + MEMORY_WAIT, || backend.reserve_memory(bytes as u64)).await
}

/// Opens the request's session, and decompresses and handles its body in that session's task.
///
/// `working_bytes` gives the memory that `handle` needs for a message of some size.
async fn serve<T: Send + 'static>(
    http: &Arc<Http>,
    request: Request,
    working_bytes: fn(usize) -> usize,
    handle: impl for<'a> FnOnce(Connection<'a>, Vec<u8>) -> BoxFuture<'a, Result<T, Failed>> + Send + 'static,
) -> Result<T, Failure> {
    let (query, caller) = (Query::parse(request.uri().query(), &["database"])?, Caller::of(&request));
    check_format(&request)?;
    let body = body::read(request.into_body(), Purpose::Batch, http).await?;

    let backend = http.backend.clone();
    let result = caller.with_session(http, query.text("database")?, move |session| {
        Box::pin(async move {
            let bytes = messages::decompressed_bytes(&body.bytes)?;
            let _reservation = reserve(&*backend, bytes + working_bytes(bytes)).await?;
            let message = messages::decompress(&body.bytes)?;
            drop(body);
            handle(Connection(session), message).await
        })
    });
    Ok(result.await?.map_err(|error| Failed::reported(&error))??)
}

pub(super) async fn write(Serving(http): Serving, request: Request) -> Result<StatusCode, Failure> {
    let backend = http.backend.clone();
    serve(&http, request, writing::working_bytes, move |mut connection, message| {
        Box::pin(async move { writing::store(&message, &mut connection, &*backend).await })
    })
    .await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn read(Serving(http): Serving, request: Request) -> Result<Response, Failure> {
    let dot_matches_newline = !header_text(&request, header::USER_AGENT).starts_with("Prometheus/2.");
    let backend = http.backend.clone();
    let response = serve(
        &http,
        request,
        |bytes| bytes * DECODED_BYTES_PER_BYTE,
        move |connection, message| {
            Box::pin(async move {
                reading::Reader::new(connection, &*backend, dot_matches_newline)
                    .answer(messages::decode(&message)?)
                    .await
            })
        },
    )
    .await?;

    let headers = [(header::CONTENT_TYPE, "application/x-protobuf"), (header::CONTENT_ENCODING, "snappy")];
    Ok((headers, messages::compress(&response)?).into_response())
}
