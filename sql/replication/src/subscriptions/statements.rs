//! Runs `CREATE`, `ALTER` and `DROP SUBSCRIPTION`. No catalog lock is held while a statement waits for the publisher.

use super::lineage::Log;
use super::publisher::Publisher;
use super::target::local_table;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::subscriptions::{SubscribedTables, Subscription};
use trandb_sql_catalog::store::{CATALOG, Isolation};
use trandb_sql_ddl::SubscriptionChange;
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::kv::subscriptions::{AppliedCommit, Progress, copy_key, progress_key};
use trandb_sql_expr::functions::Environment;
use trandb_sql_session::errors::concurrent_change;
use trandb_sql_session::notices::Notices;
use trandb_sql_session::schema::ddl::{Definition, run_ddl};
use trandb_sql_session::{Session, StatementResult};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::SubscriptionStatement;
use trandb_sql_types::value::scalars::Lsn;

/// Runs `CREATE`, `ALTER` or `DROP SUBSCRIPTION`.
pub fn run_subscription_statement<'f>(
    session: &'f mut Session,
    statement: &'f SubscriptionStatement,
    environment: &'f Environment,
) -> BoxFuture<'f, Result<StatementResult>> {
    Box::pin(async move {
        let database = session.shared.database.clone();
        if database.is_in_recovery() {
            let message = format!("cannot execute {} on a read-only cluster", statement.command());
            return Err(SqlError::new(state::READ_ONLY_SQL_TRANSACTION, message));
        }

        match SubscriptionChange::of(statement, environment, &*database)? {
            None => session.notices.push((
                "NOTICE",
                format!("subscription \"{}\" does not exist, skipping", statement.name.name),
            )),
            Some(SubscriptionChange { old: Some(old), new: None, .. }) => {
                Box::pin(drop_subscription(session, old)).await?
            }
            Some(change) => Box::pin(put_subscription(session, change)).await?,
        }
        Ok(StatementResult::Done(statement.command().to_owned()))
    })
}

/// A rollback cannot undo the work on a publisher.
fn require_top_level(session: &mut Session, action: &str) -> Result<()> {
    if session.is_nested() {
        return Err(SqlError::new(
            state::ACTIVE_SQL_TRANSACTION,
            format!("{action} cannot be executed from a function"),
        ));
    }
    session.require_own_transaction(action)
}

async fn put_subscription(session: &mut Session, mut change: SubscriptionChange) -> Result<()> {
    let (Some(copies), Some(new)) = (change.refresh, &mut change.new) else {
        if change.old.is_none() {
            let warning = "no tables are subscribed until ALTER SUBSCRIPTION ... REFRESH PUBLICATION";
            session.notices.push(("WARNING", warning.to_owned()));
        }
        return store_subscription(session, &change, None).await;
    };
    if change.creates_slot {
        require_top_level(session, "CREATE SUBSCRIPTION ... WITH (create_slot = true)")?;
    } else if change.old.is_some() {
        require_top_level(session, "ALTER SUBSCRIPTION with refresh")?;
    }

    let mut publisher = Publisher::connect(new, session).await?;
    new.tables = Arc::new(published_tables(session, &mut publisher, &new.tables, copies).await?);
    let Some(slot) = new.slot.clone().filter(|_| change.creates_slot) else {
        let log = if change.old.is_none() { publisher.log(None, session).await? } else { None };
        return store_subscription(session, &change, log).await;
    };

    publisher.create_slot(session).await?;
    let stored = match publisher.log(None, session).await {
        Ok(log) => commit_subscription_with(session, &change, log).await,
        Err(error) => Err(error),
    };
    match &stored {
        Ok(()) => {
            session.notices.push(("NOTICE", format!("created replication slot \"{slot}\" on publisher")))
        }
        Err(error) => {
            if error.is_open() || publisher.drop_slot(session).await.is_err() {
                warn_slot_remains(&mut session.notices, &slot);
            }
        }
    }
    stored
}

