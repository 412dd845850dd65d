//! The node's HTTP client, for object stores, credential services, token keys and trace collectors.
//!
//! HTTPS goes through `HTTPS_PROXY`, except to the hosts in `NO_PROXY`. Plain HTTP never does, so requests to metadata
//! services stay on the machine's own network.

use crate::net::{BoxedStream, Net, RealNet};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt, Full, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::error::Error;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use tower::Service;
use trandb_tls::ClientTls;

/// How long a connection may take to open. A pool finishes opening it even if its request no longer needs it.
const CONNECT_MAX: Duration = Duration::from_secs(20);

pub(crate) type HttpError = Box<dyn Error + Send + Sync>;

/// Opens connections.
#[derive(Clone)]
pub(crate) struct Connector {
    proxy: Option<String>,
    no_proxy: String,
    tls: Arc<OnceLock<Option<ClientTls>>>,
}

impl Connector {
    /// `variable` reads the environment. `tls` replaces this machine's certificate authorities.
    pub(crate) fn new(variable: impl Fn(&str) -> Option<String>, tls: Option<ClientTls>) -> Self {
        let first = |name: &str| variable(name).or_else(|| variable(&name.to_lowercase()));
        Self {
            proxy: first("HTTPS_PROXY"),
            no_proxy: first("NO_PROXY").unwrap_or_default(),
            tls: Arc::new(tls.map_or_else(OnceLock::new, |tls| Some(tls).into())),
        }
    }

    /// A connector with the proxy of this process.
    pub(crate) fn of_process(tls: Option<ClientTls>) -> Self {
        Self::new(|name| std::env::var(name).ok().filter(|value| !value.is_empty()), tls)
    }

    /// Sends a request with an absolute URI, on a connection of its own. The caller bounds the time.
    pub(crate) async fn exchange(
        &self,
        request: Request<Bytes>,
        response_bytes_max: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        let client = Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(self.clone());
        let response = client.request(request.map(Full::new)).await.map_err(|error| explained(&error))?;
        let (head, body) = response.into_parts();
        Ok(Response::from_parts(head, Limited::new(body, response_bytes_max).collect().await?.to_bytes()))
    }

    /// None for a direct connection. The error omits the proxy's URL, which may contain a password.
    fn proxy_for(&self, uri: &Uri) -> Result<Option<Intercept>, HttpError> {
        let Some(url) = self.proxy.as_ref().filter(|_| uri.scheme_str() == Some("https")) else {
            return Ok(None);
        };
        let proxy = |exempt: &str| Matcher::builder().https(url).no(exempt).build_lossy().intercept(uri);
        match proxy("") {
            Some(any) if matches!(any.uri().scheme_str(), Some("http" | "https")) => {
                Ok(proxy(&self.no_proxy))
            }
            _ => Err("HTTPS_PROXY is not an http:// or https:// URL".into()),
        }
    }

    async fn open(self, uri: Uri) -> Result<BoxedStream, HttpError> {
        let host = uri.host().ok_or("the endpoint names no host")?;
        let is_encrypted = uri.scheme_str() != Some("http");
        let stream: BoxedStream = match self.proxy_for(&uri)? {
            Some(proxy) => {
                let mut tunnel = Tunnel::new(proxy.uri().clone(), Self { proxy: None, ..self.clone() });
                if let Some(authorization) = proxy.basic_auth() {
                    tunnel = tunnel.with_auth(authorization.clone());
                }
                tunnel.call(uri.clone()).await?.into_inner()
            }
            None => {
                let port = uri.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
                RealNet.dial(&format!("{host}:{port}")).await?
            }
        };
        if !is_encrypted {
            return Ok(stream);
        }
        let tls = self.tls.get_or_init(|| ClientTls::of_this_machine().ok());
        Ok(Box::new(tls.as_ref().ok_or("this machine has no CA certificates")?.open(stream, host)?))
    }
}

impl Connection for BoxedStream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<BoxedStream>;
    type Error = HttpError;
    type Future = BoxFuture<'static, Result<TokioIo<BoxedStream>, HttpError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), HttpError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(open_in_time(self.clone(), uri))
    }
}

async fn open_in_time(connector: Connector, uri: Uri) -> Result<TokioIo<BoxedStream>, HttpError> {
    tokio::time::timeout(CONNECT_MAX, connector.open(uri)).await?.map(TokioIo::new)
}

/// An error and its causes.
pub(crate) fn causes<'a>(
    error: &'a (dyn Error + 'static),
) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// The messages of an error and its causes.
pub(crate) fn explained(error: &(dyn Error + 'static)) -> String {
    causes(error).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
