//! Bounds the memory of large messages. `COPY` data is passed on in pieces, whatever the size of its messages. Any other large message
//! waits for the node's memory before it is read. If there is none in time, or it exceeds the limit, it is discarded and its statement fails.

use super::request::HEADER_BYTES;
use crate::listen::BoxedStream;
use crate::options::MEMORY_WAIT;
use bytes::{Buf, BufMut, BytesMut};
use pgwire::messages::PgWireFrontendMessage as Message;
use pgwire::messages::copy::CopyData;
use pgwire::messages::extendedquery::Flush;
use pgwire::messages::simplequery::Query;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, timeout};
use trandb_backend::{Backend, LARGE_BYTES, MemoryReservation, wait_for_memory};
use trandb_sql::{SqlError, state};
use trandb_sql_service::session::End;

/// A longer message, other than `COPY` data, fails with `54000`.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// The capacity that is reserved before a read if little is free.
const READ_BYTES: usize = 8 << 10;

/// The copies of a message that exist before its statement checks its own allocations.
const COPIES: u64 = 3;

/// How long a client may pause within a message that holds a reservation.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Reserves capacity for a large read. By default, the buffer would grow by only 64 bytes.
pub(super) fn reserve_for_read(input: &mut BytesMut) {
    if input.capacity() - input.len() < READ_BYTES / 8 {
        input.reserve(READ_BYTES);
    }
}

/// The type and the size of the first message, if it is large and incomplete.
fn incomplete(input: &[u8]) -> Option<(u8, usize)> {
    let bytes = 1 + input.get(1..HEADER_BYTES)?.get_u32() as usize;
    (bytes > LARGE_BYTES && input.len() < bytes).then_some((input[0], bytes))
}

async fn reserve(backend: &dyn Backend, bytes: usize) -> Result<MemoryReservation, SqlError> {
    let length = bytes - 1;
    if length > MESSAGE_BYTES_MAX {
        let message = format!("a message has {length} bytes, the limit is {MESSAGE_BYTES_MAX}");
        return Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message)
            .hint("Send the data in several statements, or with COPY."));
    }
    let reserve = || backend.reserve_memory(bytes as u64 * COPIES);
    wait_for_memory(Instant::now() + MEMORY_WAIT, reserve).await.map_err(|why| {
        SqlError::new(state::OUT_OF_MEMORY, "out of memory")
            .detail(why.message)
            .hint("Send fewer large statements at once, or raise memory.limit.")
    })
}

/// A message that is being discarded.
struct Refused {
    kind: u8,
    /// Its bytes that have not been discarded yet.
    remaining: usize,
    error: SqlError,
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct LargeMessages {
    /// None until the client has authenticated.
    backend: Option<Arc<dyn Backend>>,
    /// For the last large message, until the connection reads beyond it. With it, the bytes of that message that have yet to arrive.
    reserved: Option<(MemoryReservation, usize)>,
    refused: Option<Refused>,
}

impl LargeMessages {
    /// The client may send them from now on.
    pub(super) fn accept(&mut self, backend: Arc<dyn Backend>) {
        self.backend = Some(backend);
    }

    pub(super) fn are_accepted(&self) -> bool {
        self.backend.is_some()
    }

    /// Whether the next read has to go through [`Self::read`].
    pub(super) fn is_involved(&self, input: &[u8]) -> bool {
        self.refused.is_none()
            && (self.reserved.is_some() || incomplete(input).is_some_and(|(kind, _)| kind != b'd'))
    }

    /// Reads more bytes, after releasing the memory of a message that was handled and reserving that of the next. Returns zero only at the
    /// end of the stream. It is cancellation safe.
    pub(super) async fn read(
        &mut self,
        input: &mut BytesMut,
        stream: &mut BoxedStream,
    ) -> Result<usize, End> {
        if self.reserved.take_if(|(_, missing)| *missing == 0).is_some() {
            // The buffer would keep the message's allocation.
            *input = BytesMut::from(&input[..]);
        }
        if let (None, Some(backend), Some((kind, bytes))) = (&self.reserved, &self.backend, incomplete(input))
            && kind != b'd'
        {
            match reserve(&**backend, bytes).await {
                Ok(reservation) => self.reserved = Some((reservation, bytes - input.len())),
                Err(error) => self.refused = Some(Refused { kind, remaining: bytes, error }),
            }
        }

        let Some((_, missing)) = &mut self.reserved else {
            reserve_for_read(input);
            return Ok(stream.read_buf(input).await?);
        };
        input.reserve(*missing);
        let paused =
            |_| io::Error::new(io::ErrorKind::TimedOut, "the client has paused within a large message");
        let read = timeout(PAUSE_MAX, stream.read_buf(input)).await.map_err(paused)??;
        *missing = missing.saturating_sub(read);
        Ok(read)
    }

    pub(super) fn is_discarding(&self) -> bool {
        self.refused.is_some()
    }

    /// Discards the received part of a refused message. At its end, returns a message that does nothing in its place, and the error.
    pub(super) fn discard(&mut self, input: &mut BytesMut) -> Option<(Message, SqlError)> {
        let refused = self.refused.as_mut()?;
        let bytes = refused.remaining.min(input.len());
        input.advance(bytes);
        refused.remaining -= bytes;

        let Refused { kind, error, .. } = self.refused.take_if(|refused| refused.remaining == 0)?;
        let substitute = if matches!(kind, b'Q' | b'F') {
            Message::Query(Query::new(String::new()))
        } else {
            Message::Flush(Flush::new())
        };
        Some((substitute, error))
    }

    /// Takes the received part of a large CopyData message as a message of its own, and leaves the header of the rest.
    pub(super) fn split_copy_data(&self, input: &mut BytesMut) -> Option<Message> {
        if !self.are_accepted() || input.len() < LARGE_BYTES {
            return None;
        }
        let (kind, bytes) = incomplete(input).filter(|(kind, _)| *kind == b'd')?;
        let data = input.split().freeze().slice(HEADER_BYTES..);
        input.put_u8(kind);
        input.put_u32((bytes - 1 - data.len()) as u32);
        Some(Message::CopyData(CopyData::new(data)))
    }
}
