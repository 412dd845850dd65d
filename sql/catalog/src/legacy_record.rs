//! The changes of a published table that [legacy decoding](crate::definitions::Catalog::has_legacy_decoding) cannot derive from the committed rows.
//!
//! Only releases before cluster version 12 write these records, to the table's keyspace, where they soon expire. Slots read them from the history.

use bytes::{Buf, Bytes};
use trandb_sql_types::error::{Result, SqlError};

/// The prefix of the records' keys. Other readers skip them as large values, which they precede because no row's key starts with zero.
pub const RECORDS: &[u8] = &[u8::MAX, 0];

/// The first key after the records.
pub const RECORDS_END: &[u8] = &[u8::MAX, 1];

/// The header of a logged change that no late publication sends. Zero is that of a transient row.
const WITHOUT_LATE_PUBLICATIONS: u32 = u32::MAX;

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
    /// A record holds the number, and then each key and row after its length. An absent row has an empty key.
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
