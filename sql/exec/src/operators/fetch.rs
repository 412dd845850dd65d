//! Reads particular rows: those that index entries point to, those that match a batch of a join's left rows, and those that constraints ask for.

use super::gather::Each;
use super::keys::{Keys, keys_with_parts};
use super::local_rows::{FlatRows, Source, read_key, row_keys, rows_of_page};
use super::scan::ScanState;
use super::{Exec, NO_OUTER, Outer, place_of};
use crate::kv::large::load;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::encoding::{has_pointers, wanted_pointers, without_values};
use trandb_sql_catalog::index::{EntryReader, PointReader};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::{StoredRow, entry_key, must_be_unique, read_row};
use trandb_sql_expr::eval::is_rejected;
use trandb_sql_expr::plan::{Access, Direction, Expr, Kind, Scan};
use trandb_sql_planner::bind::computed;
use trandb_sql_planner::optimize::{Optimizer, Options};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Comparison, Row, Value, as_in_column, without_blanks};

/// Single keys that are requested together.
pub(super) const KEYS_PER_REQUEST: usize = 1024;

/// Key ranges that are requested together.
pub(super) const RANGES_PER_REQUEST: usize = 64;

/// Keys and values of an index.
pub(super) type Entries = Vec<(Bytes, Bytes)>;

/// The right rows that an index finds for one left row.
#[derive(Default)]
pub(super) struct Matches<'p> {
    pub(super) rows: Vec<Row>,
    /// Reads further ones.
    pub(super) rest: Option<Box<ScanState<'p>>>,
}

/// The values of keys.
pub(super) async fn get(
    index: &Index,
    keys: &[Bytes],
    read_mode: ReadMode,
    exec: &mut Exec<'_>,
) -> Result<Vec<Option<Bytes>>> {
    match keys {
        [] => Ok(Vec::new()),
        [key] => Ok(vec![exec.store.get(&index.keyspace, key, read_mode).await?]),
        _ => exec.store.get_all(&index.keyspace, keys, read_mode).await,
    }
}

/// Decodes the columns that a scan returns.
#[inline]
pub(super) fn decode(scan: &Scan, key: Bytes, value: Bytes) -> Result<StoredRow> {
    match &scan.reader {
        Some(reader) => reader.read(key, value),
        None => read_row(&scan.table, key, value).map(|mut row| {
            row.values.extend(scan.has_version.then(|| row.version.into()));
            row
        }),
    }
}

/// [`decode`] for rows with large values. A row that the scan's filter rejects for its other columns may be left out.
pub(super) async fn load_and_decode(
    scan: &Scan,
    keys: Vec<Bytes>,
    mut rows: Vec<Option<Bytes>>,
    read_mode: ReadMode,
    exec: &mut Exec<'_>,
) -> Result<Vec<Option<StoredRow>>> {
    // `EXPLAIN ANALYZE` counts the rows that the filter removes.
    if let Some(filter) =
        scan.filter.as_ref().filter(|_| exec.measured.is_none() && !scan.facts().tests_only_key)
    {
        for (key, row) in keys.iter().zip(&mut rows) {
            if let Some(stored) = row.as_ref()
                && !wanted_pointers(stored, &|column| scan.loads(column))?.is_empty()
            {
                let values = decode(scan, key.clone(), without_values(stored.clone())?)?.values;
                if is_rejected(filter, &values, exec.context(&NO_OUTER)) {
                    *row = None;
                }
            }
        }
    }

    let is_wanted = |_, column| scan.loads(column);
    load(&mut exec.store, &scan.table.rows.keyspace, (&keys[..], &mut rows[..]), read_mode, &is_wanted)
        .await?;
    collect_exact(
        keys.into_iter().zip(rows).map(|(key, row)| row.map(|row| decode(scan, key, row)).transpose()),
    )
}

/// Adds the row with the primary key that [`read_key`] has built and could not read.
pub(super) async fn fetch_built_key(
    (scan, reader): Source<'_>,
    rows: &mut FlatRows,
    exec: &mut Exec<'_>,
) -> Result<()> {
    exec.count_scans(&scan.table, &scan.access, 1);
    let key = std::mem::take(&mut exec.store.spare_key).finish();
    let Some(value) = exec.store.get(&scan.table.rows.keyspace, &key, ReadMode::Snapshot).await? else {
        return Ok(());
    };
    if !has_pointers(&value) {
        return rows.append(|row| reader.append_borrowed((&key, &value), row));
    }
    let loaded =
        Box::pin(load_and_decode(scan, vec![key], vec![Some(value)], ReadMode::Snapshot, exec)).await?;
    rows.extend(loaded.into_iter().flatten().map(|row| row.values));
    Ok(())
}

