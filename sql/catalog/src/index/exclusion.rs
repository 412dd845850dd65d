//! The index entries of an exclusion constraint, and the keys that its check locks and reads.
//!
//! Rows with equal values in the `=` columns form a *group*. In a B-tree or hash index, a group is a prefix of the ordinary entries. A GiST
//! index has these entries beside those that queries use, each with the row's key values as its value:
//!
//! ```text
//! with && or -|-   'x', digest of the group │ '/' │ cell of the last such column │ '/' │ row key
//! otherwise        'x', digest of the group │ '/' │ '/' │ digest of the first <> column, if any │ row key
//! ```
//!
//! A writer locks its [cells](super::cells) exclusively and their ancestors in share mode. A check reads only these cells and their
//! descendants, so its locks keep other writers out of all that it reads.

use super::cells::Extent;
use super::inverted::Inverted;
use super::kind::{Entry, IndexKind, IndexedRow};
use super::{RowKeys, kind_of};
use crate::definitions::{ExclusionOperator, Index, IndexMethod, Table};
use crate::encoding::{Cell, KeyBuilder, SEPARATOR, after, decode_row, encode_row};
use bytes::Bytes;
use sha2::{Digest, Sha256};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::range::{hull, intersection};
use trandb_sql_types::value::{Row, Value};

/// The first byte of the constraint's entries in a GiST index. The others begin with the position of a column.
const TAG: &[u8] = b"x";

/// The keys from the first up to but excluding the second.
pub type KeyRange = (Bytes, Option<Bytes>);

fn with_prefix(prefix: &Bytes) -> KeyRange {
    (prefix.clone(), after(prefix))
}

/// 128 bits of a key's SHA-256, without any separator.
fn digest(key: &KeyBuilder) -> Vec<u8> {
    let hash = Sha256::digest(key.as_bytes());
    format!("{:032x}", u128::from_be_bytes(std::array::from_fn(|at| hash[at]))).into_bytes()
}

/// The position of a row's key values in the index.
pub struct Location {
    /// The common prefix of the group's entries.
    group: Bytes,
    layout: Layout,
}

enum Layout {
    /// A B-tree or hash index.
    Plain,
    /// The digest of the `<>` column, which is empty if there is none.
    Digest(Vec<u8>),
    Cells(Vec<Extent>),
}

impl Location {
    fn cell_key(&self, cell: &[u8]) -> Bytes {
        [&self.group[..], cell, &[SEPARATOR]].concat().into()
    }

    pub fn group(&self) -> KeyRange {
        with_prefix(&self.group)
    }

    /// The key whose exclusive lock covers the whole group.
    pub fn group_lock(&self) -> Bytes {
        if matches!(self.layout, Layout::Plain) { self.group.clone() } else { self.cell_key(&[]) }
    }

    /// The keys that a writer locks, each with whether the lock is exclusive. A key may be repeated.
    pub fn locks(&self) -> Vec<(Bytes, bool)> {
        let Layout::Cells(extents) = &self.layout else { return vec![(self.group_lock(), true)] };
        let mut locks = Vec::new();
        for cell in extents.iter().flat_map(|extent| extent.cells()) {
            locks.extend(
                (0..=cell.len()).map(|length| (self.cell_key(&cell[..length]), length == cell.len())),
            );
        }
        locks
    }

    /// The keys of a row's entries. There is at least one.
    pub fn entry_keys(&self, row_key: &[u8]) -> Vec<Bytes> {
        match &self.layout {
            Layout::Plain => vec![[&self.group[..], row_key].concat().into()],
            Layout::Digest(digest) => vec![[&self.group_lock()[..], digest, row_key].concat().into()],
            Layout::Cells(extents) => {
                let cells = extents.iter().flat_map(|extent| extent.cells());
                cells.map(|cell| [&self.cell_key(&cell)[..], row_key].concat().into()).collect()
            }
        }
    }

    fn other_cells(&self, extent: Extent) -> KeyRange {
        let [start, end] = extent.other_cells().map(|name| Bytes::from([&self.group[..], &name].concat()));
        (start, Some(end))
    }

    /// The entries of the cells that begin between the bounds of the row's range, if it has one.
    pub fn between_bounds(&self) -> Option<KeyRange> {
        let Layout::Cells(extents) = &self.layout else { return None };
        Some((self.other_cells(*extents.first()?).0, self.other_cells(*extents.last()?).1))
    }

    /// The ranges in which every conflicting row has an entry.
    pub fn ranges(&self) -> Vec<KeyRange> {
        match &self.layout {
            Layout::Digest(digest) if !digest.is_empty() => {
                let own = Bytes::from([&self.group_lock()[..], digest].concat());
                let above = after(&own).map(|start| (start, after(&self.group)));
                std::iter::once((self.group.clone(), Some(own))).chain(above).collect()
            }
            Layout::Plain | Layout::Digest(_) => vec![self.group()],
            Layout::Cells(extents) => {
                let mut ranges = Vec::new();
                for extent in extents {
                    ranges.extend(extent.cells_around_start().map(|cell| with_prefix(&self.cell_key(&cell))));
                    ranges.push(self.other_cells(*extent));
                }
                ranges
            }
        }
    }
}

