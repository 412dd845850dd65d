//! The changes of a published table that [legacy decoding](crate::definitions::Catalog::has_legacy_decoding) cannot derive from the committed rows.
//!
//! A record is written to its table's keyspace, and expires soon. Slots read it from the history.

use bytes::{Buf, BufMut, Bytes};
use std::time::Duration;
use trandb_sql_types::error::{Result, SqlError};

/// The prefix of their keys. Other readers skip them as large values, which they precede because no row's key starts with zero.
pub const RECORDS: &[u8] = &[u8::MAX, 0];

/// The first key after them.
pub const RECORDS_END: &[u8] = &[u8::MAX, 1];

/// The key of an empty record that precedes all others. It says that its transaction has not logged all changes of the table.
pub const INCOMPLETE_LOG: &[u8] = b"\xff\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";

/// The header of a logged change that no late publication sends. Zero is that of a transient row.
const WITHOUT_LATE_PUBLICATIONS: u32 = u32::MAX;

/// How long a record counts as live data.
pub const RECORD_LIFETIME: Duration = Duration::from_secs(10);

/// A row's key, and the stored row with its large values inline.
pub type RecordedRow = (Bytes, Bytes);

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct LegacyRecord {
    /// For a logged change, the number of the table's [late publications](crate::definitions::publications::LatePublications) that
    /// send it. None for a transient row: the transaction has inserted `old`, and deleted it.
    pub late_publications: Option<u32>,
    pub old: Option<RecordedRow>,
    pub new: Option<RecordedRow>,
}

impl LegacyRecord {
    /// The number, and each key and row after its length. An absent row has an empty key.
    pub fn encode(self) -> Bytes {
        let mut out = Vec::new();
        out.put_u32(match self.late_publications {
            None => 0,
            Some(0) => WITHOUT_LATE_PUBLICATIONS,
            Some(count) => count,
        });
        for (key, row) in [self.old, self.new].map(Option::unwrap_or_default) {
            for part in [key, row] {
                out.put_u32(part.len() as u32);
                out.extend_from_slice(&part);
            }
        }
        out.into()
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self> {
        let late_publications = match take(&mut bytes, size_of::<u32>())?.get_u32() {
            0 => None,
            WITHOUT_LATE_PUBLICATIONS => Some(0),
            count => Some(count),
        };
        Ok(Self { late_publications, old: take_row(&mut bytes)?, new: take_row(&mut bytes)? })
    }

    /// The row, if it is a transient one.
    pub fn transient_row(self) -> Option<RecordedRow> {
        self.old.filter(|_| self.late_publications.is_none())
    }
}

fn take(bytes: &mut Bytes, length: usize) -> Result<Bytes> {
    if bytes.len() < length {
        return Err(SqlError::internal("a change record is truncated"));
    }
    Ok(bytes.split_to(length))
}

fn take_part(bytes: &mut Bytes) -> Result<Bytes> {
    let length = take(bytes, size_of::<u32>())?.get_u32();
    take(bytes, length as usize)
}

fn take_row(bytes: &mut Bytes) -> Result<Option<RecordedRow>> {
    let (key, row) = (take_part(bytes)?, take_part(bytes)?);
    Ok((!key.is_empty()).then_some((key, row)))
}
