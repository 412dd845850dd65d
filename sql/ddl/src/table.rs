//! `CREATE TABLE`.

use super::Schema;
use super::column_definition::{check_column_type, refuse_set_functions};
use super::errors::{fail, invalid_table, place_of, repeated_column};
use super::inherit::check_same_type;
use super::keys::multiple_primary_keys;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{AtCommit, Column, Index, IndexColumn, ObjectId, TEMPORARY, Table};
use trandb_sql_catalog::store::{Placement, PolicyOptions};
use trandb_sql_expr::plan::Kind;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    self, ColumnDef, ColumnValue, Constraint, ConstraintKind, LikeOption, OnCommit,
};

/// The limit on columns in a table, as in PostgreSQL.
const COLUMNS_MAX: usize = 1600;

/// The name of the hidden column in tables without a primary key.
const ROW_ID: &str = "row id";

/// Returns the constraints of a new table, with foreign keys last. An unnamed unique constraint that repeats a key is left out.
fn constraints_of(create: &ast::CreateTable) -> Vec<&Constraint> {
    let at_columns =
        create.columns.iter().chain(&create.column_options).flat_map(|column| &column.constraints);
    let mut all: Vec<&Constraint> = at_columns.chain(&create.constraints).collect();
    all.sort_by_key(|constraint| {
        (
            constraint.kind != ConstraintKind::PrimaryKey,
            matches!(constraint.kind, ConstraintKind::ForeignKey(_)),
        )
    });

    let mut kept: Vec<&Constraint> = Vec::new();
    for new in all {
        let is_repeated = |old: &&Constraint| {
            matches!(old.kind, ConstraintKind::PrimaryKey | ConstraintKind::Unique)
                && old.options == new.options
                && old
                    .columns
                    .iter()
                    .map(|column| &column.name)
                    .eq(new.columns.iter().map(|column| &column.name))
        };
        if new.kind != ConstraintKind::Unique || new.name.is_some() || !kept.iter().any(is_repeated) {
            kept.push(new);
        }
    }
    kept
}

pub(super) fn check_column_count(table: &Table) -> Result<()> {
    if table.visible_columns().count() > COLUMNS_MAX {
        return fail(state::TOO_MANY_COLUMNS, format!("tables can have at most {COLUMNS_MAX} columns"));
    }
    Ok(())
}

