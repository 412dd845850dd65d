//! Starts timelines, and checks backups against them.

use super::SystemState;
use crate::ids::Epoch;
use crate::timeline::{Foreign, NewTimeline, Origin};
use crate::timestamp::Timestamp;

impl SystemState {
    /// The epoch changes, so a node with the current epoch knows the timeline of every timestamp.
    pub(super) fn start_timeline(&mut self, epoch: Epoch, new: NewTimeline) {
        if self.timelines.start(new, self.timestamp_window, self.jobs.revision) {
            self.timelines.truncate(self.jobs.oldest_hold());
            self.epoch = epoch;
        }
    }

    /// The origin of a snapshot that was taken just now. It is valid only in copies that contain the last job command.
    pub fn current_origin(&self) -> Option<Origin> {
        self.timelines.newest().map(|newest| Origin { timeline: newest.id, revision: self.jobs.revision })
    }

    /// Checks that this history produced a backup of this cluster that ends at `upto`. One without an origin must have been recorded.
    ///
    /// # Errors
    /// The reason why no increment can follow it.
    pub fn check_backup(&self, upto: Timestamp, origin: Option<Origin>) -> Result<(), Foreign> {
        let is_recorded = self.jobs.last_backups.values().any(|&recorded| recorded == upto);
        match origin {
            Some(_) => self.timelines.check(upto, origin),
            None if is_recorded || self.jobs.holds.values().any(|hold| hold.at == upto) => Ok(()),
            None => Err(Foreign::OtherHistory),
        }
    }
}
