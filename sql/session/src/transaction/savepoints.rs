//! Savepoints, and the subtransactions of exception handlers.

use crate::schema::table_locks::strong::roll_back_table_locks;
use crate::statement_result::done;
use crate::{Session, Settings, StatementResult};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_memory::{Charge, Kind};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Table};
use trandb_sql_ddl::KeyspacesMark;
use trandb_sql_types::error::{Result, SqlError, state};

/// The memory of a savepoint. It is charged for several at once, so that a few cost nothing.
const SAVEPOINT_BYTES: usize = 512;
const CHARGED_TOGETHER: usize = 64;

/// A savepoint of the open transaction.
pub struct Savepoint {
    /// Empty for a block with exception handlers.
    name: String,
    written_by: Arc<Catalog>,
    catalog: Arc<Catalog>,
    has_new_catalog: bool,
    changed: Arc<BTreeSet<ObjectId>>,
    logged_catalog: Option<Arc<Catalog>>,
    keyspaces: KeyspacesMark,
    channel_actions: (usize, usize),
    deferred: trandb_sql_catalog::deferred::DeferredMark,
    cursors_opened: u64,
    read_only: bool,
    settings: Settings,
    session_settings: Settings,
    /// Includes large settings that no earlier savepoint shares.
    _charge: Option<Charge>,
}

impl Session {
    fn find_savepoint(&mut self, name: &str, command: &str) -> Result<usize> {
        let at = self.explicit(command)?.savepoints.iter().rposition(|savepoint| savepoint.name == name);
        at.ok_or_else(|| {
            SqlError::new(state::INVALID_SAVEPOINT, format!("savepoint \"{name}\" does not exist"))
        })
    }

    /// Whether a savepoint was established after the cursor with this number.
    pub(crate) fn has_savepoint_after(&self, cursor: u64) -> bool {
        self.open.iter().flat_map(|open| open.savepoints.last()).any(|last| last.cursors_opened > cursor)
    }

    pub(crate) async fn savepoint(&mut self, name: &str) -> Result<StatementResult> {
        self.statement_catalog().await?;
        self.explicit("SAVEPOINT")?;
        self.push_savepoint(name.to_owned()).await?;
        done("SAVEPOINT")
    }

    pub(crate) async fn release(&mut self, name: &str) -> Result<StatementResult> {
        self.statement_catalog().await?;
        let at = self.find_savepoint(name, "RELEASE SAVEPOINT")?;
        self.release_savepoint(at).await?;
        done("RELEASE")
    }

    pub(crate) async fn roll_back_to_named(&mut self, name: &str) -> Result<StatementResult> {
        let at = self.find_savepoint(name, "ROLLBACK TO SAVEPOINT")?;
        self.roll_back_to(at).await?;
        self.is_failed = false;
        done("ROLLBACK")
    }

    /// Returns its position. Buffered writes are flushed first, so their errors occur outside of it.
    pub async fn push_savepoint(&mut self, name: String) -> Result<usize> {
        let (settings, cursors_opened) = (self.settings.clone(), self.cursors.opened);
        let is_shared = |last: &Savepoint| Arc::ptr_eq(last.settings.all(), settings.all());
        let earlier = &self.transaction().savepoints;
        let (count, is_shared) = (earlier.len() + 1, earlier.last().is_some_and(is_shared));
        let bytes = usize::from(count.is_multiple_of(CHARGED_TOGETHER)) * CHARGED_TOGETHER * SAVEPOINT_BYTES
            + if is_shared { 0 } else { 2 * self.settings_bytes() };
        let _charge = (bytes > 0).then(|| self.charge(Kind::Settings, bytes)).transpose()?;
        let open = self.transaction();
        open.store.set_savepoints(open.savepoints.len() + 1).await?;
        open.savepoints.push(Savepoint {
            name,
            cursors_opened,
            written_by: open.written_by.clone(),
            catalog: open.catalog.clone(),
            has_new_catalog: open.has_new_catalog,
            changed: open.changed.clone(),
            logged_catalog: open.logged.catalog.clone(),
            channel_actions: open.channel_actions.mark(),
            deferred: open.deferred.mark(),
            read_only: open.begin.read_only,
            keyspaces: open.ddl.keyspaces.mark(),
            settings,
            session_settings: open.session_settings.clone(),
            _charge,
        });
        Ok(open.savepoints.len() - 1)
    }

    pub async fn release_savepoint(&mut self, at: usize) -> Result<()> {
        let open = self.transaction();
        open.store.set_savepoints(at).await?;
        open.begin.read_only = open.savepoints[at].read_only;
        open.savepoints.truncate(at);
        Ok(())
    }

    /// Rolls back to a savepoint and releases it. False if the transaction is lost.
    pub async fn abandon_savepoint(&mut self, at: usize) -> bool {
        self.roll_back_to(at).await.is_ok() && self.release_savepoint(at).await.is_ok()
    }

    pub(crate) async fn roll_back_to(&mut self, at: usize) -> Result<()> {
        self.transaction().store.roll_back_to_savepoint().await?;
        if at + 1 < self.transaction().savepoints.len() {
            self.transaction().store.set_savepoints(at + 1).await?;
            self.transaction().store.roll_back_to_savepoint().await?;
        }
        roll_back_table_locks(self).await;

        let open = self.transaction();
        if open.validates_reads && open.ddl.turns.is_none() {
            // Its reads of the storage that it has created stand for reads of the tables that it returns to.
            let earlier = open.savepoints[at].catalog.clone();
            for table in earlier.changed_tables(&open.catalog) {
                let has_new_storage = |own: &Arc<Table>| {
                    own.keyspaces().any(|name| open.ddl.keyspaces.made.iter().any(|made| made == name))
                };
                if open.catalog.table(table.id).is_some_and(has_new_storage)
                    && open.written_by.table(table.id).is_some()
                {
                    open.store.validate_keyspace(&table.rows.keyspace).await?;
                }
            }
        }
        let savepoint = &open.savepoints[at];
        open.written_by = savepoint.written_by.clone();
        open.catalog = savepoint.catalog.clone();
        open.has_new_catalog = savepoint.has_new_catalog;
        open.changed = savepoint.changed.clone();
        open.logged.catalog.clone_from(&savepoint.logged_catalog);
        open.ddl.share_locked.clear();
        open.channel_actions.back_to(savepoint.channel_actions);
        open.deferred.back_to(&savepoint.deferred);
        open.begin.read_only = savepoint.read_only;
        open.ddl.keyspaces.back_to(savepoint.keyspaces);
        open.session_settings = savepoint.session_settings.clone();
        let (settings, cursors_opened) = (savepoint.settings.clone(), savepoint.cursors_opened);
        open.savepoints.truncate(at + 1);
        open.descriptors.back_to(cursors_opened);
        self.has_new_settings |= self.settings.all() != settings.all();
        self.settings.restore(settings);
        self.apply_zone_settings();
        // A failed expression may have left pending settings and notifications there.
        self.routines.environments.clear();
        self.cursors.by_name.retain(|_, cursor| cursor.number < cursors_opened);
        self.cursors.portals.retain(|_, portal| portal.number < cursors_opened);
        Ok(())
    }
}
