//! Finds and locks the referencing rows of many keys at once.
//!
//! The caller goes through the keys in order, and changes the children of each before it asks for those of the next. The searches and the
//! locks run ahead of it in batches, so their results must follow later writes:
//!
//! | writer | effect |
//! |---|---|
//! | the caller | reports each change to [`Searches::note_change`] |
//! | a trigger or function | the table's remaining keys are searched one at a time |
//! | another transaction | cannot add a child, because the parents are locked. If a locked child has changed its key, that is searched again |

use super::child_reader::{ChildReader, Keys, ROWS_PER_SEARCH};
use super::large::read_locked;
use super::lock::{lock, lock_in_order};
use super::recheck::{concurrent_update, is_updated};
use super::references::{ROWS_PER_BATCH, columns, referencing_tables};
use crate::operators::queue::values_bytes;
use crate::operators::{Exec, rows_with};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, ForeignKey, Index, ObjectId, Table};
use trandb_sql_catalog::store::{Lock, LockMode, ReadMode};
use trandb_sql_catalog::stored::{StoredRow, row_key};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::hashing::{HashIndex, hash};
use trandb_sql_types::value::{Collator, Value, equal};

/// Fewer keys never repay a scan of a table that has an index for them.
const SCANNED_KEYS_MIN: usize = 64;

/// A referenced key whose children are wanted.
pub(super) struct Wanted<'w> {
    /// The table that has the foreign key, which may be partitioned.
    pub(super) from: &'w Arc<Table>,
    pub(super) key: &'w ForeignKey,
    /// None of them is NULL.
    pub(super) values: &'w [Value],
    /// With [`LockMode::KeyShare`], only the first child is wanted.
    pub(super) mode: LockMode,
}

/// The position of a wanted key: its group, and its number there.
pub(super) type Place = (usize, usize);

/// See the [module](self).
pub(super) struct Searches<'w> {
    groups: Vec<Group<'w>>,
}

/// The keys of one foreign key whose children need the same lock.
struct Group<'w> {
    keys: Keys<'w>,
    /// One for each table that stores referencing rows.
    searches: Vec<Search>,
    /// The key that was last asked for, and the search that may have more children for it.
    current: (usize, usize),
}

impl<'w> Searches<'w> {
    /// Also returns the place of each key.
    pub(super) fn new(all: Vec<Wanted<'w>>, exec: &Exec<'_>) -> (Self, Vec<Place>) {
        let mut numbers: BTreeMap<(ObjectId, LockMode), usize> = BTreeMap::new();
        let (mut lists, mut places) = (Vec::<(Wanted<'w>, Vec<&'w [Value]>)>::new(), Vec::new());
        for wanted in all {
            let (values, group) =
                (wanted.values, *numbers.entry((wanted.key.id, wanted.mode)).or_insert(lists.len()));
            if group == lists.len() {
                lists.push((wanted, Vec::new()));
            }
            places.push((group, lists[group].1.len()));
            lists[group].1.push(values);
        }

        let (catalog, bytes_max) =
            (&exec.environment.catalog, 2 * exec.batch_bytes_max() / lists.len().max(1));
        let group = |(Wanted { from, key, mode, .. }, values): (Wanted<'w>, Vec<&'w [Value]>)| {
            let searches: Vec<Search> = referencing_tables(from, key, catalog)
                .into_iter()
                .map(|(table, ids)| Search::new(table, ids, key, values.len(), exec))
                .collect();
            let index = HashIndex::new(values.iter().map(|values| hash(values)));
            let keys = Keys { values, index, mode, bytes_max: bytes_max / searches.len().max(1) };
            Group { keys, searches, current: (0, 0) }
        };
        (Self { groups: lists.into_iter().map(group).collect() }, places)
    }

    /// Returns the next child of a key with its table and the foreign key's columns there. It ends the searches of earlier keys.
    pub(super) async fn lock_next(
        &mut self,
        (group, number): Place,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Arc<Table>, Arc<[u32]>, StoredRow)>> {
        let Group { keys, searches, current } = &mut self.groups[group];
        if current.0 != number {
            *current = (number, 0);
        }
        while let Some(search) = searches.get_mut(current.1) {
            if let Some(row) = search.lock_next(keys, number, exec).await? {
                return Ok(Some((search.table.clone(), search.columns.clone(), row)));
            }
            current.1 += 1;
        }
        Ok(None)
    }

