//! Searches the index of an exclusion constraint for conflicting rows.
//!
//! The locks make a writer of nearby values wait. Correctness does not depend on them: the commit validates the ranges that were read, so
//! of two transactions with conflicting rows at most one commits.

use super::lock::lock_in_order;
use super::recheck::concurrent_update;
use super::references::ROWS_PER_BATCH;
use crate::operators::Exec;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::index::exclusion::{Exclusion, KeyRange, Location};
use trandb_sql_catalog::store::{Lock, LockMode, Page, Range, ReadMode};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value};

/// The rows for which a transaction locks and validates single cells, of which each row has about 17. For further rows it locks and
/// validates whole groups.
const CELL_LOCKED_ROWS_MAX: u64 = 256;

/// The size of a range's first page, and of its further ones.
const FIRST_PAGE: usize = 32;
const FURTHER_PAGE: usize = 512;

/// The entries by which each row of a batch enlarges its group's window.
const ENTRIES_PER_ROW: usize = 2;

/// The locks and first pages for a batch of rows.
pub(super) struct Search<'a> {
    constraint: Exclusion<'a>,
    read_mode: ReadMode,
    /// For some groups, a wide range with all its entries. It replaces the pages of the ranges within it.
    windows: BTreeMap<KeyRange, (KeyRange, Page)>,
    /// The first page of each other range.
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
        locked += lock_in_order(&locks[locked..locks.len().min(locked + ROWS_PER_BATCH)], exec).await?.len();
    }
    Ok(())
}

async fn read(ranges: Vec<Range>, exec: &mut Exec<'_>) -> Result<Vec<Page>> {
    let mut pages = Vec::with_capacity(ranges.len());
    for batch in ranges.chunks(ROWS_PER_BATCH) {
        exec.pause(batch.len()).await?;
        pages.extend(exec.store.scan_all(batch.to_vec()).await?);
    }
    Ok(pages)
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

        let is_guarded = !is_planted(Planted::ExclusionChecksUnguarded);
        let read_mode = if is_guarded && !is_by_group { ReadMode::Checked } else { ReadMode::Current };
        let mut search = Self { constraint, read_mode, windows: BTreeMap::new(), pages: BTreeMap::new() };
        if is_by_group {
            if is_guarded {
                let groups = Vec::from_iter(BTreeSet::from_iter(new.iter().map(Location::group)));
                exec.store.guard(&constraint.index.keyspace, groups).await?;
            }
            // One page covers a small group, or the consecutive ranges of a sorted load.
            search.read_windows(new, |location| Some(location.group()), exec).await?;
            search.read_windows(new, Location::between_bounds, exec).await?;
        }

        let mut wanted = BTreeSet::new();
        for location in new {
            let group = location.group();
            wanted
                .extend(location.ranges().into_iter().filter(|range| search.window(&group, range).is_none()));
        }
        let ranges = wanted.iter().map(|keys| search.range(keys.clone(), FIRST_PAGE)).collect();
        let pages = read(ranges, exec).await?;
        search.pages = wanted.into_iter().zip(pages).collect();
        Ok(search)
    }

    fn range(&self, (start, end): KeyRange, limit: usize) -> Range {
        Range {
            keyspace: self.constraint.index.keyspace.clone(),
            start,
            end,
            limit,
            read_mode: self.read_mode,
        }
    }

    /// Gives each group without a window the hull of one range per row, unless that has many entries of other rows.
    async fn read_windows(
        &mut self,
        rows: &[Location],
        range_of: fn(&Location) -> Option<KeyRange>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        let mut hulls: BTreeMap<KeyRange, Range> = BTreeMap::new();
        for row in rows {
            let group = row.group();
            if !self.windows.contains_key(&group)
                && let Some(keys) = range_of(row)
            {
                let hull = hulls.entry(group).or_insert_with(|| self.range(keys.clone(), FIRST_PAGE));
                hull.start = keys.0.min(hull.start.clone());
                hull.end = keys.1.max(hull.end.take());
                hull.limit += ENTRIES_PER_ROW;
            }
        }

        let ranges = hulls.values().cloned().collect();
        let pages = read(ranges, exec).await?;
        for ((group, Range { start, end, .. }), page) in hulls.into_iter().zip(pages) {
            if page.next.is_none() {
                self.windows.insert(group, ((start, end), page));
            }
        }
        Ok(())
    }

    /// The page of a group's window, if that contains a range.
    fn window(&self, group: &KeyRange, range: &KeyRange) -> Option<&Page> {
        let ((start, end), page) = self.windows.get(group)?;
        (*start <= range.0 && range.1.is_some() && range.1 <= *end).then_some(page)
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
        let group = location.group();
        for range in location.ranges() {
            let first = self.window(&group, &range).unwrap_or_else(|| &self.pages[&range]);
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
