//! Handles clients that connect to the wrong listener. They get an error in their own protocol that names the correct address.
//!
//! [`recognise`] detects the protocol from the first bytes of a connection, and [`reject_protocol`] sends the error. TLS cannot carry a text
//! before its handshake, so TLS clients get plain HTTP, which many of them recognize as a server without TLS.

use crate::net::{BoxedStream, close_with_message};
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use trandb_cluster::wire::{Error, ServerFrame, encode};

/// The maximum length of the first line. A longer line belongs to no known protocol.
const LINE_BYTES_MAX: usize = 4096;

/// How long a client may take to send enough bytes to identify its protocol.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The most encryption requests (GSSAPI and TLS) that a PostgreSQL client may send before its startup message.
const ENCRYPTION_REQUESTS_MAX: usize = 4;

/// A protocol that a client may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.
    Http,
    /// HTTP/2 without TLS, as gRPC uses it.
    Http2,
    /// TLS, with any protocol inside.
    Tls,
    /// The Redis protocol.
    Redis,
    /// Lines of text, which Redis also accepts. This is typically a person at a terminal.
    Text,
    /// PostgreSQL.
    Postgres,
    /// The native protocol of TranDB's client libraries.
    Native,
}

impl Protocol {
    /// The protocol's name in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Http => "HTTP",
            Self::Http2 => "HTTP/2",
            Self::Tls => "TLS",
            Self::Redis => "the Redis protocol",
            Self::Text => "plain text",
            Self::Postgres => "the PostgreSQL protocol",
            Self::Native => "the native protocol",
        }
    }
}

/// The result of protocol detection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Opening {
    /// The protocol was identified.
    Of(Protocol),
    /// An incomplete line of text.
    Unfinished,
    /// An unknown protocol, or too few bytes.
    Unknown,
}

/// Detects the protocol from the first bytes of a connection.
pub fn recognise(bytes: &[u8]) -> Opening {
    match *bytes {
        [0x16, 0x03, ..] => Opening::Of(Protocol::Tls),
        [b'*', b'0'..=b'9', ..] => Opening::Of(Protocol::Redis),
        // A length, followed by a TLS, GSSAPI or cancel request, or by protocol version 3.
        [0, 0, _, _, 0x04, 0xd2, 0x16, 0x2e..=0x30, ..] | [0, 0, _, _, 0, 3, 0, _, ..] => {
            Opening::Of(Protocol::Postgres)
        }
        // A length, and a small map in MessagePack.
        [0, 0, _, _, 0x80..=0x8f, ..] => Opening::Of(Protocol::Native),
        _ => text(bytes),
    }
}

fn text(bytes: &[u8]) -> Opening {
    let line = bytes.split(|&byte| byte == b'\n').next().unwrap_or_default();
    if !line.iter().all(|&byte| byte.is_ascii_graphic() || b" \t\r".contains(&byte)) {
        return Opening::Unknown;
    }
    if line.len() == bytes.len() {
        return if line.len() < LINE_BYTES_MAX { Opening::Unfinished } else { Opening::Unknown };
    }
    let line = line.trim_ascii_end();
    Opening::Of(if line == b"PRI * HTTP/2.0" {
        Protocol::Http2
    } else if line.rsplit(|&byte| byte == b' ').next().is_some_and(|word| word.starts_with(b"HTTP/")) {
        Protocol::Http
    } else {
        Protocol::Text
    })
}

/// The listeners of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListenerKind {
    /// The native protocol.
    Native,
    /// HTTP/1.1.
    Http,
    /// SQL over the PostgreSQL protocol.
    Postgres,
    /// gRPC.
    Grpc,
    /// Other nodes.
    Peer,
}

/// The addresses of a node's client listeners, as `host:port`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Places {
    /// The native protocol.
    pub native: String,
    /// HTTP.
    pub http: String,
    /// SQL over the PostgreSQL protocol; empty if it is off.
    pub postgres: String,
    /// gRPC; empty if it is off.
    pub grpc: String,
    /// Whether all listeners use TLS.
    pub is_encrypted: bool,
}

