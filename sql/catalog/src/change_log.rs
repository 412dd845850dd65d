//! The change log: a transaction's changes to published tables, in order.
//!
//! Records are written to [`CHANGES`], which the store keeps in the partitions of their rows. Only replication slots read them.

use crate::definitions::ObjectId;
use crate::store::{KeyspaceName, Mutation};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
pub use trandb_api::txn::RecordHome;
use trandb_sql_types::error::{Result, SqlError};

/// The keyspace of the puts that write records. It cannot be read.
pub static CHANGES: LazyLock<KeyspaceName> = LazyLock::new(|| "sql-changes".into());

/// A longer record is stored in several values, each after a byte that says whether it is the last.
const PIECE_BYTES: usize = 512 << 10;

/// A row's key and its stored form. A large value that it points to was committed before the transaction.
pub type LoggedRow = (Bytes, Bytes);

/// One step of a transaction. Variant names are short, because every record repeats one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    #[serde(rename = "I")]
    Insert { table: ObjectId, new: LoggedRow },
    /// Without `old`, the replica identity is unchanged.
    #[serde(rename = "U")]
    Update { table: ObjectId, old: Option<LoggedRow>, new: LoggedRow },
    #[serde(rename = "D")]
    Delete { table: ObjectId, old: LoggedRow },
    #[serde(rename = "T")]
    Truncate { tables: Vec<ObjectId>, cascade: bool, restarts_identity: bool },
    /// The catalog records that the transaction has changed since its last such step. None for a dropped object.
    #[serde(rename = "C")]
    Definitions(Vec<(ObjectId, Option<Bytes>)>),
    /// Of `pg_logical_emit_message`.
    #[serde(rename = "M")]
    Message { is_transactional: bool, prefix: String, content: Bytes },
}

impl Change {
    /// Whether its record is [exempt](RecordHome::is_exempt). Only a message comes without a write that is checked.
    pub fn is_exempt(&self) -> bool {
        !matches!(self, Self::Message { .. })
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRecord {
    /// The key of its database.
    pub database: ObjectId,
    pub change: Change,
}

fn malformed(error: impl std::fmt::Display) -> SqlError {
    SqlError::internal(format!("a change record is malformed: {error}"))
}

impl ChangeRecord {
    /// The values that store it, in order.
    pub fn encode(&self) -> Result<Vec<Bytes>> {
        let mut bytes = Vec::with_capacity(256);
        bytes.push(true.into());
        rmp_serde::encode::write(&mut bytes, self).map_err(malformed)?;
        if bytes.len() <= PIECE_BYTES {
            return Ok(vec![bytes.into()]);
        }
        let pieces = bytes[1..].chunks(PIECE_BYTES).enumerate();
        let last = pieces.len() - 1;
        Ok(pieces.map(|(nth, piece)| [&[u8::from(nth == last)], piece].concat().into()).collect())
    }

    /// Whether a stored value ends its record.
    pub fn is_last(value: &[u8]) -> bool {
        value.first() != Some(&0)
    }

    /// The inverse of [`Self::encode`].
    pub fn decode(values: &[Bytes]) -> Result<Self> {
        let pieces = Vec::from_iter(values.iter().map(|value| value.get(1..).unwrap_or_default()));
        match pieces[..] {
            [only] => rmp_serde::from_slice(only),
            _ => rmp_serde::from_slice(&pieces.concat()),
        }
        .map_err(malformed)
    }
}

/// The write of a value of the log, in the partition of a key.
pub fn record_mutation(home: RecordHome, key: &[u8], value: Bytes) -> Mutation {
    Mutation {
        record: Some(Box::new(home)),
        ..Mutation::new(CHANGES.clone(), Bytes::copy_from_slice(key), Some(value), false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_any_size_are_read_back() {
        for length in (PIECE_BYTES - 24..PIECE_BYTES + 4).chain([0, 3 * PIECE_BYTES]) {
            let change = Change::Insert { table: 7, new: ("key".into(), vec![0; length].into()) };
            let record = ChangeRecord { database: 1, change };
            let values = record.encode().unwrap();
            assert_eq!(values.iter().position(|value| ChangeRecord::is_last(value)), Some(values.len() - 1));
            assert_eq!(ChangeRecord::decode(&values).unwrap(), record);
        }
    }

    /// Slots read what earlier builds have written.
    #[test]
    fn the_format_is_stable() {
        let change = Change::Update { table: 7, old: None, new: ("k".into(), "v".into()) };
        let values = ChangeRecord { database: 1, change }.encode().unwrap();
        assert_eq!(values, [&b"\x01\x92\x01\x81\xa1U\x93\x07\xc0\x92\xc4\x01k\xc4\x01v"[..]]);
    }
}
