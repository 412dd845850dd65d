//! The listener and its HTTP/2 connections.

use super::body;
use super::budget::Budget;
use super::call::{Call, Client, Shared};
use super::cluster::Cluster;
use super::kv::Kv;
use super::quota::Quota;
use super::sql::Sql;
use super::status::{label_refusal, status};
use crate::connection::{Closed, Connection};
use crate::listen::{BoxedStream, Listener};
use crate::listener::{self, ListenerArguments, Protocol};
use crate::metrics::{Kind, Outcome, RequestMetrics};
use crate::options::GatewayOptions;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use ractor::ActorRef;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic_health::pb::health_server::HealthServer;
use trandb_backend::Backend;
use trandb_cluster::Error;
use trandb_cluster::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_proto::cluster_service_server::ClusterServiceServer;
use trandb_proto::kv_service_server::KvServiceServer;
use trandb_proto::sql_service_server::SqlServiceServer;
use trandb_runtime::foreign_clients::{ListenerKind, Places, reject_protocol};
use trandb_runtime::tls::replayed;
use trandb_sql_service::SqlEngine;
use trandb_sql_service::connection::SessionMessage;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The time for the TLS handshake and the preface.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(10);

/// A silent client is pinged after this time, and disconnected if it does not answer within twice as much.
const PING_INTERVAL: Duration = Duration::from_secs(10);

/// How long a connection over the limit stays open to receive its error.
const REFUSAL_TIME: Duration = Duration::from_secs(1);

/// The flow control window of a stream. That of a connection covers 16 streams that are not being read.
const WINDOW_BYTES: u32 = 256 << 10;

type Responding = BoxFuture<'static, Result<Response<Body>, Infallible>>;

struct Route {
    service: &'static str,
    handler: Box<dyn Fn(Request<Body>) -> Responding + Send + Sync>,
}

fn route<S>(service: S) -> Route
where
    S: tower::Service<Request<Body>, Future = Responding> + NamedService + Clone + Send + Sync + 'static,
{
    Route { service: S::NAME, handler: Box::new(move |request| service.clone().call(request)) }
}

fn routes() -> Arc<[Route]> {
    let reflection = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(trandb_proto::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    Arc::new([
        route(KvServiceServer::new(Kv).max_decoding_message_size(CLIENT_FRAME_BYTES_MAX)),
        route(SqlServiceServer::new(Sql).max_decoding_message_size(CLIENT_FRAME_BYTES_MAX)),
        route(ClusterServiceServer::new(Cluster)),
        route(HealthServer::new(Cluster)),
        route(reflection().build_v1().expect("the build has parsed the descriptors")),
        route(reflection().build_v1alpha().expect("the build has parsed the descriptors")),
    ])
}

#[derive(Clone)]
struct Grpc {
    shared: Arc<Shared>,
    routes: Arc<[Route]>,
}

/// Serves gRPC until `shutdown`. Then requests in flight are answered, and streams end as `unavailable`: those of SQL after their transaction.
#[inline(never)]
pub fn serve_grpc(
    listener: Box<dyn Listener>,
    backend: Arc<dyn Backend>,
    sql: SqlEngine,
    options: GatewayOptions,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    let config = options.config.clone();
    let [pool, streams] =
        [options.large_permits(), Semaphore::MAX_PERMITS].map(|permits| Arc::new(Semaphore::new(permits)));
    let shared = Arc::new(Shared { backend, sql, options, metrics: RequestMetrics::new(), pool, streams });
    let protocol = Arc::new(Grpc { shared, routes: routes() });
    Box::pin(listener::run(ListenerArguments { listener, protocol, config, shutdown }))
}

impl Protocol for Grpc {
    fn name(&self) -> &'static str {
        "grpc"
    }

    fn serve(&self, connection: Connection, actor: ActorRef<SessionMessage>) -> BoxFuture<'static, Closed> {
        Box::pin(self.clone().run(connection, actor))
    }

    fn refuse(&self, stream: BoxedStream, error: Error) -> BoxFuture<'static, ()> {
        let service = service_fn(move |_| {
            std::future::ready(Ok::<Response<Body>, Infallible>(status(error.clone()).into_http()))
        });
        let mut connection = Box::pin(self.http2().serve_connection(TokioIo::new(stream), service));
        Box::pin(async move {
            if timeout(REFUSAL_TIME, &mut connection).await.is_err() {
                connection.as_mut().graceful_shutdown();
                drop(timeout(REFUSAL_TIME, connection).await);
            }
        })
    }
}

