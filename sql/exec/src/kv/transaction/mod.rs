//! The transaction in which SQL statements run.
//!
//! ```text
//! SqlTransaction: write buffer, statement views ──┬──▶ KvTransaction ──▶ coordinator
//!                                                 ├──▶ temporary rows
//!                                                 └──▶ bulk ingest
//! ```
//!
//! Background work uses it without a session. It then has no buffer, no temporary tables and no bulk ingest.

mod before_images;
mod control;
mod definitions;
mod destinations;
mod ingest;
mod loads;
mod local;
mod locks;
mod point_reads;
mod reads;
mod temporary_rows;
mod views;
mod writes;

pub use definitions::Definitions;
pub use temporary_rows::TemporaryRows;
pub use views::CursorView;

use super::FlatRows;
use crate::database::{Database, KvTransaction, UsedTokens};
use crate::lazy::{LazyMap, LazySet};
use crate::locks::{Locks, TransactionLocks};
use bytes::Bytes;
use destinations::Destinations;
use futures_util::future::BoxFuture;
use hashbrown::HashTable;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use trandb_api::boxed;
use trandb_memory::Account;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::store::{
    AutomaticWrites, Begin, DuplicateError, KeyFilter, KeyspaceName, Lease, LockTimeout, Mutation, Snapshot,
    TokenPrefix, TransactionList, is_temporary, table_of_keyspace,
};
use trandb_sql_types::error::{Result, SqlError, state};
use views::Views;

/// A keyspace, and a key in it.
pub type Key = (KeyspaceName, Bytes);

/// A transaction with more hidden keys is a bulk load, and spreads the rest.
const NEIGHBORS_MAX: usize = 256;

/// The node's resources that a session's transactions use.
pub trait SessionResources: Send + Sync {
    fn database(&self) -> &dyn Database;
    /// The memory limit of one statement.
    fn statement_bytes_max(&self) -> usize;
    /// Whether the node knows that no later version of the catalog has committed without a lock or an announcement that it has seen.
    fn is_current(&self, version: i64) -> bool;
    /// Whether the node knows that no later version had committed at a snapshot.
    fn was_current_at(&self, version: i64, at: Snapshot) -> bool;
    /// The node's copy of the catalog if that is current, and otherwise the stored one.
    fn current_catalog(&self) -> BoxFuture<'_, Result<Arc<Catalog>>>;
}

/// The state that a session shares with its transaction.
pub struct SessionLink {
    pub account: Account,
    pub is_cancelled: Arc<AtomicBool>,
    pub locks: Locks,
}

/// See the [module](self). Dropping it rolls it back.
pub struct SqlTransaction {
    destinations: Destinations,
    session: Option<SessionLink>,
    /// The lock timeout of the current statement.
    pub lock_timeout: LockTimeout,
    /// The next lock request continues a wait that has taken one step.
    has_waited: bool,
    pub views: Views,
    pub locks: TransactionLocks,
    /// New keys that were locked.
    locked_new: usize,
    /// The number of new keys that the running statement has locked one by one.
    single_locks: usize,
    buffered: Vec<(Mutation, Option<DuplicateError>)>,
    /// The position of each key among the buffered writes.
    buffer_positions: HashTable<usize>,
    /// The position of the first buffered write whose key must be new.
    first_new: Option<usize>,
    bytes: usize,
    /// The allocation in which statements build the keys that they only look up.
    pub(crate) spare_key: KeyBuilder,
    /// The same for the rows that they only pass on.
    pub(crate) spare_rows: FlatRows,
    /// The first inserted keys, to report a duplicate if another transaction has inserted one of them too.
    new: Vec<(Key, DuplicateError)>,
    /// See [`Self::has_one_statement`].
    has_one_statement: bool,
    /// The keyspaces that it has written to.
    written: LazySet<KeyspaceName>,
    /// The first row that it has written in the cluster.
    first_row: Option<Key>,
    /// The hidden keys that were chosen to be beside that row.
    neighbors: usize,
    /// Keyspaces that were read from their first key on, and must not have changed.
    read_whole: LazySet<KeyspaceName>,
    /// Keyspaces that are newer than the snapshot, with the name of their table.
    refused: LazyMap<KeyspaceName, String>,
    /// Counts its writes and its calls of volatile functions. A statement that has not raised it can start again.
    pub effects: u64,
    pub(crate) automatic: AutomaticWrites,
    point_reads: point_reads::PointReads,
}

