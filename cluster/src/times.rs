//! Lengths of time as people write them, and how long values stay.

use crate::error::Error;
use crate::limits::TTL_MS_MAX;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long a value stays that is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lifetime {
    /// Until somebody changes it.
    Unlimited,
    /// So many milliseconds from the write on; where a transaction writes, from its commit on.
    Millis(u64),
    /// Until then.
    Until(Timestamp),
}

impl From<Duration> for Lifetime {
    /// In whole milliseconds, one at least.
    fn from(ttl: Duration) -> Self {
        let ms = ttl.as_nanos().div_ceil(1_000_000).max(1);
        Self::Millis(ms.try_into().unwrap_or(u64::MAX))
    }
}

impl Lifetime {
    /// So many milliseconds; zero is for ever.
    pub fn of_ms(ms: u64) -> Self {
        if ms == 0 { Self::Unlimited } else { Self::Millis(ms) }
    }

    /// When a value ends that is written at `timestamp`.
    pub fn end(self, timestamp: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Unlimited => None,
            Self::Millis(ms) => Some(timestamp.plus_millis(ms)),
            Self::Until(end) => Some(end),
        }
    }

    /// Checks it.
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

/// A length of time in milliseconds: `500ms`, `2s`, `1.5s`, `3m`, `1h`, `7d`; a bare number is seconds.
///
/// # Errors
/// What is wrong with it.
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
    fn lengths_of_time() {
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
    fn a_value_stays_for_a_hundred_years_at_most() {
        assert!(Lifetime::Millis(TTL_MS_MAX).check().is_ok());
        assert!(Lifetime::Millis(TTL_MS_MAX + 1).check().is_err());
        assert_eq!(Lifetime::of_ms(0).end(Timestamp(7)), None);
        assert_eq!(Lifetime::of_ms(2).end(Timestamp(7)), Some(Timestamp(7).plus_millis(2)));
    }
}
