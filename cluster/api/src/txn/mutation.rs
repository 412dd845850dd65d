//! Writes.

use crate::{KeyspaceName, Lifetime};
use bytes::Bytes;

/// The write of one key.
#[derive(Debug, Clone)]
pub struct Mutation {
    /// The keyspace.
    pub keyspace: KeyspaceName,
    /// The key.
    pub key: Bytes,
    /// The new value, or `None` to delete the key.
    pub value: Option<Bytes>,
    /// The key must not exist yet.
    pub is_new: bool,
    /// The value's lifetime; `None` uses the keyspace's default.
    pub lifetime: Option<Lifetime>,
    /// Set if the value is a change record. It is then stored in the partition of the key, and the mutation's own keyspace is not used.
    pub record: Option<Box<RecordHome>>,
}

/// Where a change record is stored.
#[derive(Debug, Clone)]
pub struct RecordHome {
    /// The keyspace of the mutation's key.
    pub keyspace: KeyspaceName,
    /// The records of a transaction have ascending numbers, from zero.
    pub number: u64,
    /// It describes another write, which has been checked against the limits and quotas.
    pub is_exempt: bool,
}

impl Mutation {
    /// A write of an ordinary key.
    #[inline]
    pub fn new(keyspace: KeyspaceName, key: Bytes, value: Option<Bytes>, is_new: bool) -> Self {
        Self { keyspace, key, value, is_new, lifetime: None, record: None }
    }

    /// The size of its key and value.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.key.len() + self.value.as_ref().map_or(0, Bytes::len)
    }
}
