//! The frames of the streaming replication protocol.

use super::reader::{Reader, malformed};
use crate::error::Result;
use bytes::{BufMut, Bytes};

/// The content of a `CopyData` message of a replication stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// From the publisher: one message of the output plugin.
    XLogData { start_lsn: u64, end_lsn: u64, time: i64, data: Bytes },
    /// From the publisher. Between transactions, it means that all commits before `end_lsn` have been sent.
    Keepalive { end_lsn: u64, time: i64, reply_requested: bool },
    /// From the subscriber. The publisher may discard the transactions that end at or before `flushed_lsn`.
    StatusUpdate { written_lsn: u64, flushed_lsn: u64, applied_lsn: u64, time: i64, reply_requested: bool },
}

impl Frame {
    /// Appends the frame, without the header of `CopyData`.
    pub fn encode(&self, out: &mut impl BufMut) {
        match self {
            Self::XLogData { start_lsn, end_lsn, time, data } => {
                out.put_u8(b'w');
                out.put_u64(*start_lsn);
                out.put_u64(*end_lsn);
                out.put_i64(*time);
                out.put_slice(data);
            }
            Self::Keepalive { end_lsn, time, reply_requested } => {
                out.put_u8(b'k');
                out.put_u64(*end_lsn);
                out.put_i64(*time);
                out.put_u8(u8::from(*reply_requested));
            }
            Self::StatusUpdate { written_lsn, flushed_lsn, applied_lsn, time, reply_requested } => {
                out.put_u8(b'r');
                out.put_u64(*written_lsn);
                out.put_u64(*flushed_lsn);
                out.put_u64(*applied_lsn);
                out.put_i64(*time);
                out.put_u8(u8::from(*reply_requested));
            }
        }
    }

    /// Fails with 08P01 unless `bytes` is exactly one frame.
    pub fn decode(bytes: Bytes) -> Result<Self> {
        let mut reader = Reader(bytes);
        let frame = match reader.u8()? {
            b'w' => Self::XLogData {
                start_lsn: reader.u64()?,
                end_lsn: reader.u64()?,
                time: reader.time()?,
                data: std::mem::take(&mut reader.0),
            },
            b'k' => Self::Keepalive {
                end_lsn: reader.u64()?,
                time: reader.time()?,
                reply_requested: reader.u8()? != 0,
            },
            b'r' => Self::StatusUpdate {
                written_lsn: reader.u64()?,
                flushed_lsn: reader.u64()?,
                applied_lsn: reader.u64()?,
                time: reader.time()?,
                reply_requested: reader.u8()? != 0,
            },
            other => return Err(malformed(&format!("unknown frame type {:?}", char::from(other)))),
        };
        reader.finish()?;
        Ok(frame)
    }
}
