//! Splits a byte stream into frames, each a 32-bit big-endian length followed by that many bytes.
//!
//! An idle connection holds no buffer: the first bytes of a frame are read onto the stack, and an emptied buffer is freed. Small frames are
//! read several at a time. A large one is read into a buffer of its size, for which the caller must first reserve budget.

use super::super::listen::BoxedStream;
use bytes::{Buf, BytesMut};
use std::future::Future;
use std::io;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use trandb_backend::LARGE_BYTES;
use trandb_cluster::Error;

/// Bytes of a frame's length.
pub(super) const HEADER_BYTES: usize = 4;

/// The size limit of a read, except within a large frame. It fits on the stack, and holds tens of pipelined requests.
const READ_BYTES: usize = 16 << 10;

/// The size limit of a run of frames. It bounds one decoding step and one reservation from the budget.
const RUN_BYTES_MAX: usize = 256 << 10;

/// The contents of the front of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Front {
    /// Nothing.
    Empty,
    /// The beginning of a small frame.
    Partial,
    /// The beginning of a large frame of this size, including the header.
    PartialLarge { bytes: usize },
    /// Complete frames: their number and total size. A large frame is always reported alone.
    Whole { frames: usize, bytes: usize },
}

/// Bytes that were received and not yet consumed.
pub(super) struct Input {
    buffer: BytesMut,
    frame_bytes_max: usize,
}

impl Input {
    /// Accepts frames of up to `frame_bytes_max` bytes.
    pub(super) fn new(frame_bytes_max: usize) -> Self {
        Self { buffer: BytesMut::new(), frame_bytes_max }
    }

    /// Changes the frame size limit.
    pub(super) fn set_frame_bytes_max(&mut self, bytes: usize) {
        self.frame_bytes_max = bytes;
    }

