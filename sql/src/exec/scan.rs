//! Reading a table: by single keys where all of a unique key is known, else by ranges.

use super::gather::Each;
use super::sent::Sent;
use super::stored::{is_alone, row_of_entry};
use super::{Exec, Outer, Row, StoredRow, place_of, read_row, within};
use crate::catalog::{Index, Table};
use crate::errand::{Errand, Sieve};
use crate::error::Result;
use crate::expr::{Comparison, Expr, Kind};
use crate::plan::{Access, Many, Scan, choose_access};
use crate::store::{KeyBuilder, Range, Reading};
use crate::types::Type;
use crate::value::{Value, as_in_column, compare, without_blanks};
use bytes::Bytes;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// Keys that the first page of a range asks for, and the last ones.
const PAGE_MIN: usize = 64;
const PAGE_MAX: usize = 4096;

/// Pages of a range that are read before its rest is left to those who have it.
const PAGES_HERE: usize = 3;

/// Some keys of an index.
#[derive(Debug)]
pub(super) enum Keys {
    /// One.
    One(Bytes),
    /// Those from the first to before the last.
    Range(Bytes, Option<Bytes>),
}

/// A scan that has begun.
pub(crate) struct ScanState<'p> {
    scan: &'p Scan,
    outer: Outer,
    /// None before the values are known that say which keys are read.
    keys: Option<VecDeque<Keys>>,
    page: usize,
    /// Pages that were read.
    pages: usize,
    /// The scan's condition, after the first page.
    filter: Option<Expr>,
    /// As of when it reads.
    how: Reading,
    /// The rest of the rows, once there are so many that others look for them.
    sent: Option<Sent<'p>>,
    /// For those rows: columns, and the sieves that joins above have made for them.
    sieves: Vec<(usize, Sieve)>,
}

/// The first key behind all that begin with these bytes.
fn behind(mut prefix: Vec<u8>) -> Option<Bytes> {
    while let Some(last) = prefix.pop() {
        if last < 0xff {
            prefix.push(last + 1);
            return Some(prefix.into());
        }
    }
    None
}

/// The keys that begin with these columns, and where a bound asks for it, not all of them.
fn range(
    table: &Table,
    index: &Index,
    equal: &[Value],
    lower: Option<&(Value, bool)>,
    upper: Option<&(Value, bool)>,
) -> Keys {
    let parts = table.parts(index);
    let prefix = |last: Option<&Value>| {
        let mut key = KeyBuilder::default();
        equal.iter().chain(last).zip(&parts).for_each(|(value, part)| key.push(value, *part));
        key.finish().to_vec()
    };
    // Where greater values come first, the bounds change places.
    let descending = parts.get(equal.len()).is_some_and(|part| part.descending);
    let (first, last) = if descending { (upper, lower) } else { (lower, upper) };
    let start = match first {
        None => prefix(None).into(),
        Some((value, true)) => prefix(Some(value)).into(),
        Some((value, false)) => behind(prefix(Some(value))).unwrap_or_default(),
    };
    let end = match last {
        Some((value, true)) => behind(prefix(Some(value))),
        Some((value, false)) => Some(prefix(Some(value)).into()),
        // A comparison never holds for NULL, which comes last, or first where the order is turned.
        None if first.is_some() && !descending => {
            let null = prefix(Some(&Value::Null));
            Some(null.into())
        }
        None => behind(prefix(None)),
    };
    Keys::Range(start, end)
}

impl Scan {
    fn read(&self, key: Bytes, value: Bytes) -> Result<StoredRow> {
        match &self.reader {
            Some(reader) => reader.read(key, value),
            None => read_row(&self.table, key, value),
        }
    }
}

impl<'p> ScanState<'p> {
    pub(crate) fn new(scan: &'p Scan, outer: Outer) -> Self {
        Self {
            scan,
            outer,
            keys: None,
            page: PAGE_MIN,
            pages: 0,
            filter: None,
            how: Reading::Snapshot,
            sent: None,
            sieves: Vec::new(),
        }
    }

    /// See [`super::Running::sieve`].
    pub(super) fn sieve(&mut self, column: usize, make: &dyn Fn() -> Option<Sieve>) {
        if self.scan.is_long() {
            self.sieves.extend(make().map(|sieve| (column, sieve)));
        }
    }

