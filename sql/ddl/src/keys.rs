//! Primary keys and unique constraints. The primary key is the key of the stored rows, so adding or dropping it rewrites the table.
//! A deferrable primary key is a secondary index instead.

use super::Schema;
use super::constraint::deferral;
use super::errors::{duplicate_constraint, fail, invalid_table, wrong_object};
use super::index::{check_global, index_parameters};
use super::partition_indexes::check_partitioned_key;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Deferral, Index, IndexColumn, Table};
use trandb_sql_catalog::encoding::check_type;
use trandb_sql_catalog::store::Placement;
use trandb_sql_expr::functions::system::constraint_of;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Constraint, ConstraintKind, Ident};

/// Returns the numbers of the columns that a constraint names.
pub(super) fn key_columns(table: &Table, names: &[Ident]) -> Result<Vec<u32>> {
    let id = |Ident { name, .. }: &Ident| {
        let missing = || {
            SqlError::new(state::UNDEFINED_COLUMN, format!("column \"{name}\" named in key does not exist"))
        };
        table.column_named(name).map(|column| column.id).ok_or_else(missing)
    };
    names.iter().map(id).collect()
}

pub(super) fn multiple_primary_keys<T>(table: &Table) -> Result<T> {
    invalid_table(format!("multiple primary keys for table \"{}\" are not allowed", table.name))
}

