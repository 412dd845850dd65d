//! A key-value transaction. It chooses where each read runs, and passes locks and writes to its coordinator.
//!
//! The coordinator begins with the first operation that needs it. An autocommit query has none, and reads from the leaders at one timestamp.
//! So do the reads of an earlier statement's [snapshot](snapshots), the [batches of ranges](ranges), and the queries of a few [tokens].

mod commit;
mod local;
mod locks;
mod ranges;
mod reads;
mod references;
mod snapshots;
mod tokens;

pub use tokens::UsedTokens;

use super::{Database, ForwardedCommit, SnapshotReader, translated};
use crate::database::reference::KeyspaceCopy;
use crate::lazy::LazyMap;
use bytes::Bytes;
use snapshots::{Snapshots, StatementSnapshot};
use std::sync::{Arc, LazyLock};
use tokens::TokenRead;
use trandb_api::txn::{self, BeginOptions, CommitCondition, Control, Transaction};
use trandb_api::{Timestamp, TxnId, boxed};
use trandb_memory::Account;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::encoding::LARGE_VALUES;
use trandb_sql_catalog::store::{
    Begin, CATALOG, FORWARDING, FORWARDING_LIFETIME, Isolation, KeyspaceName, Lease, LockTimeout, Mutation,
    Range, ReadAt, ReadMode, Snapshot, TokenPrefix, TransactionId, TransactionList, is_reference,
    table_of_keyspace,
};
use trandb_sql_types::budget::check_cancelled;
use trandb_sql_types::error::{Result, SqlError, state};

/// See the [module](self). Dropping it rolls it back.
pub struct KvTransaction {
    database: Arc<dyn Database>,
    begin: Begin,
    /// `None` until the first operation that needs it, which determines the snapshot.
    coordinator: Option<Box<dyn Transaction>>,
    /// Set for an autocommit query.
    query: Option<Box<dyn SnapshotReader>>,
    /// The transaction's database has no data, so its cursors have no snapshots.
    is_detached: bool,
    snapshots: Snapshots,
    pub(crate) has_written: bool,
    /// The values that it has written to the change log, including those that were rolled back.
    logged: u64,
    /// The transaction has asked for a lock, and so may have seen more than its snapshot.
    has_locked: bool,
    /// See [`Transaction::set_pipelined`].
    pub(crate) is_pipelined: bool,
    has_doubled_limits: bool,
    /// See [`Self::prepare_roles`].
    changes_roles: bool,
    /// The IDs of the keyspaces that it has written to. A dropped keyspace has no name any more.
    keyspaces: LazyMap<KeyspaceName, u32>,
    /// The timestamp of the first snapshot scan of each keyspace.
    first_scans: LazyMap<KeyspaceName, Timestamp>,
    token_read: Option<Box<TokenRead>>,
    /// The token and the timestamp of each finished token read.
    token_scans: Vec<(TokenPrefix, Timestamp)>,
    used_tokens: Option<UsedTokens>,
    /// The reference tables that it has written to.
    written_references: Vec<ObjectId>,
    /// See [`Self::pin_copies`].
    pinned: Vec<(KeyspaceName, Arc<KeyspaceCopy>)>,
    /// See [`Self::read_latest`].
    latest: Option<Timestamp>,
    lease: Option<Lease>,
    /// Savepoints that were set before its coordinator began.
    early_savepoints: usize,
    /// The transactions of its session, and its own entry among them once it has a coordinator.
    session: Option<TransactionList>,
    listed: Option<TransactionId>,
    /// The account of its session, until it has a coordinator.
    account: Option<Account>,
    /// Set if it is the transaction of a forwarded statement.
    forwarded: Option<Arc<ForwardedCommit>>,
}

impl Drop for KvTransaction {
    fn drop(&mut self) {
        self.leave_session();
    }
}

impl KvTransaction {
    /// [`Self::start`] must follow. It is large, so its owner first moves it to its place.
    #[inline(always)]
    pub(crate) fn unstarted(database: Arc<dyn Database>) -> Self {
        Self {
            database,
            begin: Begin::default(),
            coordinator: None,
            query: None,
            is_detached: false,
            snapshots: Snapshots::default(),
            has_written: false,
            logged: 0,
            has_locked: false,
            is_pipelined: false,
            has_doubled_limits: false,
            changes_roles: false,
            keyspaces: LazyMap::default(),
            first_scans: LazyMap::default(),
            token_read: None,
            token_scans: Vec::new(),
            used_tokens: None,
            written_references: Vec::new(),
            pinned: Vec::new(),
            latest: None,
            lease: None,
            early_savepoints: 0,
            session: None,
            listed: None,
            account: None,
            forwarded: None,
        }
    }

    /// Begins a transaction.
    pub async fn begin(database: Arc<dyn Database>, begin: Begin) -> Result<Self> {
        let mut new = Self::unstarted(database);
        new.start(begin).await?;
        Ok(new)
    }

