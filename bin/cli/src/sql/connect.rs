//! Connects to a node's SQL listener, with TLS if the command line names certificates.

use super::super::args::Global;
use super::super::failure::{FAILED, Failure, UNAVAILABLE, USAGE};
use futures_util::future::{Ready, ready, select_ok};
use postgres::config::SslMode;
use postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use postgres::{Client, Config, NoTls, SimpleQueryMessage, Socket};
use std::error::Error;
use std::io;
use std::net::Ipv4Addr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use trandb_client::Credentials;
use trandb_tls::ClientTls;

/// A node's default native port.
const NATIVE_PORT: u16 = 7400;

/// The offset from a node's native port to its SQL port.
pub(crate) const PORT_OFFSET: u16 = 5;

/// The user name for a cluster that has no users.
const USER_DEFAULT: &str = "trandb";

/// The certificates for encrypted connections; none if connections are not encrypted.
#[derive(Clone)]
pub(crate) struct Tls(pub(crate) Option<ClientTls>);

/// The TLS configuration and host name for one connection.
pub(crate) struct Handshake(Option<ClientTls>, String);

/// An encrypted connection.
pub(crate) struct Encrypted(trandb_tls::TlsStream);

impl MakeTlsConnect<Socket> for Tls {
    type Stream = Encrypted;
    type TlsConnect = Handshake;
    type Error = io::Error;

    fn make_tls_connect(&mut self, host: &str) -> io::Result<Handshake> {
        Ok(Handshake(self.0.clone(), host.to_owned()))
    }
}

impl TlsConnect<Socket> for Handshake {
    type Stream = Encrypted;
    type Error = io::Error;
    type Future = Ready<io::Result<Encrypted>>;

    fn connect(self, stream: Socket) -> Self::Future {
        let none = || io::Error::other("no certificates were specified: use --tls-dir");
        ready(self.0.ok_or_else(none).and_then(|tls| tls.open(stream, &self.1)).map(Encrypted))
    }
}

impl TlsStream for Encrypted {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Converts an error to a failure with the fields that PostgreSQL's clients show.
pub(crate) fn failure(error: &postgres::Error) -> Failure {
    let Some(error) = error.as_db_error() else {
        return Failure::new(UNAVAILABLE, why(error));
    };
    let mut message = format!("{} ({})", error.message(), error.code().code());
    for (name, text) in [("detail", error.detail()), ("hint", error.hint())] {
        if let Some(text) = text {
            message += &format!("\n{name}: {text}");
        }
    }
    Failure { sqlstate: Some(error.code().code().to_owned()), ..Failure::new(FAILED, message) }
}

/// Formats an error and its causes on one line.
fn why(error: &postgres::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text += &format!(": {cause_text}");
        }
        source = cause.source();
    }
    text
}

/// A host, and its port if it is given.
fn split(addr: &str) -> Option<(&str, Option<u16>)> {
    match addr.rsplit_once(':') {
        Some((host, port)) => Some((host, Some(port.parse().ok()?))),
        None => Some((addr, None)),
    }
}

/// One of the addresses in `--addr`. Of several, it is the first to answer for the cluster that other commands would use.
fn choose_node(global: &Global) -> Result<&str, Failure> {
    let addrs: Vec<&str> = global.addr.split(',').map(str::trim).filter(|addr| !addr.is_empty()).collect();
    if addrs.len() < 2 {
        return Ok(addrs.first().copied().unwrap_or_default());
    }
    crate::setup::runtime()?.block_on(async {
        let cluster = crate::setup::connect(global).await?.cluster_status().await?.cluster_id;
        let probe = async |addr| {
            let found =
                crate::setup::builder(global)?.connect(addr).await?.cluster_status().await?.cluster_id;
            let foreign = || Failure::new(UNAVAILABLE, format!("{addr} belongs to another cluster"));
            if found == cluster { Ok(addr) } else { Err(foreign()) }
        };
        Ok(select_ok(addrs.into_iter().map(|addr| Box::pin(probe(addr)))).await?.0)
    })
}

/// Opens a connection as the user of the command line.
pub(crate) fn connect(global: &Global, pg: Option<&str>, database: &str) -> Result<(Client, Tls), Failure> {
    let split = |addr| split(addr).ok_or_else(|| Failure::new(USAGE, format!("{addr} has no valid port")));
    let (host, port) = match pg {
        Some(addr) => {
            let (host, port) = split(addr)?;
            (host, port.unwrap_or(NATIVE_PORT + PORT_OFFSET))
        }
        None => {
            let (host, port) = split(choose_node(global)?)?;
            (host, port.unwrap_or(NATIVE_PORT).saturating_add(PORT_OFFSET))
        }
    };
    let host = host.trim_matches(['[', ']']);
    let tls = global.tls_dir.as_deref().map(ClientTls::from_directory).transpose();
    let tls = Tls(tls.map_err(|error| Failure::new(USAGE, error.to_string()))?);
    let mut config = Config::new();
    config
        .host(host)
        .port(port)
        .dbname(database)
        .notice_callback(|notice| {
            eprintln!("trandb: {}: {}", notice.severity().to_lowercase(), notice.message())
        })
        .application_name("trandb sql")
        .connect_timeout(Duration::from_millis(global.timeout_ms))
        .ssl_mode(if tls.0.is_some() { SslMode::Require } else { SslMode::Disable });
    match crate::setup::credentials(global)? {
        None => config.user(USER_DEFAULT),
        Some(Credentials::Password { user, password }) => config.user(&user).password(password.0),
        Some(Credentials::Token(_)) => {
            return Err(Failure::new(USAGE, "SQL requires a user and password, not a token: use --user"));
        }
    };
    let client = config.connect(tls.clone()).map_err(|error| match error.as_db_error() {
        Some(_) => failure(&error),
        None => Failure::new(UNAVAILABLE, format!("{host}:{port}: {}", why(&error))),
    })?;
    Ok((client, tls))
}

/// Runs statements in a new session on a local node that has neither users nor certificates.
pub(crate) async fn simple_query(port: u16, text: &str) -> Result<Vec<SimpleQueryMessage>, Failure> {
    let mut config = tokio_postgres::Config::new();
    config.hostaddr(Ipv4Addr::LOCALHOST.into()).port(port).user(USER_DEFAULT).dbname("trandb");
    let (client, connection) = config.connect(NoTls).await.map_err(|error| failure(&error))?;
    // The connection ends with its client, which also receives its errors.
    let (answers, _) = tokio::join!(async move { client.simple_query(text).await }, connection);
    answers.map_err(|error| failure(&error))
}
