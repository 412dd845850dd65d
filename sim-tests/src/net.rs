//! The network interfaces of nodes and clients, implemented on the simulated network.

use crate::background_faults::{BackgroundFaults, Delivery};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use trandb_client::Dialer;
use trandb_runtime::net::{BoxedStream, Listener, Net};
use turmoil::net::{TcpListener, TcpStream};
use xxhash_rust::xxh3::xxh3_64;

/// The target of events that record a hash of the bytes read from a stream. The network's own events have them as text, which is slow.
pub const READS: &str = "trandb_reads";

/// The return type of the interfaces' methods.
type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Dials and listens on the simulated host that calls it.
#[derive(Debug, Clone)]
pub struct SimNet {
    /// The background faults of incoming data.
    pub background_faults: BackgroundFaults,
}

impl Net for SimNet {
    fn connect<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move { Ok(Box::new(connect(addr, &self.background_faults).await?) as BoxedStream) })
    }

    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            // Simulated hosts listen on all of their addresses, of which they have one.
            let (_, port) = split(addr)?;
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
            let background_faults = self.background_faults.clone();
            Ok(Box::new(SimListener { listener, background_faults }) as Box<dyn Listener>)
        })
    }
}

/// A client's dialer that always connects to one node, whatever the address, so that all responses come from that node.
#[derive(Debug, Clone)]
pub struct Tunnel {
    /// The node's `host:port`.
    pub to: String,
    /// The background faults of the node's responses.
    pub background_faults: BackgroundFaults,
}

impl Dialer for Tunnel {
    fn dial<'a>(&'a self, _addr: &'a str) -> BoxFuture<'a, io::Result<trandb_client::BoxedStream>> {
        Box::pin(async move {
            Ok(Box::new(connect(&self.to, &self.background_faults).await?) as trandb_client::BoxedStream)
        })
    }
}

struct SimListener {
    listener: TcpListener,
    background_faults: BackgroundFaults,
}

impl Listener for SimListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxedStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.listener.accept().await?;
            Ok((Box::new(FaultyStream::new(stream, self.background_faults.clone())) as BoxedStream, from))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

async fn connect(addr: &str, background_faults: &BackgroundFaults) -> io::Result<FaultyStream> {
    let (host, port) = split(addr)?;
    Ok(FaultyStream::new(TcpStream::connect((host, port)).await?, background_faults.clone()))
}

/// A stream that is subject to background faults. The bytes read from it are part of the trace.
struct FaultyStream {
    stream: TcpStream,
    background_faults: BackgroundFaults,
    /// Expires when the next segment has been retransmitted.
    late: Option<Pin<Box<Sleep>>>,
    broken: bool,
}

impl FaultyStream {
    fn new(stream: TcpStream, background_faults: BackgroundFaults) -> Self {
        Self { stream, background_faults, late: None, broken: false }
    }

    fn intact(&self) -> io::Result<()> {
        if self.broken { Err(io::ErrorKind::ConnectionReset.into()) } else { Ok(()) }
    }

    /// Waits for a segment, including any delay that background faults add.
    fn poll_segment(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.late.is_none() {
            let mut one = [0; 1];
            ready!(self.stream.poll_peek(context, &mut ReadBuf::new(&mut one)))?;
            match self.background_faults.segment() {
                Delivery::Arrives => {}
                Delivery::Late(by) => self.late = Some(Box::pin(sleep(by))),
                Delivery::Broken => self.broken = true,
            }
        }
        if let Some(late) = &mut self.late {
            ready!(late.as_mut().poll(context));
            self.late = None;
        }
        Poll::Ready(self.intact())
    }
}

impl AsyncRead for FaultyStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.intact()?;
        if self.late.is_some() || self.background_faults.rages() {
            ready!(self.poll_segment(context))?;
        }
        let before = into.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, into))?;
        let read = &into.filled()[before..];
        tracing::trace!(target: READS, bytes = read.len() as u64, hash = xxh3_64(read));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for FaultyStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.intact()?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

fn split(addr: &str) -> io::Result<(&str, u16)> {
    addr.rsplit_once(':')
        .and_then(|(host, port)| Some((host, port.parse().ok()?)))
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, format!("not a host and a port: {addr}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::Instant;

    /// Sends a byte under these background faults, and another once the first has been answered. Returns the bytes received and the time
    /// taken.
    fn read_in(background_faults: BackgroundFaults) -> io::Result<(Vec<u8>, Duration)> {
        let mut sim =
            turmoil::Builder::new().rng_seed(7).max_message_latency(Duration::from_millis(1)).build();
        sim.host("sender", || async {
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 7000)).await?;
            let (mut stream, _) = listener.accept().await?;
            for byte in [1, 2] {
                stream.write_u8(byte).await?;
                // The reader may find its connection broken, and not answer.
                if stream.read_u8().await.is_err() {
                    break;
                }
            }
            Ok(())
        });
        let read = std::rc::Rc::new(std::cell::RefCell::new(None));
        let found = read.clone();
        sim.client("reader", async move {
            let mut stream = connect("sender:7000", &background_faults).await?;
            let start = Instant::now();
            let got = take(&mut stream).await;
            if got.is_err() {
                let left = stream.write_u8(0).await.expect_err("a broken connection accepts no writes");
                assert_eq!(left.kind(), io::ErrorKind::ConnectionReset);
            }
            *found.borrow_mut() = Some(got.map(|bytes| (bytes, start.elapsed())));
            Ok(())
        });
        sim.run().expect("the simulation ends");
        read.take().expect("the reader has read")
    }

    async fn take(stream: &mut FaultyStream) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for _ in 0..2 {
            bytes.push(stream.read_u8().await?);
            stream.write_u8(0).await?;
        }
        Ok(bytes)
    }

    #[test]
    fn lost_segment_arrives_late_and_intact() {
        let (fair, fast) = read_in(BackgroundFaults::raging(0, 0)).expect("nothing goes wrong");
        let (rough, slow) = read_in(BackgroundFaults::raging(1_000_000, 0)).expect("nothing breaks");
        assert_eq!((fair, rough), (vec![1, 2], vec![1, 2]));
        assert!(
            slow >= fast + Duration::from_millis(2),
            "{slow:?} after {fast:?}: each is late by a millisecond at least"
        );
    }

    #[test]
    fn a_broken_connection_is_broken_in_both_directions() {
        let broken =
            read_in(BackgroundFaults::raging(0, 1_000_000)).expect_err("its first segment breaks it");
        assert_eq!(broken.kind(), io::ErrorKind::ConnectionReset);
    }
}
