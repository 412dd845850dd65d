//! Executes a scan: reads the keys of its access path page by page, fetches their rows and filters these.

mod local_pages;

use super::fetch::{Entries, KEYS_PER_REQUEST, RANGES_PER_REQUEST, get, rows_of, stored_rows};
use super::gather::Each;
use super::keys::{Keys, keys_by_token, keys_in_range, keys_of, keys_with_parts};
use super::local_rows::{FlatRows, read_key};
use super::postings::Postings;
use super::pushdown::{Pipeline, portable};
use super::running_fragment::RunningFragment;
use super::spatial::{NearestScan, WindowScan};
use super::{Exec, NO_OUTER, Outer, place_of};
use crate::operators::pushdown::is_long;
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::iter::once;
use trandb_api::boxed;
use trandb_sql_catalog::index::RowKeys;
use trandb_sql_catalog::large::limit_values;
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::{RowReader, StoredRow};
use trandb_sql_expr::plan::{Access, Direction, Expr, KeyValues, Scan};
use trandb_sql_expr::pushdown::{RuntimeFilter, Step};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// The default size of a range's first page, and the size that pages grow to.
const PAGE_MIN: usize = 64;
const PAGE_MAX: usize = 4096;

/// A range that is known to have fewer keys is read as one page.
const SHORT_RANGE_KEYS: usize = 1024;

/// The pages of a long range that are read before the rest is pushed down to the partitions.
const LOCAL_PAGES: usize = 3;

/// The most row keys that a union or an intersection remembers. Beyond that, the scan's filter does the work.
fn key_set_max(exec: &Exec<'_>) -> usize {
    (exec.memory_max / 1024).min(50_000)
}

/// Which of a scan's output columns some expressions read.
pub(super) fn used_columns<'e>(scan: &Scan, exprs: impl IntoIterator<Item = &'e Expr>) -> Vec<bool> {
    let mut is_used = vec![false; scan.width()];
    exprs.into_iter().for_each(|expr| expr.columns(0, &mut |column| is_used[column] = true));
    is_used
}

/// All rows. It replaces a path that turns out to cost more.
pub(super) static WHOLE_TABLE: Access = Access::WHOLE_TABLE;

/// A running search of an index that is not sorted by value.
enum Search {
    Inverted(Postings),
    Spatial(WindowScan),
}

