//! How a transaction ends: commit, failure and rollback.

use super::online::Staged;
use super::roles::roles_remain;
use super::table_locks::Wait;
use super::{Open, Session};
use futures_util::future::{BoxFuture, join, join_all};
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::store::{Begin, is_temporary, table_of_keyspace};
use trandb_sql_exec::kv::{Feature, SqlTransaction};
use trandb_sql_exec::locks::HeldTables;
use trandb_sql_types::error::{Result, state};

/// Keyspaces that are dropped concurrently, so that their log entries share syncs.
const DROPPED_AT_ONCE: usize = 32;

impl Open {
    /// Takes the indexes whose tables' writers go on out of the keyspaces that are dropped right after the commit.
    fn take_indexes_in_use(&mut self) -> Vec<String> {
        let is_in_use = |keyspace: &mut String| {
            let table = table_of_keyspace(keyspace).and_then(|table| self.written_by.table(table));
            table.is_some_and(|table| {
                !self.store.locks.tables.excludes_writers(table.id)
                    && self.catalog.table(table.id).is_some()
                    && table.indexes.iter().any(|index| *index.keyspace == **keyspace)
            })
        };
        self.keyspaces.dropped.extract_if(.., is_in_use).collect()
    }
}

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
            true => Box::pin(self.commit()),
            false => Box::pin(std::future::ready(Ok(()))),
        }
    }

    /// Does all that precedes a commit. The commit counts as running from then on, until the result is dropped.
    async fn prepare_commit(&mut self, running: &mut Option<Box<dyn Send>>) -> Result<()> {
        // Triggers and lock waits may take long, and may wait for running commits themselves.
        self.fire_deferred_triggers(true).await?;
        if !self.cursors.is_empty() && self.open.is_some() {
            Box::pin(self.complete_kept_cursors(true)).await?;
            self.fire_deferred_triggers(true).await?;
        }
        if self.open.as_ref().is_some_and(Open::writes) {
            self.lock_written_tables(Wait::Yes).await?;
            // It counts as running before it looks at the catalog. So it either sees a schema change, or the change waits for it.
            *running = Some(self.shared.database.begin_commit());
        }
        self.check_for_commit().await
    }

    /// Makes everything durable. Nothing fails after the commit itself, so an error other than an unknown outcome means that it had no effect.
    pub(super) async fn commit(&mut self) -> Result<()> {
        let mut running = None;
        let prepared = self.prepare_commit(&mut running).await;
        let has_changed_roles = self.open.as_ref().is_some_and(|open| open.has_changed_roles);
        let failed = |error| if has_changed_roles { roles_remain(&error) } else { error };
        if let Err(error) = prepared {
            drop(running);
            self.roll_back().await;
            return Err(failed(error));
        }
        let Some(mut open) = self.open.take() else { return Ok(()) };
        self.is_failed = false;
        let changes_schema = open.changes_schema();
        let indexes = match changes_schema && self.shared.database.has_feature(Feature::AtomicSchemaChanges) {
            true => open.take_indexes_in_use(),
            false => Vec::new(),
        };
        let dropped_databases = if changes_schema { open.dropped_databases() } else { Vec::new() };
        let to_place = open.keyspaces_to_place();
        let Open {
            mut store,
            is_implicit,
            keyspaces,
            has_new_catalog,
            catalog,
            staged,
            settings,
            kept_settings,
            wanted,
            modified_rows,
            ..
        } = open;
        let settled = store.prepare_commit(&keyspaces.dropped).await;
        let mut tables = std::mem::take(&mut store.locks.tables);
        // An implicit transaction is retried after a conflict.
        let new = if is_implicit { Vec::new() } else { store.take_new() };
        let done = match settled {
            Ok(()) => SqlTransaction::commit(store).await,
            Err(error) => {
                store.abort().await;
                Err(error)
            }
        };
        drop(running);
        tables.end_uses();
        let database = catalog.placement_id();
        if let Err(error) = done {
            self.publish_counts(database, Event::Rollback);
            let error = Box::pin(self.explain_conflict(error, new)).await;
            self.settings = settings;
            self.end_cursors(false);
            if changes_schema {
                self.shared.database.wait_for_nodes().await;
            }
            // If the outcome is unknown, the new keyspaces may be in use.
            if error.state() != state::STATEMENT_COMPLETION_UNKNOWN {
                self.drop_keyspaces(keyspaces.made).await;
            } else if let Some(mut companion) = tables.companion.take() {
                // The commit may still take effect. Its locks stay until it is decided, and their next waiter updates the catalog.
                companion.abort().await;
            }
            self.clean_up(staged, tables).await;
            return Err(failed(error));
        }
        self.has_new_settings |= self.settings.all() != kept_settings.all();
        self.settings = kept_settings;
        self.end_cursors(true);
        let catalog = if has_new_catalog { self.temporary.keep(catalog) } else { catalog };
        self.temporary.committed();
        if has_new_catalog {
            self.shared.changed(catalog.clone());
        }
        self.shared.of_node.modified_rows.publish(modified_rows);
        self.publish_counts(database, Event::Commit);
        // At once: a node with an older catalog must not read an index that the others maintain no more.
        if changes_schema {
            let expired = self.shared.database.wait_for_nodes();
            Box::pin(join(expired, self.drop_keyspaces(keyspaces.dropped))).await;
        } else {
            self.drop_keyspaces(keyspaces.dropped).await;
        }
        self.release_table_locks(tables).await;
        if !indexes.is_empty() {
            Box::pin(self.drop_index_keyspaces(indexes)).await;
        }
        if !dropped_databases.is_empty()
            && let Err(error) = Box::pin(self.drop_slots_of(&dropped_databases)).await
        {
            self.notices
                .push(("WARNING", format!("the database's replication slots were not dropped: {error}")));
        }
        // The transaction has committed, even if its notifications cannot be delivered.
        if let Err(error) = self.apply_channel_actions(wanted).await {
            self.notices.push(("WARNING", format!("notifications were not delivered: {error}")));
        }
        if !to_place.is_empty() {
            Box::pin(self.wait_for_placement(&to_place)).await;
        }
        Ok(())
    }

    /// Discards the hidden objects of a transaction that has ended, and releases its table locks.
    async fn clean_up(&mut self, staged: Vec<Staged>, tables: HeldTables) {
        if !staged.is_empty() {
            Box::pin(self.discard_staged(staged, true)).await;
        }
        self.release_table_locks(tables).await;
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
    pub(super) async fn release_failed(&mut self) {
        let Some(open) = &mut self.open else { return };
        if !open.savepoints.is_empty() {
            // If this fails, `ROLLBACK TO` tells the client.
            drop(open.store.roll_back_to_savepoint().await);
            self.roll_back_table_locks().await;
        } else if let begin = (Begin { is_failed: true, ..open.begin })
            && let Ok(empty) = self.begin_store(begin).await
            && let Some(open) = &mut self.open
        {
            let (staged, tables) =
                (std::mem::take(&mut open.staged), std::mem::take(&mut open.store.locks.tables));
            SqlTransaction::abort(std::mem::replace(&mut open.store, empty)).await;
            self.clean_up(staged, tables).await;
        }
    }

    /// Rolls the transaction back.
    pub fn roll_back(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.is_failed = false;
            let Some(mut open) = self.open.take() else { return };
            let tables = std::mem::take(&mut open.store.locks.tables);
            SqlTransaction::abort(open.store).await;
            self.clean_up(open.staged, tables).await;
            self.publish_counts(open.catalog.placement_id(), Event::Rollback);
            self.end_cursors(false);
            self.has_new_settings |= self.settings.all() != open.settings.all();
            self.settings = open.settings;
            self.drop_keyspaces(open.keyspaces.made).await;
        })
    }

    pub(super) async fn drop_keyspaces(&mut self, names: Vec<String>) {
        if names.is_empty() {
            return;
        }
        let (temporary, permanent): (Vec<String>, Vec<String>) =
            names.into_iter().partition(|name| is_temporary(name));
        temporary.iter().for_each(|name| self.temporary.clear(name));
        for names in permanent.chunks(DROPPED_AT_ONCE) {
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
