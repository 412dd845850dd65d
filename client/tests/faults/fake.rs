//! Fake nodes that inject faults. They speak the real wire protocol over in-memory streams, and a script determines their reaction to each
//! request. Time is paused, so waits are free and tests are deterministic.

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::{SinkExt, StreamExt};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::Notify;
use tokio_util::codec::{Framed, LengthDelimitedCodec};
use trandb_client::*;
use trandb_protocol::codec;
use trandb_protocol::extension::Extension;
use trandb_protocol::limits::CLIENT_FRAME_BYTES_MAX;
use trandb_protocol::wire::ClientFrame;
use trandb_protocol::wire::{Hello, PROTOCOL};

/// A node's reaction to a frame.
pub(crate) enum Reaction {
    /// Answers.
    Answer(Result<Response, Error>),
    /// Answers, and marks the response as forwarded.
    Forwarded(Response),
    /// Closes the connection.
    Close,
    /// Answers, then closes the connection when [`Net::leave`] is called.
    AnswerThenClose(Result<Response, Error>),
    /// Does nothing.
    Silence,
    /// Announces the end of the connection, and shortly afterwards answers all held requests and this one.
    Refuse(Error),
    /// Sends these bytes as they are, outside of any frame.
    Raw(Vec<u8>),
    /// Keeps the request until the script answers `Release`.
    Hold,
    /// Answers all held requests and this one, in reverse order of arrival.
    Release,
}

/// Chooses the reaction to a request. `None` stands for the Hello, for which `Answer` means Welcome.
pub(crate) type Script = Arc<dyn Fn(Option<&Request>) -> Reaction + Send + Sync>;

/// Builds a script from a closure for requests. The Hello is always accepted.
pub(crate) fn script(react: impl Fn(&Request) -> Reaction + Send + Sync + 'static) -> Script {
    Arc::new(move |request| request.map_or(Reaction::Answer(Ok(Response::Pong)), &react))
}

/// A network of fake nodes by address, with a log of their requests.
#[derive(Clone, Default)]
pub(crate) struct Net {
    nodes: Arc<Mutex<BTreeMap<String, (NodeId, Script)>>>,
    log: Arc<Mutex<Vec<(u64, Request)>>>,
    in_flight_max: Option<u32>,
    leave: Arc<Notify>,
    cut_off: Arc<Mutex<Option<String>>>,
    /// The clusters of the addresses that are not in the default one.
    clusters: Arc<Mutex<BTreeMap<String, Option<ClusterId>>>>,
    delays: Arc<Mutex<BTreeMap<String, Duration>>>,
    /// Connections of an earlier generation drop all data.
    generation: Arc<AtomicUsize>,
}

impl Net {
    /// A network whose nodes allow this many requests in flight.
    pub(crate) fn with_in_flight_max(in_flight_max: u32) -> Self {
        Self { in_flight_max: Some(in_flight_max), ..Self::default() }
    }

    /// Starts a node, or changes its script.
    pub(crate) fn set(&self, addr: &str, id: u64, script: Script) {
        self.nodes
            .lock()
            .expect("no test thread panics with it")
            .insert(addr.to_owned(), (NodeId(id), script));
    }

    /// Closes a connection that is waiting in `Reaction::AnswerThenClose`, or is about to.
    pub(crate) fn leave(&self) {
        self.leave.notify_one();
    }

    /// Makes connection attempts to this address hang, without even a refusal.
    pub(crate) fn cut_off(&self, addr: &str) {
        *self.cut_off.lock().expect("no test thread panics with it") = Some(addr.to_owned());
    }

    /// Moves a node to another cluster; none: it is forming.
    pub(crate) fn set_cluster(&self, addr: &str, cluster: Option<ClusterId>) {
        self.clusters.lock().expect("no test thread panics with it").insert(addr.to_owned(), cluster);
    }

    fn cluster(&self, addr: &str) -> Option<ClusterId> {
        let clusters = self.clusters.lock().expect("no test thread panics with it");
        clusters.get(addr).copied().unwrap_or(Some(ClusterId(1)))
    }

    /// Delays connection attempts to this address.
    pub(crate) fn delay(&self, addr: &str, delay: Duration) {
        self.delays.lock().expect("no test thread panics with it").insert(addr.to_owned(), delay);
    }

    /// Open connections drop all data from now on, as behind a NAT that has lost its state. New ones work.
    pub(crate) fn silence_connections(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }

    /// Stops listening at this address.
    pub(crate) fn stop(&self, addr: &str) {
        self.nodes.lock().expect("no test thread panics with it").remove(addr);
    }

    /// The nodes that received the requests matching `wanted`, in order.
    pub(crate) fn asked(&self, wanted: impl Fn(&Request) -> bool) -> Vec<u64> {
        let log = self.log.lock().expect("no test thread panics with it");
        log.iter().filter(|(_, request)| wanted(request)).map(|(node, _)| *node).collect()
    }

