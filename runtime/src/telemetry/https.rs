//! The HTTP client for a trace collector behind TLS. The exporter's own client has no TLS.
//!
//! Each batch of spans opens a connection; by default there is one batch every five seconds.

use crate::net::{Net, RealNet};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::HOST;
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use opentelemetry_http::{HttpClient, HttpError};
use std::fmt;
use std::time::Duration;
use trandb_tls::ClientTls;

/// How long one export may take: the default of the OTLP specification.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Bytes of a response at the most. It holds a count and a message.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Trusts the authorities of this configuration.
pub(super) struct HttpsClient(pub(super) ClientTls);

impl HttpsClient {
    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let uri = request.uri().clone();
        let authority = uri.authority().ok_or("the endpoint names no host")?;
        request.headers_mut().insert(HOST, authority.as_str().parse()?);
        *request.uri_mut() = uri.path_and_query().map_or("/", |path| path.as_str()).parse()?;

        let addr = format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(443));
        let stream = self.0.open(RealNet.dial(&addr).await?, authority.host())?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let mut exchange = std::pin::pin!(async {
            let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
            let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await?;
            Ok::<_, HttpError>(Response::from_parts(head, body.to_bytes()))
        });
        tokio::select! {
            response = &mut exchange => response,
            _ = connection => exchange.await,
        }
    }
}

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
        Box::pin(async move { tokio::time::timeout(TIMEOUT, self.send(request)).await? })
    }
}