/// The row of each entry of an access path's index. The caller applies the scan's filter.
pub(super) async fn rows_of(
    scan: &Scan,
    access: &Access,
    entries: Entries,
    read_mode: ReadMode,
    exec: &mut Exec<'_>,
) -> Result<Vec<Option<StoredRow>>> {
    let (table, index) = (&scan.table, access.index_of(&scan.table));
    let read = |key, value| decode(scan, key, value);
    if access.index.is_none() {
        if entries.iter().any(|(_, row)| has_pointers(row)) {
            let (keys, rows) = entries.into_iter().map(|(key, row)| (key, Some(row))).unzip();
            return Box::pin(load_and_decode(scan, keys, rows, read_mode, exec)).await;
        }
        return collect_exact(entries.into_iter().map(|(key, value)| read(key, value).map(Some)));
    }
    let reader = scan.reader.as_ref().filter(|_| access.is_index_only);
    if let Some(reader) = reader.and_then(|reader| EntryReader::new(table, index, &reader.places)) {
        let row_keys = row_keys(scan, access);
        return collect_exact(
            entries.iter().map(|entry| reader.read(entry, row_keys.of(&entry.0, &entry.1)?).map(Some)),
        );
    }
    if let Some(reader) = reader
        .filter(|_| access.spatial.is_some())
        .and_then(|reader| PointReader::new(table, index, &reader.places))
    {
        let points = entries.iter().map_while(|entry| reader.read(entry).transpose());
        let points: Vec<_> = points.map(|row| row.map(Some)).collect::<Result<_>>()?;
        if points.len() == entries.len() {
            return Ok(points);
        }
    }
    let (keys, values) = stored_rows((scan, access), &entries, read_mode, exec).await?;
    if values.iter().flatten().any(|row| has_pointers(row)) {
        return Box::pin(load_and_decode(scan, keys, values, read_mode, exec)).await;
    }
    collect_exact(
        keys.into_iter().zip(values).map(|(key, value)| value.map(|value| read(key, value)).transpose()),
    )
}

/// The key and the stored row for each entry of an access path's secondary index.
pub(super) async fn stored_rows(
    (scan, access): (&Scan, &Access),
    entries: &Entries,
    read_mode: ReadMode,
    exec: &mut Exec<'_>,
) -> Result<(Vec<Bytes>, Vec<Option<Bytes>>)> {
    let row_keys = row_keys(scan, access);
    let keys = collect_exact(entries.iter().map(|(key, value)| row_keys.of(key, value)))?;
    let rows = get(&scan.table.rows, &keys, read_mode, exec).await?;
    Ok((keys, rows))
}

/// Collects with one allocation. `collect` into a `Result` ignores the length.
fn collect_exact<T>(items: impl ExactSizeIterator<Item = Result<T>>) -> Result<Vec<T>> {
    let mut all = Vec::with_capacity(items.len());
    for item in items {
        all.push(item?);
    }
    Ok(all)
}

