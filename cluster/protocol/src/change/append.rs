//! The append operation.

use super::{ChangeError, Kind, Made};
use crate::limits::VALUE_BYTES_MAX;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Appends bytes to the value. A missing value counts as empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The bytes to append.
    pub bytes: Bytes,
}

impl Kind for Append {
    fn make(&self, value: Option<&[u8]>) -> Result<Made, ChangeError> {
        let value = value.unwrap_or_default();
        if value.len() + self.bytes.len() > VALUE_BYTES_MAX {
            return Err(ChangeError::TooLong);
        }
        Ok(Made::bytes([value, &self.bytes].concat()))
    }

    fn bytes(&self) -> usize {
        self.bytes.len()
    }

    fn keeps_length(&self) -> bool {
        true
    }
}
