//! The network's door: whoever dials or listens gets a [`Net`], which is TCP in production and a simulated
//! network in tests. What comes out of it is a plain byte stream, so TLS would wrap it here too.

use crate::monitoring::traffic;
use futures_util::future::BoxFuture;
use socket2::{SockRef, TcpKeepalive};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// How long a closing connection waits for its client to read the last words and close. Closing a TCP
/// socket with unread input sends a reset, which destroys what the client has not read yet.
const LINGER: Duration = Duration::from_secs(2);

/// Input that a closing connection throws away at the most: two of the largest frames.
const LINGER_BYTES_MAX: usize = 8 << 20;

/// A peer that has vanished is detected a minute after its last packet, and its connection closed. That releases the
/// locks of an idle transaction, which would otherwise be held for ever.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(30))
    .with_interval(Duration::from_secs(10))
    .with_retries(3);

/// The machine's own name, as its administrator has set it; empty if that cannot be told.
pub fn machine_name() -> String {
    sysinfo::System::host_name().unwrap_or_default()
}

/// A connected, bidirectional byte stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> ByteStream for S {}

/// A byte stream of any kind.
pub type BoxedStream = Box<dyn ByteStream>;

/// Opens connections and listeners.
pub trait Net: Send + Sync + 'static {
    /// Connects to `addr`, a `host:port`. Has no deadline of its own: the caller sets one.
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>>;

    /// Listens on `addr`, a `host:port`; port 0 takes any free one.
    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>>;
}

/// The user that a client's certificate names, once the client has shown it.
pub type CertifiedUser = Arc<OnceLock<String>>;

/// A connection, where it comes from, and what its certificate will say; none without TLS.
pub type Accepted = (BoxedStream, SocketAddr, Option<CertifiedUser>);

/// Accepts connections.
pub trait Listener: Send + Sync + 'static {
    /// The next connection and where it comes from. Dropping the future loses no connection.
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxedStream, SocketAddr)>>;

    /// The same, with what is known of the client.
    fn accept_client(&self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async move { self.accept().await.map(|(stream, from)| (stream, from, None)) })
    }

    /// Where it listens; the real port when 0 was asked for.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(stream).set_tcp_keepalive(&KEEPALIVE)
}

/// TCP with keepalive and without Nagle's delay, since every writer above flushes whole batches.
#[derive(Debug, Default, Clone, Copy)]
pub struct RealNet;

impl Net for RealNet {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            let stream = TcpStream::connect(addr).await?;
            configure(&stream)?;
            Ok(traffic::dialed(stream))
        })
    }

    fn bind<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move { Ok(Box::new(TcpListener::bind(addr).await?) as Box<dyn Listener>) })
    }
}

impl Listener for TcpListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(BoxedStream, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = TcpListener::accept(self).await?;
            configure(&stream)?;
            Ok((traffic::accepted(stream), from))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        TcpListener::local_addr(self)
    }
}

/// Writes the last words, if any, and closes so that the client can still read them.
pub fn farewell<'a>(stream: &'a mut BoxedStream, last_words: &'a [u8]) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let goodbye = async {
            stream.write_all(last_words).await?;
            stream.shutdown().await?;
            let mut left = LINGER_BYTES_MAX;
            let mut scrap = vec![0; 16 << 10];
            loop {
                match stream.read(&mut scrap).await? {
                    0 => return Ok::<_, io::Error>(()),
                    read => left = left.saturating_sub(read),
                }
                if left == 0 {
                    return Ok(());
                }
            }
        };
        // Whether it arrived makes no difference to us: the connection is over either way.
        let _ = tokio::time::timeout(LINGER, goodbye).await;
    })
}
