//! Buffers outgoing frames. Replies are encoded into one buffer, of which as much is written as the socket accepts: one reply per write at
//! low load, and many at high load.

use super::super::listen::BoxedStream;
use super::input::HEADER_BYTES;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::AsyncWrite;
use trandb_cluster::wire::{Fields, Message, ServerFrame};

/// With this many unwritten bytes, no more replies are encoded and no more requests are read, so a client that does not read delays only
/// itself. Replies that are not encoded yet are small or share their data.
const OUTPUT_BYTES_MAX: usize = 256 << 10;

/// An emptied buffer up to this size is kept while requests are in flight.
const KEEP_BYTES: usize = 64 << 10;

/// The minimum free capacity before a frame is encoded. It is enough for the response to a write.
const RESERVE_BYTES: usize = 128;

/// Encoded frames, and how much of them is written.
#[derive(Default)]
pub(super) struct Output {
    bytes: Vec<u8>,
    written: usize,
}

impl Output {
    /// Appends a frame.
    pub(super) fn push(&mut self, frame: &ServerFrame) {
        let start = self.bytes.len();
        self.bytes.reserve(RESERVE_BYTES);
        self.bytes.extend_from_slice(&[0; HEADER_BYTES]);
        frame.encode_into(&mut self.bytes, Fields::Named);
        let length =
            u32::try_from(self.bytes.len() - start - HEADER_BYTES).expect("frames stay far below 4 GiB");
        self.bytes[start..start + HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Whether the client must read before more is encoded.
    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() - self.written >= OUTPUT_BYTES_MAX
    }

    /// All that is not yet written.
    pub(super) fn rest(&self) -> &[u8] {
        &self.bytes[self.written..]
    }

    /// Writes once, and returns the number of bytes written.
    pub(super) fn poll_write(
        &mut self,
        stream: &mut BoxedStream,
        keep: bool,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(stream).poll_write(cx, &self.bytes[self.written..]))?;
        if written == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        self.written += written;
        if self.written == self.bytes.len() {
            self.written = 0;
            if keep && self.bytes.capacity() <= KEEP_BYTES {
                self.bytes.clear();
            } else {
                self.bytes = Vec::new();
            }
        }
        Poll::Ready(Ok(written))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::wire::{Response, decode};

    #[test]
    fn frames_carry_their_length() {
        let frame = ServerFrame::Response { id: 9, forwarded: false, result: Ok(Response::Pong) };
        let mut output = Output::default();
        output.push(&frame);
        output.push(&frame);
        let half = output.rest().len() / 2;
        let bytes = &output.rest()[half..];
        assert_eq!(bytes[..HEADER_BYTES], (half as u32 - 4).to_be_bytes());
        assert_eq!(decode::<ServerFrame>(&bytes[HEADER_BYTES..]), Ok(frame));
    }
}
