//! HTTP/1.1: keys as resources, and the administrative endpoints.
//!
//! hyper runs each connection ([`server`]) and passes its requests to an axum router ([`routes`]). The layer between the two ([`answer`])
//! assigns request IDs and records metrics. Handlers return a [`problem::Failure`], which that layer renders. The contract is
//! `openapi.json`, which a test checks against the routes.

mod access;
mod admin;
mod admission;
mod answer;
mod body;
mod change;
mod conditions;
mod console;
#[cfg(debug_assertions)]
mod debug;
mod invitations;
mod keys;
mod keyspaces;
mod monitoring;
mod nodes;
mod nonces;
mod paced;
mod problem;
mod process;
mod prometheus;
mod query;
mod routes;
mod scan;
mod server;
mod session;
mod sign_in;
mod sql;
#[cfg(test)]
mod tests;
mod txn;
mod watch;

pub use admission::Admission;

use super::connection::{Closed, Connection};
use super::listen::{BoxedStream, Listener};
use super::listener::{self, ListenerArguments, Protocol};
use super::metrics::RequestMetrics;
use super::options::GatewayOptions;
use axum::Router;
use axum::extract::{FromRequestParts, Request};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use ractor::ActorRef;
use serde::Serialize;
use session::Sessions;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trandb_backend::{Backend, RequestContext, Startup, rules};
use trandb_cluster::access::SignedIn;
use trandb_cluster::wire::TraceContext;
use trandb_cluster::{Error, NodeId};
use trandb_sql_service::SqlEngine;
use trandb_sql_service::connection::SessionMessage;

/// How long after a request's deadline the response is still awaited. The database responds by then, with a more precise error.
const GRACE: Duration = Duration::from_secs(1);

/// The options of the HTTP listener.
#[derive(Clone)]
pub struct HttpOptions {
    /// The listener's limits.
    pub gateway: GatewayOptions,
    /// The host names and origins that this node accepts.
    pub admission: Admission,
    /// Renders `/metrics` in the Prometheus text format.
    pub metrics: Arc<dyn Fn() -> String + Send + Sync>,
    /// The program's version, for `/version`.
    pub version: String,
    /// The commit that it was built from, for `/version`.
    pub commit: String,
}

impl fmt::Debug for HttpOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpOptions")
            .field("gateway", &self.gateway)
            .field("version", &self.version)
            .field("commit", &self.commit)
            .finish_non_exhaustive()
    }
}

/// The state shared by all requests of the listener, which also answers while the node starts.
struct Server {
    options: HttpOptions,
    metrics: RequestMetrics,
    /// The counter for generated request IDs.
    requests: AtomicU64,
    /// The database, or the reason why there is none yet.
    http: Result<Arc<Http>, Startup>,
}

impl Server {
    fn new(http: Result<Http, Startup>, options: HttpOptions) -> Arc<Self> {
        let (metrics, requests) = (RequestMetrics::new(), AtomicU64::new(1));
        Arc::new(Self { options, metrics, requests, http: http.map(Arc::new) })
    }

    /// This node's ID, or zero while it starts.
    fn node(&self) -> NodeId {
        self.http.as_ref().map_or(NodeId(0), |http| http.backend.node())
    }

    /// Generates an ID for a request that has none. It is unique until the node restarts.
    fn next_request_id(&self) -> String {
        format!("{}-{:x}", self.node(), self.requests.fetch_add(1, Ordering::Relaxed))
    }
}

/// The state of the handlers that need the database.
struct Http {
    backend: Arc<dyn Backend>,
    sql: SqlEngine,
    options: HttpOptions,
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// Browsers that have signed in.
    sessions: Sessions,
    /// Limits the concurrent SQL requests.
    sql_requests: Semaphore,
    /// The nonces of the latest SQL requests.
    nonces: nonces::Nonces,
}

impl Http {
    fn new(backend: Arc<dyn Backend>, sql: SqlEngine, options: HttpOptions) -> Self {
        let small_permits = options.gateway.small_permits(backend.memory_limit());
        Self {
            backend,
            sql,
            small: Arc::new(Semaphore::new(small_permits)),
            large: Arc::new(Semaphore::new(options.gateway.large_permits().max(body::BATCH_BYTES_MAX))),
            options,
            sessions: Sessions::default(),
            nonces: nonces::Nonces::default(),
            sql_requests: Semaphore::new(sql::REQUESTS_MAX),
        }
    }
}

