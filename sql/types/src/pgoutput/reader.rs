//! Reads the fields of a message, with bounds checks.

use crate::error::{Result, SqlError, state};
use bytes::{Buf, Bytes};

pub(super) fn malformed(reason: &str) -> SqlError {
    SqlError::new(state::PROTOCOL_VIOLATION, format!("invalid logical replication message: {reason}"))
}

fn truncated() -> SqlError {
    malformed("it ends too early")
}

/// The unread part of a message.
pub(super) struct Reader(pub(super) Bytes);

impl Reader {
    pub(super) fn u8(&mut self) -> Result<u8> {
        self.0.try_get_u8().map_err(|_| truncated())
    }

    pub(super) fn u16(&mut self) -> Result<u16> {
        self.0.try_get_u16().map_err(|_| truncated())
    }

    pub(super) fn u32(&mut self) -> Result<u32> {
        self.0.try_get_u32().map_err(|_| truncated())
    }

    pub(super) fn u64(&mut self) -> Result<u64> {
        self.0.try_get_u64().map_err(|_| truncated())
    }

    pub(super) fn time(&mut self) -> Result<i64> {
        self.u64().map(u64::cast_signed)
    }

    /// A length, and that many bytes.
    pub(super) fn counted(&mut self) -> Result<Bytes> {
        let length = self.u32()? as usize;
        if length > self.0.len() {
            return Err(truncated());
        }
        Ok(self.0.split_to(length))
    }

    /// A null-terminated string.
    pub(super) fn string(&mut self) -> Result<String> {
        let end = self.0.iter().position(|byte| *byte == 0).ok_or_else(truncated)?;
        let bytes = self.0.split_to(end + 1);
        String::from_utf8(bytes[..end].to_vec()).map_err(|_| malformed("a name is not UTF-8"))
    }

    pub(super) fn finish(self) -> Result<()> {
        if self.0.is_empty() { Ok(()) } else { Err(malformed("it has trailing bytes")) }
    }
}
