//! Opens connections to object stores and credential services.

use super::proxy::ProxySettings;
use crate::http_client::ExchangeError;
use crate::net::{BoxedStream, Net, RealNet};
use futures_util::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use tower::Service;
use trandb_tls::ClientTls;

/// How long a connection may take to open. The pool finishes opening it even if its request no longer needs it.
const CONNECT_MAX: Duration = Duration::from_secs(20);

/// Trusts this machine's certificate authorities. Only HTTPS uses a proxy, so requests to metadata services never do.
#[derive(Clone)]
pub(super) struct Connector {
    proxies: ProxySettings,
    tls: Arc<OnceLock<Option<ClientTls>>>,
}

impl Connector {
    /// `tls` replaces the machine's authorities.
    pub(super) fn new(proxies: ProxySettings, tls: Option<ClientTls>) -> Self {
        Self { proxies, tls: Arc::new(tls.map_or_else(OnceLock::new, |tls| Some(tls).into())) }
    }

    async fn open(self, uri: Uri) -> Result<BoxedStream, ExchangeError> {
        let host = uri.host().ok_or("the endpoint names no host")?;
        let is_encrypted = uri.scheme_str() != Some("http");
        let port = uri.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
        let proxy = if is_encrypted { self.proxies.proxy_for(host, port)? } else { None };

        let stream: BoxedStream = match proxy {
            Some(proxy) => {
                let direct = Self { proxies: ProxySettings::default(), tls: self.tls.clone() };
                let mut tunnel = Tunnel::new(proxy.uri, direct);
                if let Some(authorization) = proxy.authorization {
                    tunnel = tunnel.with_auth(authorization);
                }
                tunnel.call(uri.clone()).await?.into_inner()
            }
            None => RealNet.dial(&format!("{host}:{port}")).await?,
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
    type Error = ExchangeError;
    type Future = BoxFuture<'static, Result<TokioIo<BoxedStream>, ExchangeError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ExchangeError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(open_in_time(self.clone(), uri))
    }
}

async fn open_in_time(connector: Connector, uri: Uri) -> Result<TokioIo<BoxedStream>, ExchangeError> {
    tokio::time::timeout(CONNECT_MAX, connector.open(uri)).await?.map(TokioIo::new)
}
