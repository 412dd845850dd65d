//! `CREATE INDEX`, and indexing the existing rows.
//!
//! The statement fills it under a table lock, unless it runs online. `session::schema::index_build` then takes the index through its states.

mod automatic;
mod backfill;
mod duplicates;
mod exclusion;
mod fill;
mod options;
mod placement;

pub use backfill::{Backfill, fill_next, limit_rows};
pub use duplicates::{duplicate, duplicate_entry};
pub(crate) use duplicates::{duplicate_row, duplicate_stored_row};
pub(crate) use fill::BULK_PAGE_ROWS;
pub use fill::{
    Computed, ROWS_PER_BATCH, computed_columns, has_expressions, indexed_columns, push_entries, rows_from,
    scan_indexed, write_entries,
};
pub(super) use options::{check_index, index_parameters, update_spatial_classes};

pub(super) use placement::check_global;

use super::constraint::names_of;
use super::table::plain_column;
use super::{OidAllocator, Schema, keyspace_name};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    Catalog, Column, Index, IndexColumn, IndexMethod, IndexOptions, Object, ObjectId, OperatorClass,
    Relation, Table,
};
use trandb_sql_catalog::store::{KeyspaceHome, KeyspaceName, Placement};
use trandb_sql_exec::kv::Database;
use trandb_sql_planner::bind::Stored;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Expr};