    /// Serves the node `addr` over real TCP in `runtime`. Returns its address, and a channel that signals each closed connection.
    pub(crate) fn listen(&self, addr: &str, runtime: &Runtime) -> (String, Receiver<()>) {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("loopback has free ports");
        let bound = listener.local_addr().expect("is bound").to_string();
        let (ended, ends) = std::sync::mpsc::channel();
        let (this, addr) = (self.clone(), addr.to_owned());
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                this.clone().serve(stream, addr.clone()).await;
                // The test may be over.
                let _ = ended.send(());
            }
        });
        (bound, ends)
    }

    async fn serve<S: AsyncRead + AsyncWrite + Unpin>(self, stream: S, addr: String) -> Option<()> {
        let codec = LengthDelimitedCodec::builder().max_frame_length(CLIENT_FRAME_BYTES_MAX).new_codec();
        let mut framed = Framed::new(stream, codec);
        let mut held = Vec::new();
        let mut greeted = false;
        let generation = self.generation.load(Ordering::Relaxed);
        while let Some(Ok(frame)) = framed.next().await {
            if generation != self.generation.load(Ordering::Relaxed) {
                continue;
            }
            // Looked up each time, so that a test can replace the script.
            let (node, script) =
                self.nodes.lock().expect("no test thread panics with it").get(&addr)?.clone();
            if !greeted {
                let hello: Hello = codec::decode(&frame).expect("a hello comes first");
                assert_eq!(hello.protocol, PROTOCOL);
                let welcome = match script(None) {
                    Reaction::Answer(_) => ServerFrame::Welcome(Welcome {
                        protocol: PROTOCOL,
                        node,
                        cluster: self.cluster(&addr),
                        version: "0".to_owned(),
                        in_flight_max: self.in_flight_max.unwrap_or(128),
                    }),
                    Reaction::Refuse(error) => {
                        send(&mut framed, ServerFrame::Refused(error)).await?;
                        return None;
                    }
                    Reaction::Raw(bytes) => {
                        framed.get_mut().write_all(&bytes).await.ok()?;
                        continue;
                    }
                    Reaction::Silence => continue,
                    _ => return None,
                };
                send(&mut framed, welcome).await?;
                greeted = true;
                continue;
            }
            let RequestFrame { id, deadline_ms, body, .. } = decode_request(&frame);
            assert!(deadline_ms > 0 || matches!(body, Request::SignIn(_)), "every request has a deadline");
            self.log.lock().expect("no test thread panics with it").push((node.0, body.clone()));
            let answer = |id, forwarded, result| ServerFrame::Response { id, forwarded, result };
            match script(Some(&body)) {
                Reaction::Answer(result) => send(&mut framed, answer(id, false, result)).await?,
                Reaction::Forwarded(response) => send(&mut framed, answer(id, true, Ok(response))).await?,
                Reaction::Close => return None,
                Reaction::AnswerThenClose(result) => {
                    send(&mut framed, answer(id, false, result)).await?;
                    self.leave.notified().await;
                    return None;
                }
                Reaction::Silence => {}
                Reaction::Refuse(error) => {
                    send(&mut framed, ServerFrame::Refused(error)).await?;
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    held.push((id, body));
                    release(&mut framed, &mut held).await?;
                }
                Reaction::Raw(bytes) => framed.get_mut().write_all(&bytes).await.ok()?,
                Reaction::Hold => held.push((id, body)),
                Reaction::Release => {
                    held.push((id, body));
                    release(&mut framed, &mut held).await?;
                }
            }
        }
        None
    }
}

/// Scripts see a follower read as a get.
fn decode_request(frame: &[u8]) -> RequestFrame {
    let ClientFrame { id, deadline_ms, trace, body, extension, .. } = codec::decode(frame).expect("a frame");
    let body = match extension.map(|extension| *extension) {
        Some(Extension::Read(read)) => Request::Get { key: read.key, at: None, keyspace: read.keyspace },
        _ => body.expect("a request"),
    };
    RequestFrame { id, deadline_ms, trace, body }
}

type Server<S> = Framed<S, LengthDelimitedCodec>;

async fn release<S: AsyncRead + AsyncWrite + Unpin>(
    framed: &mut Server<S>,
    held: &mut Vec<(u64, Request)>,
) -> Option<()> {
    while let Some((id, body)) = held.pop() {
        let result = Ok(echo(&body));
        send(framed, ServerFrame::Response { id, forwarded: false, result }).await?;
    }
    Some(())
}

async fn send<S: AsyncRead + AsyncWrite + Unpin>(framed: &mut Server<S>, frame: ServerFrame) -> Option<()> {
    framed.send(Bytes::from(codec::encode(&frame))).await.ok()
}

/// An answer that shows which request it belongs to: a get's value is its key.
pub(crate) fn echo(request: &Request) -> Response {
    match request {
        Request::Get { key, .. } => {
            Response::Value(Some(Versioned { value: key.clone(), version: Timestamp(7), ends: None }))
        }
        Request::Put { .. } | Request::Delete { .. } => {
            Response::Written { version: Timestamp(8), previous: None }
        }
        Request::Topology => Response::Topology(Topology::default()),
        _ => Response::Pong,
    }
}

/// A script that answers every request at once.
pub(crate) fn healthy() -> Script {
    script(|request| Reaction::Answer(Ok(echo(request))))
}

impl Dialer for Net {
    fn dial<'a>(&'a self, addr: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        Box::pin(async move {
            if self.cut_off.lock().expect("no test thread panics with it").as_deref() == Some(addr) {
                std::future::pending::<()>().await;
            }
            let delay = self.delays.lock().expect("no test thread panics with it").get(addr).copied();
            if let Some(delay) = delay {
                tokio::time::sleep(delay).await;
            }
            if !self.nodes.lock().expect("no test thread panics with it").contains_key(addr) {
                return Err(io::Error::new(io::ErrorKind::ConnectionRefused, "nothing listens"));
            }
            // Small, so that large frames really move in pieces.
            let (ours, theirs) = tokio::io::duplex(4096);
            tokio::spawn(self.clone().serve(theirs, addr.to_owned()));
            Ok(Box::new(ours) as BoxedStream)
        })
    }
}

/// A frame that cannot be decoded.
pub(crate) fn garbage() -> Vec<u8> {
    let mut bytes = BytesMut::from(&b"\x00\x00\x00\x05"[..]);
    bytes.extend_from_slice(b"\xff\xfe\xc1\xc1\xc1");
    bytes.to_vec()
}
