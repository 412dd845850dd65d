use super::*;
use futures_util::SinkExt;
use futures_util::future::BoxFuture;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncRead, DuplexStream, ReadBuf, duplex};
use tokio_util::codec::Framed;
use trandb_protocol::wire::Response;

/// Counts the reads from a stream.
struct Counting {
    stream: DuplexStream,
    reads: Arc<AtomicUsize>,
}

impl AsyncRead for Counting {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.stream).poll_read(cx, into))?;
        self.reads.fetch_add(1, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Counting {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// A dialer that returns its only stream.
struct SingleStream(Mutex<Option<Counting>>);

impl Dialer for SingleStream {
    fn dial<'a>(&'a self, _addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        let stream = self.0.lock().expect("no holder panics").take().expect("dialled once");
        Box::pin(async { Ok(Box::new(stream) as BoxedStream) })
    }
}

fn encoded(frame: &ServerFrame) -> Bytes {
    codec::encode(frame).into()
}

#[tokio::test]
async fn pipelined_responses_are_read_together() {
    const ANSWERS: u64 = 1000;
    let (ours, theirs) = duplex(1 << 20);
    let reads = Arc::new(AtomicUsize::new(0));
    let dialer = SingleStream(Mutex::new(Some(Counting { stream: ours, reads: reads.clone() })));
    let mut node = Framed::new(theirs, LengthDelimitedCodec::new());
    let welcome = Welcome {
        protocol: PROTOCOL,
        node: Default::default(),
        cluster: None,
        version: String::new(),
        in_flight_max: 1,
    };
    node.send(encoded(&ServerFrame::Welcome(welcome))).await.expect("the buffer is not full");
    let mut connection =
        Connection::open(&dialer, "a", "test", Duration::from_secs(5)).await.expect("connects");
    for _ in 0..40 {
        for id in 0..ANSWERS {
            let answer = ServerFrame::Response { id, forwarded: false, result: Ok(Response::Pong) };
            node.feed(encoded(&answer)).await.expect("the buffer is not full");
        }
        SinkExt::<Bytes>::flush(&mut node).await.expect("the buffer is not full");
        reads.store(0, Ordering::Relaxed);
        for expected in 0..ANSWERS {
            let answer = connection.receive().await.expect("an answer");
            assert!(matches!(answer, ServerFrame::Response { id, .. } if id == expected), "{answer:?}");
        }
        assert!(reads.load(Ordering::Relaxed) <= 4, "{reads:?} reads for {ANSWERS} answers");
    }
}

/// A dialer whose lookups take longer than the connection timeout.
struct SlowLookup(SingleStream);

impl Dialer for SlowLookup {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        self.0.dial(addr)
    }

    fn resolve<'a>(&'a self, _addr: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            Ok(())
        })
    }
}

#[tokio::test(start_paused = true)]
async fn timeout_begins_after_the_lookup() {
    let (ours, _silent) = duplex(1 << 10);
    let dialer = SlowLookup(SingleStream(Mutex::new(Some(Counting { stream: ours, reads: Arc::default() }))));
    let began = tokio::time::Instant::now();
    let error = Connection::open(&dialer, "a", "test", Duration::from_secs(2)).await.expect_err("is silent");
    assert_eq!(began.elapsed().as_secs(), 7, "{error}");
}
