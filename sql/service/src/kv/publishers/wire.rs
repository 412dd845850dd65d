//! The messages of a connection to PostgreSQL. `postgres_protocol` cannot parse those of replication.

use bytes::{Buf, Bytes, BytesMut};
use std::fmt::Display;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use trandb_runtime::net::BoxedStream;
use trandb_sql::kv::TextRow;
use trandb_sql::{Result, SqlError, state};

/// The type and the length of a message.
const HEADER_BYTES: usize = 5;

/// A longer message, which is one row, fails the subscription.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

const READ_BYTES: usize = 64 << 10;

pub(super) fn broken(reason: impl Display) -> SqlError {
    SqlError::new(state::CONNECTION_FAILURE, format!("the connection to the publisher has failed: {reason}"))
}

pub(super) fn unexpected() -> SqlError {
    SqlError::new(state::PROTOCOL_VIOLATION, "the publisher has sent an unexpected message")
}

/// The error of an `ErrorResponse`.
fn remote_error(body: &[u8]) -> SqlError {
    let field = |tag: u8| {
        body.split(|byte| *byte == 0)
            .find_map(|field| field.strip_prefix(&[tag]))
            .map(String::from_utf8_lossy)
    };
    let (Some(code), Some(message)) = (field(b'C'), field(b'M')) else { return unexpected() };
    let mut error = SqlError::raised(&code, format!("the publisher reports: {message}"));
    if let Some(detail) = field(b'D') {
        error = error.detail(detail);
    }
    // PostgreSQL looks for a publication in the catalog of each change's own time.
    let is_publication_missing = code == state::UNDEFINED_OBJECT
        && field(b'R').is_some_and(|routine| routine.to_lowercase().contains("publication"));
    match field(b'H') {
        Some(hint) => error.hint(hint),
        None if is_publication_missing => error.hint(
            "If the publisher was changed while the publication did not exist, empty the tables and create the subscription again.",
        ),
        None => error,
    }
}

/// The values of a `DataRow`.
pub(super) fn text_row(mut body: &[u8]) -> Option<TextRow> {
    let mut row = Vec::new();
    for _ in 0..body.try_get_u16().ok()? {
        row.push(match usize::try_from(body.try_get_i32().ok()?) {
            Ok(length) => Some(std::str::from_utf8(body.split_off(..length)?).ok()?.to_owned()),
            Err(_) => None,
        });
    }
    Some(row)
}

pub(super) struct Reader {
    stream: ReadHalf<BoxedStream>,
    buffer: BytesMut,
}

impl Reader {
    /// The type and the body of the next message, other than a notice or a parameter. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> Result<(u8, Bytes)> {
        loop {
            match self.buffered()? {
                Some((b'E', body)) => return Err(remote_error(&body)),
                Some((b'N' | b'S', _)) => {}
                Some(message) => return Ok(message),
                None => {
                    if self.buffer.capacity() == self.buffer.len() {
                        self.buffer.reserve(READ_BYTES);
                    }
                    if self.stream.read_buf(&mut self.buffer).await.map_err(broken)? == 0 {
                        return Err(broken("it was closed"));
                    }
                }
            }
        }
    }

    /// The received bytes that are not returned yet.
    pub(super) fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    fn buffered(&mut self) -> Result<Option<(u8, Bytes)>> {
        let Some(mut header) = self.buffer.get(..HEADER_BYTES) else { return Ok(None) };
        let (tag, bytes) = (header.get_u8(), header.get_u32() as usize + 1);
        if bytes < HEADER_BYTES {
            return Err(unexpected());
        }
        if bytes > MESSAGE_BYTES_MAX {
            let message = format!("a message of the publisher has more than {} MiB", MESSAGE_BYTES_MAX >> 20);
            return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        Ok((self.buffer.len() >= bytes)
            .then(|| (tag, self.buffer.split_to(bytes).freeze().slice(HEADER_BYTES..))))
    }
}

pub(super) struct Writer(WriteHalf<BoxedStream>);

impl Writer {
    pub(super) async fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<()> {
        let mut message = BytesMut::new();
        encode(&mut message).map_err(broken)?;
        self.0.write_all(&message).await.map_err(broken)?;
        self.0.flush().await.map_err(broken)
    }
}

pub(super) struct Wire {
    pub(super) reader: Reader,
    pub(super) writer: Writer,
}

impl Wire {
    pub(super) fn new(stream: BoxedStream) -> Self {
        let (stream, writer) = tokio::io::split(stream);
        Self { reader: Reader { stream, buffer: BytesMut::new() }, writer: Writer(writer) }
    }
}
