//! Views, materialized views, and `CREATE SCHEMA`.

use super::Schema;
use super::errors::repeated_column;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{MaterializedView, Object, Relation, Schema as Named, Table, View};
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_planner::bind::{Binder, check_updatable, kept_default, kept_query, settle, view_as_table};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, AlterColumn, AlterTableAction, NamedOption};

/// Returns the value of an option as it is stored.
fn option_value(option: &NamedOption) -> Result<String> {
    let (name, value) = (&option.name, option.value.as_deref().unwrap_or("true").to_lowercase());
    let message = match (name.as_str(), option.is_on()) {
        ("security_invoker" | "security_barrier", Some(is_on)) => return Ok(is_on.to_string()),
        ("check_option", _) if value == "local" || value == "cascaded" => return Ok(value),
        ("security_invoker" | "security_barrier" | "check_option", _) => {
            format!("invalid value for option \"{name}\": {value}")
        }
        _ => format!("unrecognized parameter \"{name}\""),
    };
    Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message))
}

fn column_position(view: &View, name: &str) -> Result<usize> {
    view.columns.iter().position(|(known, ..)| known == name).ok_or_else(|| {
        SqlError::new(
            state::UNDEFINED_COLUMN,
            format!("column \"{name}\" of relation \"{}\" does not exist", view.name),
        )
    })
}

