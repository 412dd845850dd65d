//! `ANALYZE`, on request and after many changes.

use super::catalog_changes::concurrent_change;
use super::define::Definition;
use super::{Session, without_transaction};
use std::sync::Arc;
use trandb_sql_catalog::catalog::{ObjectId, Table};
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::store::Isolation;
use trandb_sql_ddl::sample_table;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, state};
use trandb_sql_types::parse::ast;

impl Session {
    /// Collects statistics for a table, or for all tables.
    pub(super) async fn analyze(
        &mut self,
        names: &[ast::QualifiedName],
        environment: &Environment,
    ) -> Result<()> {
        let catalog = &environment.catalog;
        let mut tables = if names.is_empty() { catalog.tables().collect() } else { Vec::new() };
        for name in names {
            match catalog.table(catalog.relation(&catalog.object_name(name)?, &environment.path)?.id()) {
                Some(table) if table.is_partitioned() => tables.extend(catalog.members(table.id)),
                Some(table) => tables.push(table),
                None => self
                    .notices
                    .push(("WARNING", format!("skipping \"{}\" --- cannot analyze non-tables", name.name()))),
            }
        }
        let tables = self.analyzable(tables.into_iter().cloned().collect(), environment);
        // An older snapshot may not show the changes that were counted.
        if let Some(open) = self.open.as_mut().filter(|open| open.begin.isolation == Isolation::ReadCommitted)
        {
            for table in &tables {
                self.shared.of_node.modified_rows.note_analyzed(table.id, &mut open.modified_rows);
            }
        }
        tables.iter().for_each(|table| self.counts.add(table, Event::Analyze, 1));
        self.analyze_tables(tables, environment).await
    }

    async fn analyze_tables(&mut self, tables: Vec<Arc<Table>>, environment: &Environment) -> Result<()> {
        let mut found = Vec::with_capacity(tables.len());
        for table in tables {
            self.open.as_ref().ok_or_else(without_transaction)?;
            found.push((table.id, sample_table(self, &table, environment).await?));
        }
        self.define(Definition::Statistics(found)).await.map(drop)
    }

    /// The job that analyzes the tables in which this node has changed many rows.
    pub(super) async fn analyze_modified_tables(&mut self) -> Result<()> {
        // A table with an open schema change must not hold up the others.
        self.set("lock_timeout", "1s")?;
        let (shared, mut outcome) = (self.shared.clone(), Ok(()));
        let modified_rows = &shared.of_node.modified_rows;
        for table in modified_rows.due(&self.cached_catalog(), shared.database.now()) {
            self.check_cancelled()?;
            let rows = modified_rows.take(table, shared.database.now());
            if let Err(error) = self.analyze_alone(table).await {
                self.roll_back().await;
                modified_rows.add(table, rows);
                if !error.is_retryable() && error.state() != state::LOCK_NOT_AVAILABLE {
                    outcome = Err(error);
                }
            }
        }
        outcome
    }

    async fn analyze_alone(&mut self, id: ObjectId) -> Result<()> {
        self.begin(Some(Isolation::ReadCommitted), None, true, None).await?;
        let environment = self.environment(self.catalog(false).await?);
        if let Some(table) = environment.catalog.table(id).cloned() {
            self.counts.add(&table, Event::AutoAnalyze, 1);
            self.analyze_tables(vec![table], &environment).await?;
        }
        // Such a transaction may have released its lock on the table at a savepoint, and would fail if the table changed.
        if Arc::strong_count(&self.shared.of_node.snapshot_schema_changes) > 1 {
            return Err(concurrent_change());
        }
        self.commit().await
    }
}
