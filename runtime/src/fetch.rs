//! Fetches small documents over HTTP from external services that a node depends on.

use crate::http_client::Connector;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{ACCEPT, USER_AGENT};
use http::{Request, Uri};
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::timeout;

/// The maximum size of a response body.
pub(crate) const BYTES_MAX: usize = 1 << 20;

/// The timeout of a request, which allows for a slow name lookup.
const WAIT: Duration = Duration::from_secs(20);

/// Fetches the document at a URL.
///
/// A URL without TLS must be on this machine, because plain traffic could be read and modified. Redirects are not followed.
///
/// # Errors
/// A message with the URL and the cause.
pub(crate) fn fetch(address: &str) -> BoxFuture<'_, Result<Vec<u8>, String>> {
    Box::pin(async move { get(address).await.map_err(|why| format!("{address}: {why}")) })
}

fn is_this_machine(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

async fn get(address: &str) -> Result<Vec<u8>, String> {
    let uri: Uri = address.parse().map_err(|error| format!("invalid address: {error}"))?;
    let host = uri.host().ok_or("the address has no host")?;
    if !(uri.scheme_str() == Some("https") || uri.scheme_str() == Some("http") && is_this_machine(host)) {
        return Err("the address must begin with https://".to_owned());
    }
    let request = Request::get(uri).header(ACCEPT, "application/json").header(USER_AGENT, "trandb");
    let request = request.body(Bytes::new()).map_err(|error| error.to_string())?;
    match timeout(WAIT, Connector::of_process(None).exchange(request, BYTES_MAX)).await {
        Ok(Ok(response)) if response.status().is_success() => Ok(response.into_body().into()),
        Ok(Ok(response)) => Err(format!("the server returned {}", response.status())),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no response within {} s", WAIT.as_secs())),
    }
}
