//! The points in time at which a transaction can read.

use std::fmt;
use trandb_api::Timestamp;

/// Microseconds from 1970 to 2000.
pub const TO_2000: i64 = 946_684_800_000_000;

/// A past state of the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadAt {
    /// Microseconds since 2000.
    Time(i64),
    /// The snapshot that another transaction has exported.
    Snapshot(Snapshot),
}

impl ReadAt {
    /// Its timestamp. For a time, the first one of its millisecond.
    pub fn timestamp(self) -> Timestamp {
        match self {
            Self::Time(micros) => {
                Timestamp::from_millis(u64::try_from((micros + TO_2000) / 1000).unwrap_or(0))
            }
            Self::Snapshot(Snapshot(timestamp)) => Timestamp(timestamp),
        }
    }
}

/// A timestamp of the cluster. Its text has the form of PostgreSQL's snapshot identifiers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Snapshot(pub u64);

impl Snapshot {
    pub fn parse(identifier: &str) -> Option<Self> {
        let (high, low) = identifier.strip_suffix("-1")?.split_once('-')?;
        let [high, low] = [high, low].map(|half| u32::from_str_radix(half, 16).ok().map(u64::from));
        Some(Self(high? << 32 | low?)).filter(|snapshot| snapshot.to_string() == identifier)
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08X}-{:08X}-1", self.0 >> 32, self.0 as u32)
    }
}
