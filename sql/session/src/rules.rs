//! New constraints on tables that others write to. Until every node knows them, rows may be written without them.

use super::Session;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId, Table, UserType};
use trandb_sql_catalog::store::{Isolation, Reading};
use trandb_sql_ddl::SchemaHost;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;

/// An object that has gained constraints.
enum Stricter<'a> {
    Table { old: &'a Table, new: &'a Table },
    Domain { old: &'a UserType, added: Box<UserType> },
}

fn stricter<'a>(before: &'a Catalog, object: &'a Object) -> Option<Stricter<'a>> {
    match (before.object(object.id())?, object) {
        (Object::Table(old), Object::Table(new))
            if old.rows.keyspace == new.rows.keyspace && !old.keeps_to_rules_of(new) =>
        {
            Some(Stricter::Table { old, new })
        }
        (Object::Type(old), Object::Type(new)) => {
            Some(Stricter::Domain { old, added: Box::new(new.constraints_since(old)?) })
        }
        _ => None,
    }
}

impl Session {
    /// Checks all rows once more when every node knows the constraints that a transaction has added. If one violates them, they are removed.
    /// `waited` is the outcome of [`Self::wait_for_writers`], if that was done already.
    pub(super) async fn check_new_rules(
        &mut self,
        before: &Catalog,
        mut waited: Option<Result<()>>,
    ) -> Result<()> {
        let catalog = self.shared.of_database(self.shared.catalog(false).await?, self.database.as_ref());
        let changed = catalog.changed_objects(before);
        let all: Vec<Stricter<'_>> = changed.iter().filter_map(|object| stricter(before, object)).collect();
        // A commit that has not fired a new trigger must not follow the statement that created it.
        let has_new_triggers = changed
            .iter()
            .filter_map(|object| object.as_table())
            .any(|table| before.table(table.id).is_some() && catalog.has_new_triggers(table, before));
        if (has_new_triggers || !all.is_empty()) && waited.is_none() {
            waited = Some(self.wait_for_writers().await);
        }
        let mut outcome = Ok(());
        for one in &all {
            if let Err(error) = waited.clone().transpose().and(self.check_committed_rows(one, &catalog).await)
            {
                self.take_back(one, &all, &catalog).await?;
                outcome = outcome.and(Err(error));
            }
        }
        outcome
    }

    async fn check_committed_rows(&mut self, stricter: &Stricter<'_>, catalog: &Arc<Catalog>) -> Result<()> {
        let (Stricter::Table { old: Table { id, .. }, .. }
        | Stricter::Domain { old: UserType { id, .. }, .. }) = stricter;
        let outer = self.act_as_owner_of(*id, catalog);
        let environment = self.environment(catalog.clone());
        self.acting = outer;

        let mut reader = Self::new(self.shared.clone(), &self.user, self.connection);
        (reader.database, reader.settings) = (self.database.clone(), self.settings.clone());
        reader.begin(Some(Isolation::ReadCommitted), Some(true), true, None).await?;
        let mut schema = reader.schema(&self.shared, &environment, Catalog::clone(catalog))?;
        let checked = match stricter {
            Stricter::Table { old, new } => schema.check_new_rules(old, new, Reading::Snapshot).await,
            Stricter::Domain { added, .. } => schema.check_domain_columns(added).await,
        };
        reader.roll_back().await;
        checked
    }

    async fn take_back(&self, failed: &Stricter<'_>, all: &[Stricter<'_>], catalog: &Catalog) -> Result<()> {
        let root = |table: &Table| catalog.ancestors(table).last().map_or(table.id, |root| root.id);
        match failed {
            Stricter::Domain { old, .. } => {
                let repaired = |catalog: &Catalog| {
                    let mut own = catalog.user_type(old.id)?.clone();
                    Arc::make_mut(&mut own).take_constraints_back(old);
                    Some(Object::Type(own))
                };
                self.take_step(old.id, &repaired, false).await?;
            }
            // A parent must not keep a constraint that one of its children has lost.
            Stricter::Table { new: failed, .. } => {
                for other in all {
                    if let Stricter::Table { old, new } = other
                        && root(new) == root(failed)
                    {
                        self.repair_table(old.id, |table| table.take_rules_back(old)).await?;
                    }
                }
            }
        }
        Ok(())
    }
}

impl SchemaHost for Session {
    fn environment_for(&self, table: ObjectId, statement: &Environment) -> Environment {
        let Environment { catalog, authority, path, .. } = statement;
        let authority = catalog
            .table(table)
            .map_or_else(|| authority.clone(), |_| authority.for_definitions(Some(table), catalog));
        Environment { authority, path: path.clone(), ..self.environment(catalog.clone()) }
    }

    /// A write could go to a keyspace that the change replaces, and would be repeated with each attempt.
    fn evaluate<'a>(
        &'a mut self,
        expr: &'a Expr,
        row: &'a [Value],
        environment: &'a Environment,
    ) -> BoxFuture<'a, Result<Value>> {
        Box::pin(async move {
            // A schema change binds queries without checking privileges.
            if expr.any(&mut |part| part.subplan().is_some()) {
                return Err(SqlError::unsupported("a subquery in a default or a check constraint"));
            }
            let outside = (self.nesting.clone(), self.acting.replace(environment.authority.clone()));
            (self.nesting.forbids_writes, self.nesting.is_catalog_fixed) = (true, true);
            let value = self.exec(environment, &[]).compute(expr, row, &Arc::from([])).await;
            (self.nesting, self.acting) = outside;
            value
        })
    }
}