impl dyn Database + '_ {
    /// Begins a transaction outside of a session.
    pub fn begin(&self, begin: Begin) -> BoxFuture<'static, Result<Box<SqlTransaction>>> {
        let database = self.to_shared();
        boxed(|| async move {
            let mut store = SqlTransaction::new(database, None, None, None);
            store.start(begin, None).await?;
            Ok(store)
        })
    }
}

impl SqlTransaction {
    fn new(
        database: Arc<dyn Database>,
        session: Option<SessionLink>,
        resources: Option<Arc<dyn SessionResources>>,
        temporary: Option<TemporaryRows>,
    ) -> Box<Self> {
        let locks = match &session {
            Some(session) => TransactionLocks::new(&session.locks),
            None => TransactionLocks::new(&Locks::default()),
        };
        Box::write(
            Box::new_uninit(),
            Self {
                destinations: Destinations::new(KvTransaction::unstarted(database), resources, temporary),
                session,
                lock_timeout: LockTimeout::new(None),
                has_waited: false,
                views: Views::default(),
                locks,
                locked_new: 0,
                single_locks: 0,
                buffered: Vec::new(),
                buffer_positions: HashTable::new(),
                first_new: None,
                bytes: 0,
                spare_key: KeyBuilder::default(),
                spare_rows: FlatRows::default(),
                new: Vec::new(),
                has_one_statement: false,
                written: LazySet::default(),
                first_row: None,
                neighbors: 0,
                read_whole: LazySet::default(),
                refused: LazyMap::default(),
                effects: 0,
                automatic: AutomaticWrites::default(),
                point_reads: Default::default(),
            },
        )
    }

    /// The transaction of a session. [`Self::start`] or [`Self::detach`] must follow.
    #[inline]
    pub fn of_session(
        database: Arc<dyn Database>,
        session: SessionLink,
        resources: Arc<dyn SessionResources>,
        temporary: Option<TemporaryRows>,
    ) -> Box<Self> {
        Self::new(database, Some(session), Some(resources), temporary)
    }

    /// Begins it. `used_tokens` then records the keys that it uses.
    pub async fn start(&mut self, begin: Begin, used_tokens: Option<UsedTokens>) -> Result<()> {
        let kv = &mut self.destinations.kv;
        kv.start(begin).await?;
        kv.record_tokens(used_tokens);
        // A single query has no coordinator to charge or to list.
        if let Some(session) = self.session.as_ref().filter(|_| begin.read_scope.is_none()) {
            kv.charge_to(&session.account);
            kv.join_session(&session.locks.transactions);
        }
        Ok(())
    }

    /// See [`KvTransaction::detach`].
    pub fn detach(&mut self) {
        self.destinations.kv.detach();
    }

    /// See [`KvTransaction::join_session`].
    pub fn join_session(&mut self, transactions: &TransactionList) {
        self.destinations.kv.join_session(transactions);
    }

    /// Lets it commit whether or not the session's other transactions still have their locks.
    pub fn leave_session(&mut self) {
        self.destinations.kv.leave_session();
    }

    /// Fails all further access to a table, because it was replaced after the snapshot.
    pub fn refuse(&mut self, table: &Table) {
        for index in std::iter::once(&table.rows).chain(&table.indexes) {
            self.refused.insert(index.keyspace.clone(), table.name.clone());
        }
        self.refused.extend(table.batch_keyspace().map(|keyspace| (keyspace.clone(), table.name.clone())));
    }

    #[inline]
    fn check_access(&self, keyspace: &str) -> Result<()> {
        self.refused.get(keyspace).map_or(Ok(()), |table| Err(replaced(table)))
    }

    /// The transaction ends with its first statement.
    pub fn has_one_statement(&mut self) {
        self.has_one_statement = true;
    }

