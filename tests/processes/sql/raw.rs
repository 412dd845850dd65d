//! A client of PostgreSQL's protocol that sends single messages, with or without TLS.

use crate::harness::{Node, Ports, TEST_TIMEOUT, eventually, trandb};
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use trandb_tls::{ClientTls, Io};

/// Long enough for a node to handle one packet before the next arrives.
const PAUSE: Duration = Duration::from_millis(5);

/// A server, and how clients talk to it.
#[derive(Clone)]
pub(super) struct Server {
    addr: String,
    tls: Option<ClientTls>,
    /// Each message is sent by itself, after a pause.
    pub(super) is_paced: bool,
}

impl Server {
    pub(super) fn plain(addr: &str) -> Self {
        Self { addr: addr.to_owned(), tls: None, is_paced: false }
    }

    /// Starts a single node.
    pub(super) fn start(folder: &Path, has_tls: bool, arguments: &[&str]) -> (Node, Self) {
        let certificates = folder.join("certificates");
        let mut arguments = [&["--partitions", "2"], arguments].concat();
        let tls = has_tls.then(|| {
            let directory = certificates.to_str().expect("is text");
            assert_eq!(trandb("localhost", &["cert", "create", "--dir", directory]).0, 0);
            arguments.extend(["--tls-dir", directory]);
            ClientTls::from_directory(&certificates).expect("the certificates are valid")
        });
        let flags: Vec<String> = arguments.iter().map(|argument| argument.to_string()).collect();
        let node = Node::start(folder, Ports::free(1).remove(0), &flags);
        let tls_flags = if has_tls { &arguments[arguments.len() - 2..] } else { &[] };
        eventually("a node that is ready", || {
            match trandb(&node.ports.native, &[&["health"], tls_flags].concat()) {
                (0, ..) => Ok(()),
                (_, _, error) => Err(error),
            }
        });
        let server = Self { tls, ..Self::plain(&node.ports.postgres) };
        (node, server)
    }

    /// Sends a cancel request, and waits until it is handled. libpq's `PQcancel` uses no TLS, whatever the session does.
    pub(super) fn cancel(&self, key: &[u8], uses_tls: bool) {
        let mut raw = Raw::dial(&Self { tls: self.tls.clone().filter(|_| uses_tls), ..self.clone() });
        raw.send_packet(&message(b"", &[&80_877_102_u32.to_be_bytes(), key].concat()));
        raw.expect_end();
    }
}

pub(super) fn message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

pub(super) fn query(text: impl AsRef<[u8]>) -> Vec<u8> {
    message(b"Q", &[text.as_ref(), b"\0"].concat())
}

pub(super) fn parse(name: &str, text: impl AsRef<[u8]>) -> Vec<u8> {
    message(b"P", &[name.as_bytes(), b"\0", text.as_ref(), b"\0\0\0"].concat())
}

/// Parameters and results have the same format.
pub(super) fn bind(portal: &str, statement: &str, format: u8, parameters: &[&[u8]]) -> Vec<u8> {
    let mut body = format!("{portal}\0{statement}\0").into_bytes();
    body.extend([0, 1, 0, format, 0, parameters.len() as u8]);
    for parameter in parameters {
        body.extend((parameter.len() as u32).to_be_bytes().iter().chain(*parameter));
    }
    body.extend([0, 1, 0, format]);
    message(b"B", &body)
}

pub(super) fn execute(portal: &str, rows: u8) -> Vec<u8> {
    message(b"E", &[portal.as_bytes(), &[0, 0, 0, 0, rows]].concat())
}

pub(super) fn run(text: impl AsRef<[u8]>, format: u8, parameters: &[&[u8]]) -> Vec<u8> {
    [parse("", text), bind("", "", format, parameters), execute("", 0)].concat()
}

/// A connection without a driver.
pub(crate) struct Raw {
    stream: Box<dyn Io>,
    runtime: Runtime,
    is_paced: bool,
    /// The body of BackendKeyData.
    pub(super) key: Vec<u8>,
}

