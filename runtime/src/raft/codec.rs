//! The encoding of log entries in the write-ahead log: a tag, followed by the raw command, or by its length and its LZ4-compressed bytes.

use crate::wal::RECORD_BYTES_MAX;
use bytes::{BufMut, Bytes, BytesMut};
use std::io;
use trandb_cluster::raft::{LogId, Payload};

const BLANK: u8 = 0;
const COMMAND: u8 = 1;
// Tag 2 was a membership entry in the logs of earlier versions.
const COMMAND_LZ4: u8 = 3;
const CHANGE: u8 = 4;

/// Compression must save at least this reciprocal fraction of a command to be worth the cost of decompression.
const SAVED_MIN_PARTS: usize = 8;

/// The size of the field that holds the uncompressed length.
const LENGTH_BYTES: usize = 4;

/// Encodes an entry's payload; its term and index are in the enclosing record. Commands of at least `lz4_from` bytes are compressed if that
/// saves enough.
pub fn encode_payload(payload: &Payload, lz4_from: usize) -> Bytes {
    let (tag, bytes) = match payload {
        Payload::Blank => return Bytes::from_static(&[BLANK]),
        Payload::Command(command) => {
            if command.len() >= lz4_from
                && let Some(compressed) = compress(command)
            {
                return compressed;
            }
            (COMMAND, command)
        }
        Payload::Change(change) => (CHANGE, change),
    };
    let mut out = BytesMut::with_capacity(1 + bytes.len());
    out.put_u8(tag);
    out.put_slice(bytes);
    out.freeze()
}

/// Decodes the output of [`encode_payload`].
///
/// # Errors
/// `InvalidData` if the bytes are malformed.
pub fn decode_payload(id: LogId, bytes: &Bytes) -> io::Result<Payload> {
    let bad = |what: String| io::Error::new(io::ErrorKind::InvalidData, format!("log entry {id}: {what}"));
    let tag = *bytes.first().ok_or_else(|| bad("empty".into()))?;
    Ok(match tag {
        BLANK => Payload::Blank,
        COMMAND => Payload::Command(bytes.slice(1..)),
        COMMAND_LZ4 => Payload::Command(decompress(&bytes[1..]).map_err(bad)?),
        CHANGE => Payload::Change(bytes.slice(1..)),
        other => return Err(bad(format!("unknown kind {other}"))),
    })
}

/// Decodes the output of [`encode_payload`], and returns the command if the entry is one.
///
/// # Errors
/// As [`decode_payload`].
pub fn decode_command(id: LogId, bytes: &Bytes) -> io::Result<Option<Bytes>> {
    Ok(match decode_payload(id, bytes)? {
        Payload::Command(command) => Some(command),
        Payload::Blank | Payload::Change(_) => None,
    })
}

/// Compresses a command, or returns `None` if that saves too little.
fn compress(command: &[u8]) -> Option<Bytes> {
    let length = u32::try_from(command.len()).ok()?;
    let head = 1 + LENGTH_BYTES;
    let mut out = vec![0; head + lz4_flex::block::get_maximum_output_size(command.len())];
    out[0] = COMMAND_LZ4;
    out[1..head].copy_from_slice(&length.to_le_bytes());
    let compressed = lz4_flex::block::compress_into(command, &mut out[head..]).ok()?;
    if compressed + command.len() / SAVED_MIN_PARTS > command.len() {
        return None;
    }
    // Copy instead of slicing, which would keep the worst-case allocation alive until the entry is written.
    Some(Bytes::copy_from_slice(&out[..head + compressed]))
}

fn decompress(payload: &[u8]) -> Result<Bytes, String> {
    let (length, compressed) =
        payload.split_first_chunk::<LENGTH_BYTES>().ok_or_else(|| "its length is missing".to_owned())?;
    let length = u32::from_le_bytes(*length) as usize;
    if length > RECORD_BYTES_MAX {
        return Err(format!("it claims {length} bytes, at most {RECORD_BYTES_MAX} are possible"));
    }
    let command = lz4_flex::block::decompress(compressed, length).map_err(|error| error.to_string())?;
    if command.len() != length {
        return Err(format!("it claims {length} bytes and has {}", command.len()));
    }
    Ok(command.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: LogId = LogId { term: 3, index: 9 };

    fn payload(command: &[u8]) -> Payload {
        Payload::Command(Bytes::copy_from_slice(command))
    }

    fn bytes(count: usize, of: impl Fn(usize) -> u8) -> Vec<u8> {
        (0..count).map(of).collect()
    }

    /// Incompressible bytes.
    fn noise(count: usize) -> Vec<u8> {
        let mut state = 1_u64;
        bytes(count, |_| 0)
            .into_iter()
            .map(|_| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 33) as u8
            })
            .collect()
    }

    #[test]
    fn large_commands_are_compressed_where_that_saves_something() {
        for (command, smaller) in [
            (bytes(999, |at| at as u8 / 16), false),
            (bytes(1000, |at| at as u8 / 16), true),
            (bytes(4 << 20, |at| (at / 100) as u8), true),
            (noise(5000), false),
            (Vec::new(), false),
        ] {
            let encoded = encode_payload(&payload(&command), 1000);
            assert_eq!(encoded.len() < command.len(), smaller, "{} bytes", command.len());
            assert_eq!(encoded.len() > command.len(), !smaller, "at most a tag is added");
            let decoded = decode_payload(ID, &encoded).expect("is what was encoded");
            assert!(decoded == payload(&command));
            assert_eq!(
                encode_payload(&payload(&command), usize::MAX).len(),
                command.len() + 1,
                "compression is disabled"
            );
        }
    }

    #[test]
    fn malformed_compressed_command_is_rejected() {
        let good = encode_payload(&payload(&bytes(5000, |at| at as u8 / 32)), 0);
        let refused = |bytes: Vec<u8>| decode_payload(ID, &bytes.into()).expect_err("is damaged").to_string();
        for cut in 1..good.len() {
            refused(good[..cut].to_vec());
        }
        let mut long = good.to_vec();
        long[1..5].copy_from_slice(&u32::MAX.to_le_bytes());
        assert!(refused(long).contains("it claims 4294967295 bytes, at most"));
        let mut short = good.to_vec();
        short[1..5].copy_from_slice(&10_u32.to_le_bytes());
        refused(short);
        let mut more = good.to_vec();
        more[1..5].copy_from_slice(&6000_u32.to_le_bytes());
        assert!(refused(more).contains("it claims 6000 bytes and has 5000"));
    }
}
