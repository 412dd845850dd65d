//! Begins transactions.

use super::notifications::ChannelActions;
use crate::errors::inside_transaction_block;
use crate::maintenance::modified_rows::UncommittedRows;
use crate::transaction::change_log::start_change_log;
use crate::{Open, Session};
use std::sync::{Arc, PoisonError};
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::store::{Begin, Isolation, ReadAt, ReadScope};
use trandb_sql_exec::kv::catalog::load;
use trandb_sql_exec::kv::{SessionLink, SqlTransaction};
use trandb_sql_types::error::{Result, SqlError, state};

impl Session {
    /// `query` is set if the transaction is one query: its scope, and the catalog for which it was just planned.
    pub async fn begin(
        &mut self,
        isolation: Option<Isolation>,
        read_only: Option<bool>,
        is_implicit: bool,
        query: Option<(ReadScope, Arc<Catalog>)>,
    ) -> Result<()> {
        let (read_scope, catalog) = query.unzip();
        if !self.is_nested() {
            self.retained_types.get_mut().unwrap_or_else(PoisonError::into_inner).release_dropped();
        }

        let known = self.settings.known();
        let at = known.as_of.map(|as_of| ReadAt::Time(as_of.at(self.shared.database.now())));
        let begin = Begin {
            isolation: isolation.unwrap_or(known.isolation),
            read_only: at.is_some() || read_only.unwrap_or(known.is_read_only),
            is_deferrable: !is_implicit && known.is_deferrable,
            at,
            read_scope,
            is_lock_holder: false,
            is_failed: false,
        };
        self.open_transaction(begin, catalog.filter(|_| at.is_none()), is_implicit).await
    }

    /// Replaces the open transaction, which has not run a query yet. `catalog` is the current one, if that is known to be also the
    /// catalog of the transaction's past snapshot.
    pub(crate) async fn restart(&mut self, begin: Begin, catalog: Option<Arc<Catalog>>) -> Result<()> {
        if self.transaction().store.locks.tables.has_grants() {
            return Err(SqlError::new(
                state::ACTIVE_SQL_TRANSACTION,
                "the transaction's modes must be set before LOCK TABLE",
            ));
        }
        let before = self.open.take();
        if let Err(error) =
            self.open_transaction(begin, catalog, before.as_ref().is_some_and(|open| open.is_implicit)).await
        {
            self.open = before;
            return Err(error);
        }
        if let (Some(open), Some(mut before)) = (&mut self.open, before) {
            std::mem::swap(&mut open.store.locks.tables, &mut before.store.locks.tables);
            open.store.locks.tables.weak.validate_reads(open.validates_reads);
            (open.settings, open.session_settings) = (before.settings, before.session_settings);
            open.channel_actions = before.channel_actions;
            SqlTransaction::abort(before.store).await;
        }
        Ok(())
    }

    async fn open_transaction(
        &mut self,
        begin: Begin,
        known: Option<Arc<Catalog>>,
        is_implicit: bool,
    ) -> Result<()> {
        let past_moment = begin.at.filter(|_| known.is_none());
        let mut catalog = match known {
            Some(catalog) => catalog,
            None => self.catalog(false).await?,
        };
        let may_write = begin.at.is_none() && begin.read_scope.is_none();
        if may_write && catalog.has_legacy_decoding() && !self.shared.database.is_in_recovery() {
            Box::pin(start_change_log(self)).await?;
            catalog = self.catalog(true).await?;
        }
        let mut at = begin.at;
        if at.is_none()
            && self.settings.known().staleness.is_some()
            && matches!(begin.read_scope, Some(ReadScope::Key | ReadScope::More))
        {
            at = Box::pin(self.stale_snapshot(&catalog)).await?;
        }
        let isolation = self.effective_isolation(begin);
        let mut store = self.begin_store(Begin { at, isolation, ..begin }).await?;
        if let Some(moment) = past_moment {
            // An index that was created later has no entries at that time.
            let past = self.shared.with_corrections(Arc::new(Box::pin(load(&mut store, &catalog)).await?));
            catalog = Arc::new(
                Arc::unwrap_or_clone(past)
                    .with_temporary_of(&catalog)
                    .with_access_of(&catalog, moment.timestamp().0),
            );
        }
        self.adopt(store, begin, catalog, is_implicit);
        Ok(())
    }

    /// Begins a transaction with the session's locks, memory account and temporary tables.
    pub(crate) async fn begin_store(&self, begin: Begin) -> Result<Box<SqlTransaction>> {
        let mut store = self.unstarted_store(begin.read_scope.is_none() || !self.temporary.is_empty());
        store.start(begin, self.used_tokens.clone()).await?;
        Ok(store)
    }

    /// See [`SqlTransaction::of_session`].
    pub(crate) fn unstarted_store(&self, needs_temporary: bool) -> Box<SqlTransaction> {
        let link = SessionLink {
            account: self.account.clone(),
            is_cancelled: self.is_cancelled.clone(),
            locks: self.locks.clone(),
        };
        SqlTransaction::of_session(
            self.shared.database.clone(),
            link,
            self.shared.clone(),
            needs_temporary.then(|| self.temporary.rows.clone()),
        )
    }

    /// Makes a new transaction the session's.
    pub(crate) fn adopt(
        &mut self,
        mut store: Box<SqlTransaction>,
        begin: Begin,
        catalog: Arc<Catalog>,
        is_implicit: bool,
    ) {
        // A stale snapshot has the current catalog, so its transaction follows later changes as at `REPEATABLE READ`.
        let is_stale = begin.at.is_some() && !catalog.is_past();
        let validates_reads =
            begin.isolation == Isolation::Serializable && !begin.read_only && begin.read_scope.is_none();
        std::mem::swap(&mut store.locks.tables, &mut self.parse_locks);
        store.locks.tables.weak.validate_reads(validates_reads);
        self.spare_environment.follow(&catalog);
        self.open = Some(Box::write(
            Box::new_uninit(),
            Open {
                store,
                begin,
                validates_reads,
                is_implicit,
                has_run: false,
                now: self.batch.transaction_time.take().unwrap_or_else(|| self.shared.database.now()),
                first_catalog: is_stale.then(|| catalog.clone()),
                written_by: catalog.clone(),
                catalog,
                has_new_catalog: begin.at.is_some() && !is_stale,
                changed: self.no_changes.clone(),
                logged: Default::default(),
                ddl: Default::default(),
                savepoints: Vec::new(),
                descriptors: Default::default(),
                channel_actions: ChannelActions::default(),
                notification_memory: None,
                deferred: match is_implicit && begin.read_scope.is_some() {
                    true => self.spare_environment.nothing_deferred.clone(),
                    false => Arc::default(),
                },
                modified_rows: UncommittedRows::default(),
                settings: self.settings.clone(),
                session_settings: self.settings.clone(),
            },
        ));
    }

    /// Fails in a transaction block. Otherwise the statement commits when it ends, even if others follow in its batch.
    pub fn require_own_transaction(&mut self, command: &str) -> Result<()> {
        if !self.nesting.may_commit {
            return Err(inside_transaction_block(command));
        }
        self.batch.commits_at_once = true;
        Ok(())
    }
}
