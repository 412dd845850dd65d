//! The steps of a range delete: a transaction scans pages of keys, and deletes each page in one operation.

use super::request::{TxnKey, TxnOp, TxnWrite};
use crate::condition::Condition;
use crate::read::{Entry, ScanRequest};
use trandb_api::Error;

const PAGE_KEYS: u32 = 2000;

impl ScanRequest {
    /// The scan that finds the keys to delete. A forgotten bound is an error.
    #[doc(hidden)]
    pub fn for_deletion(self) -> Result<Self, Error> {
        if self.prefix.is_empty() && self.start.is_none() && self.end.is_none() {
            return Err(Error::invalid(
                "a range delete needs a prefix or a bound; an empty start selects all keys",
            ));
        }
        Ok(Self { keys_only: true, limit: PAGE_KEYS, ..self })
    }
}

impl TxnOp {
    /// Deletes the keys of a page.
    pub fn delete_all(entries: Vec<Entry>, keyspace: Option<&str>) -> Self {
        let delete = |entry: Entry| {
            let key = TxnKey { key: entry.key, keyspace: keyspace.map(str::to_owned) };
            TxnWrite { key, value: None, condition: Condition::Any, lifetime: None }
        };
        Self::Writes(entries.into_iter().map(delete).collect())
    }
}
