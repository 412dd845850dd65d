//! How a transaction ends: commit, failure and rollback.

use super::rules::Validated;
use super::{Open, Session};
use futures_util::future::{BoxFuture, join, join_all};
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::store::{Amendment, is_temporary};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_types::error::{Result, state};

/// Keyspaces that are dropped concurrently, so that their log entries share syncs.
const DROPPED_AT_ONCE: usize = 32;

impl Session {
    /// Ends the transaction of statements that stand alone, if there is one.
    ///
    /// # Errors
    /// As of a commit.
    pub fn end_implicit(&mut self) -> BoxFuture<'_, Result<()>> {
        match &self.open {
            Some(open) if open.is_implicit => Box::pin(self.commit()),
            _ => Box::pin(std::future::ready(Ok(()))),
        }
    }

    /// Makes everything durable.
    pub(super) async fn commit(&mut self) -> Result<()> {
        // Triggers may run for long, and may wait for running commits themselves.
        if let Err(error) = self.fire_deferred_triggers(true).await {
            self.roll_back().await;
            return Err(error);
        }

        // It counts as running before it looks at the catalog. So it either sees a schema change, or the change waits for it.
        let writes = self.open.as_ref().is_some_and(Open::writes);
        let running = writes.then(|| self.shared.database.begin_commit());

        self.check_constraints().await?;
        let Some(open) = self.open.take() else { return Ok(()) };
        self.is_failed = false;
        let changes_schema = open.changes_schema();
        let dropped_databases = if changes_schema { open.dropped_databases() } else { Vec::new() };
        let Open {
            mut store,
            is_implicit,
            keyspaces,
            has_new_catalog,
            catalog,
            unfilled,
            validations,
            written_by,
            settings,
            kept_settings,
            wanted,
            modified_rows,
            ..
        } = open;
        let validated = match validations.is_empty() {
            true => None,
            false => store.snapshot().await.ok().map(|until| Validated { tables: validations, until }),
        };
        let settled = store.prepare_commit(&keyspaces.dropped).await;
        // What stood alone runs again after a conflict.
        let new = if is_implicit { Vec::new() } else { store.take_new() };
        let done = match settled {
            Ok(()) => KvTransaction::commit(store).await,
            Err(error) => {
                store.abort().await;
                Err(error)
            }
        };
        drop(running);
        let database = catalog.placement_id();
        if let Err(error) = done {
            self.publish_counts(database, Event::Rollback);
            let error = Box::pin(self.why_not(error, new)).await;
            self.settings = settings;
            self.end_cursors(false);
            if changes_schema {
                self.shared.database.wait_for_nodes().await;
            }
            // Whether it was done is not known: what was made for it may be in use.
            if error.state() != state::STATEMENT_COMPLETION_UNKNOWN {
                self.drop_keyspaces(keyspaces.made).await;
            }
            return Err(error);
        }
        self.has_new_settings |= self.settings.all() != kept_settings.all();
        self.settings = kept_settings;
        self.end_cursors(true);
        let catalog = if has_new_catalog { self.temporary.keep(catalog) } else { catalog };
        self.temporary.committed();
        if has_new_catalog {
            self.shared.changed(catalog);
        }
        self.shared.of_node.modified_rows.publish(modified_rows);
        self.publish_counts(database, Event::Commit);
        // At once: a node with an older catalog must not read an index that the others maintain no more.
        // If there is an index to fill, that expires the catalog copies.
        if changes_schema && unfilled.is_empty() {
            let expired = self.shared.database.wait_for_nodes();
            Box::pin(join(expired, self.drop_keyspaces(keyspaces.dropped))).await;
        } else {
            self.drop_keyspaces(keyspaces.dropped).await;
        }
        if !dropped_databases.is_empty()
            && let Err(error) = Box::pin(self.drop_slots_of(&dropped_databases)).await
        {
            self.notices
                .push(("WARNING", format!("the database's replication slots were not dropped: {error}")));
        }
        // It is committed, whoever hears of it.
        if let Err(error) = self.get(wanted).await {
            self.notices.push(("WARNING", format!("notifications were not delivered: {error}")));
        }
        if has_new_catalog {
            Box::pin(self.fill_indexes(unfilled, &written_by, validated)).await?;
        }
        Ok(())
    }

    /// Something of a statement went wrong outside of it: as if the statement had failed.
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
            drop(open.store.amend(Amendment::RollBack).await);
        } else if let Ok(empty) = self.shared.database.begin(open.begin).await
            && let (empty, Some(open)) = (self.recorded(empty), &mut self.open)
        {
            KvTransaction::abort(std::mem::replace(&mut open.store, empty)).await;
        }
    }

    /// Ends the transaction without effect.
    pub fn roll_back(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.is_failed = false;
            let Some(open) = self.open.take() else { return };
            KvTransaction::abort(open.store).await;
            self.publish_counts(open.catalog.placement_id(), Event::Rollback);
            self.end_cursors(false);
            self.has_new_settings |= self.settings.all() != open.settings.all();
            self.settings = open.settings;
            self.drop_keyspaces(open.keyspaces.made).await;
        })
    }

    pub(super) async fn drop_keyspaces(&mut self, names: Vec<String>) {
        let (temporary, permanent): (Vec<String>, Vec<String>) =
            names.into_iter().partition(|name| is_temporary(name));
        temporary.iter().for_each(|name| self.temporary.clear(name));
        for names in permanent.chunks(DROPPED_AT_ONCE) {
            let drops: Vec<_> = names.iter().map(|name| self.shared.database.drop_keyspace(name)).collect();
            for (name, dropped) in std::iter::zip(names, join_all(drops).await) {
                // Its rows take memory, and nobody sees them.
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
