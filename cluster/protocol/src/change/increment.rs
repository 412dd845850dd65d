//! The increment operation.

use super::{ChangeError, Kind, Made};
use serde::{Deserialize, Serialize};

/// Adds to a value that is a decimal integer. A missing value counts as zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Increment {
    /// May be negative.
    pub by: i64,
}

impl Kind for Increment {
    fn make(&self, value: Option<&[u8]>) -> Result<Made, ChangeError> {
        let before = match value {
            None => 0,
            Some(value) => number(value).ok_or(ChangeError::NoNumber)?,
        };
        let result = before.checked_add(self.by).ok_or(ChangeError::OutOfRange)?;
        Ok(Made { value: result.to_string().into(), result })
    }

    fn bytes(&self) -> usize {
        0
    }

    fn keeps_length(&self) -> bool {
        false
    }
}

/// Parses an integer in canonical form only, so that the stored text is exactly what an increment would write.
fn number(value: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(value).ok()?;
    text.parse().ok().filter(|number: &i64| number.to_string() == text)
}