    /// The caller has deleted a row, or replaced it by one in the same or another table.
    pub(super) fn note_change(
        &mut self,
        (table, old): (&Table, &StoredRow),
        new: Option<(&Table, &[Value])>,
    ) {
        for Group { keys, searches, .. } in &mut self.groups {
            for search in searches.iter_mut().filter(|search| search.method != Method::Singly) {
                if search.table.id == table.id {
                    for number in keys.numbers(&columns(table, &search.columns, &old.values)) {
                        search.children.remove(&(number, old.key.clone()));
                    }
                }
                if let Some((table, row)) = new.filter(|(table, _)| search.table.id == table.id) {
                    let values = columns(table, &search.columns, row);
                    if let Some(number) = keys.numbers(&values).find(|&number| number >= search.begun) {
                        search.children.insert((number, row_key(table, row)), Child::default());
                    }
                }
            }
        }
    }
}

/// How the children in one table are found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    /// With a query for each key.
    Singly,
    /// In the index at this position, or in the primary one. It begins with the columns of the foreign key.
    Index(Option<usize>),
    /// By reading the whole table.
    Table,
}

/// A row that was found, and may have changed since.
#[derive(Default)]
struct Child {
    /// Its value at the snapshot, if the transaction has only one and has not written the row since the search.
    seen: Option<Bytes>,
    /// The result of its lock.
    locked: Option<Option<Bytes>>,
}

struct Search {
    table: Arc<Table>,
    columns: Arc<[u32]>,
    /// The nondeterministic collators of the referenced columns, by which children match.
    collators: Vec<Option<Collator>>,
    method: Method,
    /// An index exists, but the table seems small enough for a scan to be cheaper.
    tries_scan: bool,
    /// By the number of their key, and their own key.
    children: BTreeMap<(usize, Bytes), Child>,
    /// The keys before this number have been searched, and those before the other one have been asked for.
    covered: usize,
    begun: usize,
    /// Where the search for the current key goes on, if its children did not fit in memory.
    cursor: Option<Bytes>,
    /// See [`Deferred::writers`](trandb_sql_catalog::deferred::Deferred::writers), as of the first search.
    writers: Option<u32>,
    /// The current key needs a query of its own, and the rows that this has found.
    needs_query: bool,
    queried: std::vec::IntoIter<StoredRow>,
}

/// Whether equal values of two types are also equal as [`Value`]s.
fn is_comparable(left: Type, right: Type) -> bool {
    let is_plain_text = |ty| matches!(ty, Type::Text | Type::Varchar);
    left == right || left.is_integer() && right.is_integer() || is_plain_text(left) && is_plain_text(right)
}

fn is_batchable(table: &Table, ids: &[u32], key: &ForeignKey, catalog: &Catalog) -> bool {
    let agrees = |(id, to): (&u32, &u32)| {
        let referenced = catalog.table(key.to).and_then(|parent| parent.column(*to));
        table.column(*id).zip(referenced).is_some_and(|(left, right)| is_comparable(left.ty(), right.ty()))
    };
    table.compression().is_none()
        && ids.len() == key.to_columns.len()
        && ids.iter().zip(&key.to_columns).all(agrees)
}

/// Whether an index has all rows, in the order of these columns.
fn begins_with(index: &Index, ids: &[u32]) -> bool {
    let leads = |id: &u32| index.columns.iter().take(ids.len()).any(|part| part.column == *id);
    index.options.method.is_ordered()
        && !(index.is_building || index.is_automatic || index.only_if.is_some())
        && ids.iter().all(leads)
        && index
            .columns
            .get(..ids.len())
            .is_some_and(|parts| parts.iter().all(|part| ids.contains(&part.column)))
}

