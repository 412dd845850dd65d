//! Changes: atomic read-modify-write operations that run at the partition. Each takes one log entry and needs
//! no prior read, so no other write can intervene.
//!
//! Each kind of change has a file here, a variant of [`Change`] and a line in `kind`. Variants are stored in
//! logs, so new ones are added at the end and none is removed.

mod append;
mod increment;
mod overwrite;

pub use append::Append;
pub use increment::Increment;
pub use overwrite::Overwrite;

use crate::compression;
use crate::error::Error;
use crate::ids::KeyspaceId;
use crate::limits::VALUE_BYTES_MAX;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds to a number.
    Increment(Increment),
    /// Adds bytes at the end.
    Append(Append),
    /// Replaces bytes in the middle.
    Overwrite(Overwrite),
}

/// The behavior of a kind of change. It must be deterministic across replicas.
trait Kind {
    /// Computes the new value from the current one.
    fn make(&self, value: Option<&[u8]>) -> Result<Made, ChangeError>;

    fn bytes(&self) -> usize;

    /// Whether the new value has all of the old one's bytes, or about as many.
    fn keeps_length(&self) -> bool;
}

/// The result of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Made {
    /// The new value.
    pub value: Bytes,
    /// The result for the caller: the new integer, or the new length in bytes.
    pub result: i64,
}

impl Made {
    fn bytes(value: Vec<u8>) -> Self {
        Self { result: value.len() as i64, value: value.into() }
    }
}

/// Why a change cannot be applied to the current value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeError {
    /// The value is not an integer.
    NoNumber,
    /// The number would not fit 64 bits.
    OutOfRange,
    /// The value would exceed the size limit.
    TooLong,
    /// The existing bytes differ from the expected ones.
    OtherBytes,
    /// The stored value is corrupt.
    Damaged,
}

impl From<ChangeError> for Error {
    fn from(misfit: ChangeError) -> Self {
        match misfit {
            ChangeError::NoNumber => Self::invalid("the value is not a 64-bit integer"),
            ChangeError::OutOfRange => Self::invalid("the result is out of range for a 64-bit integer"),
            ChangeError::TooLong => {
                Self::too_large(format!("the value would have more than {VALUE_BYTES_MAX} bytes, the limit"))
            }
            ChangeError::OtherBytes => {
                Self::condition_failed("the bytes to be replaced do not match the expected bytes")
            }
            ChangeError::Damaged => Self::internal("the value is damaged"),
        }
    }
}

impl Change {
    fn kind(&self) -> &dyn Kind {
        match self {
            Self::Increment(change) => change,
            Self::Append(change) => change,
            Self::Overwrite(change) => change,
        }
    }

    /// The new value of a key that has `value` now.
    ///
    /// # Errors
    /// The reason why the change cannot be applied.
    pub fn make(&self, value: Option<&[u8]>) -> Result<Made, ChangeError> {
        let made = self.kind().make(value)?;
        if made.value.len() > VALUE_BYTES_MAX { Err(ChangeError::TooLong) } else { Ok(made) }
    }

    /// Like [`Self::make`], but takes and returns the value in its keyspace's stored format.
    ///
    /// # Errors
    /// The reason why the change cannot be applied.
    #[doc(hidden)]
    pub fn make_stored(&self, keyspace: KeyspaceId, value: Option<&[u8]>) -> Result<Made, ChangeError> {
        let value = value.map(|value| compression::look(keyspace, value)).transpose();
        let made = self.make(value.map_err(|_| ChangeError::Damaged)?.as_deref())?;
        Ok(Made { value: compression::stored_plain(keyspace, made.value), ..made })
    }

    /// The size of its payload.
    pub fn bytes(&self) -> usize {
        self.kind().bytes()
    }

    /// Whether the new value is about as long as the old one, at least.
    pub fn keeps_length(&self) -> bool {
        self.kind().keeps_length()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorCode;

    fn made(change: &Change, value: &str) -> Result<(String, i64), ChangeError> {
        let made = change.make(Some(value.as_bytes()).filter(|value| !value.is_empty()))?;
        Ok((String::from_utf8_lossy(&made.value).into_owned(), made.result))
    }

    #[test]
    fn increment_checks_range_and_canonical_form() {
        let by = |by| Change::Increment(Increment { by });
        let is = |text: &str, result| Ok((text.to_owned(), result));
        assert_eq!(made(&by(1), ""), is("1", 1), "a missing value counts as zero");
        assert_eq!(made(&by(-5), "3"), is("-2", -2));
        assert_eq!(made(&by(-1), &i64::MAX.to_string()), is("9223372036854775806", i64::MAX - 1));
        assert_eq!(made(&by(1), &i64::MAX.to_string()), Err(ChangeError::OutOfRange));
        assert_eq!(made(&by(-1), &i64::MIN.to_string()), Err(ChangeError::OutOfRange));
        for text in ["one", "1.5", " 1", "+1", "01", "-0", "9223372036854775808"] {
            assert_eq!(made(&by(1), text), Err(ChangeError::NoNumber), "{text}");
        }
        assert_eq!(Error::from(ChangeError::NoNumber).code, ErrorCode::Invalid);
    }

    #[test]
    fn bytes_are_added_and_replaced() {
        let append = Change::Append(Append { bytes: "de".into() });
        assert_eq!(made(&append, "abc"), Ok(("abcde".to_owned(), 5)));
        assert_eq!(made(&append, ""), Ok(("de".to_owned(), 2)));
        let overwrite = |offset, bytes: &'static str, expected: Option<&'static str>| {
            Change::Overwrite(Overwrite { offset, bytes: bytes.into(), expected: expected.map(Into::into) })
        };
        assert_eq!(made(&overwrite(1, "XY", None), "abcd"), Ok(("aXYd".to_owned(), 4)));
        assert_eq!(made(&overwrite(3, "XY", None), "abcd"), Ok(("abcXY".to_owned(), 5)));
        assert_eq!(made(&overwrite(2, "X", None), ""), Ok(("\0\0X".to_owned(), 3)));
        assert_eq!(made(&overwrite(1, "XY", Some("bc")), "abcd"), Ok(("aXYd".to_owned(), 4)));
        for (offset, expected) in [(1, "bd"), (3, "de"), (9, "a")] {
            assert_eq!(made(&overwrite(offset, "XY", Some(expected)), "abcd"), Err(ChangeError::OtherBytes));
        }
        assert_eq!(made(&overwrite(9, "X", Some("")), ""), Ok(("\0\0\0\0\0\0\0\0\0X".to_owned(), 10)));
    }

    #[test]
    fn changes_enforce_the_value_size_limit() {
        let full = vec![b'v'; VALUE_BYTES_MAX];
        let append = |bytes| Change::Append(Append { bytes });
        assert!(append(Bytes::new()).make(Some(&full)).is_ok());
        assert_eq!(append("x".into()).make(Some(&full)), Err(ChangeError::TooLong));
        for offset in [VALUE_BYTES_MAX as u32, u32::MAX] {
            let change = Change::Overwrite(Overwrite { offset, bytes: "x".into(), expected: None });
            assert_eq!(change.make(None), Err(ChangeError::TooLong));
        }
    }
}