impl Schema<'_> {
    /// Creates or replaces a view.
    ///
    /// # Errors
    /// Errors in the query, and `42P07`.
    pub(crate) async fn create_view(&mut self, create: &ast::CreateView) -> Result<()> {
        let name = self.catalog.object_name(&create.name)?;
        let fields = {
            let binder = Binder::new(self.environment, Vec::new());
            let query = settle(binder.query(&create.query, None)?);
            if !binder.params.borrow().is_empty() {
                return Err(SqlError::new(state::UNDEFINED_PARAMETER, "there is no parameter $1"));
            }
            query.fields
        };
        if create.columns.len() > fields.len() {
            return Err(SqlError::new(
                state::SYNTAX_ERROR,
                "CREATE VIEW specifies more column names than columns",
            ));
        }
        let names = create.columns.iter().map(|column| column.name.clone()).collect();
        let (query, needs) = kept_query(&create.query, &name.name, names, self.environment)?;
        let reads_temporary =
            needs.iter().any(|id| self.catalog.object(*id).is_some_and(Object::is_temporary));
        if reads_temporary && !create.is_temporary {
            self.notices.push(format!("view \"{}\" will be a temporary view", name.name));
        }
        let (schema, name) = self.place(&name, create.is_temporary || reads_temporary)?;
        let before = match self.catalog.named(schema, &name) {
            Some(Object::View(view)) if create.or_replace && view.graph.is_none() => Some(view.clone()),
            Some(Object::Table(_) | Object::Sequence(_)) if create.or_replace => {
                return Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a view")));
            }
            _ if self.catalog.is_taken(schema, &name) => {
                return Err(self.already_exists(&name));
            }
            _ => None,
        };
        let named = |(at, field): (usize, &trandb_sql_planner::bind::Field)| {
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
            return Err(repeated_column(name));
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
        let mut collations = Vec::new();
        for (number, field) in (1..).zip(&fields) {
            collations.extend(self.column_for(&field.name, field)?.collation.map(|id| (number, id)));
        }
        if let Some(before) = &before {
            let significant = |all: &[(u32, u32)]| {
                Vec::from_iter(all.iter().copied().filter(|(number, id)| {
                    *number as usize <= before.columns.len() && !self.catalog.is_legacy_order(*id)
                }))
            };
            if significant(&before.collations) != significant(&collations) {
                return Err(SqlError::new(
                    state::INVALID_TABLE_DEFINITION,
                    "cannot change collation of view columns",
                ));
            }
        }
        let before = match before {
            Some(before) => Arc::unwrap_or_clone(before),
            None => View { id: self.next_id().await?, ..View::default() },
        };
        let mut view = View {
            schema,
            name,
            query,
            columns,
            collations,
            needs,
            dependencies: None,
            options: Vec::new(),
            ..before
        };
        self.set_view_options(&mut view, &create.options)?;
        self.put(Object::View(Arc::new(view)));
        Ok(())
    }

    fn set_view_options(&self, view: &mut View, options: &[NamedOption]) -> Result<()> {
        for option in options {
            view.options.retain(|(name, _)| *name != option.name);
            view.options.push((option.name.clone(), option_value(option)?));
        }
        view.option("check_option").map_or(Ok(()), |_| check_updatable(view, self.environment))
    }

    /// Changes a view's options, or the name or default of a column.
    pub(super) fn alter_view(&mut self, view: &View, action: &AlterTableAction) -> Result<()> {
        if view.graph.is_some() {
            return Err(trandb_sql_catalog::definitions::graph::not_a_relation(&view.name));
        }
        let mut view = view.clone();
        match action {
            AlterTableAction::SetOptions(options) => self.set_view_options(&mut view, options)?,
            AlterTableAction::ResetOptions(options) => {
                view.options.retain(|(name, _)| options.iter().all(|option| option.name != *name))
            }
            AlterTableAction::AlterColumn { name, action: AlterColumn::SetDefault(default) } => {
                self.set_view_default(&mut view, &name.name, Some(default))?
            }
            AlterTableAction::AlterColumn { name, action: AlterColumn::DropDefault } => {
                self.set_view_default(&mut view, &name.name, None)?
            }
            AlterTableAction::RenameColumn { from, to } => {
                let position = column_position(&view, &from.name)?;
                if column_position(&view, &to.name).is_ok() {
                    return Err(repeated_column(&to.name));
                }
                view.columns[position].0.clone_from(&to.name);
                // A dump takes the names from the query.
                let names: Vec<String> = view.columns.iter().map(|(name, ..)| quote_name(name)).collect();
                view.query = format!(
                    "SELECT * FROM ({}) AS {} ({})",
                    view.query,
                    quote_name(&view.name),
                    names.join(", ")
                );
            }
            _ => {
                return Err(SqlError::new(
                    state::WRONG_OBJECT_TYPE,
                    format!("this ALTER action cannot be performed on view \"{}\"", view.name),
                ));
            }
        }
        self.put(Object::View(Arc::new(view)));
        Ok(())
    }

    fn set_view_default(&self, view: &mut View, name: &str, default: Option<&ast::Expr>) -> Result<()> {
        let column = view_as_table(view, &self.catalog).columns.swap_remove(column_position(view, name)?);
        view.defaults.retain(|(id, _)| *id != column.id);
        let Some(default) = default else { return Ok(()) };
        let text = kept_default(default, column.ty(), self.environment)?;
        let bound =
            Binder::new(self.environment, Vec::new()).default(&text, column.ty(), column.modifier())?;
        if bound.any(&mut |part| part.subplan().is_some()) {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                "cannot use subquery in DEFAULT expression",
            ));
        }
        view.defaults.push((column.id, text));
        Ok(())
    }

    /// Finds the materialized view of a `REFRESH`.
    ///
    /// # Errors
    /// `0A000` if it is another kind of object.
    pub(crate) fn view_to_refresh(
        &self,
        name: &ast::QualifiedName,
    ) -> Result<(Arc<Table>, MaterializedView)> {
        let found = self.catalog.relation(&self.catalog.object_name(name)?, &self.environment.path)?;
        let table = match found {
            Relation::Table(table) if table.continuous.is_some() => {
                return Err(SqlError::unsupported("REFRESH MATERIALIZED VIEW of a continuous aggregate")
                    .hint("Call refresh_continuous_aggregate."));
            }
            Relation::Table(table) if table.holds.is_some() => table,
            _ => {
                let message = format!("\"{name}\" is not a materialized view");
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            }
        };
        let held = table.holds.clone().unwrap_or_else(|| unreachable!("it was just checked"));
        Ok((table, *held))
    }

    /// Makes a table a materialized view.
    ///
    /// # Errors
    /// Storage errors.
    pub fn hold(&mut self, name: &ast::QualifiedName, held: MaterializedView) -> Result<()> {
        if let Relation::Table(table) =
            self.catalog.relation(&self.catalog.object_name(name)?, &self.environment.path)?
        {
            let table = Table { holds: Some(Box::new(held)), ..(*table).clone() };
            self.put(Object::Table(Arc::new(table)));
        }
        Ok(())
    }

    /// Creates a schema.
    ///
    /// # Errors
    /// `42P06`.
    pub(crate) async fn create_schema(&mut self, name: &str, if_not_exists: bool) -> Result<()> {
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
        self.put(Object::Schema(Arc::new(Named {
            id,
            name,
            database: self.catalog.database.clone(),
            ..Named::default()
        })));
        Ok(())
    }
}
