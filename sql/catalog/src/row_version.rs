//! The version of a row: which transaction has written it, and which row it is a version of.
//!
//! It is stored as the cell of column number zero, which no other column uses: a row ID with that number is in the key.
//! Compressed rows have no version, nor have those that were written below cluster version 8.

use crate::definitions::{Column, Table};
use std::sync::LazyLock;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Value;

/// The name of the system column that shows the writing transaction.
pub const XMIN: &str = "xmin";

/// The number of the version's cell in a stored row.
pub(crate) const VERSION_CELL: u32 = 0;

/// The column that follows those of the table in a scan.
static VERSION_COLUMN: LazyLock<Column> = LazyLock::new(|| Column {
    id: u32::MAX,
    name: XMIN.to_owned(),
    type_id: Type::Int8.oid(),
    modifier: -1,
    missing: Some("0".to_owned()),
    is_hidden: true,
    ..Column::default()
});

/// Bits 0 to 31 are `xmin`. Bits 32 to 62 are the [identity](Self::identity) of a row that was updated. The sign is never stored:
/// see [`Self::superseding`].
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct RowVersion(i64);

impl RowVersion {
    pub const NONE: Self = Self(0);

    /// The version of the rows that a transaction inserts. As in PostgreSQL, IDs below 3 are reserved.
    pub fn inserted_by(transaction_id: i64) -> Self {
        Self((transaction_id as u32).max(3).into())
    }

    /// The version after this one of the row with this key, written by a transaction whose inserted rows have the version `writer`.
    #[must_use]
    pub fn updated_by(self, writer: Self, key: &[u8]) -> Self {
        Self(i64::from(self.identity(key)) << 32 | i64::from(writer.xmin()))
    }

    /// Zero for a row without a version.
    pub fn xmin(self) -> u32 {
        self.0 as u32
    }

    /// A number that all versions of a row share, also after its key has changed. Another row with the same key has another one.
    pub fn identity(self, key: &[u8]) -> u32 {
        match (self.0 & i64::MAX) >> 32 {
            0 => (checksum(&[&self.xmin().to_le_bytes(), key]) >> 1).max(1),
            identity => identity as u32,
        }
    }

    /// Pairs of a mask and the bits under it. This version and the later ones of the row with this key match one of them.
    pub fn patterns(self, key: &[u8]) -> [(i64, i64); 2] {
        [(i64::MAX, self.0 & i64::MAX), (i64::from(i32::MAX) << 32, i64::from(self.identity(key)) << 32)]
    }

    /// Marks a version that is newer than the statement's snapshot, for a recheck. It is negative, which makes `ctid` NULL.
    #[must_use]
    pub fn superseding(self, is_superseding: bool) -> Self {
        Self(if is_superseding { self.0 | i64::MIN } else { self.0 & i64::MAX })
    }

    /// Reads the version column of a scan. None for the row that an outer join adds.
    pub fn of(value: &Value) -> Option<Self> {
        value.as_int().map(Self)
    }
}

impl From<RowVersion> for Value {
    fn from(version: RowVersion) -> Self {
        Self::Int(version.0)
    }
}

/// FNV-1a. Its results are stored, so it must not change.
pub fn checksum(parts: &[&[u8]]) -> u32 {
    let step = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let sum = parts.iter().copied().flatten().fold(0xcbf2_9ce4_8422_2325, step);
    (sum >> 32 ^ sum) as u32
}

/// The column at an ordinal of a scan: one of the table, or the version after them.
pub fn scan_column(table: &Table, ordinal: usize) -> &Column {
    table.columns.get(ordinal).unwrap_or(&VERSION_COLUMN)
}
