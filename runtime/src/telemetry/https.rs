//! The HTTP client for a trace collector behind TLS. The exporter's own client has no TLS.
//!
//! Each batch of spans opens a connection; by default there is one batch every five seconds.

use crate::http_client::exchange;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response};
use http_body_util::Full;
use opentelemetry_http::{HttpClient, HttpError};
use std::fmt;
use std::time::Duration;
use trandb_tls::ClientTls;

/// How long one export may take: the default of the OTLP specification.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size of a response, which holds a count and a message.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Trusts the authorities of this configuration.
pub(super) struct HttpsClient(pub(super) ClientTls);

impl fmt::Debug for HttpsClient {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("HttpsClient")
    }
}

impl HttpClient for HttpsClient {
    // The signature that `async_trait` generates.
    fn send_bytes<'client, 'future>(
        &'client self,
        request: Request<Bytes>,
    ) -> BoxFuture<'future, Result<Response<Bytes>, HttpError>>
    where
        'client: 'future,
        Self: 'future,
    {
        let response = exchange(request.map(Full::new), Some(&self.0), RESPONSE_BYTES_MAX);
        Box::pin(async move { tokio::time::timeout(TIMEOUT, response).await? })
    }
}
