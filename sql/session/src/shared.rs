//! The SQL state of a node, and a session's handles to it.

use crate::catalog_cache::{CatalogCache, CatalogLease};
use crate::maintenance::modified_rows::ModifiedRows;
use crossbeam_utils::atomic::AtomicCell;
use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::definitions::ObjectId;
use trandb_sql_catalog::statistics::{Builds, Statements};
use trandb_sql_catalog::store::KeyspaceName;
use trandb_sql_exec::kv::Database;
use trandb_sql_exec::kv::replication::Replication;
use trandb_sql_exec::sequences::Sequences;
use trandb_sql_types::error::{Result, SqlError};

/// The state that all sessions of a node share.
#[derive(Default)]
pub struct NodeState {
    /// The node's copy of the catalog.
    catalog: Mutex<CatalogCache>,
    /// The lease of the catalog's copy. It is written under the copy's lock, and read without it.
    pub(crate) lease: AtomicCell<CatalogLease>,
    /// The catalog's cached views for the databases other than the built-in one.
    pub(crate) databases: Mutex<BTreeMap<String, Arc<Catalog>>>,
    /// A version of the catalog, and a snapshot that had it.
    pub(crate) catalog_since: Mutex<Option<(i64, u64)>>,
    /// When the node started, in microseconds since 2000.
    pub start_time: OnceLock<i64>,
    sequences: Arc<Sequences>,
    /// See [`Self::part`].
    parts: Mutex<BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>>,
    /// The sessions that have taken table locks.
    pub table_users: crate::TableUsers,
    /// The statistics of statements.
    pub statements: Arc<Statements>,
    /// Indexes that are being built.
    pub(crate) builds: Arc<Builds>,
    pub modified_rows: ModifiedRows,
    /// By the hash of a statement's text, and its database.
    token_rules: Mutex<BTreeMap<(u64, ObjectId), TokenRule>>,
    /// Each open transaction above `READ COMMITTED` that has run a schema change holds a reference.
    pub(crate) snapshot_schema_changes: Arc<()>,
}

/// How to find the token of a statement.
#[derive(Debug, Clone)]
pub(crate) struct TokenRule {
    /// A table or index whose first column is the token.
    pub(crate) keyspace: KeyspaceName,
    /// The positions of the arguments that have been the token in each run since the rule was made.
    pub(crate) candidates: u32,
}

impl NodeState {
    /// The node's only value of a type, which holds the state of a crate above this one.
    pub fn part<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut parts = self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        let part = parts.entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(T::default()));
        part.clone().downcast().expect("a part is stored under its type")
    }

    pub(crate) fn token_rules(&self) -> MutexGuard<'_, BTreeMap<(u64, ObjectId), TokenRule>> {
        self.token_rules.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The node's copy of the catalog, without a check that it is current.
    pub fn cached_catalog(&self) -> Arc<Catalog> {
        self.catalog.lock().unwrap_or_else(PoisonError::into_inner).catalog.clone()
    }
}

/// A session's handles to the database and to its node's state. Its statements use them too.
pub struct Shared {
    /// The cluster.
    pub database: Arc<dyn Database>,
    /// The node's sequences.
    pub sequences: Arc<Sequences>,
    /// The memory limit of one statement, in bytes.
    pub statement_bytes_max: usize,
    /// The state of the whole node.
    pub node: Arc<NodeState>,
}

impl Shared {
    /// Creates the handles from the node's shared state.
    pub fn new(database: Arc<dyn Database>, node: Arc<NodeState>, statement_bytes_max: usize) -> Self {
        Self { database, sequences: node.sequences.clone(), statement_bytes_max, node }
    }

    pub fn replication(&self) -> Result<&dyn Replication> {
        self.database
            .replication()
            .ok_or_else(|| SqlError::unsupported("logical replication in this database"))
    }

    pub fn copy(&self) -> MutexGuard<'_, CatalogCache> {
        self.node.catalog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl trandb_sql_expr::functions::environment::Entropy for Shared {
    fn entropy(&self) -> u64 {
        self.database.random()
    }
}

impl trandb_sql_expr::functions::environment::Clock for Shared {
    fn now(&self) -> i64 {
        self.database.now()
    }
}