    pub(crate) async fn start(&mut self, begin: Begin) -> Result<()> {
        static CATALOG_NAME: LazyLock<KeyspaceName> = LazyLock::new(|| CATALOG.into());
        let database = &self.database;
        if !begin.is_failed && database.keyspace_id(&CATALOG_NAME).is_none() {
            database.create_catalog().await?;
        }
        self.begin = begin;
        match begin.read_scope {
            Some(scope) => self.query = Some(database.reader(scope, begin.at.map(ReadAt::timestamp))?),
            None => self.forwarded = database.take_forwarded_commit(),
        }
        Ok(())
    }

    /// Replaces [`Self::start`] on a database that refuses every request. It then has savepoints and cursors, but cannot read.
    pub(crate) fn detach(&mut self) {
        self.is_detached = true;
    }

    pub(crate) fn database(&self) -> &Arc<dyn Database> {
        &self.database
    }

    /// Makes it one of a session's transactions, before its first request. While one of them waits for a lock, they all count as waiting.
    /// None of them commits a write after another one has lost its locks.
    pub fn join_session(&mut self, transactions: &TransactionList) {
        self.session = Some(transactions.clone());
    }

    /// Lets it commit whether or not the session's other transactions still have their locks.
    pub(crate) fn leave_session(&mut self) {
        if let (Some(session), Some(own)) = (self.session.take(), self.listed.take()) {
            session.entries().retain(|id| *id != own);
        }
    }

    /// Charges its memory to a session's account instead of the user's, before its first request.
    pub(crate) fn charge_to(&mut self, account: &Account) {
        self.account = Some(account.clone());
    }

    /// The other open transactions of its session.
    fn siblings(&self) -> Vec<TxnId> {
        let Some(session) = &self.session else { return Vec::new() };
        let entries = session.entries();
        let others = entries.iter().filter(|id| Some(**id) != self.listed);
        others
            .map(|&(begin, node)| TxnId { begin: Timestamp(begin), node: trandb_api::NodeId(node) })
            .collect()
    }

    /// Whether all statements share one snapshot, so that updating a row modified since then is a conflict.
    #[inline]
    pub(crate) fn has_single_snapshot(&self) -> bool {
        self.query.is_some()
            || self.begin.read_only && self.begin.at.is_some()
            || self.begin.isolation.has_single_snapshot()
    }

    /// Whether its commit validates everything that it reads.
    #[inline]
    pub(crate) fn validates_reads(&self) -> bool {
        self.begin.isolation == Isolation::Serializable && !self.begin.read_only
    }

    async fn begin_coordinator(&mut self) -> Result<()> {
        if self.query.is_some() {
            return Err(SqlError::internal("a read-only query attempted an operation other than a read"));
        }
        let Begin { isolation, read_only, at, is_lock_holder, .. } = self.begin;
        let options = BeginOptions {
            id: self.forwarded.as_ref().map(|forwarded| forwarded.txn),
            isolation: match isolation {
                _ if read_only && self.has_single_snapshot() => txn::Isolation::Snapshot,
                Isolation::ReadUncommitted | Isolation::ReadCommitted => txn::Isolation::Statements,
                Isolation::RepeatableRead => txn::Isolation::Snapshot,
                Isolation::Serializable => txn::Isolation::Serializable,
            },
            read_only,
            at: at.map(ReadAt::timestamp),
            is_lock_holder,
            account: self.account.take(),
            is_cancelled: || check_cancelled().is_err(),
        };
        let coordinator = self.coordinator.insert(self.database.begin_transaction(options).await?);
        if let Some(session) = &self.session {
            let id = coordinator.id();
            session.entries().push(*self.listed.insert((id.begin.0, id.node.0)));
        }
        self.snapshots.record_snapshot();
        match std::mem::take(&mut self.early_savepoints) {
            0 => Ok(()),
            count => coordinator.control(Control::Savepoints(count)).await.map_err(translated),
        }
    }

    #[inline]
    pub(crate) fn has_coordinator(&self) -> bool {
        self.coordinator.is_some()
    }

    /// The coordinator, for an operation that needs no statement snapshot.
    async fn coordinator(&mut self) -> Result<&mut dyn Transaction> {
        if self.coordinator.is_none() {
            boxed(|| self.begin_coordinator()).await?;
        }
        Ok(&mut **self.coordinator.as_mut().expect("it has begun"))
    }

    /// The coordinator, for an operation that may read at the statement's snapshot or at a later time.
    pub(crate) async fn at_snapshot(&mut self) -> Result<&mut dyn Transaction> {
        if self.coordinator.is_none() {
            boxed(|| self.begin_coordinator()).await?;
        }
        if !self.begin_due_statement() {
            let at = self.coordinator().await?.snapshot().await.map_err(translated)?;
            self.snapshots.pin(at);
            self.begin_due_statement();
        }
        Ok(&mut **self.coordinator.as_mut().expect("it has begun"))
    }