/// Looks up the matches of the first left rows, at least one, with few requests. `page` is the number of entries to read of each range.
pub(super) async fn look_up_all<'p>(
    (scan, access): (&'p Scan, &'p Access),
    lefts: &[Row],
    page: usize,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Vec<Matches<'p>>> {
    let (index, read_mode) = (access.index_of(&scan.table), ReadMode::Snapshot);
    if let [left] = lefts
        && let Some(matches) = match_local((scan, access), left, outer, exec).await?
    {
        return Ok(vec![matches]);
    }
    let at_once = if access.is_whole_key(&scan.table) { KEYS_PER_REQUEST } else { RANGES_PER_REQUEST };
    let (mut wanted, mut numbers): (Vec<Vec<usize>>, BTreeMap<Keys, usize>) = Default::default();
    let parts = scan.table.parts(index);
    for left in lefts.iter().take(at_once) {
        exec.count_scans(&scan.table, access, 1);
        let keys = keys_with_parts(&scan.table, (access, &parts), left, outer, exec).await?;
        if keys.len() + numbers.len() > at_once {
            if wanted.is_empty() {
                let rest = ScanState::of_keys(scan, access, keys, outer.clone());
                return Ok(vec![Matches { rows: Vec::new(), rest: Some(Box::new(rest)) }]);
            }
            break;
        }
        let number = |keys| {
            let next = numbers.len();
            *numbers.entry(keys).or_insert(next)
        };
        wanted.push(keys.into_iter().map(number).collect());
    }

    // Either all are single keys, or all are ranges.
    let (mut points, mut ranges) = (Vec::new(), Vec::new());
    for keys in numbers.keys().cloned() {
        match keys {
            Keys::One(key) => points.push(key),
            Keys::Range(start, end) => {
                ranges.push(Range { keyspace: index.keyspace.clone(), start, end, limit: page, read_mode })
            }
        }
    }
    if let ([only], [range]) = (&wanted[..], &mut ranges[..])
        && only.len() == 1
        && let Some(matches) = match_local_range((scan, access), range, outer, exec).await?
    {
        return Ok(vec![matches]);
    }
    let (mut entries, mut owners, mut unread) = (Entries::new(), Vec::new(), vec![None; numbers.len()]);
    for ((key, value), number) in
        points.iter().zip(get(index, &points, read_mode, exec).await?).zip(numbers.values())
    {
        owners.extend(value.is_some().then_some(*number));
        entries.extend(value.map(|value| (key.clone(), value)));
    }
    if !ranges.is_empty() {
        for ((range, page), number) in
            ranges.iter().zip(exec.store.scan_all(ranges.clone()).await?).zip(numbers.values())
        {
            owners.extend(page.entries.iter().map(|_| *number));
            entries.extend(page.entries);
            unread[*number] = page.next.map(|next| Keys::Range(next, range.end.clone()));
        }
    }

    let (filter, mut found, mut removed) = (Each::new(&scan.filter), vec![Vec::new(); numbers.len()], 0);
    exec.pause(entries.len()).await?;
    for (row, number) in rows_of(scan, access, entries, read_mode, exec).await?.into_iter().zip(owners) {
        match row {
            Some(row) if filter.hold(&row.values, outer, exec).await? => found[number].push(row.values),
            _ => removed += 1,
        }
    }
    exec.note(place_of(scan), |scan| scan.left_out += removed);

    let matches = |numbers: Vec<usize>| {
        let unread: Vec<Keys> = numbers.iter().filter_map(|number| unread[*number].clone()).collect();
        Matches {
            rows: numbers.iter().flat_map(|number| &found[*number]).cloned().collect(),
            rest: (!unread.is_empty())
                .then(|| Box::new(ScanState::of_keys(scan, access, unread, outer.clone()))),
        }
    };
    Ok(wanted.into_iter().map(matches).collect())
}

/// The match of the only left row, if that names a primary key and this node has its row at once.
async fn match_local<'p>(
    (scan, access): (&Scan, &Access),
    left: &[Value],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Option<Matches<'p>>> {
    let is_by_key = access.index.is_none() && scan.access.index.is_none() && access.is_one_key(&scan.table);
    let Some(reader) = scan.row_reader().filter(|_| is_by_key) else { return Ok(None) };
    let mut rows = Vec::with_capacity(1);
    if read_key((scan, reader), (access, left), outer, &mut rows, exec)?.is_none() {
        return Ok(None);
    }
    Ok(Some(Matches { rows: filtered(scan, rows, outer, exec).await?, rest: None }))
}

/// The matches of the only left row, if this node has the first page of their range at once.
async fn match_local_range<'p>(
    (scan, access): (&'p Scan, &'p Access),
    range: &mut Range,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Option<Matches<'p>>> {
    let Some(reader) = scan.row_reader().filter(|_| !access.is_index_only) else { return Ok(None) };
    let (end, mut rows) = (range.end.clone(), Vec::new());
    let page = exec.store.scan_local(range, false);
    range.end = end;
    let Some(page) = page else { return Ok(None) };
    if rows_of_page((scan, reader), (access, &page), &mut rows, exec)?.is_none() {
        return Ok(None);
    }

    exec.pause(rows.len()).await?;
    let rest = page.next(false).map(|next| {
        Box::new(ScanState::of_keys(scan, access, vec![Keys::Range(next, range.end.clone())], outer.clone()))
    });
    Ok(Some(Matches { rows: filtered(scan, rows, outer, exec).await?, rest }))
}

/// The rows that pass a scan's filter.
async fn filtered(scan: &Scan, mut rows: Vec<Row>, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
    let Some(filter) = &scan.filter else { return Ok(rows) };
    let mut passed = 0;
    for position in 0..rows.len() {
        if exec.compute(filter, &rows[position], outer).await?.is_true() {
            rows.swap(passed, position);
            passed += 1;
        }
    }
    if passed < rows.len() {
        exec.note(place_of(scan), |scan| scan.left_out += (rows.len() - passed) as u64);
        rows.truncate(passed);
    }
    Ok(rows)
}

