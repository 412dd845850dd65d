//! gRPC through the generated client. `sdk/conformance` tests it with other languages' libraries, TLS and faults.

mod feeds;
mod kv;
mod limits;
mod lock_fencing;
mod parameters;
mod sql;
mod stale_reads;
mod streams;

use crate::harness::Node;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::task::{Context, Poll};
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::{Status, Streaming};
use trandb_proto::kv_service_client::KvServiceClient;
use trandb_proto::{GetRequest, PutRequest};

/// One connection, and the metadata of its calls.
#[derive(Clone)]
struct Channel(http2::SendRequest<Body>, hyper::HeaderMap);

impl Channel {
    async fn to(node: &Node) -> Self {
        let stream = tokio::net::TcpStream::connect(&node.ports.grpc).await.expect("connects");
        stream.set_nodelay(true).expect("is set");
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.expect("speaks HTTP/2");
        tokio::spawn(connection);
        Self(sender, hyper::HeaderMap::new())
    }

    fn with(&self, name: &'static str, value: &str) -> Self {
        let mut channel = self.clone();
        channel.1.insert(name, value.parse().expect("is ASCII"));
        channel
    }

    fn kv(&self) -> KvServiceClient<Self> {
        KvServiceClient::new(self.clone()).max_decoding_message_size(64 << 20)
    }
}

impl tower::Service<hyper::Request<Body>> for Channel {
    type Response = hyper::Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<'static, hyper::Result<Self::Response>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, mut request: hyper::Request<Body>) -> Self::Future {
        *request.uri_mut() = format!("http://localhost{}", request.uri()).parse().expect("is a URI");
        request.headers_mut().extend(self.1.clone());
        request.headers_mut().entry("grpc-timeout").or_insert("2M".parse().expect("is ASCII"));
        Box::pin(self.0.send_request(request))
    }
}

/// A bidirectional call.
struct Duplex<Q, R>(mpsc::Sender<Q>, Streaming<R>);

impl<Q: Send + 'static, R> Duplex<Q, R> {
    async fn open(
        call: impl AsyncFnOnce(BoxStream<'static, Q>) -> Result<tonic::Response<Streaming<R>>, Status>,
    ) -> Self {
        let (sender, mut receiver) = mpsc::channel(1);
        let responses = call(Box::pin(stream::poll_fn(move |context| receiver.poll_recv(context)))).await;
        Self(sender, responses.expect("opens").into_inner())
    }

    async fn ask(&mut self, request: Q) -> Result<R, Status> {
        // If the call has ended, its status says why.
        let _ = self.0.send(request).await;
        Ok(self.1.message().await?.expect("a response"))
    }
}

fn run<T>(test: impl Future<Output = T>) -> T {
    tokio::runtime::Runtime::new().expect("starts").block_on(test)
}

/// The error code of a call that had no effect.
#[track_caller]
fn refusal<T>(result: Result<T, Status>) -> String {
    let status = result.map(drop).expect_err("is refused");
    let trailer =
        |name: &str| status.metadata().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    assert_eq!(trailer("trandb-outcome"), "none", "{status:?}");
    trailer("trandb-code").to_owned()
}

fn get(key: &str) -> GetRequest {
    GetRequest { key: key.to_owned().into(), ..GetRequest::default() }
}

fn put(key: &str, bytes: usize) -> PutRequest {
    PutRequest { key: key.to_owned().into(), value: vec![7; bytes].into(), ..PutRequest::default() }
}
