//! Views, also those that hold their rows, and `CREATE SCHEMA`.

use super::Schema;
use crate::bind::{Binder, kept_query, object_name, settle};
use crate::catalog::{Held, Object, Relation, Schema as Named, Table, View};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, NamedOption};
use std::sync::Arc;

/// Refuses the options of a view that would have an effect in PostgreSQL. Ignoring them would expose rows.
fn check_options(options: &[NamedOption]) -> Result<()> {
    options.iter().try_for_each(|option| {
        let name = &option.name;
        match (name.as_str(), option.is_on()) {
            ("security_invoker" | "security_barrier", Some(false)) => Ok(()),
            ("security_invoker" | "security_barrier" | "check_option", _) => {
                Err(SqlError::unsupported(format!("the view option {name}")))
            }
            _ => Err(SqlError::new(
                state::INVALID_PARAMETER_VALUE,
                format!("unrecognized parameter \"{name}\""),
            )),
        }
    })
}

impl Schema<'_> {
    /// Makes a view, or replaces one.
    ///
    /// # Errors
    /// Those of the query, and `42P07`.
    pub async fn create_view(&mut self, create: &ast::CreateView) -> Result<()> {
        check_options(&create.options)?;
        let name = object_name(&create.name)?;
        let fields = {
            let binder = Binder::new(self.environment, Vec::new());
            let query = settle(binder.query(&create.query, None)?);
            if !binder.params.borrow().is_empty() {
                return Err(SqlError::new(state::UNDEFINED_PARAMETER, "there is no parameter $1"));
            }
            query.fields
        };
        let names = create.columns.iter().map(|column| column.name.clone()).collect();
        let (query, needs) = kept_query(&create.query, &name.name, names, self.environment)?;
        let reads_temporary =
            needs.iter().any(|id| self.catalog.object(*id).is_some_and(Object::is_temporary));
        if reads_temporary && !create.is_temporary {
            self.notices.push(format!("view \"{}\" will be a temporary view", name.name));
        }
        let (schema, name) = self.place(&name, create.is_temporary || reads_temporary)?;
        let before = match self.catalog.named(schema, &name) {
            Some(Object::View(view)) if create.or_replace => Some(view.clone()),
            _ if self.catalog.is_taken(schema, &name) => {
                if create.if_not_exists {
                    self.notices.push(format!("relation \"{name}\" already exists, skipping"));
                    return Ok(());
                }
                return Err(self.already_there(&name));
            }
            _ => None,
        };
        let named = |(at, field): (usize, &crate::bind::Field)| {
            let name =
                create.columns.get(at).map_or_else(|| field.name.clone(), |column| column.name.clone());
            (name, field.ty.oid(), field.modifier.0)
        };
        let columns: Vec<(String, u32, i32)> = fields.iter().enumerate().map(named).collect();
        if let Some((_, (name, ..))) = columns
            .iter()
            .enumerate()
            .find(|(at, (name, ..))| columns[..*at].iter().any(|(other, ..)| other == name))
        {
            let message = format!("column \"{name}\" specified more than once");
            return Err(SqlError::new(state::DUPLICATE_COLUMN, message));
        }
        if before.as_ref().is_some_and(|before| before.columns.len() > columns.len()) {
            return Err(SqlError::new(state::INVALID_TABLE_DEFINITION, "cannot drop columns from view"));
        }
        if let Some(before) = &before
            && before.columns.iter().zip(&columns).any(|(old, new)| old != new)
        {
            return Err(SqlError::new(
                state::INVALID_TABLE_DEFINITION,
                "cannot change name or type of view columns",
            ));
        }
        let id = match before {
            Some(before) => before.id,
            None => self.next_id().await?,
        };
        self.put(Object::View(Arc::new(View {
            id,
            schema,
            name,
            query,
            columns,
            needs,
            dependencies: None,
        })));
        Ok(())
    }

    /// Empties a materialized view, and answers what it is to hold.
    ///
    /// # Errors
    /// `0A000` for something else.
    pub async fn refresh(&mut self, name: &ast::QualifiedName) -> Result<Held> {
        let found = self.catalog.relation(&object_name(name)?, &self.environment.path)?;
        let table = match found {
            Relation::Table(table) if table.holds.is_some() => table,
            _ => {
                let message = format!("\"{name}\" is not a materialized view");
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            }
        };
        let held = table.holds.clone().unwrap_or_else(|| unreachable!("it was just looked at"));
        // It is an ordinary table until it has its rows.
        self.empty(&table, None).await?;
        Ok(*held)
    }

    /// Makes a table a materialized view.
    ///
    /// # Errors
    /// Those of the store.
    pub fn hold(&mut self, name: &ast::QualifiedName, held: Held) -> Result<()> {
        if let Relation::Table(table) = self.catalog.relation(&object_name(name)?, &self.environment.path)? {
            let table = Table { holds: Some(Box::new(held)), ..(*table).clone() };
            self.put(Object::Table(Arc::new(table)));
        }
        Ok(())
    }

    /// Makes a schema.
    ///
    /// # Errors
    /// `42P06`.
    pub async fn create_schema(&mut self, name: &str, if_not_exists: bool) -> Result<()> {
        let name = name.to_owned();
        if self.catalog.schema(&name).is_some() {
            if if_not_exists {
                self.notices.push(format!("schema \"{name}\" already exists, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(state::DUPLICATE_SCHEMA, format!("schema \"{name}\" already exists")));
        }
        if name.starts_with("pg_") {
            let message = format!("unacceptable schema name \"{name}\"");
            return Err(
                SqlError::new("42939", message).detail("The prefix \"pg_\" is reserved for system schemas.")
            );
        }
        let id = self.next_id().await?;
        self.put(Object::Schema(Arc::new(Named { id, name, database: self.catalog.database.clone() })));
        Ok(())
    }
}
