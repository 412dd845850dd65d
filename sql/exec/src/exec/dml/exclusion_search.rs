//! Searches the index of an exclusion constraint for conflicting rows.
//!
//! The locks make a writer of nearby values wait. Correctness does not depend on them: the commit validates the ranges that were read, so
//! of two transactions with conflicting rows at most one commits.

use super::lock::lock_in_order;
use super::recheck::concurrent_update;
use super::references::ROWS_AT_ONCE;
use crate::exec::Exec;
use crate::kv::Fault;
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_sql_catalog::index::exclusion::{Exclusion, KeyRange, Location};
use trandb_sql_catalog::store::{Amendment, Lock, LockMode, Page, Range, Reading};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The rows for which a transaction locks and validates single cells, of which each row has about 17. For further rows it locks and
/// validates whole groups.
const CELL_LOCKED_ROWS_MAX: u64 = 256;

/// The size of a range's first page, and of its further ones.
const FIRST_PAGE: usize = 32;
const FURTHER_PAGE: usize = 512;

/// The locks and first pages for a batch of rows.
pub(super) struct Search<'a> {
    constraint: Exclusion<'a>,
    how: Reading,
    /// The first page of each range. That of a small group replaces those of its cells.
    pages: BTreeMap<KeyRange, Page>,
}

async fn lock(constraint: Exclusion<'_>, keys: Vec<(Bytes, bool)>, exec: &mut Exec<'_>) -> Result<()> {
    let mut modes = BTreeMap::new();
    for (key, is_exclusive) in keys {
        let mode = modes.entry(key).or_insert(LockMode::Share);
        if is_exclusive {
            *mode = LockMode::Update;
        }
    }

    let keyspace = &constraint.index.keyspace;
    let locks: Vec<_> =
        modes.into_iter().map(|(key, mode)| (keyspace.clone(), key, Lock::Any(mode))).collect();
    let mut locked = 0;
    while locked < locks.len() {
        locked += lock_in_order(&locks[locked..locks.len().min(locked + ROWS_AT_ONCE)], exec).await?.len();
    }
    Ok(())
}

fn within<'p>(page: &'p Page, (start, end): &KeyRange) -> &'p [(Bytes, Bytes)] {
    let position = |bound: &Bytes| page.entries.partition_point(|(key, _)| key < bound);
    &page.entries[position(start)..end.as_ref().map_or(page.entries.len(), position)]
}

impl<'a> Search<'a> {
    /// Locks the locations of new and of removed entries, and reads around the new ones.
    pub(super) async fn begin(
        constraint: Exclusion<'a>,
        new: &[Location],
        removed: &[Location],
        exec: &mut Exec<'_>,
    ) -> Result<Self> {
        let rows = exec.environment.deferred.count_exclusion_checks((new.len() + removed.len()) as u64);
        let is_by_group = rows > CELL_LOCKED_ROWS_MAX;
        let mut keys = Vec::new();
        for location in new.iter().chain(removed) {
            keys.extend(if is_by_group { vec![(location.group_lock(), true)] } else { location.locks() });
        }
        lock(constraint, keys, exec).await?;

        let is_guarded = !exec.database.is_planted(Fault::ExclusionChecksUnguarded);
        let how = if is_guarded && !is_by_group { Reading::Checked } else { Reading::Current };
        let mut search = Self { constraint, how, pages: BTreeMap::new() };
        if is_by_group {
            let mut groups = BTreeMap::new();
            for location in new {
                *groups.entry(location.group()).or_insert(FIRST_PAGE) += 2;
            }
            if is_guarded {
                let guard =
                    Amendment::Guard(constraint.index.keyspace.clone(), groups.keys().cloned().collect());
                exec.store.amend(guard).await?;
            }
            // One page of a small group costs less than its cells.
            search.read(groups, exec).await?;
            search.pages.retain(|_, page| page.next.is_none());
        }

        let mut ranges = BTreeMap::new();
        for location in new.iter().filter(|location| !search.pages.contains_key(&location.group())) {
            ranges.extend(location.ranges().into_iter().map(|range| (range, FIRST_PAGE)));
        }
        search.read(ranges, exec).await?;
        Ok(search)
    }

    fn range(&self, (start, end): KeyRange, limit: usize) -> Range {
        Range { keyspace: self.constraint.index.keyspace.clone(), start, end, limit, how: self.how }
    }

    async fn read(&mut self, limits: BTreeMap<KeyRange, usize>, exec: &mut Exec<'_>) -> Result<()> {
        let all: Vec<Range> = limits.into_iter().map(|(keys, limit)| self.range(keys, limit)).collect();
        for ranges in all.chunks(ROWS_AT_ONCE) {
            exec.pause(ranges.len()).await?;
            let pages = exec.store.scan_all(ranges.to_vec()).await?;
            self.pages.extend(ranges.iter().map(|range| (range.start.clone(), range.end.clone())).zip(pages));
        }
        Ok(())
    }

    /// Returns the entry key and the values of a row that conflicts with one of the new rows. `own` are the new row's entry keys.
    ///
    /// # Errors
    /// `40001` if the transaction has a single snapshot, and the conflicting row has changed since.
    pub(super) async fn conflict(
        &self,
        (values, location): (&[Value], &Location),
        own: &[Bytes],
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Bytes, Row)>> {
        let group = self.pages.get(&location.group());
        for range in location.ranges() {
            let first = group.unwrap_or_else(|| &self.pages[&range]);
            let (mut entries, mut next) = (within(first, &range).to_vec(), first.next.clone());
            loop {
                exec.pause(entries.len()).await?;
                for (key, value) in entries {
                    if own.contains(&key) {
                        continue;
                    }
                    let other = self.constraint.decode(&value)?.unwrap_or_else(|| values.to_vec());
                    if self.constraint.conflicts(values, &other) {
                        self.require_current(&key, value, exec).await?;
                        return Ok(Some((key, other)));
                    }
                }
                let Some(start) = next else { break };
                Page { entries, next } =
                    exec.store.scan(self.range((start, range.1.clone()), FURTHER_PAGE)).await?;
            }
        }
        Ok(None)
    }

    async fn require_current(&self, key: &Bytes, seen: Bytes, exec: &mut Exec<'_>) -> Result<()> {
        let keyspace = &self.constraint.index.keyspace;
        if exec.store.has_single_snapshot() && exec.lock(keyspace, key, Lock::Absent).await? != Some(seen) {
            return Err(concurrent_update());
        }
        Ok(())
    }
}
