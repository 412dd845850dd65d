//! Fetches small documents over HTTP from external services that a node depends on.

use crate::net::{BoxedStream, Net, RealNet};
use http::Uri;
use http::header::{ACCEPT, HOST, USER_AGENT};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::timeout;
use trandb_tls::ClientTls;

/// The maximum size of a response body.
pub(crate) const BYTES_MAX: usize = 1 << 20;

/// The timeout for connecting, and again for the request. It excludes the name lookup.
const WAIT: Duration = Duration::from_secs(5);

/// Fetches the document at a URL.
///
/// A URL without TLS must be on this machine, because plain traffic could be read and modified. Redirects are not followed.
///
/// # Errors
/// A message with the URL and the cause.
pub(crate) async fn fetch(address: &str) -> Result<Vec<u8>, String> {
    get(address).await.map_err(|why| format!("{address}: {why}"))
}

fn is_this_machine(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

async fn get(address: &str) -> Result<Vec<u8>, String> {
    let uri: Uri = address.parse().map_err(|error| format!("invalid address: {error}"))?;
    let host = uri.host().ok_or("the address has no host")?;
    let is_encrypted = match uri.scheme_str() {
        Some("https") => true,
        Some("http") if is_this_machine(host) => false,
        _ => return Err("the address must begin with https://".to_owned()),
    };
    let port = uri.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
    let mut stream: BoxedStream =
        RealNet.dial_within(&format!("{host}:{port}"), WAIT).await.map_err(|error| error.to_string())?;
    if is_encrypted {
        let tls = ClientTls::of_this_machine().map_err(|error| error.to_string())?;
        stream = Box::new(tls.open(stream, host).map_err(|error| error.to_string())?);
    }

    let (mut sender, connection) =
        http1::handshake(TokioIo::new(stream)).await.map_err(|error| explained(&error))?;
    let authority = uri.authority().map_or(host, |authority| authority.as_str());
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let request = http::Request::get(path)
        .header(HOST, authority)
        .header(ACCEPT, "application/json")
        .header(USER_AGENT, "trandb")
        .body(Empty::<&[u8]>::new())
        .map_err(|error| error.to_string())?;
    let exchange = timeout(WAIT, async {
        let answer = sender.send_request(request).await.map_err(|error| explained(&error))?;
        if !answer.status().is_success() {
            return Err(format!("the server returned {}", answer.status()));
        }
        let body = Limited::new(answer.into_body(), BYTES_MAX).collect().await;
        body.map(|body| body.to_bytes().to_vec()).map_err(|error| error.to_string())
    });
    tokio::pin!(exchange);
    let fetched = tokio::select! {
        result = &mut exchange => result,
        // The connection ends when the server closes it. The response is then complete, or has failed.
        _ = connection => exchange.await,
    };
    fetched.unwrap_or_else(|_| Err(format!("no response within {} s", WAIT.as_secs())))
}

fn explained(error: &hyper::Error) -> String {
    std::error::Error::source(error).map_or_else(|| error.to_string(), ToString::to_string)
}
