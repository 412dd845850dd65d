//! New constraints on tables that others write to. Until every node knows them, rows may be written without them.

use super::Session;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId, Table, UserType};
use trandb_sql_catalog::store::{Isolation, Reading, Snapshot};
use trandb_sql_ddl::SchemaHost;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;

/// A table's definitions before and after a statement that has validated new constraints.
pub(super) struct Validation {
    before: Table,
    after: Table,
}

impl Validation {
    /// Whether it has checked all constraints that `new` adds to `old`.
    fn covers(&self, old: &Table, new: &Table) -> bool {
        let is_alike = |one: &Table, other: &Table| {
            (one.id, &one.rows, &one.columns, &one.indexes)
                == (other.id, &other.rows, &other.columns, &other.indexes)
                && (&one.checks, &one.foreign_keys) == (&other.checks, &other.foreign_keys)
        };
        is_alike(&self.before, old) && is_alike(&self.after, new)
    }
}

/// The validations of a committed transaction.
pub(super) struct Validated {
    pub(super) tables: Vec<Validation>,
    /// A moment before the commit. They hold for all writes up to it, because the commit would have failed otherwise.
    pub(super) until: Snapshot,
}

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
    /// Checks all rows once more when every node knows the constraints that a transaction has added, unless none was written meanwhile.
    /// If one violates them, they are removed.
    /// `waited` is the outcome of [`Self::wait_for_writers`], if that was done already.
    pub(super) async fn check_new_rules(
        &mut self,
        before: &Catalog,
        mut waited: Option<Result<()>>,
        validated: Option<Validated>,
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
            if let (Some(Ok(())), Some(validated), Stricter::Table { old, new }) = (&waited, &validated, one)
                && validated.tables.iter().any(|validation| validation.covers(old, new))
                && self.is_unwritten_since(validated.until, (old, new), (before, &catalog)).await
            {
                continue;
            }
            if let Err(error) = waited.clone().transpose().and(self.check_committed_rows(one, &catalog).await)
            {
                self.take_back(one, &all, &catalog).await?;
                outcome = outcome.and(Err(error));
            }
        }
        outcome
    }

    /// Whether it is certain that nobody has written to a table, or to those that its new foreign keys refer to.
    async fn is_unwritten_since(
        &self,
        since: Snapshot,
        (old, new): (&Table, &Table),
        (before, catalog): (&Catalog, &Catalog),
    ) -> bool {
        let added = new.foreign_keys.iter().filter(|key| !old.foreign_keys.contains(key));
        for id in std::iter::once(new.id).chain(added.map(|key| key.to)) {
            let Some((earlier, table)) = before.table(id).zip(catalog.table(id)) else { return false };
            let keyspace = &table.rows.keyspace;
            if table.is_partitioned() || table.hypertable.is_some() || earlier.rows.keyspace != *keyspace {
                return false;
            }
            let mut next = Some(Bytes::new());
            while let Some(start) = next {
                // Without the history, the rows are validated again.
                match self.shared.database.changed_keys(keyspace, start, since).await {
                    Ok(page) if page.entries.is_empty() && self.go_on().await.is_ok() => next = page.next,
                    _ => return false,
                }
            }
        }
        true
    }

    async fn check_committed_rows(&mut self, stricter: &Stricter<'_>, catalog: &Arc<Catalog>) -> Result<()> {
        let (Stricter::Table { old: Table { id, .. }, .. }
        | Stricter::Domain { old: UserType { id, .. }, .. }) = stricter;
        let outer = self.act_as_owner_of(*id, catalog);
        let environment = self.environment(catalog.clone());
        self.acting = outer;

        let mut reader = Self::new(self.shared.clone(), &self.user, self.connection);
        (reader.database, reader.settings) = (self.database.clone(), self.settings.clone());
        reader.begin(Some(Isolation::RepeatableRead), Some(true), true, None).await?;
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

    fn note_validated(&mut self, before: &Table, after: &Table) {
        if let Some(open) = self.open.as_mut().filter(|_| self.shared.database.can_load_indexes()) {
            open.validations.retain(|earlier| earlier.after.id != after.id);
            open.validations.push(Validation { before: before.clone(), after: after.clone() });
        }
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
