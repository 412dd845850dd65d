//! The migration of a database to the [corrected results](trandb_sql_catalog::definitions::Correction) of regular expressions and casts.
//!
//! It is one transaction, which excludes the writers of all tables whose stored values may change:
//!
//! ```text
//! record the corrections, translate patterns ─▶ recompute stored values ─▶ move rows ─▶ recompute aggregates ─▶ validate
//! ```

use super::ddl::edit_catalog;
use crate::Session;
use crate::errors::concurrent_change;
use crate::time_series::continuous::{recompute_buckets, valid_buckets};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Column, Correction, Object, ObjectId, Table};
use trandb_sql_catalog::store::{Isolation, LockTimeout};
use trandb_sql_ddl::{Schema, may_be_invalid};
use trandb_sql_exec::operators::dml::relocate_rows;
use trandb_sql_types::error::{Result, SqlError, state};

/// How long the migration waits for a lock, and keeps later statements waiting behind it. In milliseconds.
const LOCK_TIMEOUT: &str = "2000";

/// The attempts of one run that may end in a timeout or a conflict, and the pause after each.
const ATTEMPTS_MAX: usize = 20;
const PAUSE_MICROS: u64 = 2_000_000;

/// The findings of earlier attempts.
#[derive(Default)]
struct Migration {
    /// The indexes that the recomputed rows violate.
    violated: BTreeSet<ObjectId>,
    /// The table that is being written, or the root of its partitions.
    current: ObjectId,
}

/// Migrates the session's database. A failure leaves it unchanged.
pub fn apply_corrections(session: &mut Session) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        session.set("lock_timeout", LOCK_TIMEOUT)?;
        let (mut migration, mut attempts) = (Migration::default(), 0);
        loop {
            let result = Box::pin(migration.attempt(session)).await;
            session.roll_back().await;
            let Err(error) = result else { return Ok(()) };

            let catalog = session.catalog(true).await?;
            if migration.violated_index(&error, &catalog).is_some_and(|id| migration.violated.insert(id)) {
                continue;
            }
            attempts += 1;
            let is_transient =
                error.is_retryable() || error.is_open() || error.state() == state::LOCK_NOT_AVAILABLE;
            if !is_transient || attempts == ATTEMPTS_MAX {
                return Err(error);
            }
            session.shared.database.sleep(PAUSE_MICROS).await;
            session.check_cancelled()?;
        }
    })
}

/// Begins a statement, which sees the transaction's earlier ones.
async fn next_statement(session: &mut Session) -> Result<Arc<Catalog>> {
    let catalog = session.next_catalog().await?;
    session.begin_statement();
    Ok(catalog)
}

async fn edit(
    session: &mut Session,
    change: impl for<'s, 't> Fn(&'s mut Schema<'t>) -> BoxFuture<'s, Result<()>> + Send + Sync,
) -> Result<()> {
    next_statement(session).await?;
    edit_catalog(session, &[], change).await
}

fn root_of<'a>(table: &'a Arc<Table>, catalog: &'a Catalog) -> &'a Arc<Table> {
    catalog.ancestors(table).into_iter().rfind(|ancestor| ancestor.is_partitioned()).unwrap_or(table)
}

impl Migration {
    async fn attempt(&mut self, session: &mut Session) -> Result<()> {
        session.begin(Some(Isolation::ReadCommitted), Some(false), false, None).await?;
        session.transaction().store.lock_timeout = LockTimeout::new(Some(LOCK_TIMEOUT));
        let before = next_statement(session).await?;
        if !before.awaits_corrections() {
            return Ok(());
        }
        edit(session, |schema| {
            schema.adopt_corrections();
            Box::pin(ready(Ok(())))
        })
        .await?;

        // A rewrite makes all buckets of its table's aggregates invalid, so the valid ones are noted first.
        let (tables, mut aggregates) = (before.tables_to_correct(), Vec::new());
        for &id in
            tables.iter().filter(|id| before.table(**id).is_some_and(|table| table.continuous.is_some()))
        {
            next_statement(session).await?;
            aggregates.push((id, valid_buckets(session, id).await?));
        }
        self.recompute(session, &tables, &before).await?;
        for (id, buckets) in aggregates {
            self.current = id;
            next_statement(session).await?;
            recompute_buckets(session, id, buckets).await?;
        }
        self.validate(session, &tables, &before).await?;

        // Another transaction may have defined something by the old meaning.
        session.lock_catalog().await?;
        let committed = session.transaction().written_by.of_database(before.database.clone());
        let is_own = |id: &ObjectId| committed.own_object(*id).is_some_and(Object::may_need_correction);
        if committed.tables_to_correct() != tables || before.changed_ids(&committed).iter().any(is_own) {
            return Err(concurrent_change());
        }
        session.commit().await
    }

    async fn recompute(
        &mut self,
        session: &mut Session,
        tables: &BTreeSet<ObjectId>,
        before: &Catalog,
    ) -> Result<()> {
        let stored = Vec::from_iter(
            tables.iter().filter_map(|id| before.table(*id)).filter(|it| !it.is_partitioned()),
        );
        for table in &stored {
            self.current = root_of(table, before).id;
            let (id, violated) = (table.id, &self.violated);
            edit(session, |schema| {
                let violated = violated.clone();
                Box::pin(async move { schema.recompute_table(id, &violated).await })
            })
            .await?;
        }

        let has_expression = |parent: &Arc<Table>| {
            parent.partition_columns().iter().any(|id| parent.column(*id).is_some_and(Column::is_computed))
        };
        for old in stored.iter().filter(|table| before.ancestors(table).into_iter().any(has_expression)) {
            let catalog = next_statement(session).await?;
            let table = catalog.table(old.id).ok_or_else(concurrent_change)?;
            let root = root_of(table, &catalog);
            self.current = root.id;
            let outer = session.act_as_owner_of(root.id, &catalog);
            let environment = session.current_environment();
            session.describe_statement([root.id].into(), true, false);
            let moved = relocate_rows(root, table, &mut session.exec(&environment, &[])).await;
            session.end_statement();
            session.acting = outer;
            moved?;
        }
        Ok(())
    }

    async fn validate(
        &mut self,
        session: &mut Session,
        tables: &BTreeSet<ObjectId>,
        before: &Catalog,
    ) -> Result<()> {
        for table in tables.iter().filter_map(|id| before.table(*id)) {
            self.current = root_of(table, before).id;
            let id = table.id;
            edit(session, |schema| Box::pin(async move { schema.revalidate_table(id).await })).await?;
        }
        let dependents =
            Correction::MIGRATED.into_iter().flat_map(|correction| before.depending_on(correction));
        for id in
            BTreeSet::from_iter(dependents.filter(|object| matches!(object, Object::Type(_))).map(Object::id))
        {
            edit(session, |schema| Box::pin(async move { schema.revalidate_domain(id).await })).await?;
        }
        Ok(())
    }

    /// The index that an error names, if the migration can go on with that index invalid.
    fn violated_index(&self, error: &SqlError, catalog: &Catalog) -> Option<ObjectId> {
        let fields = error.fields();
        let name = fields.constraint.as_ref().filter(|_| matches!(error.state(), "23505" | "23P01"))?;
        let mut tables = catalog.members(self.current).into_iter();
        tables.find_map(|table| {
            let index = table.indexes.iter().find(|index| index.name == *name)?;
            may_be_invalid(table, index, catalog).then_some(index.id)
        })
    }
}