impl Schema<'_> {
    /// Adds an index to a table, and fills it unless that is left to the session.
    pub(super) async fn add_index(
        &mut self,
        table: &mut Table,
        mut index: Index,
        placement: Placement,
    ) -> Result<()> {
        check_index(table, &index)?;
        table.check_collation_version()?;
        // A copy of another table's index.
        if index.options.is_local && self.placement(table, &table.rows.keyspace)? == Placement::Range {
            index.options.is_local = false;
            index.options.parameters.retain(|(name, _)| name != options::PLACEMENT);
        }
        let placement = match placement {
            _ if index.options.is_spatial() => Placement::Range,
            _ if index.options.is_local => Placement::Local,
            Placement::Local => Placement::Column,
            other => other,
        };
        index.keyspace = self.keyspace(table, index.id, placement).await?;
        if self.defers_scan(table) {
            index.is_building = true;
            table.indexes.push(index);
            return Ok(());
        }
        self.make_private(table, &index.keyspace).await?;
        table.indexes.push(index.clone());
        self.fill_in_transaction(table, &index).await
    }

    /// Creates an index.
    ///
    /// # Errors
    /// Name and type errors, and `0A000` naming an unsupported feature.
    pub(crate) async fn create_index(&mut self, create: &ast::CreateIndex) -> Result<()> {
        let table_name = self.catalog.object_name(&create.table)?;
        let Relation::Table(table) = self.catalog.relation(&table_name, &self.environment.path)? else {
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{table_name}\" is not a table")));
        };
        let mut table = (*table).clone();
        let (mut index, names) = self.define_index(&mut table, create)?;
        let name = match &create.name {
            Some(name) => name.name().to_owned(),
            None => {
                let parts: Vec<&str> =
                    std::iter::once(&*table.name).chain(names.iter().map(String::as_str)).collect();
                self.free_name(table.schema, &parts, "idx", &names_of(&table))
            }
        };
        if self.catalog.is_taken(table.schema, &name) {
            if create.if_not_exists {
                self.notices.push(format!("relation \"{name}\" already exists, skipping"));
                return Ok(());
            }
            return Err(self.already_exists(&name));
        }
        index.options.is_local = self.wants_local(&table, &index)?;
        (index.id, index.name) = (self.next_id().await?, name);
        self.add_index(&mut table, index, Placement::Column).await?;
        self.put(Object::Table(Arc::new(table)));
        Ok(())
    }

    /// Resolves the clauses of an index, and adds its hidden columns. Also returns the column names for its default name.
    fn define_index(&self, table: &mut Table, create: &ast::CreateIndex) -> Result<(Index, Vec<String>)> {
        let mut index = Index { is_unique: create.is_unique, ..Index::default() };
        let mut names: Vec<String> = Vec::new();
        let mut add_name = |name: &str| {
            let numbered = (1..).map(|number| format!("{name}{number}"));
            let free = std::iter::once(name.to_owned()).chain(numbered).find(|name| !names.contains(name));
            names.extend(free);
        };
        for key in &create.keys {
            let (name, column) = self.key_column(table, &key.sort.expr)?;
            let descending = key.sort.descending;
            index.columns.push(IndexColumn {
                column,
                descending,
                moves_nulls: key.sort.nulls_first == Some(!descending),
                collation: self.key_collation(table, column, &key.sort.expr)?,
                ..IndexColumn::default()
            });
            add_name(name);
        }
        create.include.iter().for_each(|column| add_name(&column.name));

        if let Some(predicate) = &create.predicate {
            let column = *index.only_if.insert(self.computed_column(table, predicate)?);
            if table.column(column).is_some_and(|column| column.ty() != Type::Bool) {
                return Err(SqlError::new(
                    state::DATATYPE_MISMATCH,
                    "argument of WHERE must be type boolean",
                ));
            }
        }
        index.options = self.options_of_index(table, &index, create)?;
        self.set_key_orders(table, &mut index)?;
        Ok((index, names))
    }

    fn options_of_index(
        &self,
        table: &Table,
        index: &Index,
        create: &ast::CreateIndex,
    ) -> Result<IndexOptions> {
        let method = options::method_of(create)?;
        let mut classes = Vec::with_capacity(create.keys.len());
        for (key, part) in create.keys.iter().zip(table.parts(index)) {
            key.operator_class.as_ref().map(|class| self.catalog.object_name(class)).transpose()?;
            classes.push(options::class_of(
                method,
                key.operator_class.as_ref().map(|class| class.name()),
                part.ty,
            )?);
            if method == IndexMethod::Gist
                && classes.last() == Some(&OperatorClass::Scalar)
                && !self.catalog.has_extension("btree_gist")
            {
                return Err(options::no_gist_class(part.ty).hint("Run CREATE EXTENSION btree_gist."));
            }
        }
        if classes.iter().all(|class| *class == OperatorClass::Scalar) {
            classes.clear();
        }
        Ok(IndexOptions {
            method,
            classes,
            include: create
                .include
                .iter()
                .map(|column| column_number(table, &column.name))
                .collect::<Result<_>>()?,
            nulls_not_distinct: create.nulls_not_distinct,
            parameters: index_parameters(method, &create.options)?,
            ..IndexOptions::default()
        })
    }

    /// See [`IndexColumn::collation`].
    fn key_collation(&self, table: &Table, column: u32, key: &Expr) -> Result<Option<ObjectId>> {
        let (Expr::Collate { collation, .. }, Some(column)) = (key.without_parens(), table.column(column))
        else {
            return Ok(None);
        };
        Ok(self.stored_collation(
            self.written_collation(Some(&**collation), column.ty())?,
            self.catalog.column_collation(column),
        ))
    }

    /// The name and number of the column that holds a key.
    fn key_column<'e>(&self, table: &mut Table, key: &'e Expr) -> Result<(&'e str, u32)> {
        match key.without_parens() {
            // The clause stays in an expression whose operands have conflicting collations.
            Expr::Collate { operand, .. } => match self.key_column(table, operand) {
                Err(error) if error.state() == state::INDETERMINATE_COLLATION => {
                    Ok(("expr", self.computed_column(table, key)?))
                }
                found => found,
            },
            key if let Some(name) = key.as_name() => Ok((name, column_number(table, name)?)),
            Expr::Call(call) => Ok((call.name.name(), self.computed_column(table, key)?)),
            _ => Ok(("expr", self.computed_column(table, key)?)),
        }
    }

    /// A hidden column that always has the value of an expression.
    pub(super) fn computed_column(&self, table: &mut Table, expr: &Expr) -> Result<u32> {
        let kind = Stored::OfRow(table);
        let text = kind.with_function_ids(
            &kind.define(&expr.without_parens().to_string(), self.environment)?,
            self.environment,
        );
        if let Some(column) = table
            .columns
            .iter()
            .find(|column| column.is_computed() && column.generated.as_ref() == Some(&text))
        {
            return Ok(column.id);
        }
        let bound = trandb_sql_planner::bind::of_row(table, &text, None, self.environment)?;
        if !bound.is_immutable() {
            return Err(not_immutable());
        }
        let id = table.columns.iter().map(|column| column.id).max().unwrap_or(0) + 1;
        let mut column = plain_column(format!("?{id}"), bound.ty, bound.modifier);
        self.set_key_collation(&mut column, &bound)?;
        table.columns.push(Column { id, generated: Some(text), is_hidden: true, ..column });
        Ok(id)
    }
}

/// Creates an empty keyspace that is placed like that of an index. It is dropped as an orphan unless the catalog soon refers to it.
///
/// # Errors
/// Database errors.
pub fn new_index_keyspace<'f>(
    database: &'f dyn Database,
    catalog: &'f Catalog,
    table: &'f Table,
    index: &'f Index,
) -> BoxFuture<'f, Result<KeyspaceName>> {
    Box::pin(async move {
        let name = keyspace_name(table, OidAllocator::default().allocate(database).await?);
        let placement = database.placement(&index.keyspace)?;
        let neighbor = [&*index.keyspace, &*table.rows.keyspace]
            .into_iter()
            .find(|keyspace| matches!(database.placement(keyspace), Ok(Placement::Column)));
        let policy = &catalog.table_policy(table);
        database
            .create_keyspace(
                &name,
                placement,
                KeyspaceHome { database: catalog.placement_id(), neighbor, policy },
            )
            .await?;
        Ok(name.into())
    })
}

pub(super) fn not_immutable() -> SqlError {
    SqlError::new(state::INVALID_OBJECT_DEFINITION, "functions in index expression must be marked IMMUTABLE")
}

fn column_number(table: &Table, name: &str) -> Result<u32> {
    table.column_named(name).map(|column| column.id).ok_or_else(|| SqlError::missing_column(name))
}
