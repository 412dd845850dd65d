//! The lifetimes (TTLs) of values.

use crate::Error;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Longest TTL in milliseconds: a hundred years. Beyond it: `invalid`.
pub const TTL_MS_MAX: u64 = 100 * 366 * 86_400_000;

/// The lifetime of a written value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lifetime {
    /// No expiry.
    Unlimited,
    /// Milliseconds after the write, or after the commit for a transactional write.
    Millis(u64),
    /// Expires at this timestamp.
    Until(Timestamp),
}

impl From<Duration> for Lifetime {
    /// Rounds up to whole milliseconds, at least one.
    fn from(ttl: Duration) -> Self {
        let ms = ttl.as_nanos().div_ceil(1_000_000).max(1);
        Self::Millis(ms.try_into().unwrap_or(u64::MAX))
    }
}

impl Lifetime {
    /// A lifetime of `ms` milliseconds; zero means unlimited.
    pub fn of_ms(ms: u64) -> Self {
        if ms == 0 { Self::Unlimited } else { Self::Millis(ms) }
    }

    /// The expiry of a value written at `timestamp`.
    pub fn end(self, timestamp: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Unlimited => None,
            Self::Millis(ms) => Some(timestamp.plus_millis(ms)),
            Self::Until(end) => Some(end),
        }
    }

    /// Validates the lifetime.
    ///
    /// # Errors
    /// `invalid` beyond [`TTL_MS_MAX`].
    pub fn check(self) -> Result<(), Error> {
        match self {
            Self::Millis(ms) if ms > TTL_MS_MAX => {
                let days = TTL_MS_MAX / 86_400_000;
                Err(Error::invalid(format!(
                    "a TTL can be at most {days} days, or unlimited; {ms} ms was requested"
                )))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ttl_is_at_most_a_hundred_years() {
        assert!(Lifetime::Millis(TTL_MS_MAX).check().is_ok());
        assert!(Lifetime::Millis(TTL_MS_MAX + 1).check().is_err());
        assert_eq!(Lifetime::of_ms(0).end(Timestamp(7)), None);
        assert_eq!(Lifetime::of_ms(2).end(Timestamp(7)), Some(Timestamp(7).plus_millis(2)));
    }
}
