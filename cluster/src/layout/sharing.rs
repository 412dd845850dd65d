//! The record of a split or merge whose targets share the runs of its sources.

use super::{Layout, Reshape};
use crate::forgotten::Forgotten;
use crate::ids::{KeyspaceId, PartitionId};
use crate::run::Slice;
use crate::span::Span;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The progress of such a reshape.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sharing {
    /// Set once, after the sources are pinned.
    pub base: Option<Base>,
    /// Every target has had a leader. No source is fenced before.
    pub has_started: bool,
}

/// Defines the first state of the targets, so that all of their replicas derive the same one from different checkpoints.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Base {
    /// The highest GC floor of the sources.
    pub floor: Timestamp,
    /// The state has the versions up to this timestamp.
    pub upto: Timestamp,
    /// A replica of a source has all of them once it has applied this timestamp.
    pub settled: Timestamp,
    /// Keyspaces that are left out, because compaction may have removed some of their versions.
    pub purged: BTreeSet<KeyspaceId>,
    /// Further ones.
    pub forgotten: Forgotten,
}

impl Reshape {
    /// The destination of a gather. It is always filled by copying: it takes a small part of many sources on many nodes.
    pub fn gathering_target(&self) -> Option<PartitionId> {
        self.relocation.as_ref()?.database?;
        self.targets.first().map(|(id, _)| *id)
    }

    /// The targets that start from the runs of their sources.
    pub fn sharing_targets(&self) -> impl Iterator<Item = &(PartitionId, Span)> {
        self.targets.iter().filter(|(id, _)| self.sharing.is_some() && self.gathering_target() != Some(*id))
    }

    /// The sources of a sharing target, and its part of their runs.
    pub fn origin(&self, target: &Span, base: &Base) -> (Vec<PartitionId>, Slice) {
        let mut excluded = base.purged.clone();
        let mut sources: Vec<_> = self.sources.iter().collect();
        if self.relocation.as_ref().is_none_or(|relocation| target.start.keyspace != Some(relocation.to)) {
            sources.retain(|(_, source)| source.overlaps(target));
            excluded.extend(self.relocation.iter().flat_map(|relocation| &relocation.keyspaces));
        }
        (sources.into_iter().map(|(id, _)| *id).collect(), Slice::new(target, excluded, base.upto))
    }
}

impl Layout {
    /// The unpublished reshape in which a partition starts from shared runs: its ID, its record, and the partition's bounds.
    pub fn sharing_into(&self, target: PartitionId) -> Option<(u64, &Reshape, &Span)> {
        self.reshapes.iter().filter(|(_, reshape)| !reshape.is_published).find_map(|(&id, reshape)| {
            let (_, span) = reshape.sharing_targets().find(|(sharing, _)| *sharing == target)?;
            Some((id, reshape, span))
        })
    }

    /// Whether a partition is a target that may have no leader yet. It has decided no transaction, and will inherit the inquiries
    /// that its sources have answered so far.
    pub fn is_starting(&self, partition: PartitionId) -> bool {
        self.reshapes.values().any(|reshape| {
            reshape.sharing.as_ref().is_some_and(|sharing| !sharing.has_started)
                && reshape.targets.iter().any(|(id, _)| *id == partition)
        })
    }
}
