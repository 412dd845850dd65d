//! Counts the bytes of client and peer connections at the socket, so the counts include TLS.
//!
//! TLS lies between the socket and the code that knows a connection's purpose. The peer links therefore mark their calls of
//! [`Net::dial`](crate::net::Net::dial) and [`Listener::accept`](crate::net::Listener::accept) with [`for_peers`].

use crate::keepalive::KeepaliveControl;
use crate::net::BoxedStream;
use metrics::{Counter, counter};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

tokio::task_local! {
    static FOR_PEERS: ();
}

/// The sockets that this future opens count as peer connections.
pub(crate) fn for_peers<F: Future>(opening: F) -> impl Future<Output = F::Output> {
    FOR_PEERS.scope((), opening)
}

/// A socket that a listener has accepted.
pub(crate) fn accepted(stream: TcpStream, keepalive: KeepaliveControl) -> BoxedStream {
    if FOR_PEERS.try_with(|()| ()).is_ok() {
        return of_peer(stream);
    }
    let received = counter!("trandb_client_received_bytes_total");
    Box::new(Counted { stream, received, sent: counter!("trandb_client_sent_bytes_total"), keepalive })
}

/// A socket that this node has connected. Those to other services, such as object storage, are not counted.
pub(crate) fn dialed(stream: TcpStream) -> BoxedStream {
    if FOR_PEERS.try_with(|()| ()).is_ok() { of_peer(stream) } else { Box::new(stream) }
}

fn of_peer(stream: TcpStream) -> BoxedStream {
    let received = counter!("trandb_peer_received_bytes_total");
    let sent = counter!("trandb_peer_sent_bytes_total");
    Box::new(Counted { stream, received, sent, keepalive: KeepaliveControl::default() })
}

struct Counted {
    stream: TcpStream,
    received: Counter,
    sent: Counter,
    keepalive: KeepaliveControl,
}

impl Counted {
    fn count_sent(&self, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = result {
            self.sent.increment(bytes as u64);
        }
        result
    }
}

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        let result = Pin::new(&mut self.stream).poll_read(context, into);
        if result.is_ready() {
            self.received.increment((into.filled().len() - before) as u64);
        }
        result
    }
}

impl AsyncWrite for Counted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.keepalive.apply_pending(&self.stream)?;
        let result = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.count_sent(result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.keepalive.apply_pending(&self.stream)?;
        let result = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.count_sent(result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
