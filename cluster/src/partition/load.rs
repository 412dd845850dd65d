//! Reads from a partition's runs. The state describes a [`Load`], another thread runs it, and the state takes the [`Loaded`] result.

use super::stored_versions::add_stored;
use super::txn::part_of;
use crate::history::{HistoryPage, HistoryScan};
use crate::key::EncodedKey;
use crate::mvcc::Version;
use crate::run::{self, Access, Run, RunError, RunPage, RunScan};
use crate::timestamp::Timestamp;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Bytes of values after which a load of keys stops.
const KEYS_BYTES_MAX: usize = 32 << 20;

/// Keys that one search for changes returns.
const CHANGES_MAX: usize = if cfg!(test) { 2 } else { 64 };

/// One key to read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyLoad {
    /// The key.
    pub key: EncodedKey,
    /// The snapshot; [`Timestamp::MAX`] for the newest version.
    pub at: Timestamp,
    /// The value's digest and length suffice.
    pub is_stub_enough: bool,
}

/// A range that a transaction has read, to be searched for keys that changed since.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangedSince {
    pub(super) start: EncodedKey,
    pub(super) end: EncodedKey,
    pub(super) since: Timestamp,
}

/// A read from the runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Load {
    /// Single keys.
    Keys(Vec<KeyLoad>),
    /// A page of a range.
    Range {
        /// The page.
        scan: RunScan,
        /// The page is kept in memory.
        is_cached: bool,
    },
    /// The first keys that may have changed.
    Changes {
        /// The range and its read timestamp.
        range: ChangedSince,
        /// The search begins at this key.
        from: EncodedKey,
        /// Values that expire later are in memory, or found by [`Self::FirstExpiry`].
        expired_by: Timestamp,
    },
    /// A page of a range, of which the evicted value that expires first is kept in memory.
    FirstExpiry {
        /// The range, and the snapshot at which it was read.
        range: ChangedSince,
        /// The page.
        scan: RunScan,
    },
    /// A page of the expiry index.
    ExpiryIndex {
        /// The page.
        scan: RunScan,
        /// The log index of the last checkpoint when the load began.
        checkpoint: u64,
    },
    /// A page of history.
    History {
        /// The request.
        scan: HistoryScan,
        /// The part of the page that was in memory.
        unflushed: HistoryPage,
    },
}

/// The result of a [`Load`].
#[derive(Debug)]
pub enum Loaded {
    /// One for each key, in order, but fewer if their values are very large.
    Keys(Vec<Option<Version>>),
    /// The page.
    Range(RunPage),
    /// The keys with their newest versions, and whether there may be more.
    Changes(Vec<(EncodedKey, Option<Version>)>, bool),
    /// The page, with the versions from memory.
    History(HistoryPage),
}

impl Load {
    /// About how much memory it takes to read values from these runs. Zero if it returns none.
    pub fn working_bytes(&self, runs: &[Arc<Run>]) -> u64 {
        let largest = runs.iter().map(|run| run.block_bytes()).max().unwrap_or(0);
        match self {
            Self::Keys(keys) => match keys.iter().filter(|key| !key.is_stub_enough).count() as u64 {
                0 => 0,
                // A block is decompressed, and its value copied.
                values => 2 * largest + (values * largest).min(KEYS_BYTES_MAX as u64),
            },
            Self::Range { scan, .. } => {
                let read = runs.iter().filter(|run| run.overlaps(scan.start.as_bytes(), scan.end.as_bytes()));
                let page = (scan.bytes_max as u64).min(largest.saturating_mul(scan.limit as u64));
                page + largest + read.map(|run| run.block_bytes()).sum::<u64>()
            }
            Self::History { scan, .. } => 2 * (u64::from(scan.bytes_max) + largest),
            Self::Changes { .. } | Self::FirstExpiry { .. } | Self::ExpiryIndex { .. } => 0,
        }
    }

    /// Runs it on a partition's runs, oldest first. This blocks on their storage.
    ///
    /// # Errors
    /// When a block cannot be read. A failed read never counts as an absent key.
    pub fn read(&self, runs: &[Arc<Run>]) -> Result<Loaded, RunError> {
        let get = |key: &EncodedKey, at, is_stub_enough| {
            let found = run::get(runs, key.as_bytes(), at, Access::Request)?;
            Ok(found.map(|version| if is_stub_enough { version.stub(key.as_bytes()) } else { version }))
        };
        match self {
            Self::Keys(keys) => {
                let (mut versions, mut bytes) = (Vec::with_capacity(keys.len()), 0);
                for KeyLoad { key, at, is_stub_enough } in keys {
                    let found = get(key, *at, *is_stub_enough)?;
                    if found.is_none() && part_of(key.as_bytes()).is_some() {
                        let newest = runs.last().map_or(0, |run| run.id());
                        return Err(RunError::damaged(newest, "a staged part of a transaction is missing"));
                    }
                    bytes += found.as_ref().map_or(0, Version::weight);
                    versions.push(found);
                    if bytes >= KEYS_BYTES_MAX {
                        break;
                    }
                }
                Ok(Loaded::Keys(versions))
            }
            Self::Range { scan, .. } | Self::FirstExpiry { scan, .. } | Self::ExpiryIndex { scan, .. } => {
                run::scan(runs, scan).map(Loaded::Range)
            }
            Self::History { scan, unflushed } => {
                add_stored(runs, scan, unflushed.clone()).map(Loaded::History)
            }
            Self::Changes { range, from, expired_by } => {
                let keys = changed_keys(runs, range, from, *expired_by)?;
                let more = keys.len() == CHANGES_MAX;
                let newest =
                    keys.into_iter().map(|key| get(&key, Timestamp::MAX, true).map(|found| (key, found)));
                Ok(Loaded::Changes(newest.collect::<Result<_, _>>()?, more))
            }
        }
    }
}

/// The first keys with a version that was written or has expired after `range.since`.
fn changed_keys(
    runs: &[Arc<Run>],
    ChangedSince { end, since, .. }: &ChangedSince,
    from: &EncodedKey,
    expired_by: Timestamp,
) -> Result<Vec<EncodedKey>, RunError> {
    let mut all = BTreeSet::new();
    for run in runs {
        let mut keys = BTreeSet::new();
        run.visit_from(
            (from.as_bytes(), Timestamp::MAX),
            end.as_bytes(),
            |child| child.newest > *since || child.has_expiring,
            |entry| {
                if entry.timestamp > *since
                    || entry.expires.is_some_and(|end| *since < end && end <= expired_by)
                {
                    keys.insert(EncodedKey::copied(entry.key));
                }
                if keys.len() < CHANGES_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            },
        )?;
        all.append(&mut keys);
    }
    Ok(all.into_iter().take(CHANGES_MAX).collect())
}