impl Raw {
    fn dial(server: &Server) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let stream = runtime.block_on(TcpStream::connect(&server.addr)).expect("the server listens");
        stream.set_nodelay(true).expect("is supported");
        let mut raw = Self { stream: Box::new(stream), runtime, is_paced: server.is_paced, key: Vec::new() };
        if let Some(tls) = &server.tls {
            raw.send_packet(&message(b"", &80_877_103_u32.to_be_bytes()));
            assert_eq!(raw.read(1).expect("a reply"), b"S");
            raw.stream = Box::new(tls.open(raw.stream, "localhost").expect("the name is valid"));
        }
        raw
    }

    fn write(&mut self, bytes: &[u8]) {
        if self.is_paced {
            std::thread::sleep(PAUSE);
        }
        self.runtime.block_on(self.stream.write_all(bytes)).expect("sent");
        self.runtime.block_on(self.stream.flush()).expect("sent");
    }

    fn read(&mut self, length: usize) -> std::io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let read = async { tokio::time::timeout(TEST_TIMEOUT, self.stream.read_exact(&mut bytes)).await };
        self.runtime.block_on(read).expect("the server replies in time")?;
        Ok(bytes)
    }

    /// Sends a packet without a type. A paced one arrives in pieces.
    fn send_packet(&mut self, packet: &[u8]) {
        packet.chunks(if self.is_paced { 6 } else { packet.len() }).for_each(|piece| self.write(piece));
    }

    pub(super) fn send(&mut self, mut messages: &[u8]) {
        while let Some(&[_, length @ ..]) = messages.first_chunk::<5>() {
            let bytes = if self.is_paced { 1 + u32::from_be_bytes(length) as usize } else { messages.len() };
            self.write(messages.split_off(..bytes).expect("messages are complete"));
        }
    }

    /// Sends the startup message, without TLS.
    pub(crate) fn open(addr: &str, minor: u8, parameters: &[(&str, &str)]) -> Self {
        Self::start(&Server::plain(addr), minor, parameters)
    }

    pub(super) fn start(server: &Server, minor: u8, parameters: &[(&str, &str)]) -> Self {
        let mut raw = Self::dial(server);
        let text: String = parameters.iter().map(|(name, value)| format!("{name}\0{value}\0")).collect();
        raw.send_packet(&message(b"", &[&[0, 3, 0, minor], text.as_bytes(), b"\0"].concat()));
        raw
    }

    pub(super) fn connect(server: &Server, parameters: &[(&str, &str)]) -> Self {
        let mut raw = Self::start(server, 0, &[&[("user", "trandb")], parameters].concat());
        let greeting = raw.replies();
        assert!(greeting.ends_with("Z I") && greeting.contains("S in_hot_standby=off"), "{greeting}");
        raw
    }

    pub(crate) fn receive(&mut self) -> (u8, Vec<u8>) {
        let header = self.read(5).expect("a message");
        let length = u32::from_be_bytes(header[1..].try_into().expect("four bytes")) as usize;
        (header[0], self.read(length - 4).expect("its body"))
    }

    #[track_caller]
    fn expect_end(&mut self) {
        assert_eq!(self.read(1).ok(), None, "the server closes the connection");
    }

    /// Expects a fatal error with this SQLSTATE, and returns its text.
    #[track_caller]
    pub(super) fn expect_fatal(&mut self, state: &str) -> String {
        let (kind, body) = self.receive();
        let text = String::from_utf8_lossy(&body).into_owned();
        assert!(kind == b'E' && text.contains("SFATAL") && text.contains(state), "{} {text}", kind as char);
        self.expect_end();
        text
    }

    /// A summary of the replies up to ReadyForQuery.
    pub(super) fn replies(&mut self) -> String {
        let text = |bytes: &[u8]| bytes.escape_ascii().to_string();
        let mut replies = Vec::new();
        loop {
            let (kind, body) = self.receive();
            let strings: Vec<&[u8]> = body.split(|byte| *byte == 0).collect();
            replies.push(match kind {
                b'E' | b'N' => {
                    let shown = |field: &&&[u8]| field.first().is_some_and(|key| b"CPs".contains(key));
                    let fields: Vec<_> =
                        strings.iter().filter(shown).map(|field| text(&field[1..])).collect();
                    format!("{} {}", kind as char, fields.join(" "))
                }
                b'D' => format!("D {}", text(&body[6..])),
                b'd' => format!("d {}", text(&body)),
                b'S' => format!("S {}={}", text(strings[0]), text(strings[1])),
                b'C' | b'Z' => format!("{} {}", kind as char, text(strings[0])),
                b'A' => format!("A {}", text(&body[4..body.len() - 1]).replace(r"\x00", " ")),
                b's' => "s".to_owned(),
                b'K' => {
                    self.key = body;
                    continue;
                }
                _ => continue,
            });
            if kind == b'Z' {
                return replies.join(", ");
            }
        }
    }

    #[track_caller]
    pub(super) fn exchange(&mut self, messages: &[u8], expected: &str) {
        self.send(messages);
        assert_eq!(self.replies(), expected);
    }

    #[track_caller]
    pub(super) fn query(&mut self, text: impl AsRef<[u8]>, expected: &str) {
        self.exchange(&query(text), expected);
    }

    #[track_caller]
    pub(super) fn sync(&mut self, messages: &[Vec<u8>], expected: &str) {
        self.exchange(&[messages.concat(), message(b"S", b"")].concat(), expected);
    }
}
