//! An encrypted stream with a lazy handshake, which the first read or write drives.
//!
//! The accept loop thus never waits for a slow client, and a protocol's timeout for its first message also covers the handshake.

use futures_util::future::BoxFuture;
use rustls::{AlertDescription, CertificateError};
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A byte stream of any kind.
pub trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Io for S {}

enum State {
    Opening(BoxFuture<'static, io::Result<Box<dyn Io>>>),
    Open(Box<dyn Io>),
    Failed(io::ErrorKind, String),
}

/// A TLS connection that is usable immediately: the first read or write waits for the handshake.
pub struct TlsStream {
    state: State,
    /// Whether written data may still be buffered, waiting for space in the socket.
    unflushed: bool,
}

impl TlsStream {
    /// Creates a stream whose handshake is performed by `opening`.
    pub fn new(opening: impl Future<Output = io::Result<Box<dyn Io>>> + Send + 'static) -> Self {
        Self { state: State::Opening(Box::pin(opening)), unflushed: false }
    }

    fn open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<&mut Box<dyn Io>>> {
        if let State::Opening(opening) = &mut self.state {
            self.state = match ready!(opening.as_mut().poll(context)) {
                Ok(stream) => State::Open(stream),
                Err(error) => State::Failed(error.kind(), error.to_string()),
            };
        }
        Poll::Ready(match &mut self.state {
            State::Open(stream) => Ok(stream),
            State::Failed(kind, why) => Err(io::Error::new(*kind, why.clone())),
            State::Opening(_) => unreachable!("it was just opened"),
        })
    }
}

/// Rewords common TLS errors into actionable messages.
pub(crate) fn explained(error: io::Error) -> io::Error {
    let inner = error.get_ref().and_then(|error| error.downcast_ref::<rustls::Error>());
    let Some(inner) = inner else { return error };
    let why = match inner {
        rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the peer's certificate is not signed by the certificate authority in ca.pem".to_owned()
        }
        rustls::Error::AlertReceived(AlertDescription::UnknownCA) => {
            "the peer does not trust the certificate authority that signed our certificate".to_owned()
        }
        rustls::Error::AlertReceived(AlertDescription::CertificateRequired)
        | rustls::Error::NoCertificatesPresented => {
            "a client certificate is required: client.pem with client.key".to_owned()
        }
        rustls::Error::InvalidMessage(_) => "the peer does not use TLS".to_owned(),
        other => other.to_string(),
    };
    io::Error::new(error.kind(), format!("TLS: {why}"))
}

impl AsyncRead for TlsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let unflushed = self.unflushed;
        let stream = ready!(self.open(context))?;
        // Unlike a socket, a TLS stream may buffer written data. Flush it here, since the caller may only read from now on.
        let is_flushed = unflushed && Pin::new(&mut *stream).poll_flush(context)?.is_ready();
        let read = Pin::new(stream).poll_read(context, buffer).map_err(explained);
        self.unflushed &= !is_flushed;
        read
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(ready!(self.open(context))?).poll_write(context, bytes))?;
        self.unflushed = true;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(ready!(self.open(context))?).poll_flush(context))?;
        self.unflushed = false;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // After a failed handshake there is no session to close.
        if matches!(self.state, State::Failed(..)) {
            return Poll::Ready(Ok(()));
        }
        Pin::new(ready!(self.open(context))?).poll_shutdown(context)
    }
}
