//! `PARTITION BY`, `ATTACH PARTITION` and `DETACH PARTITION`.
//!
//! A new bound restricts the rows of the attached table and of the default partition, and a writer on another node may not know it yet. So
//! their rows move to new keyspaces. A concurrent write is then either seen and checked, or fails with `40001`.

use super::Schema;
use super::column_definition::refuse_set_functions;
use super::errors::{fail, invalid_table, mismatch, wrong_object};
use bytes::Bytes;
use trandb_sql_catalog::definitions::{ObjectId, PartitionKey, PartitionStrategy, Table, is_hashable};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_planner::bind::{Stored, columns_in, of_row, partition_constraint_in};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, QualifiedName};
use trandb_sql_types::value::Value;

/// As in PostgreSQL.
const KEY_COLUMNS_MAX: usize = 32;

pub(super) fn require_partitioned(table: &Table) -> Result<&PartitionKey> {
    let message = || format!("table \"{}\" is not partitioned", table.name);
    table.partition_key.as_ref().ok_or_else(|| SqlError::new(state::INVALID_OBJECT_DEFINITION, message()))
}

impl Schema<'_> {
    pub(super) fn set_partition_key(&self, table: &mut Table, by: &ast::PartitionBy) -> Result<()> {
        let strategy = match by.strategy {
            ast::PartitionStrategy::Range => PartitionStrategy::Range,
            ast::PartitionStrategy::List => PartitionStrategy::List,
            ast::PartitionStrategy::Hash => PartitionStrategy::Hash,
        };
        if by.keys.len() > KEY_COLUMNS_MAX {
            return fail(
                state::TOO_MANY_COLUMNS,
                format!("cannot partition using more than {KEY_COLUMNS_MAX} columns"),
            );
        }
        if strategy == PartitionStrategy::List && by.keys.len() > 1 {
            return fail(
                state::INVALID_OBJECT_DEFINITION,
                "cannot use \"list\" partition strategy with more than one column",
            );
        }
        let columns =
            by.keys.iter().map(|key| self.partition_column(table, key, strategy)).collect::<Result<_>>()?;
        table.partition_key = Some(PartitionKey { strategy, columns });
        Ok(())
    }

    fn partition_column(
        &self,
        table: &mut Table,
        key: &ast::IndexKey,
        strategy: PartitionStrategy,
    ) -> Result<u32> {
        let mut expr = key.sort.expr.without_parens();
        if let ast::Expr::Collate { operand, collation } = expr
            && self
                .written_collation(Some(&**collation), Type::Text)?
                .is_some_and(|id| self.catalog.is_legacy_order(id))
            && table.columns.iter().all(|column| column.collator.is_none())
        {
            expr = operand.without_parens();
        }
        let text = Stored::OfRow(table).define(&expr.to_string(), self.environment)?;
        let bound = of_row(table, &text, None, self.environment)?;
        refuse_set_functions(&bound, "partition key expressions")?;
        if let Some(class) = key
            .operator_class
            .as_ref()
            .filter(|class| class.name() != trandb_sql_exec::system::operator_class(bound.ty).1)
        {
            return Err(SqlError::unsupported(format!("the operator class {class} in a partition key")));
        }
        if bound.ty.is_pseudo() {
            return invalid_table(format!("partition key column has pseudo-type {}", bound.ty));
        }
        if bound.ty.check_ordering().is_err() {
            return fail(
                state::UNDEFINED_OBJECT,
                format!("data type {} has no default operator class", bound.ty),
            );
        }
        if strategy == PartitionStrategy::Hash && !is_hashable(bound.ty) {
            return Err(SqlError::unsupported(format!("hash partitioning by type {}", bound.ty)));
        }

        let mut places = Vec::new();
        bound.columns(0, &mut |place| places.push(place));
        if places.is_empty() || places.iter().any(|&place| table.columns[place].generated.is_some()) {
            return fail(
                state::INVALID_OBJECT_DEFINITION,
                "cannot use a constant or a generated column as partition key",
            );
        }
        let collator = self.catalog.collator(bound.collation.id(), bound.ty);
        match bound.as_column().filter(|place| table.columns[*place].collator == collator) {
            Some(place) => Ok(table.columns[place].id),
            None => self.computed_column(table, expr),
        }
    }

    /// Refuses to drop or alter a column that the table's partition key reads.
    pub(super) fn refuse_partition_column(&self, table: &Table, place: usize, verb: &str) -> Result<()> {
        let (id, name) = (table.columns[place].id, &table.columns[place].name);
        let reads_it = |text: &String| columns_in(text, table, self.environment).contains(&id);
        let mut keys = table.partition_columns().iter().filter_map(|key| table.column(*key));
        if keys.any(|key| key.id == id || key.generated.as_ref().is_some_and(reads_it)) {
            return invalid_table(format!(
                "cannot {verb} column \"{name}\" because it is part of the partition key of relation \"{}\"",
                table.name
            ));
        }
        Ok(())
    }

    pub(super) fn refuse_only_partitioned(&self, table: &Table, only: bool, verb: &str) -> Result<()> {
        if only && table.is_partitioned() && self.catalog.has_children(table.id) {
            return invalid_table(format!("cannot {verb} only the partitioned table when partitions exist"));
        }
        Ok(())
    }

    pub(super) fn partition_ids(&self, table: &Table) -> Vec<ObjectId> {
        if table.is_partitioned() { self.child_ids(table.id) } else { Vec::new() }
    }

    pub(super) async fn attach_partition(
        &mut self,
        parent: &Table,
        name: &QualifiedName,
        bound: &ast::PartitionBound,
    ) -> Result<()> {
        self.evaluate_bound(parent, bound)?;
        let mut child = self.plain_table(name)?;
        if child.is_partition() {
            return wrong_object(format!("\"{}\" is already a partition", child.name));
        }
        if child.of_type.is_some()
            || !child.parents.is_empty()
            || !child.is_partitioned() && self.catalog.has_children(child.id)
        {
            return wrong_object(
                "cannot attach a typed table, or an inheritance parent or child, as partition",
            );
        }
        self.add_parent(&mut child, parent)?;
        if let Some(extra) =
            child.visible_columns().find(|column| parent.column_named(&column.name).is_none())
        {
            return mismatch(format!(
                "table \"{}\" contains column \"{}\" not found in parent \"{}\"",
                child.name, extra.name, parent.name
            ));
        }
        child.bound = Some(self.new_bound(parent, &child, bound)?);
        self.check_child(parent, &child)?;
        if parent.foreign_keys.iter().any(|key| key.to == child.id) {
            return Err(SqlError::unsupported(
                "attaching a table that a foreign key of the partitioned table references",
            ));
        }

        child.columns.iter_mut().for_each(|column| column.is_only_inherited = column.is_visible());
        for check in &mut child.checks {
            check.is_only_inherited = parent.checks.iter().any(|inherited| inherited.name == check.name);
        }
        let id = child.id;
        let has_other_policy = self.catalog.table_policy(parent) != self.catalog.database_policy();
        let before = has_other_policy.then(|| self.catalog.of_database(self.catalog.database.clone()));
        self.put_table(child);
        before.map_or(Ok(()), |before| self.check_inherited_policies(&before))?;
        self.enforce_bounds(id).await?;
        self.join_partitioned_table(id).await
    }

    /// Gives a new partition the indexes, triggers and foreign keys of its parent, and takes its keys from the default partition.
    pub(super) async fn join_partitioned_table(&mut self, id: ObjectId) -> Result<()> {
        let Some(parent) = self.table_copy(id)?.partition_parent() else { return Ok(()) };
        let parent = self.table_copy(parent)?;
        let default = self.catalog.partitions(&parent)?.default_partition().map(|table| table.id);
        if let Some(default) = default.filter(|default| *default != id) {
            self.enforce_bounds(default).await?;
        }

        for index in parent.all_indexes() {
            self.index_partition(&parent, index, id).await?;
        }
        let mut child = self.table_copy(id)?;
        self.clone_triggers(&parent, &mut child).await?;
        self.put_table(child);
        for key in &parent.foreign_keys {
            self.copy_foreign_key(&parent, key, id).await?;
        }
        Ok(())
    }

    /// Checks the rows of a partition against its bounds, and shuts out the writers that do not know these.
    async fn enforce_bounds(&mut self, id: ObjectId) -> Result<()> {
        for id in self.family(id, false) {
            let table = self.table_copy(id)?;
            self.check_bounds(&table).await?;
            if self.is_own(&table) { self.put_table(table) } else { self.move_rows(&table).await? }
        }
        Ok(())
    }

    pub(super) async fn check_bounds(&mut self, table: &Table) -> Result<()> {
        let Some(constraint) = partition_constraint_in(&self.catalog, table, self.environment)? else {
            return Ok(());
        };
        let (mut next, environment) = (Some(Bytes::new()), self.environment_for(table));
        while let Some(rows) = self.next_rows(table, &mut next, ReadMode::Checked).await? {
            for row in rows {
                if self.compute(&constraint, &row.values, &environment).await? == Value::Bool(false) {
                    let message = format!(
                        "partition constraint of relation \"{}\" is violated by some row",
                        table.name
                    );
                    return Err(SqlError::new(state::CHECK_VIOLATION, message)
                        .table(&table.name)
                        .in_schema(table.schema));
                }
            }
        }
        Ok(())
    }

    pub(super) async fn detach_partition(&mut self, parent: &Table, name: &QualifiedName) -> Result<()> {
        require_partitioned(parent)?;
        let mut child = self.plain_table(name)?;
        if child.partition_parent() != Some(parent.id) {
            return fail(
                state::UNDEFINED_TABLE,
                format!("relation \"{}\" is not a partition of relation \"{}\"", child.name, parent.name),
            );
        }
        let references = self.catalog.references_through_ancestors(&child);

        self.keep_inherited_policy(&mut child);
        self.remove_parent(&mut child, parent.id);
        child.bound = None;
        child.indexes_mut().for_each(|index| index.parent = None);
        child.foreign_keys.iter_mut().for_each(|key| key.parent = None);
        self.detach_triggers(&mut child);
        self.put_table(child);

        for (from, key) in references {
            self.check_foreign_key(&from, &key, ReadMode::Checked).await?;
        }
        Ok(())
    }
}
