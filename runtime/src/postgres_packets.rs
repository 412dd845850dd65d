//! The packets that a PostgreSQL client may send without TLS, before its startup message.

use crate::net::BoxedStream;
use std::io;
use tokio::io::AsyncReadExt;

pub(crate) const SSL_REQUEST: &[u8] = &[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f];
pub(crate) const GSS_REQUEST: &[u8] = &[0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x30];

/// The process ID and the secret follow.
const CANCEL_HEADER: &[u8] = &[0, 0, 0, 16, 0x04, 0xd2, 0x16, 0x2e];
const CANCEL_BYTES: usize = 16;

/// The buffer size for the first read.
const FIRST_BYTES: usize = 1024;

/// Whether these bytes are exactly one cancel request.
pub fn is_cancel_request(bytes: &[u8]) -> bool {
    bytes.len() == CANCEL_BYTES && bytes.starts_with(CANCEL_HEADER)
}

fn is_incomplete(bytes: &[u8]) -> bool {
    let begins = |header: &[u8]| bytes.len() < header.len() && header.starts_with(bytes);
    [SSL_REQUEST, GSS_REQUEST, CANCEL_HEADER].into_iter().any(begins)
        || bytes.starts_with(CANCEL_HEADER) && bytes.len() < CANCEL_BYTES
}

/// Reads the first bytes of a client into an empty buffer, and more while they are a part of one of these packets.
///
/// # Errors
/// Those of the stream.
pub async fn read_first_packet(stream: &mut BoxedStream, first: &mut Vec<u8>) -> io::Result<()> {
    first.reserve(FIRST_BYTES);
    while stream.read_buf(first).await? > 0 && is_incomplete(first) {}
    Ok(())
}
