//! A stub that replaces the crate `tokio-rustls`.
//!
//! `ractor_cluster` can encrypt its links, and for that it compiles a whole TLS library, including a minute of C compilation. TranDB passes
//! it its own streams (`runtime::peer::stream`) and never calls that code. `Cargo.toml` therefore substitutes [`TlsAcceptor`],
//! [`TlsConnector`] and [`TlsStream`] for the real types. They are uninhabited, so the compiler proves that they are never constructed.
//!
//! TranDB's own TLS (`runtime/tls/`) encrypts these streams below `ractor_cluster`, with `futures-rustls`: the real `tokio-rustls` cannot be a
//! dependency alongside this stub, and its default features include that C code.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// An uninhabited type.
#[derive(Debug, Clone, Copy)]
enum Never {}

/// The `rustls` items that the real crate re-exports.
pub mod rustls {
    /// Certificate types.
    pub mod pki_types {
        /// A server name, as it appears in a certificate.
        #[derive(Debug, Clone)]
        pub struct ServerName<'a>(crate::Never, std::marker::PhantomData<&'a str>);
    }

    /// The TLS configuration of a server.
    #[derive(Debug)]
    pub struct ServerConfig(#[allow(dead_code, reason = "there is no value")] crate::Never);
}

/// Accepts TLS connections on a server.
#[derive(Clone)]
pub struct TlsAcceptor(Never);

impl TlsAcceptor {
    /// Accepts a connection.
    ///
    /// # Errors
    /// None, since it cannot be called.
    pub async fn accept<IO>(&self, _stream: IO) -> io::Result<TlsStream<IO>> {
        match self.0 {}
    }

    /// The server configuration.
    pub fn config(&self) -> &rustls::ServerConfig {
        match self.0 {}
    }
}

/// Opens TLS connections from a client.
#[derive(Clone)]
pub struct TlsConnector(Never);

impl TlsConnector {
    /// Opens a connection.
    ///
    /// # Errors
    /// None, since it cannot be called.
    pub async fn connect<IO>(
        &self,
        _domain: rustls::pki_types::ServerName<'static>,
        _stream: IO,
    ) -> io::Result<TlsStream<IO>> {
        match self.0 {}
    }
}

/// An encrypted connection.
#[derive(Debug)]
pub struct TlsStream<IO>(Never, std::marker::PhantomData<IO>);

/// Client-side connections.
pub mod client {
    pub use super::TlsStream;
}

/// Server-side connections.
pub mod server {
    pub use super::TlsStream;
}

impl<IO: Unpin> AsyncRead for TlsStream<IO> {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.0 {}
    }
}

impl<IO: Unpin> AsyncWrite for TlsStream<IO> {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
        match self.0 {}
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.0 {}
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.0 {}
    }
}
