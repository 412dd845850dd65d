//! The byte stream that is handed to ractor_cluster, with a kill switch inside.
//!
//! Stopping a session leaves its writer task blocked in a write to a frozen peer, holding the socket and the backlog. Only an error from
//! the stream itself ends that write, so the kill switch makes both halves fail immediately.

use ractor_cluster::{BoxRead, BoxWrite, ClusterBidiStream};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// A stream for one session.
pub(super) struct LinkStream {
    pub(super) halves: (BoxRead, BoxWrite),
    /// The link's label, which identifies it in session events.
    pub(super) label: String,
    pub(super) kill: CancellationToken,
}

impl ClusterBidiStream for LinkStream {
    fn split(self: Box<Self>) -> (BoxRead, BoxWrite) {
        let (read, write) = self.halves;
        let read = Killable { half: read, killed: Box::pin(self.kill.clone().cancelled_owned()) };
        let write = Killable { half: write, killed: Box::pin(self.kill.cancelled_owned()) };
        (Box::new(read), Box::new(write))
    }

    fn peer_label(&self) -> Option<String> {
        Some(self.label.clone())
    }
}

struct Killable<H> {
    half: H,
    killed: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl<H> Killable<H> {
    /// Fails if the stream has been killed. Otherwise registers the task to be woken when it is.
    fn check(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        match self.killed.as_mut().poll(context) {
            Poll::Ready(()) => Err(io::ErrorKind::ConnectionAborted.into()),
            Poll::Pending => Ok(()),
        }
    }
}

impl<H: AsyncRead + Unpin> AsyncRead for Killable<H> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.half).poll_read(context, into)
    }
}

impl<H: AsyncWrite + Unpin> AsyncWrite for Killable<H> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check(context)?;
        Pin::new(&mut self.half).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check(context)?;
        Pin::new(&mut self.half).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.half).poll_shutdown(context))?;
        Poll::Ready(Ok(()))
    }
}