    pub(super) async fn find_keys(&self, exec: &mut Exec<'_>) -> Result<VecDeque<Keys>> {
        let table = &self.scan.table;
        let access: &Access = &self.scan.access;
        let index = access.index_of(table);
        let mut equal = Vec::with_capacity(access.equal.len());
        for expr in &access.equal {
            equal.push(exec.compute(expr, &[], &self.outer).await?);
        }
        if equal.iter().any(Value::is_null) {
            return Ok(VecDeque::new());
        }
        let mut bounds = [None, None];
        for (found, bound) in bounds.iter_mut().zip([&access.lower, &access.upper]) {
            if let Some(bound) = bound {
                let value = exec.compute(&bound.expr, &[], &self.outer).await?;
                if value.is_null() {
                    return Ok(VecDeque::new());
                }
                *found = Some((value, bound.is_included));
            }
        }
        let mut lists = vec![equal];
        if let Some(many) = &access.many {
            let mut values = match many {
                Many::List(list) => {
                    let mut values = Vec::with_capacity(list.len());
                    for expr in list {
                        values.push(exec.compute(expr, &[], &self.outer).await?);
                    }
                    values
                }
                Many::Array(array) => match exec.compute(array, &[], &self.outer).await? {
                    Value::Array(array) => array.elements.clone(),
                    _ => Vec::new(),
                },
            };
            values.retain(|value| !value.is_null());
            values.sort_by(compare);
            values.dedup_by(|left, right| compare(left, right).is_eq());
            let first = lists.remove(0);
            lists = values.into_iter().map(|value| first.iter().cloned().chain([value]).collect()).collect();
        }
        let key = |equal: Vec<Value>| {
            if index.is_unique && equal.len() == index.columns.len() {
                let mut key = KeyBuilder::default();
                equal.iter().zip(table.parts(index)).for_each(|(value, part)| key.push(value, part));
                return Keys::One(key.finish());
            }
            range(table, index, &equal, bounds[0].as_ref(), bounds[1].as_ref())
        };
        Ok(lists.into_iter().map(key).collect())
    }

    /// Those of the rows for which the scan's condition holds.
    async fn fitting(&mut self, rows: Vec<StoredRow>, exec: &mut Exec<'_>) -> Result<Vec<StoredRow>> {
        let Some(filter) = &self.scan.filter else { return Ok(rows) };
        let filter = match self.page {
            PAGE_MIN => filter,
            _ => self.filter.get_or_insert_with(|| exec.computed_once(filter)),
        };
        let filter = Each::new([filter]);
        let mut fitting = Vec::with_capacity(rows.len());
        for row in rows {
            if filter.hold(&row.values, &self.outer, exec).await? {
                fitting.push(row);
            }
        }
        Ok(fitting)
    }

    /// The next rows with their keys, perhaps none as yet; none at the end.
    pub(crate) async fn next_stored(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<StoredRow>>> {
        if self.keys.is_none() {
            self.keys = Some(VecDeque::new());
            if !self.outer.is_empty()
                && let Some(rows) = exec.look_up(self.scan, &self.outer).await?
            {
                let found = self.fitting(rows, exec).await?;
                return Ok(Some(found).filter(|found| !found.is_empty()));
            }
            self.keys = Some(self.find_keys(exec).await?);
        }
        let table = &self.scan.table;
        let index = self.scan.access.index_of(table);
        let is_direct = self.scan.access.index.is_none();
        let how = self.how;
        let mut found = Vec::new();
        loop {
            exec.check()?;
            let Some(keys) = self.keys.as_mut().and_then(VecDeque::pop_front) else {
                return if found.is_empty() { Ok(None) } else { Ok(Some(found)) };
            };
            let entries = match keys {
                Keys::One(key) => {
                    let value = exec.store.get(&index.keyspace, key.clone(), how).await?;
                    value.into_iter().map(|value| (key.clone(), value)).collect()
                }
                Keys::Range(start, end) => {
                    let range = Range {
                        keyspace: index.keyspace.clone(),
                        start,
                        end: end.clone(),
                        limit: self.page,
                        how,
                    };
                    let page = exec.store.scan(range).await?;
                    self.page = (self.page * 4).min(PAGE_MAX);
                    self.pages += 1;
                    if let (Some(next), Some(keys)) = (page.next, &mut self.keys) {
                        keys.push_front(Keys::Range(next, end));
                    }
                    page.entries
                }
            };
            let rows = if is_direct {
                entries
            } else {
                let keys = entries.iter().map(|(key, value)| row_of_entry(table, index, key, value));
                let keys: Vec<Bytes> = keys.collect::<Result<_>>()?;
                let values = match keys.is_empty() {
                    true => Vec::new(),
                    false => exec.store.get_all(&table.rows.keyspace, keys.clone(), how).await?,
                };
                keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))).collect()
            };
            let rows = rows.into_iter().map(|(key, value)| self.scan.read(key, value));
            let rows: Vec<StoredRow> = rows.collect::<Result<_>>()?;
            let count = rows.len();
            exec.pause(count).await?;
            found = self.fitting(rows, exec).await?;
            exec.note(place_of(self.scan), |scan| scan.left_out += (count - found.len()) as u64);
            if !found.is_empty() || self.pages == PAGES_HERE {
                return Ok(Some(found));
            }
        }
    }

    /// Leaves what is left of a long range to those who have it.
    async fn send_rest(&mut self, exec: &mut Exec<'_>) -> Result<()> {
        let Some([Keys::Range(..)]) = self.keys.as_mut().map(|keys| &*keys.make_contiguous()) else {
            return Ok(());
        };
        let Some(errand) = Errand::of_scan(self.scan, std::mem::take(&mut self.sieves), exec)? else {
            return Ok(());
        };
        let Some(Keys::Range(start, end)) = self.keys.as_mut().and_then(VecDeque::pop_front) else {
            unreachable!("it was looked at");
        };
        self.sent = Sent::of_range(self.scan, errand, (start.clone(), end.clone()), exec).await?;
        if self.sent.is_none() {
            self.keys = Some([Keys::Range(start, end)].into());
        }
        Ok(())
    }

    /// The next rows; none at the end.
    pub(crate) async fn next(&mut self, exec: &mut Exec<'_>) -> Result<Option<Vec<Row>>> {
        if self.pages == PAGES_HERE {
            self.pages += 1;
            Box::pin(self.send_rest(exec)).await?;
        }
        if let Some(sent) = &mut self.sent {
            return sent.next(exec).await;
        }
        let rows = self.next_stored(exec).await?;
        Ok(rows.map(|rows| rows.into_iter().map(|row| row.values).collect()))
    }
}

