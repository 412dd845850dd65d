//! The steps of a split or merge in the logs of partitions. `docs/internals/placement.md` describes the protocol.
//!
//! ```text
//! sources   Pin ───────── checkpoint ───── new writes are read ── Close ─▶ Fence ── the rest is read ─────────── Clear
//! targets                     └─▶ base ─── Ingest, Ingest, … ────────────────────── Ingest ── Open
//! system    Reshape  SetBase          Started                                                       Publish            Finish
//! ```
//!
//! A target's [base](crate::partition::BaseBuilder) shares the runs of the sources. A target without one starts with `Begin` instead, and
//! ingests all history.
//!
//! Every step may arrive late or twice, also from two drivers. Before the first source is fenced, `Cancel` undoes everything. Afterwards
//! the protocol only goes forward.

use crate::forgotten::Forgotten;
use crate::history::KeyVersion;
use crate::ids::KeyspaceId;
use crate::timestamp::Timestamp;
use crate::{Error, Reason};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How long after its fence a retired partition still decides transactions, for coordinators that had chosen it as their anchor.
pub const ANCHOR_MS: u64 = 60_000;

/// Whether an error is [`Error::moved`].
pub fn is_moved(error: &Error) -> bool {
    error.is(Reason::Moved)
}

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReshapeStep {
    /// A source stops its GC floor.
    Pin,
    /// A source refuses the prepares of further transactions for so many milliseconds, so that the prepared ones drain.
    Close(u64),
    /// A source retires, unless a transaction is prepared in it. Its versions up to this timestamp are copied.
    Fence(Timestamp),
    /// A source that is not retired leaves the reshape for good.
    Cancel,
    /// A retired source deletes its data.
    Clear,
    /// A target starts with this GC floor.
    Begin(Timestamp),
    /// A target installs versions, oldest first within a key. It skips those that it has.
    Ingest(Vec<KeyVersion>),
    /// A target is complete, and serves.
    Open(Inheritance),
}

/// The part of a source's state that is not versions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inheritance {
    /// Keyspaces that accept no requests.
    pub closed: BTreeSet<KeyspaceId>,
    /// Those of them whose versions are deleted.
    pub purged: BTreeSet<KeyspaceId>,
    /// Further purged ones, which are in neither list. Empty before cluster version 10.
    #[serde(default, skip_serializing_if = "Forgotten::is_empty")]
    pub forgotten: Forgotten,
    /// See [`Lifecycle::inquired`].
    pub inquired: Timestamp,
}

impl Inheritance {
    /// Adds that of another source.
    pub fn add(&mut self, other: Self) {
        self.closed.extend(other.closed);
        self.purged.extend(other.purged);
        self.forgotten.add(&other.forgotten);
        self.inquired = self.inquired.max(other.inquired);
    }
}

/// A partition's part in a reshape.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// It has none.
    #[default]
    Serving,
    /// A target that is not complete.
    Filling,
    /// A source that serves while it is copied.
    Copying {
        /// See [`ReshapeStep::Close`].
        closed_until: Timestamp,
    },
    /// A source that serves no keys. It still has the outcomes of its transactions.
    Retired {
        /// The timestamp of its fence. All its versions are older.
        at: Timestamp,
        /// See [`ReshapeStep::Fence`].
        copied: Timestamp,
        /// Its data is deleted.
        is_cleared: bool,
    },
}

/// The replicated state of a partition's splits and merges.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lifecycle {
    /// The last reshape that it took part in. Steps of earlier ones are ignored.
    pub reshape: u64,
    /// Its stage in that one.
    pub stage: Stage,
    /// When it took over its keys. It lacks the foreign key markers from before.
    pub opened: Timestamp,
    /// The start of the youngest transaction that an inquiry has aborted here.
    pub inquired: Timestamp,
    /// Transactions that began up to here cannot commit: a predecessor may have reported them as aborted.
    pub inherited: Timestamp,
}

impl Lifecycle {
    /// Whether targets may still need its versions, including those of the keyspaces that it purges meanwhile.
    pub fn is_pinned(&self) -> bool {
        matches!(self.stage, Stage::Copying { .. } | Stage::Retired { is_cleared: false, .. })
    }

    /// Whether a checkpoint can omit it.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The response to every step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReshapeStatus {
    /// The partition's stage after the step. `Serving` means cancelled for a source, and open for a target.
    pub stage: Stage,
    /// Its GC floor.
    pub gc_floor: Timestamp,
    /// No transaction is prepared in it.
    pub is_drained: bool,
    /// It is retired, decides no more transactions, and all its commits are resolved.
    pub is_removable: bool,
    /// Empty unless it is retired, or the step is a pin.
    pub inheritance: Inheritance,
}
