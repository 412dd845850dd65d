//! The probe listener: plain HTTP without authentication, for orchestrators and load balancers. It serves no data.

use crate::listen::{BoxedStream, Listener};
use axum::http::{Method, Request, Response, StatusCode, Uri, header};
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use trandb_backend::ProbeTarget;
use trandb_cluster::times::parse_ms;

/// Further connections wait in the listen queue.
const CONNECTIONS_MAX: usize = 64;

/// The size of a request's head.
const HEAD_BYTES_MAX: usize = 8 << 10;

/// How long a client may take to send it.
const HEAD_MAX: Duration = Duration::from_secs(2);

/// The largest `wait` of `/safe-to-stop`.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// How long one check may take.
const CHECK_MAX: Duration = Duration::from_secs(10);

/// The pause after a failed check or `accept`.
const RETRY: Duration = Duration::from_millis(200);

/// Serves probes until the future is dropped.
#[inline(never)]
pub fn serve_probes(listener: Box<dyn Listener>, node: Arc<dyn ProbeTarget>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut connections = JoinSet::new();
        loop {
            if connections.len() >= CONNECTIONS_MAX {
                connections.join_next().await;
            }
            match listener.accept().await {
                Ok((stream, _)) => _ = connections.spawn(serve(stream, node.clone())),
                Err(_) => sleep(RETRY).await,
            }
        }
    })
}

async fn serve(stream: BoxedStream, node: Arc<dyn ProbeTarget>) {
    let service = service_fn(move |request: Request<Incoming>| {
        let (node, head) = (node.clone(), request.into_parts().0);
        async move {
            let (status, text) = answer(&*node, &head.method, &head.uri).await;
            let response = Response::builder().status(status).header(header::ALLOW, "GET, HEAD");
            response.header(header::CONTENT_TYPE, "text/plain; charset=utf-8").body(text + "\n")
        }
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_MAX)
        .max_buf_size(HEAD_BYTES_MAX)
        .keep_alive(false);
    if let Err(error) = builder.serve_connection(TokioIo::new(stream), service).await {
        tracing::debug!(%error, "a probe was not answered");
    }
}

async fn answer(node: &dyn ProbeTarget, method: &Method, uri: &Uri) -> (StatusCode, String) {
    if method != Method::GET && method != Method::HEAD {
        return (StatusCode::METHOD_NOT_ALLOWED, "probes use GET or HEAD".to_owned());
    }
    let checked = match (uri.path(), uri.query().map_or(Some(Duration::ZERO), parse_wait)) {
        ("/healthz" | "/readyz", _) if uri.query().is_some() => {
            return (StatusCode::BAD_REQUEST, "this path takes no parameters".to_owned());
        }
        ("/healthz", _) => Ok(()),
        ("/readyz", _) => node.ready(),
        ("/safe-to-stop", Some(wait)) => wait_until_safe(node, Instant::now() + wait).await,
        ("/safe-to-stop", None) => {
            return (StatusCode::BAD_REQUEST, "expected ?wait=TIME, such as 60s, of at most 10m".to_owned());
        }
        _ => {
            return (
                StatusCode::NOT_FOUND,
                "this port serves /healthz, /readyz and /safe-to-stop".to_owned(),
            );
        }
    };
    checked.map_or_else(|why| (StatusCode::SERVICE_UNAVAILABLE, why), |()| (StatusCode::OK, "ok".to_owned()))
}

fn parse_wait(query: &str) -> Option<Duration> {
    parse_ms(query.strip_prefix("wait=")?).ok().map(Duration::from_millis).filter(|wait| *wait <= WAIT_MAX)
}

async fn wait_until_safe(node: &dyn ProbeTarget, deadline: Instant) -> Result<(), String> {
    loop {
        let checked = timeout(CHECK_MAX, node.safe_to_stop()).await;
        match checked.unwrap_or_else(|_| Err("other nodes did not answer in time".to_owned())) {
            Err(_) if Instant::now() < deadline => sleep(RETRY).await,
            checked => return checked,
        }
    }
}
