//! `ANALYZE`, on request and after many changes.

use super::vacuum::may_maintain;
use crate::Session;
use crate::errors::concurrent_change;
use crate::schema::ddl::{Definition, run_ddl};
use crate::schema::table_locks::weak::use_bound;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_catalog::store::Isolation;
use trandb_sql_ddl::sample_table;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast;

/// Collects statistics for a table, or for all tables.
pub(crate) async fn analyze(
    session: &mut Session,
    names: &[ast::QualifiedName],
    environment: &Environment,
) -> Result<()> {
    let catalog = &environment.catalog;
    let mut tables = if names.is_empty() { catalog.tables().collect() } else { Vec::new() };
    for name in names {
        match catalog.table(catalog.relation(&catalog.object_name(name)?, &environment.path)?.id()) {
            Some(table) if table.is_partitioned() => tables.extend(catalog.members(table.id)),
            Some(table) => tables.push(table),
            None => session
                .notices
                .push(("WARNING", format!("skipping \"{}\" --- cannot analyze non-tables", name.name()))),
        }
    }
    let rights = environment.authority.rights(catalog);
    // As in PostgreSQL, a table that the user may not analyze is skipped with a warning.
    let (tables, skipped): (Vec<_>, Vec<_>) =
        tables.into_iter().cloned().partition(|table| may_maintain(&rights, table, catalog));

    let named = Vec::from_iter(tables.iter().map(|table| table.id));
    if use_bound(session, (None, None), &named, catalog).await? {
        // The tables may have changed while it waited.
        let catalog = session.next_catalog().await?;
        session.begin_statement();
        return Box::pin(analyze(session, names, &session.environment(catalog))).await;
    }
    for table in skipped {
        session
            .notices
            .push(("WARNING", format!("skipping \"{}\": permission denied to analyze", table.name)));
    }

    // An older snapshot may not show the changes that were counted.
    if let Some(open) = session.open.as_mut().filter(|open| open.begin.isolation == Isolation::ReadCommitted)
    {
        for table in &tables {
            session.shared.node.modified_rows.note_analyzed(table.id, &mut open.modified_rows);
        }
    }
    tables.iter().for_each(|table| session.counts.add(table, Event::Analyze, 1));
    analyze_tables(session, tables, environment).await
}

async fn analyze_tables(
    session: &mut Session,
    tables: Vec<Arc<Table>>,
    environment: &Environment,
) -> Result<()> {
    let mut found = Vec::with_capacity(tables.len());
    for table in tables {
        session.require_open()?;
        found.push((table.id, sample_table(session, &table, environment).await?));
    }
    run_ddl(session, Definition::Statistics(found)).await.map(drop)
}

/// The job that analyzes the tables in which this node has changed many rows.
pub fn analyze_modified_tables(session: &mut Session) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        // A table with an open schema change must not hold up the others.
        session.set("lock_timeout", "1s")?;
        let (shared, mut outcome) = (session.shared.clone(), Ok(()));
        let modified_rows = &shared.node.modified_rows;
        for table in modified_rows.due(&session.cached_catalog(), shared.database.now()) {
            session.check_cancelled()?;
            let rows = modified_rows.take(table, shared.database.now());
            if let Err(error) = analyze_and_commit(session, table).await {
                session.roll_back().await;
                modified_rows.add(table, rows);
                if !error.is_retryable() && error.state() != state::LOCK_NOT_AVAILABLE {
                    outcome = Err(error);
                }
            }
        }
        outcome
    })
}

async fn analyze_and_commit(session: &mut Session, id: ObjectId) -> Result<()> {
    session.begin(Some(Isolation::ReadCommitted), None, true, None).await?;
    let environment = session.environment(session.catalog(false).await?);
    if let Some(table) = environment.catalog.table(id).cloned() {
        session.counts.add(&table, Event::AutoAnalyze, 1);
        analyze_tables(session, vec![table], &environment).await?;
    }
    // Such a transaction may have released its lock on the table at a savepoint, and would fail if the table changed.
    if Arc::strong_count(&session.shared.node.snapshot_schema_changes) > 1 {
        return Err(concurrent_change());
    }
    session.commit().await
}
