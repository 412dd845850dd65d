//! The cluster as the operations of a transaction use it.

use crate::KeyRange;
use bytes::Bytes;
use trandb_api::KeyspaceName;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{KeyLockRequest, LockMode, LockReply, SpillPage, SpillRead};
use trandb_cluster::wire::{Page, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp, TxnId};

/// Committed data, timestamps and locks.
#[allow(async_fn_in_trait, reason = "callers know the implementation, and so whether its futures are `Send`")]
pub trait Storage {
    /// Resolves a keyspace's name. None is `default`.
    fn keyspace(&mut self, name: Option<&str>) -> Result<KeyspaceId, Error>;

    /// The same for a name that may know its result.
    fn bound_keyspace(&mut self, name: &KeyspaceName) -> Result<KeyspaceId, Error> {
        self.keyspace(Some(name))
    }

    /// Checks that memory and the keyspace's limits allow a put. A spilled transaction takes no further memory before its commit.
    async fn admit(&mut self, key: &EncodedKey, value: &Bytes, is_spilled: bool) -> Result<(), Error>;

    /// The default TTL of the key's keyspace.
    fn lifetime(&self, key: &EncodedKey) -> Option<Lifetime>;

    /// A timestamp above all that were issued before.
    async fn timestamp(&mut self) -> Result<Timestamp, Error>;

    /// Reads each key at its own timestamp.
    async fn read(&mut self, keys: Vec<(EncodedKey, Timestamp)>) -> Result<Vec<Option<Versioned>>, Error>;

    /// Reads the latest version of each key.
    async fn read_latest(&mut self, keys: Vec<EncodedKey>) -> Result<Vec<Option<Versioned>>, Error>;

    /// Reads keys at a new timestamp, and returns that too.
    async fn read_now(&mut self, keys: Vec<EncodedKey>)
    -> Result<(Timestamp, Vec<Option<Versioned>>), Error>;

    /// Reads the first page of a range. Without a timestamp, it takes a new one.
    async fn scan(
        &mut self,
        range: &KeyRange,
        limit: usize,
        at: Option<Timestamp>,
        keys_only: bool,
    ) -> Result<Page, Error>;

    /// Reads from the files of a spilled transaction.
    async fn read_spilled(&mut self, read: SpillRead) -> Result<SpillPage, Error>;

    /// Locks keys at their leaders, and reads them.
    async fn lock(&mut self, request: KeyLockRequest) -> Result<LockReply, Error>;

    /// Weakens locks, and releases those without a mode.
    async fn lower_locks(&mut self, txn: TxnId, keys: Vec<(EncodedKey, Option<LockMode>)>);
}
