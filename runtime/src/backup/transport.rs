//! The HTTP client for object stores. It reuses connections, reads whole responses, and marks transient failures.

use super::credentials::Environment;
use super::envelope::FILE_BYTES_MAX;
use crate::http_client::{Connector, causes, explained};
use bytes::Bytes;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Body;
use hyper_util::client::legacy::Client;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpService,
};
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use trandb_tls::ClientTls;

/// How long a server may be silent, before or within its response.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// The upload rate that a request's timeout allows for.
const UPLOAD_BYTES_PER_SECOND: usize = 512 << 10;

/// Each timeout doubles the later ones, up to this factor, so that a slow link is not taken for a dead one.
const SLOWDOWN_MAX: u32 = 8;

/// Idle connections to one host. The callers bound the number of active ones.
const IDLE_CONNECTIONS_MAX: usize = 16;

/// Longer than the interval of continuous backups, and shorter than the 20 seconds after which S3 closes a connection.
const IDLE_MAX: Duration = Duration::from_secs(15);

/// S3's codes for temporary errors that come with a status other than 5xx.
const TRANSIENT_CODES: [&str; 7] = [
    "RequestTimeout",
    "SlowDown",
    "InternalError",
    "ServiceUnavailable",
    "OperationAborted",
    "ConditionalRequestConflict",
    "IDPCommunicationError",
];

/// A failure after which the request may succeed if it is repeated.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub(super) struct Transient {
    /// The message names the host but not the URL, which may contain a token.
    pub(super) message: String,
    /// The server reported that it is temporarily unavailable, so its address is correct.
    pub(super) is_busy: bool,
}

impl Transient {
    /// Finds it among the causes of an error.
    pub(super) fn cause_of(error: &object_store::Error) -> Option<Self> {
        causes(error).find_map(|cause| cause.downcast_ref::<Self>()).cloned()
    }
}

fn transient(message: String, is_busy: bool) -> HttpError {
    HttpError::new(HttpErrorKind::Request, Transient { message, is_busy })
}

fn broken(host: &str, error: &(dyn Error + 'static)) -> HttpError {
    transient(format!("{host}: {}", explained(error)), false)
}

/// Returns the error for a response that reports a temporary condition.
fn refusal(host: &str, method: &Method, status: StatusCode, body: &[u8]) -> Option<HttpError> {
    // A batch of deletions is a POST, and reports its errors in a successful response.
    if status.is_success() && *method != Method::POST {
        return None;
    }
    let text = String::from_utf8_lossy(body);
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).map(|(code, _)| code);
    let is_busy = match status.as_u16() {
        501 | 505 => false,
        408 | 429 | 500..=599 => true,
        202 => text.contains("HTTP/1.1 5"),
        _ => code.is_some_and(|code| TRANSIENT_CODES.contains(&code)),
    };
    // A redirect is not followed: the signature covers the host, and credentials must not reach another one.
    let is_redirected = matches!(status, StatusCode::TEMPORARY_REDIRECT | StatusCode::FOUND);
    let detail = code.map_or_else(String::new, |code| format!(" ({code:.64})"));
    (is_busy || is_redirected).then(|| transient(format!("{host} returned {status}{detail}"), is_busy))
}

/// Clones share their connections.
#[derive(Clone)]
pub(super) struct Transport {
    client: Client<Connector, HttpRequestBody>,
    /// The factor of all timeouts.
    slowdown: Arc<AtomicU32>,
}

impl Transport {
    pub(super) fn new(environment: &Environment, tls: Option<ClientTls>) -> Self {
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_MAX)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .build(Connector::new(|name| environment.first(&[name]), tls));
        Self { client, slowdown: Arc::new(AtomicU32::new(1)) }
    }

    async fn within<F: Future>(&self, limit: Duration, host: &str, step: F) -> Result<F::Output, HttpError> {
        let slowdown = self.slowdown.load(Ordering::Relaxed);
        tokio::time::timeout(limit * slowdown, step).await.map_err(|_| {
            self.slowdown.fetch_max((2 * slowdown).min(SLOWDOWN_MAX), Ordering::Relaxed);
            transient(format!("{host} did not respond within {} s", (limit * slowdown).as_secs()), false)
        })
    }
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Transport")
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (host, method) = (request.uri().host().unwrap_or_default().to_owned(), request.method().clone());
        let upload = Duration::from_secs((request.body().content_length() / UPLOAD_BYTES_PER_SECOND) as u64);
        let response = self.within(SILENCE_MAX + upload, &host, self.client.request(request)).await?;
        let (head, mut body) = response.map_err(|error| broken(&host, &error))?.into_parts();

        let mut contents: Vec<u8> =
            Vec::with_capacity((body.size_hint().lower() as usize).min(FILE_BYTES_MAX));
        while let Some(frame) = self.within(SILENCE_MAX, &host, body.frame()).await? {
            let data = frame.map_err(|error| broken(&host, &error))?.into_data().unwrap_or_default();
            if contents.len() + data.len() > FILE_BYTES_MAX {
                return Err(HttpError::new_boxed(HttpErrorKind::Decode, "the response is too large".into()));
            }
            contents.extend_from_slice(&data);
        }

        match refusal(&host, &method, head.status, &contents) {
            Some(error) => Err(error),
            None => Ok(HttpResponse::from_parts(head, Bytes::from(contents).into())),
        }
    }
}
