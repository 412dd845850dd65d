//! Runs `CREATE`, `ALTER` and `DROP SUBSCRIPTION`. No catalog lock is held while a statement waits for the publisher.

use super::lineage::Log;
use super::publisher::Publisher;
use super::target::local_table;
use crate::catalog_changes::concurrent_change;
use crate::define::Definition;
use crate::{Answer, Session};
use std::sync::Arc;
use trandb_sql_catalog::catalog::subscriptions::{SubscribedTables, Subscription};
use trandb_sql_catalog::store::{CATALOG, Isolation};
use trandb_sql_ddl::SubscriptionChange;
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::kv::subscriptions::{AppliedCommit, Progress, copy_key, progress_key};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::SubscriptionStatement;
use trandb_sql_types::value::scalars::Lsn;

impl Session {
    pub(crate) async fn run_subscription_statement(
        &mut self,
        statement: &SubscriptionStatement,
        environment: &Environment,
    ) -> Result<Answer> {
        let database = self.shared.database.clone();
        if database.is_in_recovery() {
            let message = format!("cannot execute {} on a read-only cluster", statement.command());
            return Err(SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message));
        }

        match SubscriptionChange::of(statement, environment, &*database)? {
            None => self.notices.push((
                "NOTICE",
                format!("subscription \"{}\" does not exist, skipping", statement.name.name),
            )),
            Some(SubscriptionChange { old: Some(old), new: None, .. }) => {
                Box::pin(self.drop_subscription(old)).await?
            }
            Some(change) => Box::pin(self.put_subscription(change)).await?,
        }
        Ok(Answer::Done(statement.command().to_owned()))
    }

    /// A rollback cannot undo the work on a publisher.
    fn require_top_level(&self, action: &str) -> Result<()> {
        if self.is_nested() {
            return Err(SqlError::new(
                state::ACTIVE_SQL_TRANSACTION,
                format!("{action} cannot be executed from a function"),
            ));
        }
        self.require_own_transaction(action)
    }

    async fn put_subscription(&mut self, mut change: SubscriptionChange) -> Result<()> {
        let (Some(copies), Some(new)) = (change.refresh, &mut change.new) else {
            if change.old.is_none() {
                let warning = "no tables are subscribed until ALTER SUBSCRIPTION ... REFRESH PUBLICATION";
                self.notices.push(("WARNING", warning.to_owned()));
            }
            return self.store_subscription(&change, None).await;
        };
        if change.creates_slot {
            self.require_top_level("CREATE SUBSCRIPTION ... WITH (create_slot = true)")?;
        } else if change.old.is_some() {
            self.require_top_level("ALTER SUBSCRIPTION with refresh")?;
        }

        let mut publisher = Publisher::connect(new, self).await?;
        new.tables = Arc::new(self.published_tables(&mut publisher, &new.tables, copies).await?);
        let Some(slot) = new.slot.clone().filter(|_| change.creates_slot) else {
            let log = if change.old.is_none() { publisher.log(None, self).await? } else { None };
            return self.store_subscription(&change, log).await;
        };

        publisher.create_slot(self).await?;
        let stored = match publisher.log(None, self).await {
            Ok(log) => self.commit_subscription_with(&change, log).await,
            Err(error) => Err(error),
        };
        match &stored {
            Ok(()) => {
                self.notices.push(("NOTICE", format!("created replication slot \"{slot}\" on publisher")))
            }
            Err(error) => {
                if error.is_open() || publisher.drop_slot(self).await.is_err() {
                    self.warn_of_slot(&slot);
                }
            }
        }
        stored
    }

    fn warn_of_slot(&mut self, slot: &str) {
        self.notices.push(("WARNING", format!("replication slot \"{slot}\" remains on the publisher")));
    }

    async fn published_tables(
        &mut self,
        publisher: &mut Publisher,
        known: &SubscribedTables,
        copies: bool,
    ) -> Result<SubscribedTables> {
        for name in publisher.missing_publications(self).await? {
            self.notices.push(("WARNING", format!("publication \"{name}\" does not exist on the publisher")));
        }
        let (catalog, mut tables) = (self.open_catalog()?, SubscribedTables::new());
        for (schema, name) in publisher.tables(self).await? {
            let id = local_table(&schema, &name, &catalog)?.id;
            tables.insert(id, known.get(&id).copied().unwrap_or(copies));
        }
        Ok(tables)
    }

    /// The subscription is disabled first, so that its worker releases the slot. After a failure the statement can be repeated.
    async fn drop_subscription(&mut self, mut old: Subscription) -> Result<()> {
        let is_copy = old.cluster != self.shared.database.cluster_identity();
        let Some(slot) = old.slot.clone().filter(|_| !is_copy) else {
            old.slot.iter().for_each(|slot| self.warn_of_slot(slot));
            return self.store_subscription(&SubscriptionChange::between(&old, None), None).await;
        };
        self.require_top_level("DROP SUBSCRIPTION")?;
        let hint = "To drop it without its slot, first run ALTER SUBSCRIPTION ... DISABLE and ALTER SUBSCRIPTION ... SET (slot_name = NONE).";
        let mut publisher = Publisher::connect(&old, self).await.map_err(|error| error.hint(hint))?;

        if old.is_enabled {
            self.disable_subscription(&old).await?;
            (old.is_enabled, old.revision) = (false, old.revision + 1);
        }
        let notice = match publisher.drop_slot(self).await.map_err(|error| error.hint(hint))? {
            true => format!("dropped replication slot \"{slot}\" on publisher"),
            false => format!("replication slot \"{slot}\" does not exist on the publisher, skipping"),
        };
        self.notices.push(("NOTICE", notice));
        self.commit_subscription(&SubscriptionChange::between(&old, None)).await
    }

    pub(super) async fn disable_subscription(&mut self, old: &Subscription) -> Result<()> {
        self.commit_subscription(&SubscriptionChange::between(
            old,
            Some(Subscription { is_enabled: false, ..old.clone() }),
        ))
        .await
    }

    /// Stores a change in a new transaction. An open one must not have written anything.
    pub(super) async fn commit_subscription(&mut self, change: &SubscriptionChange) -> Result<()> {
        self.commit_subscription_with(change, None).await
    }

    async fn commit_subscription_with(
        &mut self,
        change: &SubscriptionChange,
        log: Option<Log>,
    ) -> Result<()> {
        self.roll_back().await;
        self.begin(Some(Isolation::ReadCommitted), Some(false), true, None).await?;
        self.begin_statement().await?;
        self.store_subscription(change, log).await?;
        Box::pin(self.commit()).await
    }

    /// Changes the definition, and ends the epoch of the running worker in the same transaction. A new subscription starts in `log`.
    async fn store_subscription(&mut self, change: &SubscriptionChange, log: Option<Log>) -> Result<()> {
        Box::pin(self.define(Definition::Subscription(change))).await?;
        let (catalog, keyspace) = (self.open_catalog()?, Arc::<str>::from(CATALOG));
        let (old, new) =
            (change.old.as_ref(), change.new.as_ref().and_then(|new| catalog.subscription_named(&new.name)));
        let id = new.or(old).ok_or_else(concurrent_change)?.id;

        let store: &mut SqlTransaction = &mut *self.transaction().store;
        let mut progress = Progress::lock(store, id).await?.unwrap_or_default();
        let old_tables = old.map(|old| old.tables.clone()).unwrap_or_default();
        for (table, is_copied) in old_tables.iter() {
            if *is_copied && new.is_none_or(|new| !new.tables.contains_key(table)) {
                store.write(&keyspace, copy_key(id, *table), None).await?;
            }
        }
        let Some(new) = new else { return store.write(&keyspace, progress_key(id), None).await };

        if old.is_some_and(|old| old.skip_lsn != new.skip_lsn) {
            require_not_passed("skip", new.skip_lsn, &progress)?;
        }
        if let Some(lsn) = change.disable_at_lsn {
            require_not_passed("disable at", lsn, &progress)?;
            progress.disable_at_lsn = Some(lsn).filter(|lsn| *lsn != 0);
        } else if !new.is_enabled && progress.is_due_to_disable() {
            progress.disable_at_lsn = None;
        }

        if change.adopts_slot {
            (progress.has_used_slot, progress.publisher_started) = (false, None);
        }
        if change.adopts_slot
            || old.is_some_and(|old| (&old.publications, old.origin) != (&new.publications, new.origin))
        {
            progress.last_commit = Some(AppliedCommit::unknown_before(progress.lsn));
        }
        progress.is_stopped &= !change.adopts_slot && old.is_some_and(|old| old.connection == new.connection);
        log.iter().for_each(|log| log.adopt(&mut progress));
        (progress.epoch, progress.pid) = (progress.epoch + 1, 0);
        progress.write(store, id).await
    }
}

/// Zero is no position.
fn require_not_passed(action: &str, lsn: u64, progress: &Progress) -> Result<()> {
    if (1..progress.lsn).contains(&lsn) {
        let message =
            format!("cannot {action} LSN {}: the subscription has reached {}", Lsn(lsn), Lsn(progress.lsn));
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
    }
    Ok(())
}