/// Extracts [`Http`] for a handler. While the node starts, the request is refused with the reason.
struct Serving(Arc<Http>);

impl FromRequestParts<Arc<Server>> for Serving {
    type Rejection = problem::Failure;

    fn from_request_parts(
        _: &mut Parts,
        server: &Arc<Server>,
    ) -> impl Future<Output = Result<Self, Self::Rejection>> + Send {
        std::future::ready(server.http.clone().map(Self).map_err(|startup| startup.refusal().into()))
    }
}

/// The request's context, which the outermost layer passes to handlers.
#[derive(Debug, Clone, Copy)]
struct RequestInfo {
    trace: Option<TraceContext>,
    user: Option<SignedIn>,
    from: Option<IpAddr>,
}

impl RequestInfo {
    fn of(request: &Request) -> Self {
        *request.extensions().get::<Self>().expect("set by the outermost layer")
    }

    /// Calls the database with the default timeout. It starts here, after the body has arrived: a slow sender has a separate timeout.
    async fn run<T, F: Future<Output = T>>(
        &self,
        http: &Http,
        is_write: bool,
        call: impl FnOnce(RequestContext) -> F,
    ) -> Result<T, Error> {
        self.run_within(http.options.gateway.timeout(0), is_write, call).await
    }

    /// Like [`Self::run`], with an explicit timeout.
    async fn run_within<T, F: Future<Output = T>>(
        &self,
        timeout: Duration,
        is_write: bool,
        call: impl FnOnce(RequestContext) -> F,
    ) -> Result<T, Error> {
        let deadline = Instant::now() + timeout;
        let answer = call(RequestContext { deadline, trace: self.trace, user: self.user, from: self.from });
        tokio::time::timeout_at(deadline + GRACE, answer).await.map_err(|_| rules::overdue(is_write))
    }
}

/// A JSON response.
fn json(status: StatusCode, body: &impl Serialize) -> Response {
    let mut body = serde_json::to_vec(body).expect("plain data always encodes");
    // In a terminal, the next prompt then starts on a new line.
    body.push(b'\n');
    let mut response = (status, body).into_response();
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// The listener's [`Protocol`] for HTTP.
struct HttpProtocol {
    server: Arc<Server>,
    router: Router,
}

impl Protocol for HttpProtocol {
    fn name(&self) -> &'static str {
        "http"
    }

    fn serve(&self, connection: Connection, actor: ActorRef<SessionMessage>) -> BoxFuture<'static, Closed> {
        Box::pin(server::serve(
            connection,
            Arc::clone(&self.server),
            self.router.clone(),
            Some(actor.get_cell()),
        ))
    }

    fn refuse(&self, stream: BoxedStream, error: Error) -> BoxFuture<'static, ()> {
        Box::pin(server::refuse(stream, error, self.server.next_request_id()))
    }
}

/// Serves HTTP until `shutdown`, then drains: requests in flight are answered, idle connections are closed, and any connections that remain
/// after `shutdown.drain_ms` are aborted.
#[inline(never)]
pub fn serve_http(
    listener: Box<dyn Listener>,
    backend: Arc<dyn Backend>,
    sql: SqlEngine,
    options: HttpOptions,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(serve(listener, Server::new(Ok(Http::new(backend, sql, options.clone())), options), shutdown))
}

/// Like [`serve_http`], before the database is available. `/readyz` and all requests that need it report the reason.
#[inline(never)]
pub fn serve_waiting(
    listener: Box<dyn Listener>,
    startup: Startup,
    options: HttpOptions,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(serve(listener, Server::new(Err(startup), options), shutdown))
}

async fn serve(listener: Box<dyn Listener>, server: Arc<Server>, shutdown: CancellationToken) {
    let config = server.options.gateway.config.clone();
    let router = routes::router(Arc::clone(&server));
    let protocol = Arc::new(HttpProtocol { server, router });
    listener::run(ListenerArguments { listener, protocol, config, shutdown }).await;
}
