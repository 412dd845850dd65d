//! Parsing of durations, and the lifetimes (TTLs) of values.

use crate::error::Error;
use crate::limits::TTL_MS_MAX;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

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

/// Parses a duration into milliseconds: `500ms`, `2s`, `1.5s`, `3m`, `1h`, `7d`; a bare number is seconds.
///
/// # Errors
/// The reason why the text is invalid.
pub fn parse_ms(text: &str) -> Result<u64, String> {
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let number: f64 = number.parse().map_err(|_| format!("not a duration: {text:?}"))?;
    let unit_ms = match unit {
        "ms" => 1.0,
        "" | "s" => 1_000.0,
        "m" => 60_000.0,
        "h" => 3_600_000.0,
        "d" => 86_400_000.0,
        _ => return Err(format!("unknown unit of time: {unit} (ms, s, m, h, d)")),
    };
    // Rounded up, so that a tenth of a millisecond is not taken for no time at all.
    Ok((number * unit_ms).ceil() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed() {
        let good = [
            ("500ms", 500),
            ("2s", 2000),
            ("1.5s", 1500),
            ("3m", 180_000),
            ("1h", 3_600_000),
            ("7d", 604_800_000),
            ("7", 7000),
            ("0.1ms", 1),
        ];
        for (text, ms) in good {
            assert_eq!(parse_ms(text), Ok(ms), "{text}");
        }
        for text in ["", "s", "1y", "1..2s", "-1s"] {
            assert!(parse_ms(text).is_err(), "{text}");
        }
    }

    #[test]
    fn ttl_is_at_most_a_hundred_years() {
        assert!(Lifetime::Millis(TTL_MS_MAX).check().is_ok());
        assert!(Lifetime::Millis(TTL_MS_MAX + 1).check().is_err());
        assert_eq!(Lifetime::of_ms(0).end(Timestamp(7)), None);
        assert_eq!(Lifetime::of_ms(2).end(Timestamp(7)), Some(Timestamp(7).plus_millis(2)));
    }
}
