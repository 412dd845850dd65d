//! The native protocol: length-delimited MessagePack frames with request ids, fully pipelined. The frames
//! are those of [`trandb_cluster::wire`].
//!
//! One task per connection ([`pump`]) turns frames into batches ([`request`]), runs them, and turns results into frames ([`reply`]). The
//! requests of a connection run concurrently and are answered in any order. To order two requests, a client waits for the first response.
//!
//! Measured against a map in memory, one thread for the listener, both ends on two shared cores: 430,000 gets/s with
//! 16 in flight, 37,000 with one. An idle connection costs about 12 KiB, most of it its actor.
//!
//! **Caveats.** A batch is answered as a whole: reads of one run wait for the slowest partition among them
//! (writes and large values are batched apart). If its values do not fit in memory together, some of its reads fail
//! with `overloaded`.

mod handshake;
mod input;
mod large;
mod output;
mod pump;
mod reply;
mod request;
#[cfg(test)]
mod tests;

use super::connection::{Closed, Connection, close_with_message};
use super::listen::{BoxedStream, Listener};
use super::listener::{self, ListenerArguments, Protocol};
use super::metrics::RequestMetrics;
use super::options::GatewayOptions;
use futures_util::future::BoxFuture;
use output::Output;
use ractor::ActorRef;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use trandb_backend::Backend;
use trandb_cluster::Error;
use trandb_cluster::wire::ServerFrame;
use trandb_sql_service::SqlEngine;
use trandb_sql_service::connection::SessionMessage;

/// The state shared by all connections of the listener.
pub(crate) struct Native {
    backend: Arc<dyn Backend>,
    options: GatewayOptions,
    metrics: RequestMetrics,
    small: Arc<Semaphore>,
    large: Arc<Semaphore>,
    /// Serves the connections that switch to SQL.
    sql: Option<SqlEngine>,
}

impl Native {
    pub(crate) fn new(backend: Arc<dyn Backend>, options: GatewayOptions) -> Self {
        let small_permits = options.small_permits(backend.memory_limit());
        Self {
            backend,
            metrics: RequestMetrics::new(),
            small: Arc::new(Semaphore::new(small_permits)),
            large: Arc::new(Semaphore::new(options.large_permits())),
            options,
            sql: None,
        }
    }
}

/// The listener's [`Protocol`] for native connections.
struct NativeProtocol(Arc<Native>);

impl Protocol for NativeProtocol {
    fn name(&self) -> &'static str {
        "native"
    }

    fn serve(&self, connection: Connection, actor: ActorRef<SessionMessage>) -> BoxFuture<'static, Closed> {
        Box::pin(pump::Pump::new(connection, Arc::clone(&self.0)).with_actor(actor).run())
    }

    fn screen(&self, stream: BoxedStream) -> BoxFuture<'static, (BoxedStream, bool)> {
        Box::pin(handshake::is_reload(stream))
    }

    fn refuse(&self, mut stream: BoxedStream, error: Error) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut output = Output::default();
            output.push(&ServerFrame::Refused(error));
            close_with_message(&mut stream, output.rest()).await;
        })
    }
}

/// Serves the native protocol until `shutdown`, then drains: requests in flight are answered, every client is notified that the node is
/// stopping, and any connections that remain after `shutdown.drain_ms` are aborted.
#[inline(never)]
pub fn serve_native(
    listener: Box<dyn Listener>,
    backend: Arc<dyn Backend>,
    sql: SqlEngine,
    options: GatewayOptions,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(serve(listener, backend, Some(sql), options, shutdown))
}

async fn serve(
    listener: Box<dyn Listener>,
    backend: Arc<dyn Backend>,
    sql: Option<SqlEngine>,
    options: GatewayOptions,
    shutdown: CancellationToken,
) {
    let config = options.config.clone();
    let protocol = Arc::new(NativeProtocol(Arc::new(Native { sql, ..Native::new(backend, options) })));
    listener::run(ListenerArguments { listener, protocol, config, shutdown }).await;
}