impl Exec<'_> {
    /// The rows of a scan that [asks for one key](Scan::reads_one_key), for each of these rows around it: all keys are asked for together.
    pub(super) async fn read_for_each(
        &mut self,
        scan: &Scan,
        lefts: &[Row],
        outer: &Outer,
    ) -> Result<Vec<Vec<Row>>> {
        let mut around = Vec::with_capacity(lefts.len());
        let mut places = Vec::with_capacity(lefts.len());
        let (mut keys, mut known) = (Vec::new(), HashMap::new());
        for left in lefts {
            let outer = within(outer, left);
            let key = key_of(scan, &outer, self).await?;
            places.push(key.map(|key| {
                *known.entry(key).or_insert_with_key(|key| {
                    keys.push(key.clone());
                    keys.len() - 1
                })
            }));
            around.push(outer);
        }
        let table = &scan.table;
        let values = match keys.is_empty() {
            true => Vec::new(),
            false => self.store.get_all(&table.rows.keyspace, keys.clone(), Reading::Snapshot).await?,
        };
        let mut rows: Vec<Option<StoredRow>> = Vec::with_capacity(keys.len());
        for (key, value) in keys.into_iter().zip(values) {
            rows.push(value.map(|value| scan.read(key, value)).transpose()?);
        }
        let filter = Each::new(&scan.filter);
        let mut all = Vec::with_capacity(lefts.len());
        let mut count = 0;
        for (place, outer) in places.into_iter().zip(&around) {
            let mut found = Vec::new();
            if let Some(row) = place.and_then(|place| rows[place].as_ref())
                && filter.hold(&row.values, outer, self).await?
            {
                found.push(row.values.clone());
            }
            count += found.len();
            all.push(found);
        }
        self.note(place_of(scan), |scan| scan.left_out += (lefts.len() - count) as u64);
        Ok(all)
    }
}

/// The key of the only row that a scan [asks for](Scan::reads_one_key); none where a part of it is NULL.
pub(crate) async fn key_of(scan: &Scan, outer: &Outer, exec: &mut Exec<'_>) -> Result<Option<Bytes>> {
    let keys = ScanState::new(scan, outer.clone()).find_keys(exec).await?;
    Ok(keys.into_iter().find_map(|keys| match keys {
        Keys::One(key) => Some(key),
        Keys::Range(..) => None,
    }))
}

/// The row that has these values in a unique index, if there is one.
pub(crate) async fn find_unique(
    exec: &mut Exec<'_>,
    table: &Arc<Table>,
    index: &Index,
    values: &[Value],
    how: Reading,
) -> Result<Option<StoredRow>> {
    if !is_alone(table, index, values) {
        return Ok(None);
    }
    let (mut key, _) = super::entry_key(table, index, values, &Bytes::new());
    if index.id != table.rows.id {
        match exec.store.get(&index.keyspace, key, how).await? {
            Some(row) => key = row,
            None => return Ok(None),
        }
    }
    let value = exec.store.get(&table.rows.keyspace, key.clone(), how).await?;
    value.map(|value| read_row(table, key, value)).transpose()
}

/// The conditions under which a column equals a value, as the value's own type compares them.
fn equals(column: Expr, value: &Value) -> Vec<Expr> {
    let ty = column.ty;
    let compare = |op, left: Expr, value: Value| {
        let right = Box::new(Expr::value(value, left.ty));
        Expr::new(Kind::Compare { op, left: Box::new(left), right }, Type::Bool)
    };
    match value {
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

/// The rows that have these values, as of [`Reading::Current`].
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
    let access = choose_access(table, &conditions);
    let computed = Arc::from([]);
    let scan = Scan {
        table: table.clone(),
        access,
        filter: Expr::all(conditions),
        computed,
        reader: None,
        keeps_order: true,
    };
    let mut state = ScanState::new(&scan, Arc::from([]));
    state.how = Reading::Current;
    // New keys are locked first: a lock taken between two pages would move the time that they show.
    exec.store.settle_new().await?;
    let mut all = Vec::new();
    while let Some(mut rows) = state.next_stored(exec).await? {
        exec.charge(rows.iter().flat_map(|row| &row.values).map(Value::weight).sum())?;
        all.append(&mut rows);
    }
    Ok(all)
}
