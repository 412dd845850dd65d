//! Bounded frames for messages exchanged before a link exists: a big-endian `u32` length, then that many bytes.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Why a frame was not read or written.
pub(super) enum FrameError {
    Io(io::Error),
    TooLarge { bytes: u32 },
    Malformed,
}

/// Reads one frame of at most `bytes_max`. It never reads past the frame's end, since the stream may be passed on afterwards.
pub(super) async fn read<S: AsyncRead + Unpin>(
    stream: &mut S,
    bytes_max: usize,
) -> Result<Vec<u8>, FrameError> {
    let bytes = stream.read_u32().await.map_err(FrameError::Io)?;
    if bytes as usize > bytes_max {
        return Err(FrameError::TooLarge { bytes });
    }
    let mut frame = vec![0; bytes as usize];
    stream.read_exact(&mut frame).await.map_err(FrameError::Io)?;
    Ok(frame)
}

/// Writes one frame and flushes it.
pub(super) async fn write<S: AsyncWrite + Unpin>(stream: &mut S, frame: &[u8]) -> Result<(), FrameError> {
    let mut bytes = Vec::with_capacity(4 + frame.len());
    bytes.extend_from_slice(&(frame.len() as u32).to_be_bytes());
    bytes.extend_from_slice(frame);
    stream.write_all(&bytes).await.map_err(FrameError::Io)?;
    stream.flush().await.map_err(FrameError::Io)
}

/// Encodes the body of a frame.
pub(super) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    rmp_serde::to_vec_named(value).expect("handshake types hold nothing that MessagePack lacks")
}

/// Decodes the body of a frame.
pub(super) fn decode<T: DeserializeOwned>(frame: &[u8]) -> Result<T, FrameError> {
    rmp_serde::from_slice(frame).map_err(|_| FrameError::Malformed)
}