fn warn_slot_remains(notices: &mut Notices, slot: &str) {
    notices.push(("WARNING", format!("replication slot \"{slot}\" remains on the publisher")));
}

async fn published_tables(
    session: &mut Session,
    publisher: &mut Publisher,
    known: &SubscribedTables,
    copies: bool,
) -> Result<SubscribedTables> {
    for name in publisher.missing_publications(session).await? {
        session.notices.push(("WARNING", format!("publication \"{name}\" does not exist on the publisher")));
    }
    let (catalog, mut tables) = (session.open_catalog()?, SubscribedTables::new());
    for (schema, name) in publisher.tables(session).await? {
        let id = local_table(&schema, &name, &catalog)?.id;
        tables.insert(id, known.get(&id).copied().unwrap_or(copies));
    }
    Ok(tables)
}

/// The subscription is disabled first, so that its worker releases the slot. After a failure the statement can be repeated.
async fn drop_subscription(session: &mut Session, mut old: Subscription) -> Result<()> {
    let is_copy = old.cluster != session.shared.database.cluster_identity();
    let Some(slot) = old.slot.clone().filter(|_| !is_copy) else {
        old.slot.iter().for_each(|slot| warn_slot_remains(&mut session.notices, slot));
        return store_subscription(session, &SubscriptionChange::between(&old, None), None).await;
    };
    require_top_level(session, "DROP SUBSCRIPTION")?;
    let hint = "To drop it without its slot, first run ALTER SUBSCRIPTION ... DISABLE and ALTER SUBSCRIPTION ... SET (slot_name = NONE).";
    let mut publisher = Publisher::connect(&old, session).await.map_err(|error| error.hint(hint))?;

    if old.is_enabled {
        disable_subscription(session, &old).await?;
        (old.is_enabled, old.revision) = (false, old.revision + 1);
    }
    let notice = match publisher.drop_slot(session).await.map_err(|error| error.hint(hint))? {
        true => format!("dropped replication slot \"{slot}\" on publisher"),
        false => format!("replication slot \"{slot}\" does not exist on the publisher, skipping"),
    };
    session.notices.push(("NOTICE", notice));
    commit_subscription(session, &SubscriptionChange::between(&old, None)).await
}

pub(super) async fn disable_subscription(session: &mut Session, old: &Subscription) -> Result<()> {
    commit_subscription(
        session,
        &SubscriptionChange::between(old, Some(Subscription { is_enabled: false, ..old.clone() })),
    )
    .await
}

/// Stores a change in a new transaction. An open one must not have written anything.
pub(super) async fn commit_subscription(session: &mut Session, change: &SubscriptionChange) -> Result<()> {
    commit_subscription_with(session, change, None).await
}

async fn commit_subscription_with(
    session: &mut Session,
    change: &SubscriptionChange,
    log: Option<Log>,
) -> Result<()> {
    session.roll_back().await;
    session.begin(Some(Isolation::ReadCommitted), Some(false), true, None).await?;
    session.begin_statement();
    store_subscription(session, change, log).await?;
    session.commit().await
}

/// Changes the definition, and ends the epoch of the running worker in the same transaction. A new subscription starts in `log`.
async fn store_subscription(
    session: &mut Session,
    change: &SubscriptionChange,
    log: Option<Log>,
) -> Result<()> {
    run_ddl(session, Definition::Subscription(change)).await?;
    let (catalog, keyspace) = (session.open_catalog()?, CATALOG.into());
    let (old, new) =
        (change.old.as_ref(), change.new.as_ref().and_then(|new| catalog.subscription_named(&new.name)));
    let id = new.or(old).ok_or_else(concurrent_change)?.id;

    let store: &mut SqlTransaction = &mut session.transaction().store;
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

/// Zero is no position.
fn require_not_passed(action: &str, lsn: u64, progress: &Progress) -> Result<()> {
    if (1..progress.lsn).contains(&lsn) {
        let message =
            format!("cannot {action} LSN {}: the subscription has reached {}", Lsn(lsn), Lsn(progress.lsn));
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
    }
    Ok(())
}