impl Search {
    fn new(table: &Arc<Table>, ids: Vec<u32>, key: &ForeignKey, keys: usize, exec: &Exec<'_>) -> Self {
        let rows = table.statistics.as_ref().map(|statistics| statistics.rows);
        let is_small =
            keys >= SCANNED_KEYS_MIN && rows.is_none_or(|rows| rows <= (ROWS_PER_SEARCH * keys) as u64);
        // If the keys do not imply the predicate of a partial index, each query scans the table.
        let may_help = |index: &Index| {
            index.columns.first().is_some_and(|part| ids.contains(&part.column))
                && (index.only_if.is_none() || keys < SCANNED_KEYS_MIN)
        };
        let parent = exec.environment.catalog.table(key.to);
        let collators = Vec::from_iter(key.to_columns.iter().map(|id| parent?.equality_collator(*id)));
        let method = if collators.iter().any(Option::is_some)
            || !is_batchable(table, &ids, key, &exec.environment.catalog)
        {
            Method::Singly
        } else if begins_with(&table.rows, &ids) {
            Method::Index(None)
        } else if let Some(position) = table.indexes.iter().position(|index| begins_with(index, &ids)) {
            Method::Index(Some(position))
        } else if table.indexes.iter().chain([&table.rows]).any(may_help) && !(is_small && rows.is_some()) {
            Method::Singly
        } else {
            Method::Table
        };
        Self {
            table: table.clone(),
            columns: ids.into(),
            collators,
            method,
            // A serializable transaction would conflict with every writer of the table.
            tries_scan: is_small && !exec.store.has_single_snapshot(),
            children: BTreeMap::new(),
            covered: 0,
            begun: 0,
            cursor: None,
            writers: None,
            needs_query: false,
            queried: Vec::new().into_iter(),
        }
    }

    /// Whether a nested statement may have written to the table since the first search.
    fn is_stale(&self, exec: &Exec<'_>) -> bool {
        self.writers.is_some_and(|writers| writers != exec.environment.deferred.writers(self.table.id))
    }

    async fn begin(&mut self, keys: &Keys<'_>, number: usize, exec: &mut Exec<'_>) -> Result<()> {
        self.table.check_collation_version()?;
        (self.begun, self.cursor, self.queried) = (number + 1, None, Vec::new().into_iter());
        if self.is_stale(exec) {
            self.method = Method::Singly;
            self.children.clear();
        }
        while let Some(earlier) = self.children.first_entry().filter(|first| first.key().0 < number) {
            earlier.remove();
        }
        self.needs_query = self.method == Method::Singly;
        if !self.needs_query && self.covered <= number {
            Box::pin(self.search(keys, number, exec)).await?;
        }
        Ok(())
    }

    async fn lock_next(
        &mut self,
        keys: &Keys<'_>,
        number: usize,
        exec: &mut Exec<'_>,
    ) -> Result<Option<StoredRow>> {
        if self.begun <= number {
            self.begin(keys, number, exec).await?;
        }
        loop {
            let first = self.children.first_key_value().filter(|((of, _), _)| *of == number);
            match first.map(|(_, child)| child.locked.is_some()) {
                Some(is_locked) => {
                    let is_stale = self.is_stale(exec);
                    if is_stale || !is_locked {
                        Box::pin(self.lock_ahead(keys.mode, is_stale, exec)).await?;
                    }
                    match self.take_first(keys.values[number], keys.mode, exec).await? {
                        // A child that disappeared during the wait for its lock may now exist under another key.
                        None => self.needs_query = true,
                        row => return Ok(row),
                    }
                }
                None if self.cursor.is_some() => {
                    // Locks have moved the time of reads, so a child may have passed the cursor.
                    self.needs_query |= !exec.store.has_single_snapshot();
                    Box::pin(self.search(keys, number, exec)).await?;
                }
                None if self.needs_query || self.queried.len() > 0 => {
                    return Box::pin(self.lock_queried(keys.values[number], keys.mode, exec)).await;
                }
                None => return Ok(None),
            }
        }
    }