    /// All that was received and not yet consumed.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.buffer
    }

    pub(super) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Describes the front of the input, counting at most `frames_max` frames.
    ///
    /// # Errors
    /// `too_large` if a frame's length exceeds the limit; `invalid` if it is zero.
    pub(super) fn front(&self, frames_max: usize) -> Result<Front, Error> {
        let mut frames = 0;
        let mut end = 0;
        while frames < frames_max {
            let Some(header) = self.buffer.get(end..end + HEADER_BYTES) else { break };
            let length = u32::from_be_bytes(header.try_into().expect("sliced to four bytes")) as usize;
            if length > self.frame_bytes_max || length == 0 {
                // The complete frames before it are answered first.
                if frames > 0 {
                    break;
                }
                return Err(if length == 0 {
                    Error::invalid("a frame of 0 bytes")
                } else {
                    Error::too_large(format!(
                        "a frame of {length} bytes, the limit is {}",
                        self.frame_bytes_max
                    ))
                });
            }
            let bytes = HEADER_BYTES + length;
            let whole = self.buffer.len() >= end + bytes;
            if bytes > LARGE_BYTES {
                return Ok(match (frames, whole) {
                    (0, true) => Front::Whole { frames: 1, bytes },
                    (0, false) => Front::PartialLarge { bytes },
                    _ => Front::Whole { frames, bytes: end },
                });
            }
            if !whole || (frames > 0 && end + bytes > RUN_BYTES_MAX) {
                break;
            }
            frames += 1;
            end += bytes;
        }
        Ok(match frames {
            0 if self.buffer.is_empty() => Front::Empty,
            0 => Front::Partial,
            _ => Front::Whole { frames, bytes: end },
        })
    }

    /// The payloads of the first `frames` frames, which must be whole.
    pub(super) fn frames(&self, frames: usize) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.buffer[..];
        (0..frames).map(move |_| {
            let (header, tail) = rest.split_at(HEADER_BYTES);
            let length = u32::from_be_bytes(header.try_into().expect("split at four bytes")) as usize;
            let (payload, tail) = tail.split_at(length);
            rest = tail;
            payload
        })
    }

    /// Discards the first `bytes`.
    pub(super) fn consume(&mut self, bytes: usize) {
        self.buffer.advance(bytes);
        if self.buffer.is_empty() {
            self.buffer = BytesMut::new();
        }
    }

    /// Allocates space for a frame of `bytes` at the front, whose budget has been reserved.
    pub(super) fn reserve_large(&mut self, bytes: usize) {
        self.buffer.reserve(bytes.saturating_sub(self.buffer.len()));
    }

    /// Reads once. Zero bytes: the client has closed its side.
    pub(super) fn poll_read(
        &mut self,
        stream: &mut BoxedStream,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        if self.buffer.is_empty() {
            let mut space = [MaybeUninit::uninit(); READ_BYTES];
            let mut space = ReadBuf::uninit(&mut space);
            ready!(Pin::new(stream).poll_read(cx, &mut space))?;
            self.buffer.extend_from_slice(space.filled());
            return Poll::Ready(Ok(space.filled().len()));
        }
        if self.buffer.capacity() == self.buffer.len() {
            self.buffer.reserve(READ_BYTES);
        }
        pin!(stream.read_buf(&mut self.buffer)).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn input(bytes: &[u8]) -> Input {
        Input { buffer: BytesMut::from(bytes), frame_bytes_max: 1 << 20 }
    }

    fn frame(length: usize) -> Vec<u8> {
        let mut bytes = (length as u32).to_be_bytes().to_vec();
        bytes.resize(HEADER_BYTES + length, 7);
        bytes
    }

    #[test]
    fn whole_frames_are_counted_and_a_partial_one_waits() {
        let mut bytes = [frame(3), frame(5)].concat();
        bytes.extend_from_slice(&frame(9)[..6]);
        let mut input = input(&bytes);
        assert_eq!(input.front(10), Ok(Front::Whole { frames: 2, bytes: 16 }));
        assert_eq!(input.front(1), Ok(Front::Whole { frames: 1, bytes: 7 }));
        assert_eq!(input.frames(2).map(<[u8]>::len).collect::<Vec<_>>(), [3, 5]);
        input.consume(16);
        assert_eq!(input.front(10), Ok(Front::Partial));
        input.consume(6);
        assert_eq!(input.front(10), Ok(Front::Empty));
        assert_eq!(input.buffer.capacity(), 0);
    }

    #[test]
    fn a_large_frame_is_reported_alone() {
        let large = frame(LARGE_BYTES);
        let bytes = [frame(1), large.clone(), frame(1)].concat();
        let mut input = input(&bytes);
        assert_eq!(input.front(10), Ok(Front::Whole { frames: 1, bytes: 5 }));
        input.consume(5);
        assert_eq!(input.front(10), Ok(Front::Whole { frames: 1, bytes: large.len() }));
        input.consume(large.len());
        assert_eq!(input.front(10), Ok(Front::Whole { frames: 1, bytes: 5 }));
    }

    #[test]
    fn a_large_frame_is_detected_from_its_header() {
        assert_eq!(
            input(&frame(LARGE_BYTES)[..HEADER_BYTES]).front(1),
            Ok(Front::PartialLarge { bytes: HEADER_BYTES + LARGE_BYTES })
        );
    }

    #[test]
    fn an_oversized_frame_fails_after_the_preceding_frames() {
        let bytes = [frame(1), u32::MAX.to_be_bytes().to_vec()].concat();
        let mut input = input(&bytes);
        assert_eq!(input.front(10), Ok(Front::Whole { frames: 1, bytes: 5 }));
        input.consume(5);
        let error = input.front(10).expect_err("4 GiB");
        assert_eq!(error.to_string(), "too_large: a frame of 4294967295 bytes, the limit is 1048576");
    }

    #[test]
    fn a_run_ends_at_its_limit() {
        let bytes: Vec<u8> = std::iter::repeat_with(|| frame(60 << 10)).take(10).flatten().collect();
        assert!(
            matches!(input(&bytes).front(10), Ok(Front::Whole { frames: 4, bytes }) if bytes <= RUN_BYTES_MAX)
        );
    }
}
