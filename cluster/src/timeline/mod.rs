//! Timelines: the proof that this cluster's history produced a backup, a standby's position or a feed's cursor.
//!
//! A history forks when a copy of the data directories is started. Both branches keep the cluster ID, and their timestamps follow the same
//! clock. But each term of the oracle starts a timeline with a random ID, so the branches share only the timelines before the copy.
//!
//! ```text
//! original   ├── a ──┤ ├───── b ─────┤
//! copy       ├── a ──┤                 ├── c ──▶     knows neither b, nor any timeline at b's time
//! ```
//!
//! Backups and standbys store an [`Origin`] with their position. A cursor is a bare timestamp: it must lie within a timeline and have its [`Tag`].
//!
//! # Caveats
//!
//! - A cursor of a copy that runs at the same time as the original has the right tag by chance, once in 27 times.
//! - In a copy of a *running* cluster the last timeline includes the rest of the oracle's window, usually under 500 ms. Only backups are
//!   checked more precisely.
//! - There are no timelines before cluster version 8.

mod tag;
#[cfg(test)]
mod tests;

pub use tag::{Side, TAGGED_GRANT_MAX, Tag};
pub use trandb_protocol::timeline::{Origin, TimelineId};

use crate::fault::{Planted, is_planted};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Timelines that are kept even if no hold needs them.
const KEPT_MIN: usize = 256;

/// Timelines that are kept at most. Positions in older ones are refused as [`Foreign::Forgotten`].
const KEPT_MAX: usize = 4096;

/// The timestamps that one leader of the system group has issued.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// Its ID.
    pub id: TimelineId,
    /// That leader's term.
    pub term: u64,
    /// The tag of its timestamps.
    pub tag: Tag,
    /// None of them is lower.
    pub start: Timestamp,
    /// All of them are lower. [`Timestamp::MAX`] until the next timeline starts.
    pub end: Timestamp,
    /// The log index of the last job command before its end. `u64::MAX` until then.
    pub revision: u64,
}

/// See [`crate::system::SystemCommand::StartTimeline`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTimeline {
    /// The newest timeline that the proposer knew. If there is a newer one, none is started.
    pub previous: Option<TimelineId>,
    /// See [`Timeline::id`].
    pub id: TimelineId,
    /// See [`Timeline::term`].
    pub term: u64,
    /// Above all timestamps that have been issued.
    pub start: Timestamp,
}

/// The reason why a position is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Foreign {
    /// Another history has produced it.
    OtherHistory,
    /// It precedes the oldest timeline that is kept.
    Forgotten,
}

/// Completes a sentence whose subject is the position.
impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::OtherHistory => {
                "belongs to another timeline (another cluster, or this one before it was rolled back, restored or recovered)"
            }
            Self::Forgotten => "is older than the retained timelines",
        })
    }
}

/// The recent timelines of a history, oldest first. Empty before cluster version 8.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timelines {
    kept: Vec<Timeline>,
    /// The end of the timestamps before the first timeline.
    untagged_end: Timestamp,
    /// The end of the last timeline that was discarded.
    forgotten_end: Timestamp,
    side: Side,
}

impl Timelines {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The timeline that has not ended.
    pub fn newest(&self) -> Option<&Timeline> {
        self.kept.last()
    }

    /// The timeline in which the leader of this term issues timestamps. None if it must start one first.
    pub fn of_term(&self, term: u64) -> Option<&Timeline> {
        self.newest().filter(|newest| newest.term == term && newest.tag.side() == self.side)
    }

    /// The side that this cluster must change to, if it could issue the same tag as the cluster that issued `timestamp`.
    pub fn side_apart_from(&self, timestamp: Timestamp) -> Option<Side> {
        Tag::of(timestamp).filter(|tag| tag.side() == self.side).map(|tag| tag.side().opposite())
    }

    /// The origin of a position in this history. It remains valid in every copy that contains the position.
    pub fn origin(&self, at: Timestamp) -> Option<Origin> {
        self.open_at(at).map(|timeline| Origin { timeline: timeline.id, revision: 0 })
    }

    /// The first timeline that had not ended at `at`.
    fn open_at(&self, at: Timestamp) -> Option<&Timeline> {
        self.kept.get(self.kept.partition_point(|timeline| timeline.end <= at))
    }

    /// Checks a feed's cursor, which must not be in the future. A wall-clock time belongs to every history.
    ///
    /// # Errors
    /// The reason why it is refused.
    pub fn check_cursor(&self, at: Timestamp) -> Result<(), Foreign> {
        match Tag::of(at) {
            None => Ok(()),
            Some(_) => self.check(at, None),
        }
    }

    /// Checks a position that is not in the future. Without an origin, only its timestamp can be checked.
    ///
    /// # Errors
    /// The reason why it is refused.
    pub fn check(&self, at: Timestamp, origin: Option<Origin>) -> Result<(), Foreign> {
        let is_own = match (origin, Tag::of(at)) {
            (Some(origin), _) => self.kept.iter().any(|timeline| {
                timeline.id == origin.timeline && at < timeline.end && origin.revision <= timeline.revision
            }),
            (None, None) if self.kept.is_empty() || at < self.untagged_end => true,
            (None, tag) => self
                .open_at(at)
                .is_some_and(|timeline| timeline.start <= at && tag.is_none_or(|tag| tag == timeline.tag)),
        };
        match is_own || is_planted(Planted::TimelinesIgnored) {
            true => Ok(()),
            false if at < self.forgotten_end => Err(Foreign::Forgotten),
            false => Err(Foreign::OtherHistory),
        }
    }

    /// Ends the newest timeline at the end of the reserved `window` and at this job revision, and starts the next one. Returns whether it did.
    pub(crate) fn start(&mut self, new: NewTimeline, window: Timestamp, revision: u64) -> bool {
        let previous = self.newest().copied();
        if previous.map(|previous| previous.id) != new.previous {
            return false;
        }

        // A leader that starts a second timeline has not used the rest of its own window.
        let end = window.min(new.start);
        match self.kept.last_mut() {
            Some(previous) => (previous.end, previous.revision) = (end, revision),
            None => self.untagged_end = end,
        }
        self.kept.push(Timeline {
            id: new.id,
            term: new.term,
            tag: Tag::choose(new.id.0, self.side, previous.map(|previous| previous.tag)),
            start: new.start,
            end: Timestamp::MAX,
            revision: u64::MAX,
        });
        true
    }

    /// Discards the oldest timelines, unless the oldest hold needs them.
    pub(crate) fn truncate(&mut self, held: Option<Timestamp>) {
        while let Some(&Timeline { end, .. }) = self.kept.first()
            && (self.kept.len() > KEPT_MAX || self.kept.len() > KEPT_MIN && held.is_none_or(|at| end <= at))
        {
            self.kept.remove(0);
            self.forgotten_end = end;
        }
    }

    pub(crate) fn set_side(&mut self, side: Side) {
        self.side = side;
    }

    /// Disowns all positions so far, because the history may have lost writes before any of them.
    pub(crate) fn clear(&mut self) {
        *self = Self { side: self.side, ..Self::default() };
    }
}