impl Schema<'_> {
    /// `CREATE TABLE`.
    pub(crate) async fn create_table(&mut self, create: &ast::CreateTable) -> Result<()> {
        let Some(mut table) = self.new_table(create).await? else { return Ok(()) };
        if let Some(name) = &create.of_type {
            self.take_type_columns(&mut table, name)?;
        }
        self.inherit_definitions(&mut table, create).await?;
        self.declare_columns(&mut table, create).await?;
        if let Some(by) = &create.partition_by {
            self.set_partition_key(&mut table, by)?;
        }

        let (primary, others): (Vec<_>, Vec<_>) =
            constraints_of(create).into_iter().partition(|constraint| {
                constraint.kind == ConstraintKind::PrimaryKey && !constraint.options.is_deferrable
            });
        self.choose_primary_key(&mut table, create, &primary).await?;
        let id = table.id;
        let sources = self.policies_of_sources(create)?;
        let placement = self.store_new_table(table, create, sources).await?;
        for like in &create.likes {
            self.copy_like_constraints(id, like).await?;
        }
        if create.partition_of.is_some() {
            self.join_partitioned_table(id).await?;
        }
        for constraint in others {
            // A new table has no rows, so its constraints are valid.
            let mut constraint = constraint.clone();
            constraint.options.not_valid = false;
            self.add_constraint(id, &constraint, false, placement).await?;
        }
        Ok(())
    }

    /// Creates a table for the columns of a query, and returns its schema. None if `IF NOT EXISTS` has skipped it.
    pub(crate) async fn table_for(
        &mut self,
        create: &ast::CreateTable,
        columns: Vec<Column>,
        sources: BTreeSet<PolicyOptions>,
    ) -> Result<Option<ObjectId>> {
        let Some(mut table) = self.new_table(create).await? else { return Ok(None) };
        for column in columns {
            check_column_type(&column.name, column.ty())?;
            let column = Column { id: table.next_column_id(), ..column };
            self.declare_column(&mut table, column)?;
        }
        let schema = table.schema;
        self.store_new_table(table, create, sources).await.map(|_| Some(schema))
    }

    /// Returns a table without columns. None if `IF NOT EXISTS` skips it.
    pub(super) async fn new_table(&mut self, create: &ast::CreateTable) -> Result<Option<Table>> {
        let (schema, name) = self.place(&self.catalog.object_name(&create.name)?, create.is_temporary)?;
        if create.on_commit.is_some() && schema != TEMPORARY {
            return invalid_table("ON COMMIT can only be used on temporary tables");
        }
        if create.is_unlogged && schema == TEMPORARY {
            return invalid_table("only temporary relations may be created in temporary schemas");
        }
        if self.catalog.is_taken(schema, &name) {
            return self.skip_if(create.if_not_exists, self.already_exists(&name)).map(|()| None);
        }

        let id = self.next_id().await?;
        let at_commit = match create.on_commit {
            None | Some(OnCommit::PreserveRows) => AtCommit::Keep,
            Some(OnCommit::DeleteRows) => AtCommit::Empty,
            Some(OnCommit::Drop) => AtCommit::Drop,
        };
        let rows = Index { id, is_unique: true, ..Index::default() };
        Ok(Some(Table {
            id,
            schema,
            name,
            rows,
            at_commit,
            is_unlogged: create.is_unlogged,
            ..Table::default()
        }))
    }

    async fn declare_columns(&mut self, table: &mut Table, create: &ast::CreateTable) -> Result<()> {
        for position in 0..=create.columns.len() {
            for like in create.likes.iter().filter(|like| like.position == position) {
                self.copy_like_columns(table, like).await?;
            }
            if let Some(definition) = create.columns.get(position) {
                let place = self.declare_column(table, self.typed_column(table, definition)?)?;
                self.apply_definition(table, place, definition).await?;
            }
        }

        self.check_new_generated(table, create)?;

        let mut seen = BTreeSet::new();
        for definition in &create.column_options {
            if !seen.insert(&definition.name.name) {
                return Err(repeated_column(&definition.name.name));
            }
            if matches!(definition.value, Some(ColumnValue::Identity(_) | ColumnValue::Generated(_))) {
                return Err(SqlError::unsupported(
                    "an identity or generated column of a partition or typed table",
                ));
            }
            self.apply_definition(table, place_of(table, &definition.name.name)?, definition).await?;
        }
        Ok(())
    }

    /// A child may inherit stored generated columns that would fail this check.
    fn check_new_generated(&self, table: &mut Table, create: &ast::CreateTable) -> Result<()> {
        let mut is_new = table.parents.is_empty() || !create.likes.is_empty();
        for definition in
            create.columns.iter().filter(|column| matches!(column.value, Some(ColumnValue::Generated(_))))
        {
            let place = place_of(table, &definition.name.name)?;
            self.define_generated(table, place)?;
            is_new = true;
        }
        table.columns.iter().filter(|_| is_new).try_for_each(|column| self.check_generated(table, column))
    }

    async fn apply_definition(
        &mut self,
        table: &mut Table,
        place: usize,
        definition: &ColumnDef,
    ) -> Result<()> {
        let mut column = table.columns[place].clone();
        if column.generated.is_some() && definition.value.is_some() {
            let message =
                format!("column \"{}\" inherits from a generated column but specifies a value", column.name);
            return fail(state::INVALID_COLUMN_DEFINITION, message);
        }
        self.complete_column(table, &mut column, definition).await?;
        table.columns[place] = column;
        Ok(())
    }

    /// Adds a column to a new table, or merges it with an inherited one. Returns its position.
    pub(super) fn declare_column(&mut self, table: &mut Table, column: Column) -> Result<usize> {
        let Ok(place) = place_of(table, &column.name) else {
            table.columns.push(column);
            return check_column_count(table).map(|()| table.columns.len() - 1);
        };
        let inherited = &mut table.columns[place];
        if !inherited.is_only_inherited {
            return Err(repeated_column(&column.name));
        }
        self.notices.push(format!("merging column \"{}\" with inherited definition", column.name));
        check_same_type(inherited, &column, &table.name)?;
        inherited.is_only_inherited = false;
        inherited.not_null |= column.not_null;
        inherited.default = column.default.or(inherited.default.take());
        Ok(place)
    }

    /// The primary key is the key of the rows, so a new table gets it first: its own, its parent's, or that of a `LIKE`.
    async fn choose_primary_key(
        &mut self,
        table: &mut Table,
        create: &ast::CreateTable,
        declared: &[&Constraint],
    ) -> Result<()> {
        let mut sources = Vec::from_iter(table.partition_parent().map(|id| self.table_copy(id)).transpose()?);
        for like in create.likes.iter().filter(|like| like.including.contains(&LikeOption::Indexes)) {
            sources.push(self.like_source(like)?);
        }
        sources.retain(Table::has_primary_key);

        let key = match (declared, &sources[..]) {
            ([], []) => return Ok(()),
            ([constraint], []) => self.key_index(table, constraint).await?,
            ([], [source]) => self.copy_index(source, &source.rows, table).await?,
            _ => return multiple_primary_keys(table),
        };
        self.set_primary_key(table, key)
    }

    /// Creates the keyspace of a table's rows, and returns its placement. `sources` are the policies of the tables that it copies.
    async fn store_new_table(
        &mut self,
        mut table: Table,
        create: &ast::CreateTable,
        sources: BTreeSet<PolicyOptions>,
    ) -> Result<Placement> {
        if !table.has_primary_key() {
            self.add_row_id(&mut table);
        }
        self.check_expressions(&table)?;
        let placement = self.table_options(&mut table, &create.options)?;
        self.copy_policy(&mut table, sources);
        table.rows.keyspace = self.keyspace(&table, table.rows.id, placement).await?;
        self.make_private(&table, &table.rows.keyspace).await?;
        self.own.push(table.id);
        self.put_table(table);
        Ok(placement)
    }

    /// Makes a new hidden column the key of a table's rows.
    pub(super) fn add_row_id(&self, table: &mut Table) {
        // The number zero leaves no gap before a column that is added later.
        let id = 0;
        let default = Some("row_id()".to_owned());
        table.columns.push(Column {
            id,
            not_null: true,
            default,
            is_hidden: true,
            ..plain_column(ROW_ID.to_owned(), Type::Uuid, Modifier::NONE)
        });
        let (columns, keyspace) = (vec![IndexColumn::ascending(id)], table.rows.keyspace.clone());
        table.rows = Index { id: table.id, keyspace, columns, is_unique: true, ..Index::default() };
    }

    /// Checks that the checks and generation expressions of a table bind.
    pub(super) fn check_expressions(&self, table: &Table) -> Result<()> {
        let rules = trandb_sql_planner::bind::rules(table, self.environment)?;
        for (_, expr) in &rules.generated {
            refuse_set_functions(expr, "column generation expressions")?;
            if expr.any(&mut |part| matches!(part.kind, Kind::Subplan(_)) && !part.is_immutable()) {
                return fail(state::INVALID_OBJECT_DEFINITION, "generation expression is not immutable");
            }
        }
        Ok(())
    }
}

/// A column without any options.
pub(super) fn plain_column(name: String, ty: Type, modifier: Modifier) -> Column {
    let mut column = Column { id: 1, name, ..Column::default() };
    column.set_type(ty, modifier);
    column
}