/// An exclusion constraint. Its methods take the values of the key columns, in their order.
#[derive(Clone, Copy)]
pub struct Exclusion<'a> {
    pub table: &'a Table,
    pub index: &'a Index,
}

impl Exclusion<'_> {
    fn is_gist(self) -> bool {
        self.index.options.method == IndexMethod::Gist
    }

    fn key(self, values: &[Value], positions: impl IntoIterator<Item = usize>) -> KeyBuilder {
        let mut key = KeyBuilder::default();
        positions.into_iter().for_each(|at| key.push(&values[at], self.table.part(&self.index.columns[at])));
        key
    }

    /// The key values of a row. None if the row can conflict with no other.
    pub fn values_of(self, row: &[Value]) -> Option<Row> {
        if !self.table.is_in(self.index, row) {
            return None;
        }
        let elements = self.index.columns.iter().zip(&self.index.options.exclusion);
        let values = elements.map(|(part, operator)| {
            let value = &row[self.table.place(part.column)?];
            let is_exempt = value.is_null() || operator.compares_bounds() && value.ranges().is_empty();
            (!is_exempt).then(|| value.clone())
        });
        values.collect()
    }

    pub fn locate(self, values: &[Value]) -> Location {
        let operators = &self.index.options.exclusion;
        let with = |operator| (0..operators.len()).filter(move |at| operators[*at] == operator);
        let equal = self.key(values, with(ExclusionOperator::Equal));
        if !self.is_gist() {
            return Location { group: kind_of(self.index).search_key(equal).finish(), layout: Layout::Plain };
        }

        let layout = match operators.iter().rposition(|operator| operator.compares_bounds()) {
            Some(at) => Layout::Cells(Extent::of_ranges(values[at].ranges())),
            None => {
                let unequal = with(ExclusionOperator::NotEqual).next();
                Layout::Digest(unequal.map(|at| digest(&self.key(values, [at]))).unwrap_or_default())
            }
        };
        Location { group: [TAG, &digest(&equal), &[SEPARATOR]].concat().into(), layout }
    }

    /// Whether two rows of one group conflict.
    pub fn conflicts(self, left: &[Value], right: &[Value]) -> bool {
        self.index.options.exclusion.iter().enumerate().all(|(at, operator)| match operator {
            ExclusionOperator::Equal => true,
            ExclusionOperator::NotEqual => {
                self.key(left, [at]).as_bytes() != self.key(right, [at]).as_bytes()
            }
            ExclusionOperator::Overlaps => !intersection(left[at].ranges(), right[at].ranges()).is_empty(),
            ExclusionOperator::Adjacent => hull(left[at].ranges())
                .zip(hull(right[at].ranges()))
                .is_some_and(|(left, right)| left.is_adjacent_to(&right)),
        })
    }

    /// The key values in the value of an entry. None unless the index is a GiST index.
    pub fn decode(self, entry: &Bytes) -> Result<Option<Row>> {
        if !self.is_gist() {
            return Ok(None);
        }
        let mut values = vec![Value::Null; self.index.columns.len()];
        decode_row(entry.clone(), &mut values, |number| {
            let at = (number as usize).checked_sub(1)?;
            Some((at, self.table.part(self.index.columns.get(at)?).ty))
        })?;
        Ok(Some(values))
    }

    /// All entries of the constraint.
    pub fn all_entries(self) -> KeyRange {
        with_prefix(&Bytes::from_static(if self.is_gist() { TAG } else { &[] }))
    }

    /// Splits an entry's key into its group and cell, and a rest that identifies the row. Two rows can conflict only if they have entries
    /// of which one's first part begins with the other's.
    pub fn split(self, key: &Bytes) -> Result<(Bytes, Bytes)> {
        let length = match self.is_gist() {
            true => memchr::memchr_iter(SEPARATOR, key).nth(1).unwrap_or(0),
            false => key.len() - RowKeys::new(self.table, self.index).of(key, &Bytes::new())?.len(),
        };
        Ok((key.slice(..length), key.slice(length..)))
    }
}

/// The GiST index of an exclusion constraint.
pub(super) struct ExclusionIndex;

impl IndexKind for ExclusionIndex {
    fn entries(&self, row: IndexedRow<'_>) -> Vec<Entry> {
        let (mut entries, constraint) =
            (Inverted.entries(row), Exclusion { table: row.table, index: row.index });
        if let Some(values) = constraint.values_of(row.values) {
            let cells = (1..).zip(row.key_cells()).map(|(id, cell)| Cell { id, ..cell });
            // A value that cannot be stored fails the write of the row itself.
            let value = encode_row(cells, &[]).unwrap_or_default();
            let keys = constraint.locate(&values).entry_keys(row.key);
            entries.extend(keys.into_iter().map(|key| Entry { value: value.clone(), ..Entry::of_key(key) }));
            entries.sort_unstable();
            entries.dedup();
        }
        entries
    }
}