/// The row that has these values in a unique index, if there is one. Of its large values, only those of key columns are loaded.
pub(crate) async fn find_unique(
    exec: &mut Exec<'_>,
    table: &Arc<Table>,
    index: &Index,
    values: &[Value],
    read_mode: ReadMode,
) -> Result<Option<StoredRow>> {
    if !must_be_unique(table, index, values) {
        return Ok(None);
    }
    let (mut key, _) = entry_key(table, index, values, &Bytes::new());
    if index.id != table.rows.id {
        match exec.store.get(&index.keyspace, &key, read_mode).await? {
            Some(row) => key = row,
            None => return Ok(None),
        }
    }
    let mut rows = [exec.store.get(&table.rows.keyspace, &key, read_mode).await?];
    let (keys, is_wanted) = (std::slice::from_ref(&key), |_, column| table.is_key_column(column));
    load(&mut exec.store, &table.rows.keyspace, (keys, &mut rows[..]), read_mode, &is_wanted).await?;
    let [value] = rows;
    value.map(|value| read_row(table, key, value)).transpose()
}

/// [`Scan::unused`] for a scan that needs only the key columns, and `used`.
pub(crate) fn columns_beside_keys(table: &Table, used: &[u32]) -> Vec<u32> {
    let ids = table.columns.iter().filter(|column| column.ty().size() < 0).map(|column| column.id);
    ids.filter(|id| !used.contains(id) && !table.is_key_column(*id)).collect()
}

/// The conditions under which a column equals a value, as the value's own type compares them.
fn equals(column: Expr, value: &Value) -> Vec<Expr> {
    let ty = column.ty;
    let compare = |op, left: Expr, value: Value| {
        let right = Box::new(Expr::value(value, left.ty));
        Expr::new(Kind::Compare { op, left: Box::new(left), right }, Type::Bool)
    };
    match value {
        _ if let Some(collator) = value.collator() => {
            vec![compare(Comparison::Equal, column.collated(Some(collator)), value.clone())]
        }
        // Trailing spaces do not count. The range lets an index find the candidates: `!` follows the space.
        Value::Character(text) if ty != Type::Char => {
            let text = without_blanks(text);
            let padded =
                Expr::new(Kind::Cast { expr: Box::new(column.clone()), is_explicit: false }, Type::Char);
            vec![
                compare(Comparison::GreaterOrEqual, column.clone(), text.into()),
                compare(Comparison::Less, column, format!("{text}!").into()),
                compare(Comparison::Equal, padded, value.clone()),
            ]
        }
        // Cast to text, no `character` ends with a space.
        Value::Text(text) if ty == Type::Char && text.ends_with(' ') => {
            vec![compare(Comparison::Equal, column, Value::Null)]
        }
        _ => vec![compare(Comparison::Equal, column, as_in_column(value, ty))],
    }
}

/// The rows that have these values, as of [`ReadMode::Current`]. Of their large values, only those of key columns are loaded.
pub(crate) async fn rows_with(
    exec: &mut Exec<'_>,
    table: &Arc<Table>,
    columns: &[u32],
    values: &[Value],
) -> Result<Vec<StoredRow>> {
    let condition = |(id, value): (&u32, &Value)| {
        let place = table.place(*id)?;
        let column = &table.columns[place];
        Some(equals(Expr::column(place, column.ty(), column.modifier()), value))
    };
    let conditions: Vec<Expr> = columns.iter().zip(values).filter_map(condition).flatten().collect();
    // The conditions may imply the predicate of a partial index, such as `IS NOT NULL`.
    let may_help = |index: &Index| {
        index.only_if.is_some() && index.columns.first().is_some_and(|part| columns.contains(&part.column))
    };
    let predicates =
        if table.indexes.iter().any(may_help) { computed(table, exec.environment)? } else { Vec::new() };
    let mut scan = Scan {
        filter: Expr::all(conditions),
        order: Some(Direction::Forward),
        unused: columns_beside_keys(table, columns),
        ..Scan::new(table.clone(), predicates.into())
    };
    Optimizer::new(exec.environment, Options::default()).scan(&mut scan);
    let mut state = ScanState::new(&scan, Arc::from([]));
    state.read_mode = ReadMode::Current;
    // New keys are locked first: a lock taken between two pages would move the time that they show.
    exec.store.flush_inserts().await?;
    let mut all = Vec::new();
    while let Some(mut rows) = state.next_stored(exec).await? {
        exec.charge(rows.iter().flat_map(|row| &row.values).map(Value::weight).sum())?;
        all.append(&mut rows);
    }
    if table.compression().is_some() {
        all.extend(Box::pin(super::compressed::current_rows(&scan, exec)).await?);
    }
    Ok(all)
}
