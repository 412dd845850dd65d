//! The HTTP client for a trace collector behind TLS. The exporter's own client has no TLS.
//!
//! Each batch of spans opens a connection; by default there is one batch every five seconds.

use crate::http_client::Connector;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response};
use opentelemetry_http::{HttpClient, HttpError};
use std::fmt;
use std::time::Duration;

/// How long one export may take: the default of the OTLP specification.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size of a response, which holds a count and a message.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The node's client, as the exporter needs it.
pub(super) struct HttpsClient(pub(super) Connector);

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
        let response = self.0.exchange(request, RESPONSE_BYTES_MAX);
        Box::pin(async move { tokio::time::timeout(TIMEOUT, response).await? })
    }
}
