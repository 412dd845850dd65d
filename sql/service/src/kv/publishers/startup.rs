//! Connects to PostgreSQL: TLS, the startup message and authentication.

use super::wire::{Wire, broken, unexpected};
use bytes::{Buf, Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use trandb_runtime::conninfo::{ConnInfo, Server, SslMode};
use trandb_runtime::net::{BoxedStream, Net};
use trandb_sql::{Result, SqlError, state};

/// The default of `connect_timeout`.
const CONNECT_MAX: Duration = Duration::from_secs(15);

const DEFAULT_USER: &str = "postgres";

/// With these, values are sent exactly and unambiguously, and no user's object replaces one that a query names.
const PARAMETERS: [(&str, &str); 7] = [
    ("replication", "database"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("IntervalStyle", "postgres"),
    ("extra_float_digits", "3"),
    ("lc_monetary", "C"),
    ("search_path", "pg_catalog"),
];

/// The codes of authentication requests.
const AUTHENTICATED: u32 = 0;
const CLEARTEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// Tries the servers in order. Every failure is 08006.
pub(super) async fn connect(net: &dyn Net, info: &ConnInfo, application: &str) -> Result<Wire> {
    let mut reasons = Vec::new();
    for server in info.servers().map_err(broken)? {
        let attempt = Attempt { net, info, application, server: &server };
        match timeout(info.connect_timeout().unwrap_or(CONNECT_MAX), attempt.run()).await {
            Ok(Ok(wire)) => return Ok(wire),
            Ok(Err(error)) => reasons.push(error.fields().message.clone()),
            Err(_) => reasons.push("the connection to the publisher has timed out".to_owned()),
        }
    }

    // After an empty value, as in `user= password=x`, the publisher's message would quote the password.
    let mut message = reasons.join("; ");
    for value in info.options.values().filter(|value| value.contains("password=")) {
        message = message.replace(trandb_sql::parse::truncated(value), "password=...");
    }
    Err(SqlError::new(state::CONNECTION_FAILURE, message))
}

struct Attempt<'a> {
    net: &'a dyn Net,
    info: &'a ConnInfo,
    application: &'a str,
    server: &'a Server,
}

impl Attempt<'_> {
    async fn run(&self) -> Result<Wire> {
        if self.server.address.starts_with('/') {
            return Err(SqlError::unsupported("a Unix-domain socket"));
        }
        let mode = self.info.ssl_mode();
        let tries_tls = matches!(mode, SslMode::Prefer | SslMode::Require);
        match self.open(tries_tls).await {
            Err(error)
                if matches!(mode, SslMode::Allow | SslMode::Prefer)
                    && error.code() != state::INVALID_PASSWORD =>
            {
                self.open(!tries_tls).await.map_err(|_| error)
            }
            result => result,
        }
    }

    async fn open(&self, tries_tls: bool) -> Result<Wire> {
        let stream = self.net.dial(&self.server.address).await.map_err(broken)?;
        let mut wire = Wire::new(if tries_tls { self.negotiate_tls(stream).await? } else { stream });

        let info = self.info;
        let user = info.get("user").unwrap_or(DEFAULT_USER);
        let application = info.get("application_name").unwrap_or(self.application);
        let mut parameters = vec![
            ("user", user),
            ("database", info.get("dbname").unwrap_or(user)),
            ("application_name", application),
        ];
        parameters.extend(info.get("options").map(|options| ("options", options)));
        parameters.extend(PARAMETERS);
        wire.writer.send(|out| frontend::startup_message(parameters, out)).await?;

        authenticate(&mut wire, user, info.get("password")).await?;
        loop {
            match wire.reader.next().await? {
                (b'K', _) => {}
                (b'Z', _) => return Ok(wire),
                _ => return Err(unexpected()),
            }
        }
    }

    async fn negotiate_tls(&self, mut stream: BoxedStream) -> Result<BoxedStream> {
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        stream.write_all(&request).await.map_err(broken)?;
        match stream.read_u8().await.map_err(broken)? {
            b'S' => Ok(Box::new(
                self.info.tls().map_err(broken)?.open(stream, &self.server.host).map_err(broken)?,
            )),
            b'N' if self.info.ssl_mode() == SslMode::Require => {
                Err(broken("sslmode requires TLS, which the server does not offer"))
            }
            b'N' => Ok(stream),
            _ => Err(unexpected()),
        }
    }
}

async fn next_request(wire: &mut Wire) -> Result<(u32, Bytes)> {
    let (b'R', mut body) = wire.reader.next().await? else { return Err(unexpected()) };
    Ok((body.try_get_u32().map_err(|_| unexpected())?, body))
}

async fn expect_request(wire: &mut Wire, expected: u32) -> Result<Bytes> {
    let (code, body) = next_request(wire).await?;
    if code == expected { Ok(body) } else { Err(unexpected()) }
}

async fn authenticate(wire: &mut Wire, user: &str, password: Option<&str>) -> Result<()> {
    let (code, body) = next_request(wire).await?;
    match (code, password.map(str::as_bytes)) {
        (AUTHENTICATED, _) => return Ok(()),
        (CLEARTEXT | MD5 | SASL, None) => {
            return Err(SqlError::new(state::INVALID_PASSWORD, "the publisher requires a password"));
        }
        (CLEARTEXT, Some(password)) => {
            wire.writer.send(|out| frontend::password_message(password, out)).await?
        }
        (MD5, Some(password)) => {
            let hash = md5_hash(user.as_bytes(), password, body[..].try_into().map_err(|_| unexpected())?);
            wire.writer.send(|out| frontend::password_message(hash.as_bytes(), out)).await?;
        }
        (SASL, Some(password)) => {
            let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
            wire.writer
                .send(|out| frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out))
                .await?;
            scram.update(&expect_request(wire, SASL_CONTINUE).await?).map_err(broken)?;
            wire.writer.send(|out| frontend::sasl_response(scram.message(), out)).await?;
            scram.finish(&expect_request(wire, SASL_FINAL).await?).map_err(broken)?;
        }
        _ => return Err(SqlError::unsupported("the publisher's authentication method")),
    }
    expect_request(wire, AUTHENTICATED).await.map(drop)
}
