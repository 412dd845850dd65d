//! One run of a subscription's job. It lasts until the subscription changes or fails; the scheduler then starts the next one.

use super::position::{Position, WAIT_MICROS_MAX};
use super::statements::{commit_subscription, disable_subscription};
use super::stream::Stream;
use super::target::quoted_name;
use super::worker::{Worker, description, is_transient};
use futures_util::future::BoxFuture;
use futures_util::future::{Either, select};
use std::pin::pin;
use std::sync::atomic::Ordering;
use trandb_sql_catalog::definitions::subscriptions::Subscription;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, PUBLIC_ROLE};
use trandb_sql_ddl::SubscriptionChange;
use trandb_sql_exec::kv::subscriptions::{Progress, start_positions};
use trandb_sql_session::{Session, Shared};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::scalars::Lsn;

const STYLES: [&str; 6] = [
    "TimeZone",
    "DateStyle",
    "IntervalStyle",
    "extra_float_digits",
    "bytea_output",
    "default_text_search_config",
];

/// Returns once the subscription has changed. While the catalog cannot be read, the job loses its lease.
async fn changed(shared: &Shared, database: Option<&String>, subscription: &Subscription) {
    loop {
        shared.database.sleep(WAIT_MICROS_MAX).await;
        if let Ok(catalog) = shared.catalog(false).await
            && !shared.of_database(catalog, database).subscriptions().contains(subscription)
        {
            return;
        }
    }
}

/// Checks, indexes and triggers then compute what they would for the database's clients.
fn apply_database_styles(session: &mut Session, catalog: &Catalog) -> Result<()> {
    let database = catalog.database_access(catalog.find_database(catalog.database_name())?);
    for (name, value) in database.settings.get(&PUBLIC_ROLE).into_iter().flatten() {
        let is_custom = name.contains('.') && !name.starts_with("trandb.");
        if is_custom || STYLES.iter().any(|style| style.eq_ignore_ascii_case(name)) {
            session.settings.set(name, Some(value))?;
        }
    }
    session.apply_zone_settings();
    Ok(())
}

/// Follows the publisher of a subscription, until the subscription changes or fails.
pub fn run_subscription(session: &mut Session, id: ObjectId) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let (catalog, shared) = (session.cached_catalog(), session.shared.clone());
        let cluster = shared.database.cluster_identity();
        let Some(subscription) =
            catalog.subscriptions().iter().find(|own| own.id == id && own.runs_on(&cluster))
        else {
            return Ok(());
        };
        apply_database_styles(session, &catalog)?;
        session.settings.set("session_replication_role", Some("replica"))?;
        session.acting = Some(session.authority().as_role(subscription.owner, &catalog));

        let (database, is_cancelled) = (session.database.clone(), session.is_cancelled.clone());
        let work = Box::pin(async { Worker::start(session, subscription).await?.run().await });
        match select(pin!(changed(&shared, database.as_ref(), subscription)), work).await {
            Either::Right((Err(error), _)) if !error.is_retryable() => Err(error),
            Either::Right(_) => Ok(()),
            Either::Left(((), work)) => {
                is_cancelled.store(true, Ordering::Relaxed);
                // It ends with the cancellation, or at its next commit.
                drop(work.await);
                Ok(())
            }
        }
    })
}

impl Worker<'_> {
    async fn run(&mut self) -> Result<()> {
        if self.progress.is_stopped {
            let reason = self.progress.last_error.clone().unwrap_or_default();
            return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, reason));
        }
        if !self.progress.is_due_to_disable() {
            let catalog = self.session.cached_catalog();
            let tables = start_positions(&*self.session.shared.database, self.subscription, &catalog).await?;
            let mut stream = Stream::new(tables);
            let streamed = match Box::pin(self.copy_tables(&mut stream, &catalog)).await? {
                Ok(()) => Box::pin(stream.run(self, None)).await,
                failed => failed,
            };
            if let Err(error) = streamed {
                return Box::pin(self.stream_failed(
                    error,
                    &stream.position,
                    stream.applier.has_local_origin,
                ))
                .await;
            }
        }

        let skip_lsn = if self.has_skipped() { 0 } else { self.subscription.skip_lsn };
        let next = Subscription {
            skip_lsn,
            is_enabled: !self.progress.is_due_to_disable(),
            ..self.subscription.clone()
        };
        if next != *self.subscription {
            commit_subscription(self.session, &SubscriptionChange::between(self.subscription, Some(next)))
                .await?;
        }
        Ok(())
    }

    /// Runs the pending initial copies, and continues after a failed one. An error of the stream is returned as the inner result.
    async fn copy_tables(&mut self, stream: &mut Stream, catalog: &Catalog) -> Result<Result<()>> {
        for (id, position) in stream.applier.start_positions.clone() {
            let (None, Some(table)) = (position, catalog.table(id)) else { continue };
            let copied = match self.begin_copy(table).await {
                Ok(snapshot) => match Box::pin(stream.run(self, Some(snapshot.1))).await {
                    Ok(()) => self.copy_table(snapshot, table, catalog).await,
                    failed => return Ok(failed),
                },
                Err(error) => Err(error),
            };
            match copied {
                Ok(lsn) => drop(stream.applier.start_positions.insert(id, Some(lsn))),
                Err(error) => {
                    let error = error
                        .in_function(&format!("the initial copy of table {}", quoted_name(table, catalog)));
                    self.record(&error, &|progress| progress.sync_errors += 1).await?;
                    if is_transient(&error) || self.subscription.disables_on_error || self.progress.is_stopped
                    {
                        return Err(error);
                    }
                }
            }
        }
        Ok(Ok(()))
    }

    async fn stream_failed(
        &mut self,
        mut error: SqlError,
        position: &Position,
        has_returned: bool,
    ) -> Result<()> {
        let lsn = position.commit_lsn;
        if position.transactions > 1 && !is_transient(&error) {
            // The next run commits the transactions of this group one by one, up to the one that fails.
            self.session.roll_back().await;
            return self.commit(&|progress| progress.failed_lsn = lsn).await;
        }

        if position.transactions == 1 {
            error = error.in_function(&format!("the transaction that finished at {}", Lsn(lsn)));
        }
        let count = |progress: &mut Progress| {
            progress.apply_errors += 1;
            progress.failed_lsn = if position.transactions == 1 { lsn } else { 0 };
            if has_returned {
                progress.returned_lsn = lsn;
            }
        };
        self.record(&error, &count).await?;
        Err(error)
    }

    /// Rolls back and stores an error. Unless it is transient, it is counted and may disable the subscription.
    async fn record(&mut self, error: &SqlError, count: &(dyn Fn(&mut Progress) + Sync)) -> Result<()> {
        self.session.roll_back().await;
        self.session.check_cancelled()?;
        self.require_current().await?;
        let is_counted = !is_transient(error);
        let store = |progress: &mut Progress| {
            (progress.last_error, progress.copying) = (Some(description(error)), None);
            if is_counted {
                count(progress);
            }
        };
        self.commit(&store).await?;
        if is_counted && self.subscription.disables_on_error {
            disable_subscription(self.session, self.subscription).await?;
        }
        Ok(())
    }
}
