//! Ends transactions: commit, failure and rollback.

use super::constraints::explain_conflict;
use super::dropped_databases::drop_slots_of;
use crate::schema::online::Staged;
use crate::schema::online::discard::discard_staged;
use crate::schema::placement::wait_for_placement;
use crate::schema::table_locks::strong::{release_table_locks, roll_back_table_locks};
use crate::schema::table_locks::weak::lock_written_tables;
use crate::{Open, Session};
use futures_util::future::{BoxFuture, join, join_all};
use trandb_api::boxed;
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::store::{Begin, is_temporary};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::locks::HeldTables;
use trandb_sql_types::error::{Result, state};

/// Keyspaces that are dropped concurrently, so that their log entries share syncs.
const CONCURRENT_DROPS_MAX: usize = 32;

impl Session {
    /// Whether [`Self::end_implicit`] has a transaction to commit.
    pub fn has_implicit_transaction(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.is_implicit)
    }

    /// Commits the implicit transaction, if there is one.
    ///
    /// # Errors
    /// The errors of a commit.
    pub fn end_implicit(&mut self) -> BoxFuture<'_, Result<()>> {
        match self.has_implicit_transaction() {
            true => self.commit(),
            false => Box::pin(std::future::ready(Ok(()))),
        }
    }

    /// Does all that precedes a commit. The commit counts as running from then on, until the result is dropped.
    async fn prepare_commit(&mut self, running: &mut Option<Box<dyn Send>>) -> Result<()> {
        // Triggers and lock waits may take long, and may wait for running commits themselves.
        self.fire_deferred_triggers(true).await?;
        if !self.cursors.by_name.is_empty() && self.open.is_some() {
            Box::pin(self.materialize_held_cursors(true)).await?;
            self.fire_deferred_triggers(true).await?;
        }
        if self.open.as_ref().is_some_and(|open| !open.deferred.is_empty()) {
            Box::pin(self.run_deferred_checks(true)).await?;
        }
        if self.open.as_deref().is_some_and(Open::writes) {
            lock_written_tables(self).await?;
            // It counts as running before it looks at the catalog. So it either sees a revocation, or that waits for it.
            // A schema change locks the catalog's version instead.
            *running = (!self.transaction().changes_schema()).then(|| self.shared.database.begin_commit());
        }
        self.check_for_commit().await
    }

    /// Makes everything durable. Nothing fails after the commit itself, so an error other than an unknown outcome means that it had no effect.
    pub fn commit(&mut self) -> BoxFuture<'_, Result<()>> {
        boxed(|| self.run_commit())
    }

    async fn run_commit(&mut self) -> Result<()> {
        let mut running = None;
        let was_pipelined = self.set_pipelined(self.open.as_ref().is_some_and(|open| !open.changes_schema()));
        let mut prepared = self.prepare_commit(&mut running).await;
        self.set_pipelined(was_pipelined);
        if self.has_predecessors() {
            let is_ok = prepared.is_ok();
            prepared = Box::pin(self.confirm(prepared, is_ok)).await;
        }
        if let Err(error) = prepared {
            drop(running);
            self.roll_back().await;
            return Err(error);
        }
        let Some(open) = self.open.take() else { return Ok(()) };
        self.is_failed = false;
        let changes_schema = open.changes_schema();
        let dropped_databases = if changes_schema { open.dropped_databases() } else { Vec::new() };
        let to_place = changes_schema.then(|| open.keyspaces_to_place()).filter(|names| !names.is_empty());
        let mut store = open.store;
        let settled = store.prepare_commit(&open.ddl.keyspaces.dropped).await;
        let mut tables = std::mem::take(&mut store.locks.tables);
        // An implicit transaction is retried after a conflict. If a predecessor is lost, others may have taken the keys derived from it.
        let new = if open.is_implicit || store.has_predecessors() { Vec::new() } else { store.take_new() };
        let done = match settled {
            Ok(()) => SqlTransaction::commit(store).await,
            Err(error) => {
                store.abort().await;
                Err(error)
            }
        };
        drop(running);
        tables.end_uses();
        let database = open.catalog.placement_id();
        if let Err(error) = done {
            self.publish_counts(database, Event::Rollback);
            let error = Box::pin(explain_conflict(&self.shared, error, new)).await;
            self.settings.restore(open.settings);
            self.cursors.end_transaction(false);
            if changes_schema {
                self.shared.database.wait_for_nodes().await;
            }
            let is_unknown = error.state() == state::STATEMENT_COMPLETION_UNKNOWN;
            if is_unknown && !open.channel_actions.notifications.is_empty() {
                self.report_lost_notifications();
            }
            // If the outcome is unknown, the new keyspaces may be in use.
            if !is_unknown {
                self.drop_keyspaces(open.ddl.keyspaces.made).await;
            } else if let Some(mut companion) = tables.companion.take() {
                // The commit may still take effect. Its locks stay until it is decided, and their next waiter updates the catalog.
                companion.abort().await;
            }
            self.clean_up(open.ddl.staged, tables).await;
            return Err(error);
        }
        self.has_new_settings |= self.settings.all() != open.session_settings.all();
        self.settings.restore(open.session_settings);
        self.cursors.end_transaction(true);
        let catalog = open.has_new_catalog.then(|| self.temporary.keep(open.catalog.clone()));
        self.temporary.committed();
        if let Some(catalog) = catalog {
            self.shared.changed(catalog);
        }
        self.shared.node.modified_rows.publish(&open.modified_rows);
        self.publish_counts(database, Event::Commit);
        if changes_schema {
            let expired = self.shared.database.wait_for_nodes();
            Box::pin(join(expired, self.drop_keyspaces(open.ddl.keyspaces.dropped))).await;
        } else if !open.ddl.keyspaces.dropped.is_empty() {
            Box::pin(self.drop_keyspaces(open.ddl.keyspaces.dropped)).await;
        }
        release_table_locks(self, &mut tables).await;
        // The next transaction reuses their memory.
        self.parse_locks = tables;
        if !dropped_databases.is_empty()
            && let Err(error) = Box::pin(drop_slots_of(&self.shared, &dropped_databases)).await
        {
            self.notices
                .push(("WARNING", format!("the database's replication slots were not dropped: {error}")));
        }
        if open.channel_actions.mark() != (0, 0) {
            Box::pin(self.apply_channel_actions(open.channel_actions)).await;
        }
        if let Some(to_place) = to_place {
            Box::pin(wait_for_placement(self, &to_place)).await;
        }
        Ok(())
    }

    /// Discards the hidden objects of a transaction that has ended, and releases its table locks.
    async fn clean_up(&mut self, staged: Vec<Staged>, mut tables: HeldTables) {
        if !staged.is_empty() {
            Box::pin(discard_staged(self, staged, true)).await;
        }
        release_table_locks(self, &mut tables).await;
    }

    /// Fails the transaction after an error outside of a statement, as if the statement had failed.
    pub fn fail(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match &self.open {
                Some(open) if open.is_implicit => self.roll_back().await,
                Some(_) => {
                    self.is_failed = true;
                    self.release_failed().await;
                }
                None => {}
            }
        })
    }

    /// A failed transaction can only be rolled back, at least to its last savepoint. That is done now, so that others need not wait for its locks.
    pub(crate) async fn release_failed(&mut self) {
        let Some(open) = &mut self.open else { return };
        if !open.savepoints.is_empty() {
            // The error has interrupted the wait for its predecessors, which the rollback would repeat.
            if open.store.has_predecessors() {
                return;
            }
            // If this fails, `ROLLBACK TO` reports the error.
            drop(open.store.roll_back_to_savepoint().await);
            roll_back_table_locks(self).await;
        } else if let begin = (Begin { is_failed: true, ..open.begin })
            && let Ok(empty) = self.begin_store(begin).await
            && let Some(open) = &mut self.open
        {
            let (staged, tables) =
                (std::mem::take(&mut open.ddl.staged), std::mem::take(&mut open.store.locks.tables));
            SqlTransaction::abort(std::mem::replace(&mut open.store, empty)).await;
            self.clean_up(staged, tables).await;
        }
    }

    /// Rolls the transaction back.
    pub fn roll_back(&mut self) -> BoxFuture<'_, ()> {
        self.discard_transaction(Event::Rollback)
    }

    /// Ends an internal transaction that has only read. The statistics count it as a commit.
    pub(crate) fn end_reading(&mut self) -> BoxFuture<'_, ()> {
        self.discard_transaction(Event::Commit)
    }

    fn discard_transaction(&mut self, outcome: Event) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.is_failed = false;
            let Some(mut open) = self.open.take() else { return };
            let tables = std::mem::take(&mut open.store.locks.tables);
            SqlTransaction::abort(open.store).await;
            self.clean_up(open.ddl.staged, tables).await;
            self.publish_counts(open.catalog.placement_id(), outcome);
            self.cursors.end_transaction(false);
            self.has_new_settings |= self.settings.all() != open.settings.all();
            self.settings.restore(open.settings);
            self.drop_keyspaces(open.ddl.keyspaces.made).await;
        })
    }

    pub(crate) async fn drop_keyspaces(&mut self, names: Vec<String>) {
        if names.is_empty() {
            return;
        }
        let (temporary, permanent): (Vec<String>, Vec<String>) =
            names.into_iter().partition(|name| is_temporary(name));
        temporary.iter().for_each(|name| self.temporary.clear(name));
        for names in permanent.chunks(CONCURRENT_DROPS_MAX) {
            let drops: Vec<_> = names.iter().map(|name| self.shared.database.drop_keyspace(name)).collect();
            for (name, dropped) in std::iter::zip(names, join_all(drops).await) {
                // Its rows still take memory, although they are unreachable.
                if let Err(error) = dropped {
                    let warning = format!(
                        "the keyspace {name} is not needed any more and could not be dropped: {error}"
                    );
                    self.notices.push(("WARNING", warning));
                }
            }
        }
    }
}
