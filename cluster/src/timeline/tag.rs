//! The tag in a timestamp, which distinguishes concurrent timelines.
//!
//! The upper 6 bits of a timestamp's counter divide each millisecond into 64 bands. A timeline issues timestamps only in the band of its tag.
//! Wall-clock times have a counter of zero, and timestamps from before cluster version 8 count up from zero, so the low bands are no tags.

use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// Timestamps in one band.
const BAND: u64 = 1 << 12;

/// Left unused at both ends of a band, so that the neighbors of an issued timestamp have its tag.
const MARGIN: u64 = 16;

/// The most timestamps in a row that have one tag. A batch of writes needs about a quarter of it.
pub const TAGGED_GRANT_MAX: u64 = BAND - 2 * MARGIN;

/// The lowest tag. Without a tag, it takes 32,768 timestamps in one millisecond to reach its band.
const FIRST: u8 = 8;

/// Tags of each [`Side`]. The last band, which has the timestamp before a wall-clock time, remains unused.
const PER_SIDE: u8 = 27;

/// One half of all tags. A standby uses the half that its primary does not.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Side {
    /// The half with which a cluster starts.
    #[default]
    Low,
    /// The other half.
    High,
}

impl Side {
    /// The other half.
    pub fn opposite(self) -> Self {
        match self {
            Self::Low => Self::High,
            Self::High => Self::Low,
        }
    }
}

/// The number of a band.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Tag(u8);

impl Tag {
    /// The tag of a timestamp. None for a wall-clock time, and for one that was issued before cluster version 8.
    pub fn of(timestamp: Timestamp) -> Option<Self> {
        let band = (timestamp.counter() / BAND) as u8;
        (FIRST..FIRST + 2 * PER_SIDE).contains(&band).then_some(Self(band))
    }

    /// A tag of this side that differs from `previous`.
    pub(super) fn choose(random: u64, side: Side, previous: Option<Self>) -> Self {
        let first = FIRST + side as u8 * PER_SIDE;
        let nth = (random % u64::from(PER_SIDE)) as u8;
        let chosen = Self(first + nth);
        if previous == Some(chosen) { Self(first + (nth + 1) % PER_SIDE) } else { chosen }
    }

    /// The half that it belongs to.
    pub fn side(self) -> Side {
        if self.0 < FIRST + PER_SIDE { Side::Low } else { Side::High }
    }

    /// The earliest timestamp from `earliest` on that starts `count` in a row with this tag. Beyond [`TAGGED_GRANT_MAX`] only the first
    /// ones have it.
    pub fn align(self, earliest: Timestamp, count: u64) -> Timestamp {
        let band = Timestamp::from_millis(earliest.millis()).plus(u64::from(self.0) * BAND + MARGIN);
        if earliest <= band {
            band
        } else if earliest.plus(count) <= band.plus(TAGGED_GRANT_MAX) {
            earliest
        } else {
            band.plus_millis(1)
        }
    }
}