    #[inline]
    pub fn is_single_statement(&self) -> bool {
        self.has_one_statement
    }

    /// Notes that the transaction's first statement runs others.
    pub fn has_several_statements(&mut self) {
        self.has_one_statement = false;
    }

    /// Flushes the buffer, unless the commit can do that. Of the keyspaces that are dropped after the commit, closes those whose rows were
    /// copied elsewhere: a write that has waited for the commit is then rejected, because it would be lost.
    pub async fn prepare_commit(&mut self, dropped: &[String]) -> Result<()> {
        // Without writes, no commit validates the locks of its siblings.
        if self.written.iter().all(|keyspace| is_temporary(keyspace)) {
            self.locks.confirm().await?;
        }
        for keyspace in dropped.iter().filter(|name| self.read_whole.contains(&***name)) {
            if !self.destinations.is_private(keyspace) {
                self.destinations.kv.close(keyspace).await?;
            }
        }
        if self.has_one_statement { Ok(()) } else { self.flush().await }
    }

    /// See [`KvTransaction::begin_token_read`].
    pub fn begin_token_read(&mut self, prefixes: Vec<TokenPrefix>) -> Result<()> {
        self.destinations.kv.begin_token_read(prefixes)
    }

    /// See [`KvTransaction::pin_copies`].
    pub fn pin_copies(&mut self, keyspaces: &[KeyspaceName]) -> bool {
        self.destinations.kv.pin_copies(keyspaces)
    }

    /// Ends a query that either of these has announced.
    #[inline]
    pub fn end_token_read(&mut self) {
        self.destinations.kv.end_token_read();
    }

    /// Finds the keys of a keyspace that add no partition to the commit. Before the first write, those are the keys beside `entry`, an index
    /// entry that is about to be written. None if the caller should choose any key, as in a bulk load.
    pub fn keys_beside_writes(
        &mut self,
        keyspace: &KeyspaceName,
        entry: impl FnOnce() -> Option<Key>,
    ) -> Option<KeyFilter> {
        let database = self.destinations.kv.database();
        if self.neighbors >= NEIGHBORS_MAX
            || self.destinations.is_private(keyspace)
            || database.partition_count(keyspace) < 2
        {
            return None;
        }
        self.neighbors += 1;
        let (other, key) = self.first_row.clone().or_else(entry)?;
        database.keys_beside(keyspace, (&other, &key))
    }

    /// Whether it has written to a keyspace.
    pub fn has_written(&self, keyspace: &KeyspaceName) -> bool {
        self.written.contains(keyspace)
    }

    /// The tables whose rows or indexes it has written. One may occur repeatedly.
    pub fn written_tables(&self) -> impl Iterator<Item = ObjectId> {
        self.written.iter().filter_map(|keyspace| table_of_keyspace(keyspace))
    }

    /// Fails if another session holds one of the transaction's advisory locks.
    pub async fn require_advisory_locks(&mut self) -> Result<()> {
        self.locks.require_held().await
    }

    /// Whether it has written nothing.
    pub fn is_clean(&self) -> bool {
        self.written.is_empty()
    }

    /// Limits the time in which the commit may be decided.
    pub fn set_lease(&mut self, lease: Lease) {
        self.destinations.kv.set_lease(lease);
    }

    /// Makes all writes durable and visible, together.
    pub fn commit(mut self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        boxed(|| async move {
            let result = match self.write_last().await {
                Ok(()) => self.destinations.commit().await,
                Err(error) => {
                    self.destinations.abort().await;
                    Err(error)
                }
            };
            self.locks.release().await;
            result
        })
    }

    /// Rolls the transaction back.
    pub fn abort(mut self: Box<Self>) -> BoxFuture<'static, ()> {
        boxed(|| async move {
            self.destinations.abort().await;
            self.locks.release().await;
        })
    }
}

/// The error for a transaction that has used a table that was replaced meanwhile.
pub fn replaced(table: &str) -> SqlError {
    let message = format!(
        "could not serialize access: table \"{table}\" was altered, truncated or rewritten concurrently"
    );
    SqlError::new(state::SERIALIZATION_FAILURE, message)
}
