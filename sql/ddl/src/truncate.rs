//! `TRUNCATE`. The tables get new keyspaces, and the old ones are dropped after the commit.

use super::Schema;
use super::errors::wrong_object;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{MaterializedView, Object, Relation, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast;

/// Returns the tables that a statement empties, each with whether only `CASCADE` reaches it.
pub fn truncated_tables(
    truncate: &ast::Truncate,
    environment: &Environment,
) -> Result<Vec<(Arc<Table>, bool)>> {
    let (catalog, mut tables, mut seen) = (&environment.catalog, Vec::new(), BTreeSet::new());
    for (position, name) in truncate.tables.iter().enumerate() {
        let (name, only) = (catalog.object_name(name)?, truncate.only.get(position) == Some(&true));
        let family = match catalog.relation(&name, &environment.path)? {
            Relation::Table(table) if only && table.is_partitioned() => {
                return wrong_object("cannot truncate only a partitioned table");
            }
            Relation::Table(table) if table.holds.is_none() => catalog.descendants(table.id),
            _ => return wrong_object(format!("\"{name}\" is not a table")),
        };
        let family = if only { &family[..1] } else { &family };
        tables.extend(
            family.iter().filter(|table| seen.insert(table.id)).map(|table| (Arc::clone(table), false)),
        );
    }

    let mut next = 0;
    while let Some((table, _)) = tables.get(next).cloned() {
        let references =
            catalog.references_to(table.id).into_iter().chain(catalog.references_through_ancestors(&table));
        for (from, _) in references.filter(|(from, _)| seen.insert(from.id)) {
            if !truncate.cascade {
                return Err(SqlError::new(
                    state::FEATURE_NOT_SUPPORTED,
                    "cannot truncate a table referenced in a foreign key constraint",
                )
                .detail(format!("Table \"{}\" references \"{}\".", from.name, table.name))
                .hint(format!(
                    "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                    from.name
                )));
            }
            tables.push((from, true));
        }
        next += 1;
    }
    Ok(tables)
}

impl Schema<'_> {
    /// Removes all rows of a table.
    pub(super) async fn empty(&mut self, table: &Table, holds: Option<Box<MaterializedView>>) -> Result<()> {
        let mut empty = Table { statistics: None, holds, ..table.clone() };
        for index in std::iter::once(&mut empty.rows).chain(&mut empty.indexes) {
            index.keyspace = self.replace_keyspace(table, &index.keyspace).await?;
        }
        self.replace_batches(&mut empty).await?;
        self.put(Object::Table(Arc::new(empty)));
        Ok(())
    }

    pub(super) async fn truncate(&mut self, truncate: &ast::Truncate) -> Result<()> {
        for (table, is_cascaded) in truncated_tables(truncate, self.environment)? {
            self.notices
                .extend(is_cascaded.then(|| format!("truncate cascades to table \"{}\"", table.name)));
            self.empty(&table, None).await?;
            for sequence in self.sequences_of(table.id).into_iter().filter(|_| truncate.restarts_identity) {
                self.restart_sequence((*sequence).clone(), None).await?;
            }
        }
        Ok(())
    }
}