    /// Has the coordinator take a new snapshot if the statement needs one. False if an enclosing statement must first pin the present one.
    #[inline]
    fn begin_due_statement(&mut self) -> bool {
        if self.snapshots.get() == StatementSnapshot::Pending && !self.has_single_snapshot() {
            if self.snapshots.is_current_in_use() {
                return false;
            }
            self.coordinator.iter_mut().for_each(|coordinator| coordinator.begin_statement());
            self.snapshots.record_snapshot();
        }
        true
    }

    /// Starts a statement. At `READ COMMITTED` it gets a new snapshot.
    #[inline]
    pub(crate) fn begin_statement(&mut self) {
        self.end_token_read();
        self.snapshots.begin_statement();
    }

    /// Reads at the statement snapshot of this nesting level. A new statement replaces it and the deeper ones, and keeps the others.
    pub(crate) fn use_snapshot(&mut self, level: usize) {
        self.snapshots.level = level;
    }

    /// Keeps the statement's snapshot in a slot, for a cursor. It is taken now if the statement has not read yet.
    pub(crate) async fn save_snapshot(&mut self, slot: usize) -> Result<()> {
        let at = match self.snapshots.get() {
            StatementSnapshot::Past(at) => at,
            _ if self.is_detached => Timestamp::ZERO,
            _ => self.at_snapshot().await?.snapshot().await.map_err(translated)?,
        };
        self.snapshots.save(slot, at);
        Ok(())
    }

    /// Makes the snapshot in a slot that of the current nesting level.
    pub(crate) fn restore_snapshot(&mut self, slot: usize) -> Result<()> {
        if self.has_single_snapshot() { Ok(()) } else { self.snapshots.restore(slot) }
    }

    /// The transaction's snapshot. If each statement has its own, one that is at least as recent.
    pub(crate) async fn snapshot(&mut self) -> Result<Snapshot> {
        let at = if let Some(query) = &mut self.query {
            query.snapshot().await?
        } else if self.has_single_snapshot() {
            self.coordinator().await?.snapshot().await.map_err(translated)?
        } else {
            self.fresh_timestamp().await?
        };
        Ok(Snapshot(at.0))
    }

    /// The snapshot of the running statement. A statement that has read without one gets a later one.
    pub(crate) async fn statement_snapshot(&mut self) -> Result<Snapshot> {
        let at = match (self.past_of(ReadMode::Snapshot), &mut self.query) {
            (_, Some(query)) => query.snapshot().await?,
            (Some(at), None) => at,
            (None, None) => self.at_snapshot().await?.snapshot().await.map_err(translated)?,
        };
        Ok(Snapshot(at.0))
    }

    pub(crate) fn may_have_snapshot(&self) -> bool {
        self.coordinator.is_some() || self.query.is_some() || self.begin.at.is_some()
    }

    /// Makes the commit fail if a keyspace has changed since the transaction's snapshot.
    pub(crate) async fn validate_keyspace(&mut self, keyspace: &KeyspaceName) -> Result<()> {
        let (keyspace, at) = (keyspace.clone(), Timestamp(self.snapshot().await?.0));
        let ranges =
            &[Range { keyspace, start: Bytes::new(), end: None, limit: 1, read_mode: ReadMode::Snapshot }];
        self.coordinator().await?.require(CommitCondition::Unchanged { ranges, at }).await.map_err(translated)
    }

    /// A timestamp for reads that bypass the coordinator.
    async fn fresh_timestamp(&mut self) -> Result<Timestamp> {
        self.await_predecessors(LockTimeout::new(None)).await?;
        self.database.fresh_timestamp().await
    }

    /// The timestamp at which a single query has read. Zero before its first read, and in any other transaction.
    pub(crate) fn read_at(&self) -> u64 {
        self.query.as_ref().and_then(|query| query.read_at()).map_or(0, |at| at.0)
    }

    /// While this is set, `ReadMode::Current` shows what is committed now, at every isolation level. Such reads are not validated.
    pub(crate) async fn read_latest(&mut self, is_set: bool) -> Result<()> {
        self.latest = if is_set { Some(self.fresh_timestamp().await?) } else { None };
        Ok(())
    }

    /// Writes keys in order, stopping at the first that must be new but exists. Returns the number written. After an error none is written.
    pub(crate) async fn write(&mut self, mut mutations: Vec<Mutation>) -> Result<usize> {
        self.has_written |= !mutations.is_empty();
        mutations.iter_mut().for_each(|mutation| self.prepare(mutation));
        let coordinator = match mutations.iter().any(|mutation| mutation.is_new) {
            true => self.at_snapshot().await?,
            false => self.coordinator().await?,
        };
        coordinator.write(&mutations).await.map_err(translated)
    }

