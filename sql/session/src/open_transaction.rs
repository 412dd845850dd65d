//! The state of a session's open transaction. `transaction/` begins and ends it.

use crate::Settings;
use crate::large_objects::Descriptors;
use crate::maintenance::modified_rows::UncommittedRows;
use crate::schema::online::Staged;
use crate::schema::table_locks::turns::Turns;
use crate::transaction::change_log::ChangeLogState;
use crate::transaction::notifications::ChannelActions;
use crate::transaction::savepoints::Savepoint;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_memory::Charge;
use trandb_sql_catalog::deferred::Deferred;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Resource};
use trandb_sql_catalog::store::Begin;
use trandb_sql_ddl::{Keyspaces, OidAllocator};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::lazy::LazySet;

/// An open transaction.
pub struct Open {
    pub store: Box<SqlTransaction>,
    pub begin: Begin,
    /// The commit validates the reads, even if the transaction has become read-only since it began.
    pub(crate) validates_reads: bool,
    /// The transaction was not started by `BEGIN`, and ends with its statement.
    pub(crate) is_implicit: bool,
    /// A statement has read or written something.
    pub has_run: bool,
    pub now: i64,
    pub catalog: Arc<Catalog>,
    /// The committed catalog from just before its snapshot, if all statements share one.
    pub(crate) first_catalog: Option<Arc<Catalog>>,
    /// The newest committed catalog that it has followed.
    pub(crate) written_by: Arc<Catalog>,
    pub(crate) has_new_catalog: bool,
    /// The permanent objects in which `catalog` differs from `written_by`.
    pub(crate) changed: Arc<BTreeSet<ObjectId>>,
    pub(crate) logged: ChangeLogState,
    pub(crate) ddl: DdlState,
    pub savepoints: Vec<Savepoint>,
    pub(crate) descriptors: Descriptors,
    /// The pending `LISTEN`, `UNLISTEN` and `NOTIFY` actions.
    pub(crate) channel_actions: ChannelActions,
    /// The size of its notifications, once it has any.
    pub(crate) notification_memory: Option<(usize, Charge)>,
    pub deferred: Arc<Deferred>,
    pub(crate) modified_rows: UncommittedRows,
    /// The settings before the transaction, for `SET LOCAL` and for a rollback.
    pub(crate) settings: Settings,
    /// Settings that stay after a commit.
    pub(crate) session_settings: Settings,
}

/// What the schema changes of a transaction have locked, allocated and created.
#[derive(Default)]
pub(crate) struct DdlState {
    /// The resources that were locked in share mode, and then found unchanged.
    pub(crate) share_locked: LazySet<Resource>,
    /// None until the first schema change.
    pub(crate) oids: Option<Arc<OidAllocator>>,
    pub(crate) keyspaces: Keyspaces,
    pub(crate) staged: Vec<Staged>,
    /// Set while a schema change runs that may give up its place in the queue of a lock.
    pub(crate) turns: Option<Turns>,
    /// The tables that the transaction has created.
    pub(crate) created: Vec<ObjectId>,
    /// See [`crate::NodeState::snapshot_schema_changes`].
    pub(crate) snapshot_guard: Option<Arc<()>>,
}

impl Open {
    /// Whether it has changed objects that other sessions see.
    pub(crate) fn changes_schema(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Whether its commit writes anything.
    pub fn writes(&self) -> bool {
        !self.store.is_clean() || self.changes_schema()
    }
}