impl Places {
    /// The error message for a client that uses `protocol` on the listener `here`.
    pub fn directions(&self, here: ListenerKind, protocol: Protocol) -> String {
        let here = match here {
            ListenerKind::Native => "this port speaks TranDB's native protocol",
            ListenerKind::Http => "this port speaks HTTP/1.1",
            ListenerKind::Postgres => "this port speaks the PostgreSQL protocol",
            ListenerKind::Grpc => "this port speaks gRPC",
            ListenerKind::Peer => "this port is for the other nodes of a TranDB cluster",
        };
        let Self { native, http, postgres, grpc, is_encrypted } = self;
        let http = format!("{}://{http}/", if *is_encrypted { "https" } else { "http" });
        match protocol {
            Protocol::Http => format!("{here}; HTTP is at {http}"),
            Protocol::Http2 if grpc.is_empty() => {
                format!("{here}; gRPC is off at this node, HTTP/1.1 is at {http}")
            }
            Protocol::Http2 => format!("{here}; gRPC is at {grpc}, HTTP/1.1 is at {http}"),
            Protocol::Tls => format!(
                "{here}, without TLS: the node was started without --tls-dir. Plain HTTP is at {http}"
            ),
            Protocol::Native => format!("{here}; the native protocol is at {native}"),
            Protocol::Postgres if postgres.is_empty() => {
                format!("{here}; the PostgreSQL protocol is off at this node")
            }
            Protocol::Postgres => format!("{here}; the PostgreSQL protocol is at {postgres}"),
            Protocol::Redis | Protocol::Text => format!(
                "{here}; there is no Redis protocol: use HTTP at {http}, or the program trandb, which connects to {native}"
            ),
        }
    }
}

/// Sends an error in its own protocol to a client on the wrong listener, and closes the connection. `first` holds the bytes received so
/// far, and more are read if they do not identify the protocol. Returns the protocol, if one was detected.
pub fn reject_protocol<'a>(
    stream: &'a mut BoxedStream,
    first: &'a [u8],
    here: ListenerKind,
    places: &'a Places,
) -> BoxFuture<'a, Option<Protocol>> {
    Box::pin(turn_away_by(stream, first, move |protocol| places.directions(here, protocol)))
}

/// The same with a fixed message, regardless of the client's protocol.
pub fn reject_with_message<'a>(
    stream: &'a mut BoxedStream,
    first: &'a [u8],
    text: &'a str,
) -> BoxFuture<'a, Option<Protocol>> {
    Box::pin(turn_away_by(stream, first, move |_| text.to_owned()))
}

async fn turn_away_by(
    stream: &mut BoxedStream,
    first: &[u8],
    text: impl FnOnce(Protocol) -> String,
) -> Option<Protocol> {
    let mut input = first.to_vec();
    let result = tokio::time::timeout(DETECTION_TIMEOUT, async {
        let protocol = detect(stream, &mut input).await?;
        if protocol == Protocol::Postgres {
            decline_encryption(stream, input).await?;
        }
        Some(protocol)
    });
    let protocol = result.await.ok().flatten()?;
    close_with_message(stream, &encode_error(protocol, &text(protocol))).await;
    Some(protocol)
}

/// Reads until the protocol is identified.
async fn detect(stream: &mut BoxedStream, input: &mut Vec<u8>) -> Option<Protocol> {
    loop {
        match recognise(input) {
            Opening::Of(protocol) => return Some(protocol),
            Opening::Unknown if input.len() >= 8 => return None,
            Opening::Unfinished | Opening::Unknown => {}
        }
        if stream.read_buf(input).await.ok()? == 0 {
            return None;
        }
    }
}

/// Declines TLS and GSSAPI until the client sends its startup message. Only then does it accept an error message.
async fn decline_encryption(stream: &mut BoxedStream, mut input: Vec<u8>) -> Option<()> {
    for _ in 0..ENCRYPTION_REQUESTS_MAX {
        while input.len() < 8 {
            if stream.read_buf(&mut input).await.ok()? == 0 {
                return None;
            }
        }
        match input[4..8] {
            [0x04, 0xd2, 0x16, 0x2f | 0x30] => {
                stream.write_all(b"N").await.ok()?;
                stream.flush().await.ok()?;
                input.drain(..8);
            }
            [0, 3, 0, _] => return Some(()),
            // A cancel request expects no response.
            _ => return None,
        }
    }
    None
}

