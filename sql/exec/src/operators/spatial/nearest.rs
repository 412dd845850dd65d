//! Returns the rows of a scan in the order of `<->`, by best-first search.
//!
//! ```text
//! unread key ranges ──read──▶ entries ──fetch, filter──▶ rows ──▶ consumer
//! ```
//!
//! Ranges and entries are ranked by a lower bound of the distance, and rows by the distance itself. A row is returned once it is nearer than
//! every range and entry. If the queues outgrow their memory, or the filter rejects too much, passes over the table find the remaining rows.

use super::{classes, range, regions_of};
use crate::operators::fetch::{Entries, KEYS_PER_REQUEST, rows_of};
use crate::operators::gather::Each;
use crate::operators::{Exec, Outer, place_of};
use bytes::Bytes;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use trandb_sql_catalog::index::spatial::{Class, Footprint, Frontier, KeyRange, Origin, footprint_of};
use trandb_sql_catalog::large::limit_values;
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::{Access, Expr, Kind, Nearest, Scan};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Value, weight};

/// The least size of a page of entries: on one node, and where a request costs a round trip.
const LOCAL_PAGE_MIN: usize = 16;
const REMOTE_PAGE_MIN: usize = 96;

/// The approximate memory of a queued entry.
const ENTRY_BYTES: usize = 160;

/// A pass over the table costs as much as fetching one in this many of its rows.
const ROWS_PER_FETCH: u64 = 8;

/// An integer with the order of distances. NULL is the last.
type Rank = i64;

fn rank(distance: f64) -> Rank {
    if distance < 0.0 { -1 } else { distance.abs().to_bits().cast_signed() }
}

/// The position of a row in the output. Its key breaks ties.
type Position = (Rank, Bytes);

fn bytes_of(row: &StoredRow) -> usize {
    weight(std::slice::from_ref(&row.values)) + ENTRY_BYTES
}

fn queue_bytes_max(exec: &Exec<'_>) -> usize {
    exec.memory_max / 4
}

/// The entries of an index, by the distance of their boxes.
struct Candidates {
    frontier: Frontier,
    queue: BinaryHeap<Reverse<(Rank, Bytes, Bytes)>>,
    page_size: usize,
}

impl Candidates {
    /// No further entry has a nearer row. None at the end.
    fn rank_min(&self) -> Option<Rank> {
        self.queue
            .peek()
            .map(|entry| entry.0.0)
            .into_iter()
            .chain(self.frontier.distance_min().map(rank))
            .min()
    }

    /// The next entries. Fewer at the end, or if the queue is full.
    async fn take(&mut self, scan: &Scan, count: usize, exec: &mut Exec<'_>) -> Result<Entries> {
        let mut entries = Entries::new();
        while entries.len() < count
            && self.queue.len() * ENTRY_BYTES <= queue_bytes_max(exec)
            && let Some(least) = self.rank_min()
        {
            if self.queue.peek().is_some_and(|entry| entry.0.0 == least) {
                entries.extend(self.queue.pop().map(|Reverse((_, key, value))| (key, value)));
            } else if let Some([before, after]) = self.frontier.take_nearest() {
                self.page_size = (self.page_size + self.page_size / 8).max(count / 2).min(KEYS_PER_REQUEST);
                self.read(scan, before, true, exec).await?;
                self.read(scan, after, false, exec).await?;
            }
        }
        Ok(entries)
    }

    async fn read(
        &mut self,
        scan: &Scan,
        keys: KeyRange,
        is_backward: bool,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        let range = range(scan.access.index_of(&scan.table), keys.clone(), self.page_size);
        let page =
            if is_backward { exec.store.scan_reverse(range).await? } else { exec.store.scan(range).await? };
        exec.pause(page.entries.len()).await?;

        for (key, value) in page.entries {
            let distance = self.frontier.distance_of(footprint_of(&key, &value)?);
            if distance < f64::INFINITY {
                self.queue.push(Reverse((rank(distance), key, value)));
            }
        }
        if let Some(next) = page.next {
            self.frontier.add(if is_backward { keys.start..next } else { next..keys.end });
        }
        Ok(())
    }
}

/// See the [module](self).
pub(in crate::operators) struct NearestScan<'p> {
    scan: &'p Scan,
    outer: Outer,
    filter: Option<Expr>,
    /// With a constant for the origin.
    distance: Expr,
    /// None once passes over the table replace the index.
    candidates: Option<Candidates>,
    /// The number of rows to fetch next.
    batch: usize,
    rejected: u64,
    rows: BTreeMap<Position, StoredRow>,
    row_bytes: usize,
    returned: Option<Position>,
    /// The last pass has queued all remaining rows.
    is_complete: bool,
}