/// A running scan.
pub(crate) struct ScanState<'p> {
    scan: &'p Scan,
    outer: Cow<'p, Outer>,
    has_begun: bool,
    /// The rows within the keys of the scan's own access path need no filter.
    is_filter_implied: bool,
    /// Decodes fewer columns than the scan's own reader. See [`Self::use_only`].
    reader: Option<&'p RowReader>,
    /// No page so far has needed more than this node's replica.
    is_local: bool,
    /// The keys that are still to be read, in order.
    unread: VecDeque<(&'p Access, Keys)>,
    /// The unfinished searches.
    searches: Vec<(&'p Access, Search)>,
    /// Its rows precede those of `unread`.
    nearest: Option<Box<NearestScan<'p>>>,
    page_size: usize,
    pages: usize,
    /// The scan's filter with its constant parts evaluated, once there are many rows.
    filter: Option<Box<Expr>>,
    pub(super) read_mode: ReadMode,
    /// Of a union: the keys of the rows returned so far.
    returned: Option<BTreeSet<Bytes>>,
    /// Of an intersection: the row keys of each other path.
    required: Vec<BTreeSet<Bytes>>,
    /// The rest of the scan, once it is pushed down.
    sent: Option<Box<RunningFragment<'p>>>,
    /// Runtime filters of joins above, by column. They apply to the part that is pushed down.
    runtime_filters: Vec<(usize, RuntimeFilter)>,
    /// The condition of a filter above, with the results of its subqueries. It applies to that part too.
    late_filter: Option<Box<Expr>>,
}

impl<'p> ScanState<'p> {
    pub(super) fn new(scan: &'p Scan, outer: Outer) -> Self {
        Self::within(scan, Cow::Owned(outer))
    }

    /// A scan without an enclosing query.
    #[inline]
    pub(super) fn of_query(scan: &'p Scan) -> Self {
        Self::within(scan, Cow::Borrowed(&NO_OUTER))
    }

    #[inline]
    fn within(scan: &'p Scan, outer: Cow<'p, Outer>) -> Self {
        Self {
            scan,
            outer,
            has_begun: false,
            is_filter_implied: false,
            reader: None,
            is_local: true,
            unread: VecDeque::new(),
            searches: Vec::new(),
            nearest: None,
            page_size: scan.first_page.map_or(PAGE_MIN, |rows| rows.clamp(1, PAGE_MAX)),
            pages: 0,
            filter: None,
            read_mode: ReadMode::Snapshot,
            returned: None,
            required: Vec::new(),
            sent: None,
            runtime_filters: Vec::new(),
            late_filter: None,
        }
    }

    /// Reads these keys of another access path, instead of the scan's own.
    pub(super) fn of_keys(scan: &'p Scan, access: &'p Access, keys: Vec<Keys>, outer: Outer) -> Self {
        let unread = keys.into_iter().map(|keys| (access, keys)).collect();
        Self { has_begun: true, unread, page_size: PAGE_MIN, ..Self::new(scan, outer) }
    }

    /// Continues a search of a spatial index, instead of the scan's own access path.
    pub(super) fn of_window(scan: &'p Scan, access: &'p Access, window: WindowScan, outer: Outer) -> Self {
        Self {
            searches: vec![(access, Search::Spatial(window))],
            ..Self::of_keys(scan, access, Vec::new(), outer)
        }
    }

    /// Announces that its consumer reads only the columns of these expressions.
    pub(super) fn use_only(&mut self, exprs: &[Expr]) {
        self.reader = self.scan.reader_for(|| Some(used_columns(self.scan, exprs)));
    }

    /// Replaces the planner's guess at a `LIMIT` that is a parameter.
    pub(super) fn expect_rows(&mut self, count: usize) {
        if !self.has_begun && self.scan.first_page.is_some() {
            self.page_size = count.clamp(1, PAGE_MAX);
        }
    }

    /// See [`super::Operator::add_runtime_filter`].
    pub(super) fn add_runtime_filter(&mut self, column: usize, make: &dyn Fn() -> Option<RuntimeFilter>) {
        if is_long(self.scan) && self.sent.is_none() {
            self.runtime_filters.extend(make().map(|runtime_filter| (column, runtime_filter)));
        }
    }

    /// Offers the condition of a filter above. Once its subqueries have run, it can be pushed down with the rest of a long scan.
    pub(super) fn add_late_filter(&mut self, condition: &Expr, exec: &Exec<'_>) {
        if self.pages == LOCAL_PAGES && is_long(self.scan) {
            self.late_filter = portable(condition, exec).map(Box::new);
        }
    }

    async fn begin(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let Scan { table, access, order, .. } = self.scan;
        // In another mode, a row may be read later than its index entry.
        self.is_filter_implied = self.scan.facts().is_filter_implied && self.read_mode == ReadMode::Snapshot;
        for path in once(access).chain(&access.union) {
            exec.count_scans(table, path, 1);
            if path.searches.is_empty() && path.spatial.is_none() {
                let keys = if !std::ptr::eq(path, access) {
                    boxed(|| keys_of(table, path, &[], &self.outer, exec)).await?
                } else if let Some(keys) = keys_by_token(self.scan, &self.outer, exec) {
                    keys
                } else {
                    keys_with_parts(table, (path, &self.scan.facts().parts), &[], &self.outer, exec).await?
                };
                self.unread.extend(keys.into_iter().map(|keys| (path, keys)));
            } else if !Box::pin(self.begin_search(path, exec)).await? {
                self.read_whole_table();
                break;
            }
        }
        if *order == Some(Direction::Backward) {
            self.unread.make_contiguous().reverse();
        }
        if self.scan.first_page.is_none()
            && self.unread.len() == 1
            && let Some(keys @ PAGE_MIN..SHORT_RANGE_KEYS) = keys_in_range(table, access, &self.outer, exec)
        {
            // A full page would not show that the range has ended.
            self.page_size = keys + 1;
        }
        self.returned = (!access.union.is_empty()).then(BTreeSet::new);

        let has_subquery = access.prefix.iter().any(|values| matches!(values, KeyValues::Subquery(_)));
        let rows = table.statistics.as_ref().map_or(u64::MAX, |statistics| statistics.rows);
        if has_subquery
            && order.is_none()
            && self.unread.len() > KEYS_PER_REQUEST
            && self.unread.len() as u64 > rows / 4
        {
            self.read_whole_table();
        }
        for path in &access.intersection {
            exec.count_scans(table, path, 1);
            self.required.extend(Box::pin(self.row_keys(path, exec)).await?);
        }
        Ok(())
    }

    /// Returns false if the index does not help with the search's operands.
    async fn begin_search(&mut self, path: &'p Access, exec: &mut Exec<'_>) -> Result<bool> {
        if let Some(nearest) = path.nearest() {
            self.nearest = NearestScan::begin(self.scan, nearest, &self.outer, exec).await?;
            return Ok(self.nearest.is_some());
        }
        let keys_max = key_set_max(exec) / (1 + self.scan.access.union.len());
        let search = match path.spatial {
            Some(_) => Some(Search::Spatial(WindowScan::begin(path, &[], &self.outer, exec).await?)),
            None => Postings::begin(&self.scan.table, path, keys_max, &self.outer, exec)
                .await?
                .map(Search::Inverted),
        };
        let Some(search) = search else { return Ok(false) };
        self.searches.push((path, search));
        // The first page of keys is the only one of most searches.
        self.page_size = self.scan.first_page.map_or(4 * PAGE_MIN, |_| self.page_size);
        Ok(true)
    }

    fn read_whole_table(&mut self) {
        self.is_filter_implied = false;
        self.searches.clear();
        self.unread = [(&WHOLE_TABLE, Keys::Range(Bytes::new(), None))].into();
    }

    /// The keys of the rows in a path through a secondary index. None if they are too many.
    async fn row_keys(&self, access: &'p Access, exec: &mut Exec<'_>) -> Result<Option<BTreeSet<Bytes>>> {
        let table = &self.scan.table;
        let keys = keys_of(table, access, &[], &self.outer, exec).await?;
        let mut path = Self {
            read_mode: self.read_mode,
            page_size: PAGE_MAX,
            ..Self::of_keys(self.scan, access, keys, Outer::clone(&self.outer))
        };
        let (row_keys, mut found) = (RowKeys::new(table, access.index_of(table)), BTreeSet::new());
        while let Some((_, entries)) = path.next_entries(exec).await? {
            exec.pause(entries.len()).await?;
            for (key, value) in &entries {
                found.insert(row_keys.of(key, value)?);
            }
            if found.len() > key_set_max(exec) {
                return Ok(None);
            }
        }
        Ok(Some(found))
    }

    /// The next candidates of the searches. Those of an inverted index are entries whose values are row keys.
    async fn next_candidates(&mut self, exec: &mut Exec<'_>) -> Result<Option<(&'p Access, Entries)>> {
        while let Some((access, search)) = self.searches.last_mut() {
            let count = self.page_size.min(KEYS_PER_REQUEST);
            let entries = match search {
                Search::Inverted(postings) => postings
                    .next(count, exec)
                    .await?
                    .map(|keys| keys.into_iter().map(|key| (Bytes::new(), key)).collect()),
                Search::Spatial(window) => {
                    window.next(access.index_of(&self.scan.table), count, exec).await?
                }
            };
            if let Some(entries) = entries {
                self.page_size = (4 * self.page_size).clamp(PAGE_MIN, PAGE_MAX);
                self.pages += 1;
                return Ok(Some((*access, entries)));
            }
            self.searches.pop();
        }
        Ok(None)
    }

    /// Reads the next single keys, or the next page of one or several ranges.
    async fn next_entries(&mut self, exec: &mut Exec<'_>) -> Result<Option<(&'p Access, Entries)>> {
        if self.unread.is_empty() && !self.searches.is_empty() {
            return Box::pin(self.next_candidates(exec)).await;
        }
        let Some(&(access, ref first)) = self.unread.front() else { return Ok(None) };
        let (index, read_mode, limit) = (access.index_of(&self.scan.table), self.read_mode, self.page_size);
        let is_point = matches!(first, Keys::One(_));
        let at_once = match is_point {
            true => limit.clamp(PAGE_MIN, KEYS_PER_REQUEST),
            false if self.scan.order.is_none() && read_mode == ReadMode::Snapshot => RANGES_PER_REQUEST,
            false => 1,
        };
        let is_alike = |(other, keys): &&(&Access, Keys)| {
            other.index == access.index && matches!(keys, Keys::One(_)) == is_point
        };
        let count = self.unread.iter().take(at_once).take_while(is_alike).count();
        self.page_size = (4 * limit).clamp(PAGE_MIN, PAGE_MAX);
        self.pages += 1;

        let (mut points, mut ranges) = (Vec::new(), Vec::new());
        let limit = if count > 1 { (limit / count).max(PAGE_MIN) } else { limit };
        for (_, keys) in self.unread.drain(..count) {
            match keys {
                Keys::One(key) => points.push(key),
                Keys::Range(start, end) => {
                    ranges.push(Range { keyspace: index.keyspace.clone(), start, end, limit, read_mode })
                }
            }
        }
        if is_point {
            let values = get(index, &points, read_mode, exec).await?;
            let entries = points.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?)));
            return Ok(Some((access, entries.collect())));
        }

        let is_backward = self.scan.order == Some(Direction::Backward);
        let mut pages = match &ranges[..] {
            [range] if is_backward => vec![exec.store.scan_reverse(range.clone()).await?],
            [range] => vec![exec.store.scan(range.clone()).await?],
            _ => exec.store.scan_all(ranges.clone()).await?,
        };
        let scan = self.scan;
        for page in pages.iter_mut().filter(|_| access.index.is_none()) {
            if limit_values(page, is_backward, &|column| scan.loads(column))? {
                self.page_size = page.entries.len();
            }
        }
        if let Some(page) = pages.iter().find(|page| page.next.is_some()) {
            let bytes = page.entries.iter().map(|(key, value)| key.len() + value.len()).sum();
            self.page_size = self.page_size.min(exec.next_page_size(page.entries.len(), bytes));
        }
        for (Range { start, end, .. }, page) in ranges.into_iter().zip(&pages).rev() {
            if let Some(next) = page.next.clone() {
                let rest = if is_backward { Keys::Range(start, Some(next)) } else { Keys::Range(next, end) };
                self.unread.push_front((access, rest));
            }
        }
        let entries = pages.into_iter().map(|page| page.entries).reduce(|mut all, mut more| {
            all.append(&mut more);
            all
        });
        Ok(Some((access, entries.unwrap_or_default())))
    }

    async fn filter<R: Send>(
        &mut self,
        rows: Vec<R>,
        values_of: fn(&R) -> &Row,
        exec: &mut Exec<'_>,
    ) -> Result<Vec<R>> {
        let Some(filter) = self.scan.filter.as_ref().filter(|_| !self.is_filter_implied) else {
            return Ok(rows);
        };
        let filter = match self.pages {
            0 | 1 if self.searches.is_empty() && rows.len() <= PAGE_MIN => filter,
            _ => self.filter.get_or_insert_with(|| exec.computed_once(filter).into()),
        };
        let filter = Each::new([filter]);
        let mut passed = Vec::with_capacity(rows.len());
        for row in rows {
            if filter.hold(values_of(&row), &self.outer, exec).await? {
                passed.push(row);
            }
        }
        Ok(passed)
    }

    /// Filters the rows of a page. None if the caller should go on with the next one.
    async fn end_page<R: Send>(
        &mut self,
        rows: Vec<R>,
        values_of: fn(&R) -> &Row,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Vec<R>>> {
        let count = rows.len();
        exec.pause(count).await?;
        let found = self.filter(rows, values_of, exec).await?;
        exec.note(place_of(self.scan), |scan| scan.left_out += (count - found.len()) as u64);
        Ok((!found.is_empty() || self.pages == LOCAL_PAGES).then_some(found))
    }

    /// Begins the scan, unless it has begun. A repeated one may instead return all its rows from a cache.
    async fn start(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<StoredRow>>> {
        if !std::mem::replace(&mut self.has_begun, true) {
            if !self.outer.is_empty()
                && let Some(rows) = exec.look_up(self.scan, &self.outer).await?
            {
                return boxed(|| self.filter(rows, |row| &row.values, exec)).await.map(Some);
            }
            self.begin(exec).await?;
        }
        Ok(None)
    }

    /// Whether it has no further rows for certain.
    pub(super) fn has_ended(&self) -> bool {
        self.has_begun
            && self.unread.is_empty()
            && self.searches.is_empty()
            && self.nearest.is_none()
            && self.sent.is_none()
    }

    /// The next rows with their keys, perhaps none as yet. None at the end.
    pub(crate) async fn next_stored(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<StoredRow>>> {
        if let Some(rows) = self.start(exec).await? {
            return Ok(Some(rows).filter(|rows| !rows.is_empty()));
        }
        if let Some(nearest) = &mut self.nearest {
            if let Some(rows) = Box::pin(nearest.next(exec)).await? {
                return Ok(Some(rows));
            }
            let rest = nearest.remaining_keys().map(|keys| Keys::Range(keys.start, Some(keys.end)));
            self.unread.extend(rest.map(|keys| (&self.scan.access, keys)));
            self.nearest = None;
        }
        loop {
            exec.check()?;
            let Some((access, mut entries)) = self.next_entries(exec).await? else { return Ok(None) };
            for required in &self.required {
                let row_keys = RowKeys::new(&self.scan.table, access.index_of(&self.scan.table));
                // An entry that cannot be decoded is reported when its row is fetched.
                entries.retain(|(key, value)| {
                    row_keys.of(key, value).ok().is_none_or(|row| required.contains(&row))
                });
            }
            let rows = rows_of(self.scan, access, entries, self.read_mode, exec).await?;
            #[allow(clippy::filter_map_identity, reason = "unlike `flatten`, it reuses the allocation")]
            let mut rows: Vec<StoredRow> = rows.into_iter().filter_map(|row| row).collect();
            self.remove_returned(access, &mut rows, key_set_max(exec));
            if let Some(found) = self.end_page(rows, |row| &row.values, exec).await? {
                return Ok(Some(found));
            }
        }
    }

    /// The next stored rows, before the filter. The scan must read only one ordered index.
    pub(super) async fn next_encoded(&mut self, exec: &mut Exec<'_>) -> Result<Option<Entries>> {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.begin(exec).await?;
        }
        let Some((access, entries)) = self.next_entries(exec).await? else { return Ok(None) };
        if access.index.is_none() {
            return Ok(Some(entries));
        }
        let (keys, rows) = stored_rows((self.scan, access), &entries, self.read_mode, exec).await?;
        Ok(Some(keys.into_iter().zip(rows).filter_map(|(key, row)| Some((key, row?))).collect()))
    }

    /// Removes the rows that another path of a union has found.
    fn remove_returned(&mut self, access: &Access, rows: &mut Vec<StoredRow>, keys_max: usize) {
        let Some(returned) = &mut self.returned else { return };
        if std::ptr::eq(access, &WHOLE_TABLE) {
            return rows.retain(|row| !returned.contains(&row.key));
        }
        // A key may share its memory with a whole page.
        rows.retain(|row| returned.insert(Bytes::copy_from_slice(&row.key)));
        if returned.len() > keys_max {
            self.read_whole_table();
        }
    }

    /// Pushes the rest of a long range down to the partitions.
    async fn push_down(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let Some((access, Keys::Range(start, end))) = self.unread.front() else { return Ok(()) };
        if self.read_mode != ReadMode::Snapshot
            || self.unread.len() > 1
            || !std::ptr::eq(*access, &self.scan.access)
        {
            return Ok(());
        }
        if let Some(pipeline) = self.steps(exec) {
            self.sent =
                Some(RunningFragment::of_rest(pipeline, (start.clone(), end.clone()), exec).await?.into());
        }
        Ok(())
    }

    /// Returns all of the scan as a pipeline, unless it has begun.
    pub(super) fn pipeline(&self, exec: &Exec<'_>) -> Option<Pipeline<'p>> {
        if self.has_begun { None } else { self.steps(exec) }
    }

    fn steps(&self, exec: &Exec<'_>) -> Option<Pipeline<'p>> {
        let mut pipeline = Pipeline::of_scan(self.scan, exec)?;
        let filters =
            self.runtime_filters.iter().map(|(column, filter)| Step::RuntimeFilter(*column, filter.clone()));
        // `EXPLAIN ANALYZE` shows the rows that pass the scan's own filter.
        let position = if exec.measured.is_some() { pipeline.steps.len() } else { 0 };
        pipeline.steps.splice(position..position, filters);
        pipeline.steps.extend(self.late_filter.as_deref().cloned().map(Step::Keep));
        Some(pipeline)
    }

    /// Starts again from the first key.
    pub(super) fn rewind(&mut self) {
        let runtime_filters = std::mem::take(&mut self.runtime_filters);
        *self = Self { runtime_filters, ..Self::within(self.scan, self.outer.clone()) };
    }

    /// Adds the next rows, perhaps none, to an empty page. `reader` decodes those that need no filter.
    pub(super) async fn next_flat(
        &mut self,
        reader: Option<&RowReader>,
        page: &mut FlatRows,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        if !self.has_begun && !self.scan.facts().finds_one_entry {
            self.has_begun = true;
            self.begin(exec).await?;
        }
        if !self.has_ended() && !self.next_local(reader, page, exec)? {
            match boxed(|| self.next(exec)).await? {
                Some(rows) => page.extend(rows),
                None => (self.sent, self.unread) = (None, VecDeque::new()),
            }
        }
        Ok(())
    }

    /// Returns the next batch, which may be empty, or `None` at the end.
    pub(super) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if self.pages == LOCAL_PAGES {
            self.pages += 1;
            Box::pin(self.push_down(exec)).await?;
        }
        if let Some(sent) = &mut self.sent {
            return boxed(|| sent.next(exec)).await;
        }
        let (scan, mut rows) = (self.scan, Vec::new());
        if !self.has_begun
            && self.read_mode == ReadMode::Snapshot
            && let Some(reader) = scan.row_reader().filter(|_| scan.facts().finds_one_entry)
            && read_key((scan, reader), (&scan.access, &[]), &self.outer, &mut rows, exec)?.is_some()
        {
            (self.has_begun, self.is_filter_implied) = (true, scan.facts().is_filter_implied);
            return self.end_page(rows, |row| row, exec).await;
        }
        let rows = match self.start(exec).await? {
            Some(rows) => Some(rows).filter(|rows| !rows.is_empty()),
            None => {
                while self.next_local(self.reader.or_else(|| scan.row_reader()), &mut rows, exec)? {
                    if let Some(found) = self.end_page(std::mem::take(&mut rows), |row| row, exec).await? {
                        return Ok(Some(found));
                    }
                }
                if self.has_ended() { None } else { boxed(|| self.next_stored(exec)).await? }
            }
        };
        Ok(rows.map(|rows| {
            // `collect` would reuse the allocation and shrink it, which is slower than a new one.
            let mut values = Vec::with_capacity(rows.len());
            values.extend(rows.into_iter().map(|row| row.values));
            values
        }))
    }
}