impl Schema<'_> {
    pub(super) async fn add_key(
        &mut self,
        mut table: Table,
        constraint: &Constraint,
        only: bool,
        placement: Placement,
    ) -> Result<()> {
        let (id, is_primary) = (table.id, constraint.kind == ConstraintKind::PrimaryKey);
        let existing = constraint.options.using_index.as_ref();
        let index = match existing {
            Some(name) => self.adopt_index(&mut table, &name.name, constraint)?,
            None => self.key_index(&table, constraint).await?,
        };
        let names: Vec<String> =
            index.columns.iter().filter_map(|part| Some(table.column(part.column)?.name.clone())).collect();

        let index_id = index.id;
        if is_primary && !index.is_deferrable_primary {
            self.keyspaces.dropped.extend(existing.map(|_| index.keyspace.to_string()));
            self.add_primary_key(&mut table, index).await?;
        } else if existing.is_some() {
            table.indexes.push(index);
        } else {
            self.add_filled_index(&mut table, index, placement).await?;
        }
        self.put_table(table);

        for name in names.iter().filter(|_| is_primary) {
            self.set_not_null(id, name, only).await?;
        }
        if only { Ok(()) } else { self.index_partitions(id, index_id).await }
    }

    /// Returns the index for a primary key or unique constraint, without a keyspace.
    pub(super) async fn key_index(&mut self, table: &Table, constraint: &Constraint) -> Result<Index> {
        let (columns, options) = (key_columns(table, &constraint.columns)?, &constraint.options);
        if options.using_index.is_some() {
            return Err(SqlError::unsupported("an existing index in CREATE TABLE"));
        }
        let mut seen = BTreeSet::new();
        if let Some(name) =
            constraint.columns.iter().map(|column| &column.name).find(|name| !seen.insert(*name))
        {
            let kind = if constraint.kind == ConstraintKind::PrimaryKey { "primary key" } else { "unique" };
            let message = format!("column \"{name}\" appears twice in {kind} constraint");
            return Err(SqlError::new(state::DUPLICATE_COLUMN, message));
        }

        let deferral = deferral(options.is_deferrable, options.is_initially_deferred);
        let mut index = Index {
            id: self.next_id().await?,
            columns: columns.into_iter().map(IndexColumn::ascending).collect(),
            is_unique: deferral == Deferral::Never,
            is_constraint: true,
            deferral,
            is_deferrable_primary: deferral != Deferral::Never
                && constraint.kind == ConstraintKind::PrimaryKey,
            ..Index::default()
        };
        index.options.include = key_columns(table, &options.include)?;
        index.options.nulls_not_distinct = options.nulls_not_distinct;
        index.options.parameters = index_parameters(index.options.method, &options.storage)?;
        check_global(&index)?;
        index.name = match &constraint.name {
            Some(name) => self.check_key_name(table, &name.name).map(|()| name.name.clone())?,
            None => self.index_name(table, &index, constraint.kind == ConstraintKind::PrimaryKey),
        };
        Ok(index)
    }

    pub(super) fn check_key_name(&self, table: &Table, name: &str) -> Result<()> {
        if self.catalog.is_taken(table.schema, name) || name == table.name {
            return Err(self.already_exists(name));
        }
        if table.has_constraint(name) { Err(duplicate_constraint(table, name)) } else { Ok(()) }
    }

    /// `USING INDEX`: takes an index out of its table, and returns it as the constraint's.
    fn adopt_index(&mut self, table: &mut Table, name: &str, constraint: &Constraint) -> Result<Index> {
        let Some((owner, index)) = self.catalog.index_named(table.schema, name) else {
            return fail(state::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist"));
        };
        if owner.id != table.id || index.is_constraint || index.is_building {
            let message =
                format!("index \"{name}\" is not valid, or belongs to another table or to a constraint");
            return fail(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        }
        let is_plain = |part: &IndexColumn| {
            *part == IndexColumn::ascending(part.column)
                && table.column(part.column).is_some_and(|column| column.is_visible())
        };
        if !index.is_unique || index.only_if.is_some() || !index.columns.iter().all(is_plain) {
            return wrong_object(format!(
                "\"{name}\" is not a unique index on plain columns in their default order"
            ));
        }
        if table.is_partitioned()
            || constraint.options.is_deferrable
            || constraint.options.is_initially_deferred
        {
            return Err(SqlError::unsupported(
                "USING INDEX for a partitioned table or a deferrable constraint",
            ));
        }

        let mut index = Index { is_constraint: true, ..index.clone() };
        match constraint.name.as_ref().filter(|new| new.name != name) {
            Some(Ident { name: new, .. }) => {
                self.check_key_name(table, new)?;
                self.notices.push(format!(
                    "ALTER TABLE / ADD CONSTRAINT USING INDEX will rename index \"{name}\" to \"{new}\""
                ));
                index.name.clone_from(new);
            }
            None if table.has_constraint(name) => return Err(duplicate_constraint(table, name)),
            None => {}
        }
        table.indexes.retain(|other| other.id != index.id);
        Ok(index)
    }

    /// Changes only the definition.
    pub(super) fn set_primary_key(&self, table: &mut Table, key: Index) -> Result<()> {
        if table.primary_key().is_some() {
            return multiple_primary_keys(table);
        }
        check_partitioned_key(table, &key)?;
        for column in &mut table.columns {
            if key.columns.iter().any(|part| part.column == column.id) {
                check_type(column.ty())?;
                column.not_null = true;
            } else if column.is_hidden && !column.is_computed() {
                (column.is_dropped, column.not_null, column.default) = (true, false, None);
            }
        }
        table.rows = Index { is_building: false, ..key };
        Ok(())
    }

    pub(super) async fn add_primary_key(&mut self, table: &mut Table, key: Index) -> Result<()> {
        let before = table.clone();
        self.set_primary_key(table, key)?;
        self.rewrite_table(&before, table, &[]).await
    }

    pub(super) async fn drop_primary_key(&mut self, table: &mut Table, cascade: bool) -> Result<()> {
        for (view, _) in self.catalog.dependents(constraint_of(&table.rows), None) {
            let Some(view) = self.catalog.object(view).filter(|view| view.query().is_some()).cloned() else {
                continue;
            };
            let constraint = format!("constraint {} on table {}", table.rows.name, table.name);
            self.note_cascade(&constraint, &view.description(), cascade)?;
            Box::pin(self.drop_object(view, true)).await?;
        }
        let before = table.clone();
        self.add_row_id(table);
        super::hypertable::key_by_time(table);
        self.release_index(table, &before.rows, cascade).await?;
        self.rewrite_table(&before, table, &[]).await
    }
}