    /// Locks the first child, and unless `only_first` those after it that are free.
    async fn lock_ahead(&mut self, mode: LockMode, only_first: bool, exec: &mut Exec<'_>) -> Result<()> {
        let (keyspace, mut previous) = (&self.table.rows.keyspace, None);
        let (mut locks, mut children) = (Vec::new(), Vec::new());
        for ((number, key), child) in &mut self.children {
            let is_wanted = previous.replace(*number) != Some(*number) || mode != LockMode::KeyShare;
            if children.len() == ROWS_PER_BATCH
                || !children.is_empty() && (only_first || child.locked.is_some())
            {
                break;
            }
            if is_wanted {
                locks.push((keyspace.clone(), key.clone(), Lock::Present(mode)));
                children.push(child);
            }
        }

        // An index has only keys. Their rows are read a batch at a time, and before a lock can show a newer version.
        if matches!(self.method, Method::Index(Some(_))) && exec.store.has_single_snapshot() {
            let unread = locks.iter().zip(&mut children).filter(|(_, child)| child.locked.is_none());
            let (keys, unread): (Vec<_>, Vec<_>) =
                unread.map(|((_, key, _), child)| (key.clone(), child)).unzip();
            let values = exec.store.get_all(keyspace, &keys, ReadMode::Current).await?;
            unread.into_iter().zip(values).for_each(|(child, value)| child.seen = value);
        }

        let values = lock_in_order(&locks, exec).await?;
        children.into_iter().zip(values).for_each(|(child, value)| child.locked = Some(value));
        Ok(())
    }

    /// Removes the first child, which is locked. Returns it if it still has these values.
    async fn take_first(
        &mut self,
        values: &[Value],
        mode: LockMode,
        exec: &mut Exec<'_>,
    ) -> Result<Option<StoredRow>> {
        let Some(((_, key), Child { seen, locked })) = self.children.pop_first() else { return Ok(None) };
        let value = locked.flatten();
        let seen = seen.filter(|seen| value.as_ref() != Some(seen));
        let Some(row) = read_locked(&self.table, key, value, |_| false, exec).await? else {
            return if seen.is_some() { Err(concurrent_update()) } else { Ok(None) };
        };
        if seen.is_some()
            && let Some(seen) = read_locked(&self.table, row.key.clone(), seen, |_| false, exec).await?
        {
            let version = if mode == LockMode::KeyShare { seen.version } else { row.version };
            is_updated((&seen.values, seen.version), (&row.values, version), exec)?;
        }
        Ok(equal(&columns(&self.table, &self.columns, &row.values), values).then_some(row))
    }

    async fn lock_queried(
        &mut self,
        values: &[Value],
        mode: LockMode,
        exec: &mut Exec<'_>,
    ) -> Result<Option<StoredRow>> {
        let (table, ids) = (&self.table, &self.columns);
        loop {
            let Some(row) = self.queried.next() else {
                if !std::mem::take(&mut self.needs_query) {
                    return Ok(None);
                }
                let values = Vec::from_iter(
                    values.iter().zip(&self.collators).map(|(value, collator)| value.collated(*collator)),
                );
                self.queried = rows_with(exec, table, ids, &values).await?.into_iter();
                continue;
            };
            exec.release(values_bytes(&row.values));
            let seen = columns(table, ids, &row.values);
            match lock(table, &row, mode, exec).await? {
                Some(row) if equal(&columns(table, ids, &row.values), &seen) => return Ok(Some(row)),
                _ => self.needs_query = true,
            }
        }
    }

    /// Finds children of the key `first`, and those of as many later keys as fit in memory.
    async fn search(&mut self, keys: &Keys<'_>, first: usize, exec: &mut Exec<'_>) -> Result<()> {
        // New keys are locked first: a lock taken between two pages would move the time that they show.
        exec.store.flush_inserts().await?;
        self.writers.get_or_insert(exec.environment.deferred.writers(self.table.id));

        let scan = ChildReader { table: &self.table, ids: &self.columns, keys, first };
        let mut found = None;
        if self.method == Method::Table || std::mem::take(&mut self.tries_scan) {
            found = scan.scan_table(self.cursor.take(), self.method != Method::Table, exec).await?;
        }
        let found = match (found, self.method) {
            (Some(found), _) => found,
            (None, Method::Index(position)) => scan.search_index(position, self.cursor.take(), exec).await?,
            (None, Method::Table | Method::Singly) => unreachable!("only an index can replace a scan"),
        };
        (self.covered, self.cursor) = (found.end, found.cursor);
        let children = found.children.into_iter().map(|(place, seen)| (place, Child { seen, locked: None }));
        self.children.append(&mut children.collect());
        Ok(())
    }
}