    /// Notes a write, and gives the records that expire their lifetime.
    fn prepare(&mut self, Mutation { keyspace, key, lifetime, record, .. }: &mut Mutation) {
        if let Some(record) = record {
            self.logged = self.logged.max(record.number + 1);
            return;
        }
        self.note_write(keyspace, key);
        let is_forwarding = &**keyspace == CATALOG && key.starts_with(FORWARDING.as_bytes());
        *lifetime = is_forwarding.then(|| FORWARDING_LIFETIME.into());
    }

    fn note_write(&mut self, keyspace: &KeyspaceName, key: &[u8]) {
        if is_reference(keyspace) && !self.has_written_table_of(keyspace) {
            self.written_references.extend(table_of_keyspace(keyspace));
        }
        if key.starts_with(LARGE_VALUES) {
            tracing::debug!("a large value is written or deleted");
        }
        if !self.keyspaces.contains_key(keyspace)
            && let Some(id) = self.database.keyspace_id(keyspace)
        {
            self.keyspaces.insert(keyspace.clone(), id);
        }
    }

    /// See [`Control`].
    pub(crate) async fn control(&mut self, control: Control) -> Result<()> {
        match control {
            // A savepoint must not begin the snapshot.
            Control::Savepoints(count) if self.coordinator.is_none() => self.early_savepoints = count,
            Control::RollBack if self.coordinator.is_none() => {}
            Control::DoubleLimits if std::mem::replace(&mut self.has_doubled_limits, true) => {}
            _ => self.coordinator().await?.control(control).await.map_err(translated)?,
        }
        Ok(())
    }

    /// Undoes all writes to a keyspace, which may have been dropped.
    pub(crate) async fn discard(&mut self, keyspace: &str) -> Result<()> {
        match self.keyspaces.get(keyspace) {
            Some(&id) => self.control(Control::Discard(id)).await,
            None => Ok(()),
        }
    }

    /// See [`CommitCondition::NoReferences`].
    pub(crate) async fn forbid_references(&mut self, keyspace: &str, keys: &[Bytes]) -> Result<()> {
        self.at_snapshot()
            .await?
            .require(CommitCondition::NoReferences { keyspace, keys })
            .await
            .map_err(translated)
    }

    /// See [`CommitCondition::Close`]. A keyspace that is gone needs no closing.
    pub(crate) async fn close(&mut self, keyspace: &str) -> Result<()> {
        match self.at_snapshot().await?.require(CommitCondition::Close(keyspace)).await {
            Err(error) if error.code != trandb_api::ErrorCode::NotFound => Err(translated(error)),
            _ => Ok(()),
        }
    }

    fn note_scan(&mut self, keyspace: &KeyspaceName, at: Timestamp) {
        if self.token_read.is_none() {
            match self.first_scans.get_mut(keyspace) {
                Some(first) => *first = at.min(*first),
                None => drop(self.first_scans.insert(keyspace.clone(), at)),
            }
        }
    }

    /// Counts a keyspace as scanned at the statement's snapshot, for [`Self::forbid_writes`].
    pub(crate) async fn observe(&mut self, keyspace: &KeyspaceName) -> Result<()> {
        if !self.first_scans.contains_key(keyspace) {
            let at = self.coordinator().await?.snapshot().await.map_err(translated)?;
            self.note_scan(keyspace, at);
        }
        Ok(())
    }

    /// The keyspaces that it has scanned, also in part.
    pub(crate) fn scanned_keyspaces(&self) -> impl Iterator<Item = &KeyspaceName> {
        self.first_scans.keys().chain(self.token_scans.iter().map(|((keyspace, _), _)| keyspace))
    }

    /// Fails if it has scanned a table's rows or indexes, and another transaction has written to the table since.
    pub(crate) async fn forbid_writes(
        &mut self,
        rows: &KeyspaceName,
        indexes: &[KeyspaceName],
    ) -> Result<()> {
        let scans = indexes.iter().chain([rows]).filter_map(|keyspace| self.first_scans.get(keyspace));
        let whole = scans.min().map(|&since| (Bytes::new(), since));
        let tokens = self.token_scans_of(|keyspace| keyspace == rows || indexes.contains(keyspace));
        for (prefix, since) in whole.into_iter().chain(tokens) {
            let mut next = Some(prefix.clone());
            while let Some(start) = next.filter(|start| start.starts_with(&prefix)) {
                let page = self.database.changed_keys(rows, start, Snapshot(since.0)).await?;
                if page.entries.first().is_some_and(|(key, _)| key.starts_with(&prefix)) {
                    return Err(SqlError::new(state::SERIALIZATION_FAILURE, "the table was written"));
                }
                next = page.next;
            }
        }
        Ok(())
    }
}