/// Encodes `text` as an error of `protocol`.
fn encode_error(protocol: Protocol, text: &str) -> Vec<u8> {
    match protocol {
        Protocol::Http | Protocol::Tls => format!(
            "HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\ncontent-length: {}\r\n\r\n{text}\n",
            text.len() + 1
        )
        .into_bytes(),
        Protocol::Http2 => {
            // An empty SETTINGS frame, which must come first, and then GOAWAY with the code HTTP_1_1_REQUIRED.
            let mut frames = vec![0, 0, 0, 4, 0, 0, 0, 0, 0];
            frames.extend(&(text.len() as u32 + 8).to_be_bytes()[1..]);
            frames.extend([7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xd]);
            frames.extend(text.as_bytes());
            frames
        }
        Protocol::Redis | Protocol::Text => format!("-ERR {text}\r\n").into_bytes(),
        Protocol::Postgres => {
            // 08004: the server rejected the connection.
            let fields = format!("SFATAL\0VFATAL\0C08004\0M{text}\0\0");
            let length = (fields.len() as u32 + 4).to_be_bytes();
            [b"E", &length[..], fields.as_bytes()].concat()
        }
        Protocol::Native => {
            let frame = encode(&ServerFrame::Refused(Error::invalid(text)));
            [&(frame.len() as u32).to_be_bytes()[..], &frame].concat()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::duplex;
    use trandb_cluster::wire;

    const SSL_REQUEST: &[u8] = &[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
    const STARTUP: &[u8] = b"\0\0\0\x15\0\x03\0\0user\0trandb\0\0";

    #[test]
    fn detects_protocols_by_their_first_bytes() {
        let hello = encode(&wire::Hello { protocol: wire::PROTOCOL, client: "test".into() });
        let hello = [&(hello.len() as u32).to_be_bytes()[..], &hello].concat();
        for (bytes, expected) in [
            (&b"GET / HTTP/1.1\r\nhost: h\r\n\r\n"[..], Opening::Of(Protocol::Http)),
            (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", Opening::Of(Protocol::Http2)),
            (b"\x16\x03\x01\x02\x00\x01\x00", Opening::Of(Protocol::Tls)),
            (b"*1\r\n$4\r\nPING\r\n", Opening::Of(Protocol::Redis)),
            (b"PING\r\n", Opening::Of(Protocol::Text)),
            (SSL_REQUEST, Opening::Of(Protocol::Postgres)),
            (STARTUP, Opening::Of(Protocol::Postgres)),
            (&hello, Opening::Of(Protocol::Native)),
            (b"GET /keys", Opening::Unfinished),
            (&SSL_REQUEST[..6], Opening::Unknown),
            (b"TRANDB\0\x04", Opening::Unknown),
            (&[0xff; 4], Opening::Unknown),
            (&[b'a'; LINE_BYTES_MAX], Opening::Unknown),
        ] {
            assert_eq!(recognise(bytes), expected, "{}", bytes.escape_ascii());
        }
    }

    /// Sends each message after the response to the previous one, and returns all bytes received.
    async fn exchange(messages: &[&[u8]]) -> Vec<u8> {
        let (mut ours, theirs) = duplex(4096);
        let places = Places {
            native: "h:7400".into(),
            http: "h:7402".into(),
            postgres: "h:7405".into(),
            grpc: "h:7404".into(),
            is_encrypted: false,
        };
        let task = tokio::spawn(async move {
            reject_protocol(&mut (Box::new(theirs) as BoxedStream), b"", ListenerKind::Native, &places).await
        });
        let mut received = Vec::new();
        for input in messages {
            ours.write_all(input).await.expect("is read");
            ours.read_buf(&mut received).await.expect("an answer");
        }
        ours.shutdown().await.expect("is open");
        ours.read_to_end(&mut received).await.expect("is closed");
        task.await.expect("no panic").expect("is known");
        received
    }

    #[tokio::test]
    async fn error_uses_the_protocol_of_the_client() {
        let http = exchange(&[b"GET / HTTP/1.1\r\n"]).await;
        assert!(
            http.starts_with(b"HTTP/1.1 400 ") && http.ends_with(b"HTTP is at http://h:7402/\n"),
            "{}",
            http.escape_ascii()
        );
        let redis = exchange(&[b"*1\r\n$4\r\nPING\r\n"]).await;
        assert!(
            redis.starts_with(b"-ERR this port speaks ") && redis.ends_with(b"to h:7400\r\n"),
            "{}",
            redis.escape_ascii()
        );

        let postgres = exchange(&[SSL_REQUEST, STARTUP]).await;
        assert_eq!(postgres[..2], *b"NE");
        let length = u32::from_be_bytes(postgres[2..6].try_into().expect("four bytes"));
        assert_eq!(length as usize, postgres.len() - 2);
        assert!(postgres.ends_with(b"is at h:7405\0\0"), "{}", postgres.escape_ascii());

        let http2 = exchange(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"]).await;
        let (settings, goaway) = http2.split_at(9);
        assert_eq!(settings, [0, 0, 0, 4, 0, 0, 0, 0, 0]);
        assert_eq!((goaway[2] as usize, goaway[3], goaway[16]), (goaway.len() - 9, 7, 0xd));
        assert!(goaway.ends_with(b"http://h:7402/"), "{}", goaway.escape_ascii());

        let hello = encode(&wire::Hello { protocol: wire::PROTOCOL, client: "test".into() });
        let native = exchange(&[&[&(hello.len() as u32).to_be_bytes()[..], &hello].concat()]).await;
        let frame: ServerFrame = wire::decode(&native[4..]).expect("a frame");
        assert!(
            matches!(&frame, ServerFrame::Refused(error) if error.message.ends_with("is at h:7400")),
            "{frame:?}"
        );
    }
}