impl Grpc {
    fn http2(&self) -> http2::Builder<TokioExecutor> {
        let streams_max = Quota::streams_max(self.shared.options.in_flight_max());
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .auto_date_header(false)
            .keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(2 * PING_INTERVAL)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(16 * WINDOW_BYTES)
            .max_concurrent_streams(streams_max)
            // By default, twenty early cancellations would end the connection and its other calls.
            .max_pending_accept_reset_streams(2 * streams_max as usize);
        builder
    }

    async fn run(self, connection: Connection, actor: ActorRef<SessionMessage>) -> Closed {
        let Connection { stream, from, certified, mut close, slot: _slot, .. } = connection;
        let ordered = |order: Result<Error, _>| {
            Closed::Ordered(order.unwrap_or_else(|_| Error::unavailable("the session has ended")))
        };
        let stream = tokio::select! {
            order = &mut close => return ordered(order),
            opened = timeout(PREFACE_TIMEOUT, expect_preface(stream, &self.shared.options.places)) => match opened {
                Ok(Ok(stream)) => stream,
                Ok(Err(closed)) => return closed,
                Err(_) => return Closed::Fault(Error::invalid("no HTTP/2 preface in time")),
            },
        };

        let closing = CancellationToken::new();
        let client = Arc::new(Client {
            shared: self.shared.clone(),
            from,
            certified,
            actor: actor.get_cell(),
            budget: Budget::new(self.shared.pool.clone()),
            cursor_budget: Budget::new(self.shared.pool.clone()),
            quota: Quota::new(self.shared.options.in_flight_max()),
            closing: closing.clone(),
            places: Mutex::default(),
        });
        let (closing, routes) = (closing.drop_guard(), self.routes.clone());
        let service = service_fn(move |request| respond(routes.clone(), client.clone(), request));
        let mut connection = std::pin::pin!(self.http2().serve_connection(TokioIo::new(stream), service));

        tokio::select! {
            ended = &mut connection => ended.map_or_else(|error| Closed::Io(std::io::Error::other(error)), |()| Closed::ByClient),
            order = close => {
                drop(closing);
                connection.as_mut().graceful_shutdown();
                drop(connection.await);
                ordered(order)
            }
        }
    }
}

/// Directs a client of another protocol to its port.
async fn expect_preface(mut stream: BoxedStream, places: &Places) -> Result<BoxedStream, Closed> {
    let mut first = Vec::new();
    while !first.starts_with(PREFACE) {
        if !PREFACE.starts_with(&first) {
            let protocol = reject_protocol(&mut stream, &first, ListenerKind::Grpc, places).await;
            let name = protocol.map_or("another protocol", |protocol| protocol.name());
            return Err(Closed::Fault(Error::invalid(format!("the client speaks {name}"))));
        }
        if stream.read_buf(&mut first).await.map_err(Closed::Io)? == 0 {
            return Err(Closed::ByClient);
        }
    }
    Ok(replayed(first, stream))
}

async fn respond(
    routes: Arc<[Route]>,
    client: Arc<Client>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    // A web page cannot send this type to another origin, so it cannot use a browser's client certificate.
    if !request
        .headers()
        .get(CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
    {
        let mut response = status(Error::invalid("the content type must be application/grpc")).into_http();
        *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
        return Ok(response);
    }

    let service = request.uri().path().split('/').nth(1).unwrap_or_default();
    let mut response = match routes.iter().find(|route| route.service == service) {
        Some(route) => dispatch(route, &client, request).await.unwrap_or_else(|error| {
            client.shared.metrics.count(Kind::Other, Outcome::Failed(error.code));
            status(error).into_http()
        }),
        None => Status::unimplemented("no such service").into_http(),
    };
    label_refusal(response.headers_mut());
    Ok(response)
}

async fn dispatch(
    route: &Route,
    client: &Arc<Client>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Error> {
    let is_public = route.service.starts_with("grpc.");
    let user = if is_public { None } else { client.authenticate(request.headers()).await? };
    let call = Arc::new(Call::new(client.clone(), user, request.headers())?);

    let mut request = request.map(|body| body::request(body, call.clone()));
    request.extensions_mut().insert(call.clone());
    let Ok(response) = (route.handler)(request).await;
    Ok(response.map(|body| body::response(body, call)))
}
