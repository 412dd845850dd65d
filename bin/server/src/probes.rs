//! Answers HTTP from the moment its port is bound until the node serves: `/healthz` with 200, and `/readyz` with 503 and the reason.

use futures_util::future::BoxFuture;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};
use trandb_actors::node::{NodeStatus, StartError};
use trandb_backend::Startup;
use trandb_gateway::{HttpOptions, serve_probes, serve_waiting};
use trandb_runtime::net::{Accepted, BoxedStream, Listener, Net};

/// Answers probes on their own port, `addr`, until the guard is dropped.
///
/// # Errors
/// When the address cannot be bound.
#[inline(never)]
pub fn listen_for_probes<'a>(
    status: Arc<NodeStatus>,
    net: &'a dyn Net,
    addr: &'a str,
) -> BoxFuture<'a, Result<DropGuard, StartError>> {
    Box::pin(async move {
        let failed = |error| StartError::Bind { protocol: "probe", addr: addr.to_owned(), error };
        let (listener, stop) = (net.bind(addr).await.map_err(failed)?, CancellationToken::new());
        tokio::spawn(stop.clone().run_until_cancelled_owned(serve_probes(listener, status)));
        Ok(stop.drop_guard())
    })
}

/// The HTTP server of a starting node. Dropping it stops the server.
pub(super) struct Probes {
    server: JoinHandle<()>,
    stop: DropGuard,
}

impl Probes {
    /// Starts answering on the listener, and returns a second handle to it for the node's own server.
    pub(super) fn start(
        listener: Box<dyn Listener>,
        startup: Startup,
        options: HttpOptions,
    ) -> (Self, Box<dyn Listener>) {
        let listener = SharedListener(listener.into());
        let stop = CancellationToken::new();
        let server = tokio::spawn(serve_waiting(Box::new(listener.clone()), startup, options, stop.clone()));
        (Self { server, stop: stop.drop_guard() }, Box::new(listener))
    }

    /// Stops accepting connections. The returned task ends when the open ones are closed.
    pub(super) fn stop(self) -> JoinHandle<()> {
        drop(self.stop);
        self.server
    }
}

/// Keeps the port bound while one server takes over from the other.
#[derive(Clone)]
struct SharedListener(Arc<dyn Listener>);

impl Listener for SharedListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxedStream, SocketAddr)>> {
        self.0.accept()
    }

    fn accept_client(&self) -> BoxFuture<'_, io::Result<Accepted>> {
        self.0.accept_client()
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
