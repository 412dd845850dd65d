//! The overwrite operation.

use super::{ChangeError, Kind, Made};
use crate::limits::VALUE_BYTES_MAX;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Replaces bytes of the value from an offset on, if the existing bytes are the expected ones. A shorter
/// value is padded with zero bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overwrite {
    /// The offset of the first replaced byte.
    pub offset: u32,
    /// The new bytes.
    pub bytes: Bytes,
    /// The bytes expected at the offset; none skips the check.
    #[serde(default)]
    pub expected: Option<Bytes>,
}

impl Kind for Overwrite {
    fn make(&self, value: Option<&[u8]>) -> Result<Made, ChangeError> {
        let value = value.unwrap_or_default();
        let start = self.offset as usize;
        if let Some(expected) = &self.expected
            && !value.get(start..).unwrap_or_default().starts_with(expected)
        {
            return Err(ChangeError::OtherBytes);
        }
        let end = start + self.bytes.len();
        if end > VALUE_BYTES_MAX {
            return Err(ChangeError::TooLong);
        }
        let mut value = value.to_vec();
        value.resize(value.len().max(end), 0);
        value[start..end].copy_from_slice(&self.bytes);
        Ok(Made::bytes(value))
    }

    fn bytes(&self) -> usize {
        self.bytes.len() + self.expected.as_ref().map_or(0, Bytes::len)
    }

    fn keeps_length(&self) -> bool {
        true
    }
}