impl<'p> NearestScan<'p> {
    /// None if the origin is NULL or empty. All distances are NULL then, so any order is right.
    pub(in crate::operators) async fn begin(
        scan: &'p Scan,
        nearest: &Nearest,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Box<Self>>> {
        let mut distance = nearest.distance.clone();
        let Kind::Call { args, .. } = &mut distance.kind else {
            return Err(SqlError::internal("a nearest-neighbour scan has no distance operator"));
        };
        let value = exec.compute(&args[nearest.origin], &[], outer).await?;
        if matches!(Footprint::of(&value), Footprint::Null | Footprint::Empty) {
            return Ok(None);
        }
        let candidates = match Origin::of(&value) {
            Some(origin) => Some(Self::search(scan, origin, outer, exec).await?),
            None => None,
        };
        args[nearest.origin].kind = Kind::Const(value);

        Ok(Some(Box::new(Self {
            scan,
            outer: outer.clone(),
            filter: scan.filter.as_ref().map(|filter| exec.computed_once(filter)),
            distance,
            candidates,
            batch: scan.first_page.unwrap_or(LOCAL_PAGE_MIN).clamp(1, KEYS_PER_REQUEST),
            rejected: 0,
            rows: BTreeMap::new(),
            row_bytes: 0,
            returned: None,
            is_complete: false,
        })))
    }

    async fn search(scan: &Scan, origin: Origin, outer: &Outer, exec: &mut Exec<'_>) -> Result<Candidates> {
        let index = scan.access.index_of(&scan.table);
        let classes = match classes::known(index, exec) {
            Some(classes) => classes,
            None => classes::discover(index, Vec::new(), exec).await?.0,
        };
        let mut frontier = Frontier::new(origin, regions_of(&scan.access, &[], outer, exec).await?);
        classes.into_iter().chain([Class::POINTS]).for_each(|class| frontier.add(class.keys()));
        let page_size = if exec.database.is_distributed() { REMOTE_PAGE_MIN } else { LOCAL_PAGE_MIN };
        Ok(Candidates { frontier, queue: BinaryHeap::new(), page_size })
    }

    /// The entries without a distance, which the caller reads after the last row.
    pub(in crate::operators) fn remaining_keys(&self) -> Option<KeyRange> {
        let is_wanted = self.candidates.as_ref()?.frontier.distance_of(Footprint::Empty) < f64::INFINITY;
        is_wanted.then(|| Class::EMPTY.keys().start..Class::NULL.keys().end)
    }

    /// The next rows. None at the end.
    pub(in crate::operators) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<StoredRow>>> {
        loop {
            let bound = self.candidates.as_ref().and_then(Candidates::rank_min);
            let rows = self.take_nearer(bound);
            match &self.candidates {
                _ if !rows.is_empty() => return Ok(Some(rows)),
                Some(_) if bound.is_some() => self.fetch(exec).await?,
                None if !self.is_complete => self.pass(exec).await?,
                _ => return Ok(None),
            }
        }
    }

    fn take_nearer(&mut self, bound: Option<Rank>) -> Vec<StoredRow> {
        let mut rows = Vec::new();
        while rows.len() < self.batch
            && let Some(first) =
                self.rows.first_entry().filter(|first| bound.is_none_or(|bound| first.key().0 < bound))
        {
            let (position, row) = first.remove_entry();
            self.row_bytes -= bytes_of(&row);
            self.returned = Some(position);
            rows.push(row);
        }
        rows
    }

    async fn fetch(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let (scan, Some(candidates)) = (self.scan, &mut self.candidates) else { return Ok(()) };
        let table_rows = scan.table.statistics.as_ref().map_or(u64::MAX, |statistics| statistics.rows);
        if self.row_bytes + candidates.queue.len() * ENTRY_BYTES > queue_bytes_max(exec)
            || self.rejected > (table_rows / ROWS_PER_FETCH).max(KEYS_PER_REQUEST as u64)
        {
            (self.candidates, self.rows, self.row_bytes) = Default::default();
            return Ok(());
        }

        let entries = candidates.take(scan, self.batch, exec).await?;
        self.batch = (self.batch + self.batch.div_ceil(4)).min(KEYS_PER_REQUEST);
        self.enqueue(&scan.access, entries, None, exec).await
    }

    /// Reads the whole table, and queues as many of the next rows as fit.
    async fn pass(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let (mut next, mut evicted) = (Some(Bytes::new()), None);
        while let Some(start) = next {
            let keyspace = self.scan.table.rows.keyspace.clone();
            let mut page = exec
                .store
                .scan(Range {
                    keyspace,
                    start,
                    end: None,
                    limit: KEYS_PER_REQUEST,
                    read_mode: ReadMode::Snapshot,
                })
                .await?;
            let scan = self.scan;
            limit_values(&mut page, false, &|column| scan.loads(column))?;
            self.enqueue(&Access::WHOLE_TABLE, page.entries, evicted.as_ref(), exec).await?;
            while self.row_bytes > queue_bytes_max(exec)
                && self.rows.len() > 1
                && let Some((position, row)) = self.rows.pop_last()
            {
                self.row_bytes -= bytes_of(&row);
                evicted = Some(position);
            }
            next = page.next;
        }
        self.is_complete = evicted.is_none();
        Ok(())
    }

    /// Queues the rows of entries that pass the filter, and belong between the last returned row and `end`.
    async fn enqueue(
        &mut self,
        access: &Access,
        entries: Entries,
        end: Option<&Position>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        exec.pause(entries.len()).await?;
        let filter = Each::new(&self.filter);
        for row in rows_of(self.scan, access, entries, ReadMode::Snapshot, exec).await? {
            let Some(mut row) = row else { continue };
            if !filter.hold(&row.values, &self.outer, exec).await? {
                self.rejected += 1;
                exec.note(place_of(self.scan), |scan| scan.left_out += 1);
                continue;
            }
            // A key may share its memory with a whole page.
            row.key = Bytes::copy_from_slice(&row.key);
            let position = match exec.compute(&self.distance, &row.values, &self.outer).await? {
                Value::Float(distance) => (rank(distance), row.key.clone()),
                _ => (Rank::MAX, row.key.clone()),
            };
            let is_new = access.index.is_some() || self.returned.as_ref() < Some(&position);
            if is_new && end.is_none_or(|end| position < *end) {
                self.row_bytes += bytes_of(&row);
                self.rows.insert(position, row);
            }
        }
        Ok(())
    }
}
