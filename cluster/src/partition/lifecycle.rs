//! Applies the steps of [splits and merges](crate::reshape).

use super::PartitionState;
use crate::fault::{Planted, is_planted};
use crate::history::KeyVersion;
use crate::ids::KeyspaceId;
use crate::key::EncodedKey;
use crate::reshape::{ANCHOR_MS, Inheritance, ReshapeStatus, ReshapeStep, Stage};
use crate::timestamp::Timestamp;
use crate::txn::{Conflict, TxnStep};

impl PartitionState {
    /// Whether it accepts requests for its keys.
    #[inline]
    pub fn is_serving(&self) -> bool {
        matches!(self.lifecycle.stage, Stage::Serving | Stage::Copying { .. })
    }

    /// Whether it accepts reads of its keys.
    #[inline]
    pub fn serves_reads(&self) -> bool {
        self.is_serving() || is_planted(Planted::RetiredServesReads)
    }

    /// Whether it has all versions of its keys up to a timestamp that has passed.
    pub fn has_history(&self, upto: Timestamp) -> bool {
        self.is_serving()
            || matches!(self.lifecycle.stage, Stage::Retired { at, is_cleared: false, .. } if upto <= at)
    }

    /// The floor does not advance while history is copied. It stays below a commit that is being installed, which no feed could read yet.
    pub(super) fn raise_gc_floor(&mut self, floor: Timestamp) {
        if matches!(self.lifecycle.stage, Stage::Serving | Stage::Retired { is_cleared: true, .. }) {
            let floor =
                self.installing().fold(floor, |floor, (_, at)| floor.min(Timestamp(at.0.saturating_sub(1))));
            self.gc_floor = self.gc_floor.max(floor);
        }
    }

    /// Why the partition's stage refuses a step.
    pub(super) fn stage_conflict(&self, step: &TxnStep, now: Timestamp) -> Option<Conflict> {
        match (self.lifecycle.stage, step) {
            (Stage::Copying { closed_until }, TxnStep::Prepare(prepare)) => {
                let has_parts = self.holdings.has_parts(prepare.txn);
                (now < closed_until && !has_parts && !prepare.is_draining).then_some(Conflict::Moved)
            }
            (Stage::Serving | Stage::Copying { .. }, _) => None,
            (Stage::Retired { at, .. }, TxnStep::Commit { effects, .. }) if effects.is_empty() => {
                (now > at.plus_millis(ANCHOR_MS)).then_some(Conflict::TooOld)
            }
            (_, TxnStep::Commit { .. } | TxnStep::Prepare(_) | TxnStep::DropKeys { .. }) => {
                Some(Conflict::Moved)
            }
            _ => None,
        }
    }

    pub(super) fn apply_reshape(&mut self, id: u64, step: ReshapeStep, now: Timestamp) -> ReshapeStatus {
        let is_drained = !self.holdings.has_any_parts() || is_planted(Planted::FenceIgnoresIntents);
        let (is_new, is_current) = (id > self.lifecycle.reshape, id == self.lifecycle.reshape);
        let is_pin = matches!(step, ReshapeStep::Pin);
        let stage = match (step, self.lifecycle.stage) {
            (ReshapeStep::Pin, Stage::Serving) if is_new => {
                Some(Stage::Copying { closed_until: Timestamp::ZERO })
            }
            (ReshapeStep::Cancel, Stage::Serving) if is_new => Some(Stage::Serving),
            (ReshapeStep::Begin(floor), Stage::Serving) if is_new => {
                self.gc_floor = floor;
                Some(Stage::Filling)
            }
            _ if !is_current => None,
            (ReshapeStep::Close(ms), Stage::Copying { .. }) => {
                Some(Stage::Copying { closed_until: now.plus_millis(ms) })
            }
            (ReshapeStep::Fence(copied), Stage::Copying { .. }) if is_drained => {
                Some(Stage::Retired { at: now, copied, is_cleared: false })
            }
            (ReshapeStep::Cancel, Stage::Copying { .. }) => Some(Stage::Serving),
            (ReshapeStep::Clear, Stage::Retired { at, copied, .. }) => {
                let keyspaces = self.usage().into_keys().filter(|keyspace| *keyspace != KeyspaceId::INTERNAL);
                keyspaces.for_each(|keyspace| self.purge(keyspace));
                Some(Stage::Retired { at, copied, is_cleared: true })
            }
            (ReshapeStep::Ingest(versions), Stage::Filling) => {
                versions.into_iter().for_each(|version| self.ingest(version));
                None
            }
            (ReshapeStep::Open(inheritance), Stage::Filling) => {
                self.inherit(inheritance, now);
                Some(Stage::Serving)
            }
            _ => None,
        };
        if let Some(stage) = stage {
            (self.lifecycle.reshape, self.lifecycle.stage) = (id, stage);
        }

        // For the driver of an earlier reshape, that one has ended.
        let stage = if id == self.lifecycle.reshape { self.lifecycle.stage } else { Stage::Serving };
        let inheritance = if is_pin || matches!(stage, Stage::Retired { .. }) {
            self.inheritance()
        } else {
            Inheritance::default()
        };
        let is_removable = self.unresolved().len() == 0
            && matches!(self.lifecycle.stage, Stage::Retired { at, .. } if now > at.plus_millis(ANCHOR_MS));
        ReshapeStatus { stage, gc_floor: self.gc_floor, is_drained, is_removable, inheritance }
    }

    fn ingest(&mut self, KeyVersion { key, timestamp, value, expires }: KeyVersion) {
        if self.may_install(&key, timestamp) {
            self.install_ending(key, timestamp, value, expires);
        }
    }

    fn inheritance(&self) -> Inheritance {
        Inheritance {
            closed: self.dropped.keys().copied().collect(),
            purged: self.purged.listed.clone(),
            forgotten: self.purged.forgotten.clone(),
            inquired: self.lifecycle.inquired.max(self.lifecycle.inherited),
        }
    }

    fn inherit(&mut self, Inheritance { closed, purged, forgotten, inquired }: Inheritance, now: Timestamp) {
        self.close(closed.into_iter().collect());
        purged.into_iter().for_each(|keyspace| self.purge(keyspace));
        self.forget_keyspaces(&forgotten);
        (self.lifecycle.opened, self.lifecycle.inherited) = (now, inquired);
    }

    /// About `count` evenly spaced keys from memory. This walks all of them.
    pub fn sample_keys(&self, count: usize) -> Vec<EncodedKey> {
        let live = self.keys.iter().step_by((self.live_keys() as usize / count).max(1));
        let live = live.filter(|chain| chain.newest().value.is_some()).map(|chain| chain.to_key());
        live.filter(|key| !key.is_internal() && !self.is_dropped(key)).collect()
    }
}
