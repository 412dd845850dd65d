//! Serves one connection with hyper's HTTP/1, adding timeouts, draining and an orderly close.

use super::Server;
use super::answer::answer;
use super::paced::{PacedStream, RequestPhase};
use crate::connection::{Closed, Connection, close_with_message};
use crate::listen::{BoxedStream, CertifiedUser};
use axum::Router;
use axum::body::Body;
use axum::http::Request;
use axum::response::Response;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::Service;
use hyper_util::rt::TokioIo;
use ractor::ActorCell;
use std::convert::Infallible;
use std::error::Error as _;
use std::future::{Future, poll_fn};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use trandb_cluster::Error;
use trandb_runtime::foreign_clients::{ListenerKind, Protocol, reject_protocol};

/// The limit of a request head, and of the buffered part of a body. It holds a percent-encoded key of the maximum size several times over.
/// A larger head gets status 431.
const BUFFER_BYTES_MAX: usize = 32 << 10;

/// The response when a request head times out. It is written directly, because hyper has no request to respond to.
const SLOW_HEAD: &[u8] = b"HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

/// The service of one connection.
struct ConnectionService {
    server: Arc<Server>,
    router: Router,
    phase: RequestPhase,
    client: Client,
}

/// The client's identity, as far as the connection determines it.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) from: IpAddr,
    /// The user that its certificate names; none without TLS.
    pub(super) certified: Option<CertifiedUser>,
    /// The connection's actor.
    pub(super) actor: Option<ActorCell>,
}

impl Service<Request<Incoming>> for ConnectionService {
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        /// Records the end of the request, even if it is cancelled.
        struct EndRequest(RequestPhase);
        impl Drop for EndRequest {
            fn drop(&mut self) {
                self.0.advance();
            }
        }
        self.phase.advance();
        let phase = EndRequest(self.phase.clone());
        let (server, router) = (Arc::clone(&self.server), self.router.clone());
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(self.client.clone());
        Box::pin(async move {
            let response = answer(&server, router, request).await;
            drop(phase);
            Ok(response)
        })
    }
}

/// Serves one connection to its end.
pub(super) async fn serve(
    connection: Connection,
    server: Arc<Server>,
    router: Router,
    actor: Option<ActorCell>,
) -> Closed {
    let Connection { stream, from, certified, mut close, slot, .. } = connection;
    let client = Client { from, certified, actor };
    let phase = RequestPhase::default();
    let stream = TokioIo::new(PacedStream::new(
        stream,
        server.http.as_ref().ok().map(|it| it.backend.clone()),
        phase.clone(),
    ));
    let mut served = http1::Builder::new()
        .header_read_timeout(None)
        .max_buf_size(BUFFER_BYTES_MAX)
        .serve_connection(stream, ConnectionService { server: Arc::clone(&server), router, phase, client });

    let mut ordered = None;
    let result = poll_fn(|cx| {
        if ordered.is_none()
            && let Poll::Ready(order) = Pin::new(&mut close).poll(cx)
        {
            ordered = Some(order.unwrap_or_else(|_| Error::unavailable("the session has ended")));
            // Finishes the request in flight, if any, and accepts no more.
            Pin::new(&mut served).graceful_shutdown();
        }
        served.poll_without_shutdown(cx)
    })
    .await;

    let (mut stream, foreign_bytes) = served.into_parts().io.into_inner().into_parts();
    if let Some(first) = foreign_bytes {
        let protocol =
            reject_protocol(&mut stream, &first, ListenerKind::Http, &server.options.gateway.places).await;
        let name = protocol.map_or("another protocol", Protocol::name);
        return Closed::Fault(Error::invalid(format!("the client speaks {name}")));
    }
    let (closed, final_response) = match result {
        Ok(()) => (ordered.map_or(Closed::ByClient, Closed::Ordered), &b""[..]),
        Err(error) => reason(error),
    };
    close_with_message(&mut stream, final_response).await;
    drop(slot);
    closed
}

/// Converts hyper's error to a close reason and a final response. hyper itself responds to malformed HTTP.
fn reason(error: hyper::Error) -> (Closed, &'static [u8]) {
    if error.is_parse() || error.is_parse_too_large() {
        return (Closed::Fault(Error::invalid(format!("not HTTP: {error}"))), b"");
    }
    match error.source().and_then(|source| source.downcast_ref::<io::Error>()) {
        Some(source) if source.kind() == io::ErrorKind::TimedOut => {
            (Closed::Fault(Error::invalid(source.to_string())), SLOW_HEAD)
        }
        Some(source) => (Closed::Io(io::Error::new(source.kind(), source.to_string())), b""),
        None if error.is_incomplete_message() => {
            (Closed::Fault(Error::invalid("the stream ended within a request")), b"")
        }
        None => (Closed::Io(io::Error::other(error)), b""),
    }
}

/// Sends an error response to a refused connection, and closes it.
pub(super) async fn refuse(mut stream: BoxedStream, error: Error, request_id: String) {
    let failure = super::problem::Failure::from(error);
    let status = failure.status();
    let body = failure.body(&request_id);
    let mut answer = format!(
        "HTTP/1.1 {} {}\r\nconnection: close\r\nretry-after: 1\r\ncontent-type: application/problem+json\r\n\
         x-request-id: {request_id}\r\ncontent-length: {}\r\n\r\n",
        status.as_u16(),
        status.canonical_reason().unwrap_or_default(),
        body.len()
    )
    .into_bytes();
    answer.extend_from_slice(&body);
    close_with_message(&mut stream, &answer).await;
}
