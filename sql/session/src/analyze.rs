//! `ANALYZE`, on request and after many changes.

use super::define::Definition;
use super::{Session, without_transaction};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{ObjectId, Table};
use trandb_sql_ddl::sample_table;
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::object_name;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast;

impl Session {
    /// Finds out about the rows of a table, or of all tables.
    pub(super) async fn analyze(
        &mut self,
        names: &[ast::QualifiedName],
        environment: &Environment,
    ) -> Result<()> {
        let catalog = &environment.catalog;
        let mut tables = if names.is_empty() { catalog.tables().collect() } else { Vec::new() };
        for name in names {
            match catalog.table(catalog.relation(&object_name(name)?, &environment.path)?.id()) {
                Some(table) if table.is_partitioned() => tables.extend(catalog.members(table.id)),
                Some(table) => tables.push(table),
                None => self
                    .notices
                    .push(("WARNING", format!("skipping \"{}\" --- cannot analyze non-tables", name.name()))),
            }
        }
        let tables = self.analyzable(tables.into_iter().cloned().collect(), environment);
        self.analyze_tables(tables, environment).await
    }

    async fn analyze_tables(&mut self, tables: Vec<Arc<Table>>, environment: &Environment) -> Result<()> {
        let mut found = Vec::with_capacity(tables.len());
        for table in tables {
            let Some(open) = &mut self.open else { return Err(without_transaction()) };
            found.push((table.id, sample_table(&mut *open.store, &table, environment).await?));
        }
        self.define(Definition::Statistics(found)).await.map(drop)
    }

    /// What is to be done beside: another session looks at a table that has changed much. None while a transaction is open.
    pub fn auto_analyze(&self) -> Option<BoxFuture<'static, Result<()>>> {
        let id = if self.open.is_none() { self.shared.of_node.table_to_analyze() } else { None }?;
        let mut session = Self::new(self.shared.clone(), &self.user, 0);
        Some(Box::pin(async move {
            let done = session.look(id).await;
            session.roll_back().await;
            session.shared.of_node.finish_analyze();
            done
        }))
    }

    async fn look(&mut self, id: ObjectId) -> Result<()> {
        self.begin(None, None, true, None).await?;
        let environment = self.environment(self.catalog(false).await?);
        let Some(table) = environment.catalog.table(id).cloned() else { return Ok(()) };
        self.analyze_tables(vec![table], &environment).await?;
        self.commit().await
    }
}
